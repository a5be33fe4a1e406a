//! Reads what a station sends. It takes a frame apart, so the frame is put together again.

use clock::{GpsTime, Instant, WallTime};
use lorawan::{CrcStatus, DevEui, GatewayEui, Location, Region, RxExtras, Uplink};
use serde::{Deserialize, Deserializer};
use serde_json::{Number, Value, json};

use super::CONTEXT_TAG;
use crate::semtech::PHY_PAYLOAD_LEN_MAX;
use crate::semtech::radio::rounded;
use crate::values::fine_time;
use crate::{Failure, lenient_json};

/// A message of a station.
#[derive(Debug)]
pub(crate) enum Upstream {
    /// Its program and model.
    Version(String),
    Frame(Box<Frame>),
    /// `dntxed`.
    Sent {
        diid: i64,
        xtime: i64,
    },
    TimeSync(Number),
    /// Its GPS receiver has a fix, or has moved (`src-linux/gps.c`).
    Position(Location),
    Other,
}

#[derive(Deserialize)]
struct Kind {
    msgtype: String,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct UpInfo {
    rctx: i64,
    xtime: i64,
    gpstime: i64,
    #[serde(deserialize_with = "figure")]
    rssi: Option<f64>,
    #[serde(deserialize_with = "figure")]
    snr: Option<f64>,
    /// The time of reception by the station's own clock, in seconds since 1970.
    #[serde(deserialize_with = "figure")]
    rxtime: Option<f64>,
    /// The fine timestamp in nanoseconds; -1 if there is none.
    fts: Option<i64>,
}

/// Reads a number that a frame can do without.
fn figure<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<f64>, D::Error> {
    Value::deserialize(deserializer).map(|value| value.as_f64())
}

/// `jreq`, `updf` or `propdf`.
#[derive(Debug, Default, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub(crate) struct Frame {
    #[serde(rename = "msgtype")]
    kind: String,
    m_hdr: u8,
    #[serde(alias = "JoinEUI")]
    join_eui: String,
    #[serde(alias = "DevEUI")]
    dev_eui: String,
    dev_nonce: u16,
    dev_addr: i64,
    f_ctrl: u8,
    f_cnt: u16,
    f_opts: String,
    f_port: i16,
    #[serde(rename = "FRMPayload")]
    frm_payload: String,
    #[serde(rename = "MIC")]
    mic: i64,
    #[serde(rename = "DR")]
    dr: Option<u8>,
    freq: u32,
    #[serde(rename = "upinfo")]
    info: UpInfo,
}

impl Upstream {
    pub(crate) fn parse(json: &[u8]) -> Result<Self, Failure> {
        lenient_json::read(json, Self::from_json).map_err(Failure::unreadable)
    }

    fn from_json(json: &str) -> serde_json::Result<Self> {
        let Kind { msgtype } = serde_json::from_str(json)?;
        if let "jreq" | "updf" | "propdf" = &*msgtype {
            return serde_json::from_str(json).map(Self::Frame);
        }
        let value: Value = serde_json::from_str(json)?;
        let number = |name: &str| value[name].as_i64().unwrap_or_default();
        Ok(match &*msgtype {
            "version" => {
                let words =
                    ["station", "model"].map(|name| value[name].as_str().unwrap_or_default());
                Self::Version(words.join(" ").trim().chars().take(80).collect())
            }
            "dntxed" => Self::Sent { diid: number("diid"), xtime: number("xtime") },
            "timesync" => value["txtime"].as_number().cloned().map_or(Self::Other, Self::TimeSync),
            "event" if value["evcat"] == "gps" => {
                let [north, east, up] =
                    ["lat", "lon", "alt"].map(|it| value["evmsg"][it].as_f64().unwrap_or(f64::NAN));
                Location::reported(north, east, up).map_or(Self::Other, Self::Position)
            }
            _ => Self::Other,
        })
    }
}

