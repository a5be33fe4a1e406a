//! The request with which a network server has a join server answer a device.

use lorawan::{DevAddr, DevEui, JoinEui, NetId, NsId};
use serde_json::json;

/// A JoinReq: a device's join-request, and what the network wants in the join-accept.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct JoinReq {
    /// The sender.
    pub net_id: NetId,
    /// The receiver.
    pub join_eui: JoinEui,
    /// A random number that the answer repeats.
    pub transaction_id: u32,
    /// The device's LoRaWAN version, like `1.0.3`.
    pub mac_version: &'static str,
    /// The join-request.
    pub phy_payload: Vec<u8>,
    /// The device that the join-request names.
    pub dev_eui: DevEui,
    /// The address of the new session.
    pub dev_addr: DevAddr,
    /// OptNeg, the data rate offset of RX1, and the data rate of RX2.
    pub dl_settings: u8,
    /// RECEIVE_DELAY1 in seconds.
    pub rx_delay: u8,
    /// The further channels, or the channel masks.
    pub cf_list: Option<[u8; 16]>,
}

impl JoinReq {
    /// Returns the body of the POST.
    ///
    /// * `ns_id`: makes it a message of version 1.1. The Things Stack refuses 1.1 without an NSID,
    ///   and 1.0 with one.
    pub fn to_json(&self, ns_id: Option<NsId>) -> Vec<u8> {
        // The Things Stack refuses `1.0.0` and `1.1.0`.
        let is_short = matches!(self.mac_version, "1.0.0" | "1.1.0");
        let mut message = json!({
            "ProtocolVersion": if ns_id.is_some() { "1.1" } else { "1.0" },
            "SenderID": self.net_id,
            "ReceiverID": self.join_eui,
            "TransactionID": self.transaction_id,
            "MessageType": "JoinReq",
            "MACVersion": if is_short { &self.mac_version[..3] } else { self.mac_version },
            "PHYPayload": hex::encode(&self.phy_payload),
            "DevEUI": self.dev_eui,
            "DevAddr": self.dev_addr,
            "DLSettings": hex::encode([self.dl_settings]),
            "RxDelay": self.rx_delay,
        });
        if let Some(ns_id) = ns_id {
            message["SenderNSID"] = json!(ns_id);
        }
        if let Some(cf_list) = self.cf_list {
            message["CFList"] = json!(hex::encode(cf_list));
        }
        message.to_string().into_bytes()
    }

    /// Returns whether it asks for a session of LoRaWAN 1.1.
    pub const fn has_opt_neg(&self) -> bool {
        self.dl_settings & 0x80 != 0
    }
}
