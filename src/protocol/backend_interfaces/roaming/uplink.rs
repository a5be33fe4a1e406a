//! An uplink with its ULMetaData.

use clock::WallTime;
use lorawan::{Frame, Location, Modulation, Region};
use serde_json::{Value, json};

use super::fields::{
    Malformed, frame, hertz, hex_or_null, integer, megahertz, needed, parsed, scaled, token,
};

/// Of one request, only so many gateways are read.
pub const GATEWAYS_MAX: usize = 16;
/// Size limit of a gateway's ID, in bytes. Most have 4 or 8.
const ID_BYTES_MAX: usize = 32;
/// The names that the specification has for regions, where the regional parameters have others.
const REGION_NAMES: [(&str, &str); 6] = [
    ("US902", "US915"),
    ("China779", "CN779"),
    ("Australia915", "AU915"),
    ("China470", "CN470"),
    ("SouthKorea920", "KR920"),
    ("India865", "IN865"),
];

/// One gateway's reception: a GWInfo.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct GatewayInfo {
    /// Names the gateway within its network.
    pub id: Vec<u8>,
    /// Signal strength.
    pub rssi_dbm: Option<i16>,
    /// Signal-to-noise ratio in tenths of a decibel.
    pub snr_ddb: Option<i16>,
    /// Where the gateway is.
    pub location: Option<Location>,
    /// The ULToken that a downlink must return; `None` if the gateway cannot be asked for one.
    pub token: Option<Vec<u8>>,
}

/// A frame that the gateways of the forwarding network have heard.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UplinkData {
    /// The frame.
    pub phy_payload: Vec<u8>,
    /// The region that gives `dr` its meaning.
    pub region: &'static Region,
    /// Data rate index.
    pub dr: u8,
    /// What `dr` stands for.
    pub modulation: Modulation,
    /// Frequency of the frame.
    pub frequency_hz: u32,
    /// When it was heard, by the forwarding network's clock.
    pub received_at: Option<WallTime>,
    /// The FNSULToken that a downlink must return.
    pub token: Vec<u8>,
    /// At least one.
    pub gateways: Vec<GatewayInfo>,
    /// Whether a token was too long or not hexadecimal, and so costs the answer. The frame counts.
    pub has_bad_token: bool,
}

fn region_of(name: &Value) -> Option<&'static Region> {
    let name = name.as_str()?.trim();
    let other = REGION_NAMES.iter().find(|(other, _)| other.eq_ignore_ascii_case(name));
    // Helium adds the name of a channel plan, as in `AS923_1B`, `AU915_SB2` and `EU868_A`.
    let without_plan = || match name.split_once('_')? {
        ("AS923", _) => name.strip_suffix(char::is_alphabetic),
        (region, _) => Some(region),
    };
    let exact = Region::from_name(other.map_or(name, |(_, own)| own)).ok();
    exact.or_else(|| Region::from_name(without_plan()?).ok())
}

impl GatewayInfo {
    fn read(info: &Value, can_answer: bool) -> Self {
        let position = info["Lat"].as_f64().zip(info["Lon"].as_f64());
        let id = info.get("ID").unwrap_or(&info["GWID"]);
        Self {
            id: token(id).filter(|id| id.len() <= ID_BYTES_MAX).unwrap_or_default(),
            rssi_dbm: scaled(&info["RSSI"], 1.0),
            snr_ddb: scaled(&info["SNR"], 10.0),
            location: position.and_then(|(north, east)| Location::reported(north, east, 0.0)),
            token: token(&info["ULToken"]).filter(|_| can_answer && info["DLAllowed"] != false),
        }
    }

    /// Version 1.1 calls the ID `GWID`, but ChirpStack reads only the old name.
    fn to_json(&self, region: &str, is_1_1: bool) -> Value {
        json!({
            "ID": hex_or_null(&self.id),
            "GWID": is_1_1.then(|| hex_or_null(&self.id)),
            "RFRegion": region,
            "RSSI": self.rssi_dbm,
            "SNR": self.snr_ddb.map(|snr| f64::from(snr) / 10.0),
            "Lat": self.location.map(|it| it.latitude),
            "Lon": self.location.map(|it| it.longitude),
            "ULToken": self.token.as_deref().map(hex_or_null),
            "DLAllowed": self.token.is_some(),
        })
    }
}

impl UplinkData {
    pub(super) fn read(message: &Value) -> Result<Self, Malformed> {
        let phy_payload = needed(message, "PHYPayload", frame)?;
        let meta = needed(message, "ULMetaData", |it| it.is_object().then_some(it))?;
        let listed = meta["GWInfo"].as_array().filter(|all| !all.is_empty());
        let infos = listed.map_or(&[Value::Null][..], |all| &all[..all.len().min(GATEWAYS_MAX)]);
        let region = needed(meta, "RFRegion", region_of)
            .or_else(|error| region_of(&infos[0]["RFRegion"]).ok_or(error))?;
        let dr = needed(meta, "DataRate", integer)?;
        let own_token = token(&meta["FNSULToken"]);
        Ok(Self {
            phy_payload,
            region,
            dr,
            modulation: region.modulation(dr).ok_or(Malformed("DataRate"))?,
            frequency_hz: needed(meta, "ULFreq", hertz)?,
            received_at: parsed(&meta["RecvTime"]),
            gateways: infos.iter().map(|it| GatewayInfo::read(it, own_token.is_some())).collect(),
            has_bad_token: own_token.is_none()
                || infos.iter().any(|info| token(&info["ULToken"]).is_none()),
            token: own_token.unwrap_or_default(),
        })
    }

    pub(super) fn write(&self, message: &mut Value, is_1_1: bool) {
        let region = self.region.name.replace('_', "-");
        let gateways: Vec<_> =
            self.gateways.iter().map(|one| one.to_json(&region, is_1_1)).collect();
        let (dev_addr, dev_eui) = match Frame::parse(&self.phy_payload) {
            Ok(Frame::Data(frame)) => (Some(frame.dev_addr), None),
            Ok(Frame::JoinRequest(signed)) => (None, Some(signed.fields.dev_eui)),
            Ok(_) | Err(_) => (None, None),
        };
        message["PHYPayload"] = hex_or_null(&self.phy_payload);
        message["ULMetaData"] = json!({
            "DevAddr": dev_addr,
            "DevEUI": dev_eui,
            "RFRegion": region,
            "DataRate": self.dr,
            "ULFreq": megahertz(self.frequency_hz),
            "RecvTime": self.received_at,
            "FNSULToken": hex_or_null(&self.token),
            "GWCnt": gateways.len(),
            "GWInfo": gateways,
        });
    }

    /// Returns the frame's time on air.
    pub fn airtime(&self) -> clock::Duration {
        let len = u8::try_from(self.phy_payload.len()).unwrap_or(u8::MAX);
        lorawan::airtime(self.modulation, len, true)
    }
}