/// Answers `timesync`.
pub(crate) fn time_sync(txtime: &Number, now: WallTime) -> String {
    json!({"msgtype": "timesync", "txtime": txtime, "gpstime": now.to_gps().as_micros()})
        .to_string()
}

/// Returns the byte of an `xtime` that a station draws at each start of its radio.
pub(crate) const fn session_of(xtime: i64) -> u8 {
    xtime.to_be_bytes()[1]
}

/// Returns the low 32 bits of a number. DevAddr and MIC come signed.
pub(crate) const fn tmst_of(xtime: i64) -> u32 {
    let [.., a, b, c, d] = xtime.to_be_bytes();
    u32::from_be_bytes([a, b, c, d])
}

impl Frame {
    pub(crate) const fn xtime(&self) -> i64 {
        self.info.xtime
    }

    fn phy_payload(&self) -> Result<Vec<u8>, Failure> {
        let bytes = |text: &str| hex::decode(text).map_err(Failure::unreadable);
        let eui = |text: &str| text.parse().map(DevEui::to_le_bytes).map_err(Failure::unreadable);
        let mut frame = vec![self.m_hdr];
        match &*self.kind {
            "jreq" => {
                frame.extend([eui(&self.join_eui)?, eui(&self.dev_eui)?].concat());
                frame.extend(self.dev_nonce.to_le_bytes());
            }
            "updf" => {
                frame.extend(tmst_of(self.dev_addr).to_le_bytes());
                frame.push(self.f_ctrl);
                frame.extend(self.f_cnt.to_le_bytes());
                frame.extend(bytes(&self.f_opts)?);
                frame.extend(u8::try_from(self.f_port).ok());
                frame.extend(bytes(&self.frm_payload)?);
            }
            _ => return bytes(&self.frm_payload),
        }
        frame.extend(tmst_of(self.mic).to_le_bytes());
        Ok(frame)
    }

    pub(crate) fn uplink(
        &self,
        now: Instant,
        gateway: GatewayEui,
        region: &Region,
    ) -> Result<Uplink, Failure> {
        let (phy_payload, UpInfo { rctx, xtime, gpstime, rssi, snr, rxtime, fts }) =
            (self.phy_payload()?, &self.info);
        if phy_payload.is_empty() || phy_payload.len() > PHY_PAYLOAD_LEN_MAX {
            return Err(Failure::unreadable(format!("a frame has {} bytes", phy_payload.len())));
        }
        let modulation = self.dr.and_then(|dr| region.modulation(dr));
        let whole = |value: f64| i16::try_from(rounded(value, -2_000.0, 2_000.0)?).ok();
        let gps_time = u64::try_from(*gpstime).ok().filter(|it| *it > 0).map(GpsTime::from_micros);
        let own_time = rxtime.and_then(|seconds| rounded(seconds * 1e6, 1.0, 4.3e15));
        let fine_gps_nanos =
            gps_time.and_then(|gps| fine_time(gps.as_micros(), u64::try_from((*fts)?).ok()?));
        Ok(Uplink {
            phy_payload: phy_payload.into(),
            gateway,
            received_at: now,
            gateway_time: gps_time
                .map(GpsTime::to_wall)
                .or(own_time.map(WallTime::from_unix_micros)),
            gps_time,
            is_stored: false,
            frequency_hz: self.freq,
            modulation: modulation
                .ok_or_else(|| Failure::unreadable("`DR` is not in the region"))?,
            rssi_dbm: rssi.and_then(whole),
            snr_ddb: snr.and_then(|snr| whole(snr * 10.0)),
            channel: 0,
            rf_chain: 0,
            antenna: u8::try_from(*rctx).unwrap_or_default(),
            tmst: (*xtime != 0).then_some(tmst_of(*xtime)),
            crc: CrcStatus::Ok,
            context: [&[CONTEXT_TAG][..], &rctx.to_be_bytes(), &xtime.to_be_bytes()]
                .concat()
                .into(),
            extras: RxExtras { fine_gps_nanos, ..RxExtras::default() }.boxed(),
        })
    }
}
