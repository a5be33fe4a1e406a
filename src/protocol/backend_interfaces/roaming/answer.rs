//! The answer to any request of passive roaming.

use lorawan::{DevEui, NetId};
use minicbor::{Decode, Encode};
use serde_json::{Value, json};

use super::DownlinkData;
use super::downlink::WINDOW_FIELDS;
use super::fields::{Malformed, frame, hertz, integer, megahertz, parsed};
use crate::answer::printable;

/// The result codes that Tern sends.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ResultCode {
    /// The request is taken.
    Success,
    /// No key fits the frame.
    MicFailed,
    /// The join-request gets no join-accept through this partner.
    JoinReqFailed,
    /// The partner does not have this role.
    NoRoamingAgreement,
    /// The device's profile allows no roaming.
    DevRoamingDisallowed,
    /// No device has this DevEUI.
    UnknownDevEui,
    /// No session has this DevAddr.
    UnknownDevAddr,
    /// The request is for another network.
    UnknownReceiver,
    /// No gateway has taken the downlink.
    XmitFailed,
    /// The request cannot be read.
    MalformedRequest,
    /// The description says why.
    Other,
}

impl ResultCode {
    /// Returns how a message spells it.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Success => "Success",
            Self::MicFailed => "MICFailed",
            Self::JoinReqFailed => "JoinReqFailed",
            Self::NoRoamingAgreement => "NoRoamingAgreement",
            Self::DevRoamingDisallowed => "DevRoamingDisallowed",
            Self::UnknownDevEui => "UnknownDevEUI",
            Self::UnknownDevAddr => "UnknownDevAddr",
            Self::UnknownReceiver => "UnknownReceiver",
            Self::XmitFailed => "XmitFailed",
            Self::MalformedRequest => "MalformedRequest",
            Self::Other => "Other",
        }
    }
}

/// The refusals that are about the two networks, and not about one frame. The specification
/// misspells one of them.
const SETUP_CODES: [&str; 6] = [
    "UnknownSender",
    "UnknownReceiver",
    "UnkownReceiver",
    "NoRoamingAgreement",
    "InvalidProtocolVersion",
    "MalformedRequest",
];

/// A PRStartAns, XmitDataAns, PRStopAns or HomeNSAns. Session keys in it are not read.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct Answer {
    /// Like `Success`.
    #[n(0)]
    pub code: String,
    /// What the sender says about it.
    #[n(1)]
    pub description: String,
    /// The device of an uplink.
    #[n(2)]
    pub dev_eui: Option<DevEui>,
    /// For so many seconds, further uplinks go by XmitDataReq. It is 0 in stateless roaming.
    #[n(3)]
    pub lifetime_s: Option<u32>,
    /// The join-accept.
    #[n(4)]
    pub downlink: Option<DownlinkData>,
    /// The frequency of the window that a downlink has taken, in the place of RX1 or RX2.
    #[n(5)]
    pub sent_hz: [Option<u32>; 2],
    /// The network that serves a device.
    #[n(6)]
    pub home_net_id: Option<NetId>,
    /// Why the join-accept in it cannot be used.
    #[n(7)]
    pub bad_downlink: Option<String>,
}

impl Answer {
    /// Returns an answer that has nothing but its result.
    pub fn new(code: ResultCode, description: impl Into<String>) -> Self {
        Self { code: code.name().to_owned(), description: description.into(), ..Self::default() }
    }

    /// Returns a bare `Success`.
    pub fn success() -> Self {
        Self::new(ResultCode::Success, "")
    }

    /// Returns whether the request was taken.
    pub fn is_success(&self) -> bool {
        self.code == ResultCode::Success.name()
    }

    /// Returns whether every such request will be refused until somebody changes a setting.
    pub fn is_about_setup(&self) -> bool {
        SETUP_CODES.contains(&self.code.as_str())
    }

    pub(super) fn read(message: &Value) -> Result<Self, Malformed> {
        let result = message.get("Result").unwrap_or(message);
        let downlink = DownlinkData::read(message);
        let has_frame = frame(&message["PHYPayload"]).is_some();
        Ok(Self {
            bad_downlink: downlink.as_ref().err().filter(|_| has_frame).map(Malformed::to_string),
            code: printable(result["ResultCode"].as_str().ok_or(Malformed("ResultCode"))?),
            description: printable(result["Description"].as_str().unwrap_or_default()),
            dev_eui: parsed(&message["DevEUI"]),
            lifetime_s: integer(&message["Lifetime"]),
            downlink: downlink.ok(),
            sent_hz: WINDOW_FIELDS.map(|(frequency, _)| hertz(&message[frequency])),
            home_net_id: parsed(&message["HNetID"]),
        })
    }

    pub(super) fn write(&self, message: &mut Value) {
        let description = Some(&self.description).filter(|text| !text.is_empty());
        message["Result"] = json!({"ResultCode": self.code, "Description": description});
        message["DevEUI"] = json!(self.dev_eui);
        message["Lifetime"] = json!(self.lifetime_s);
        message["HNetID"] = json!(self.home_net_id);
        for ((frequency, _), hz) in WINDOW_FIELDS.into_iter().zip(self.sent_hz) {
            message[frequency] = json!(hz.map(megahertz));
        }
        if let Some(downlink) = &self.downlink {
            downlink.write(message);
        }
    }
}
