//! A class A downlink with its DLMetaData.

use lorawan::{DevEui, Frame};
use minicbor::{Decode, Encode};
use serde_json::{Value, json};

use super::GATEWAYS_MAX;
use super::fields::{
    Malformed, frame, hertz, hex_or_null, integer, megahertz, needed, parsed, token,
};

/// The longest RX1 delay of LoRaWAN, in seconds.
const RX1_DELAY_MAX_S: u8 = 15;
/// JOIN_ACCEPT_DELAY1 of all regions, in seconds. A partner may leave it out.
const JOIN_ACCEPT_DELAY_S: u8 = 5;
/// The fields of RX1 and of RX2.
pub(super) const WINDOW_FIELDS: [(&str, &str); 2] =
    [("DLFreq1", "DataRate1"), ("DLFreq2", "DataRate2")];

/// The radio settings of a receive window.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct RxWindow {
    /// Its frequency.
    #[n(0)]
    pub frequency_hz: u32,
    /// Its data rate index.
    #[n(1)]
    pub dr: u8,
}

/// A frame that the serving network wants sent in answer to an uplink.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct DownlinkData {
    /// The frame.
    #[n(0)]
    #[cbor(with = "minicbor::bytes")]
    pub phy_payload: Vec<u8>,
    /// The device.
    #[n(1)]
    pub dev_eui: Option<DevEui>,
    /// RX1 and RX2; at least one of them. The forwarding network chooses.
    #[n(2)]
    pub windows: [Option<RxWindow>; 2],
    /// From the uplink to RX1, in seconds. RX2 opens a second later.
    #[n(3)]
    pub rx1_delay_s: u8,
    /// The uplink's FNSULToken.
    #[n(4)]
    #[cbor(with = "minicbor::bytes")]
    pub token: Vec<u8>,
    /// The ULTokens of the uplink's gateways.
    #[n(5)]
    pub gateway_tokens: Vec<Vec<u8>>,
}

impl DownlinkData {
    pub(super) fn read(message: &Value) -> Result<Self, Malformed> {
        let meta = needed(message, "DLMetaData", |it| it.is_object().then_some(it))?;
        if !meta["ClassMode"].is_null() && meta["ClassMode"] != "A" {
            return Err(Malformed("ClassMode, which must be A,"));
        }
        let phy_payload = needed(message, "PHYPayload", frame)?;
        let windows = WINDOW_FIELDS.map(|(frequency, dr)| {
            Some(RxWindow { frequency_hz: hertz(&meta[frequency])?, dr: integer(&meta[dr])? })
        });
        if windows == [None, None] {
            return Err(Malformed("DLFreq1 or DataRate1"));
        }
        let is_join_accept = matches!(Frame::parse(&phy_payload), Ok(Frame::JoinAccept(_)));
        let delay = |value: &Value| match value.is_null() {
            true => is_join_accept.then_some(JOIN_ACCEPT_DELAY_S),
            false => integer::<u8>(value).filter(|seconds| *seconds <= RX1_DELAY_MAX_S),
        };
        let infos = meta["GWInfo"].as_array().into_iter().flatten().take(GATEWAYS_MAX);
        Ok(Self {
            phy_payload,
            dev_eui: parsed(&meta["DevEUI"]),
            windows,
            // As in a join-accept, 0 means one second.
            rx1_delay_s: needed(meta, "RXDelay1", delay)?.max(1),
            token: needed(meta, "FNSULToken", token)?,
            gateway_tokens: infos
                .map(|it| needed(it, "ULToken", token))
                .collect::<Result<_, _>>()?,
        })
    }

    pub(super) fn write(&self, message: &mut Value) {
        let infos = self.gateway_tokens.iter().map(|it| json!({"ULToken": hex_or_null(it)}));
        let mut meta = json!({
            "DevEUI": self.dev_eui,
            "ClassMode": "A",
            "RXDelay1": self.rx1_delay_s,
            "FNSULToken": hex_or_null(&self.token),
            "GWInfo": infos.collect::<Vec<_>>(),
        });
        for ((frequency, dr), window) in WINDOW_FIELDS.into_iter().zip(self.windows) {
            meta[frequency] = json!(window.map(|it| megahertz(it.frequency_hz)));
            meta[dr] = json!(window.map(|it| it.dr));
        }
        message["PHYPayload"] = hex_or_null(&self.phy_payload);
        message["DLMetaData"] = meta;
    }
}
