//! Decodes and encodes the body of a TX_ACK, which reports whether a PULL_RESP was accepted.
//!
//! An empty TX_ACK body means success. Source: PROTOCOL.TXT §5.6 (packet_forwarder 4.0.1). SX1302
//! packet forwarders add the field `warn` if they transmit at a lower power than requested
//! (Lora-net/sx1302_hal, packet_forwarder/src/lora_pkt_fwd.c).

use lorawan::TxStatus;

use super::datagram::{DatagramError, Header, json_error, tx_ack_header};
use super::fields::Fields;
use crate::lenient_json;

/// A packet forwarder's response to a PULL_RESP.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TxReply {
    /// Indicates whether the forwarder accepted the downlink. An unknown error code is mapped to
    /// [`TxStatus::InternalError`].
    pub status: TxStatus,
    /// The actual transmit power in dBm. This field is set only if the TX_ACK contains a warning
    /// that the actual power differs from the requested power.
    pub power_used_dbm: Option<i8>,
}

impl TxReply {
    /// The TX_ACK that reports success: the forwarder accepted the frame and will transmit it at
    /// the requested power.
    pub const OK: Self = Self { status: TxStatus::Ok, power_used_dbm: None };

    /// Decodes the body of a TX_ACK.
    pub(crate) fn parse(body: &[u8]) -> Result<Self, DatagramError> {
        lenient_json::read(body, Self::from_json).map_err(|error| json_error(&error))
    }

    fn from_json(text: &str) -> serde_json::Result<Self> {
        if text.trim().is_empty() {
            return Ok(Self::OK);
        }
        let outer = Fields::parse(text)?;
        let fields = outer.json("txpk_ack").map_or(Ok(outer), Fields::parse)?;
        let status = match fields.text("error") {
            Some(name) => status_from_name(&name),
            None if fields.is_ambiguous("error") => TxStatus::InternalError,
            None => TxStatus::Ok,
        };
        let warned = status == TxStatus::Ok && fields.text("warn").as_deref() == Some("TX_POWER");
        let power_used_dbm =
            fields.whole("value").filter(|power| warned && (-100..=100).contains(power));
        Ok(Self { status, power_used_dbm })
    }

    /// Encodes a complete TX_ACK, as a packet forwarder does. If there is neither an error nor a
    /// warning, the body is empty.
    pub fn encode(&self, header: Header) -> Vec<u8> {
        let mut datagram = tx_ack_header(header);
        if self.status != TxStatus::Ok {
            let name = name_from_status(self.status);
            let body = format!(r#"{{"txpk_ack":{{"error":"{name}"}}}}"#);
            datagram.extend_from_slice(body.as_bytes());
        } else if let Some(power) = self.power_used_dbm {
            let body = format!(r#"{{"txpk_ack":{{"warn":"TX_POWER","value":{power}}}}}"#);
            datagram.extend_from_slice(body.as_bytes());
        }
        datagram
    }
}

fn status_from_name(name: &str) -> TxStatus {
    match name {
        "NONE" | "" => TxStatus::Ok,
        "TOO_LATE" => TxStatus::TooLate,
        "TOO_EARLY" => TxStatus::TooEarly,
        "COLLISION_PACKET" => TxStatus::CollisionPacket,
        "COLLISION_BEACON" => TxStatus::CollisionBeacon,
        "TX_FREQ" => TxStatus::TxFreq,
        "TX_POWER" => TxStatus::TxPower,
        "GPS_UNLOCKED" => TxStatus::GpsUnlocked,
        "QUEUE_FULL" | "FULL" => TxStatus::QueueFull,
        _ => TxStatus::InternalError,
    }
}

fn name_from_status(status: TxStatus) -> &'static str {
    match status {
        TxStatus::Ok => "NONE",
        TxStatus::TooLate => "TOO_LATE",
        TxStatus::TooEarly => "TOO_EARLY",
        TxStatus::CollisionPacket => "COLLISION_PACKET",
        TxStatus::CollisionBeacon => "COLLISION_BEACON",
        TxStatus::TxFreq => "TX_FREQ",
        TxStatus::TxPower => "TX_POWER",
        TxStatus::GpsUnlocked => "GPS_UNLOCKED",
        TxStatus::QueueFull => "QUEUE_FULL",
        TxStatus::InternalError | TxStatus::DutyCycleOverflow => "UNKNOWN",
    }
}
