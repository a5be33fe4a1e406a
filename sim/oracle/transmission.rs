//! Describes a frame that a node asks a gateway to transmit.

use std::time::Duration;

use bytes::Bytes;
use clock::GpsTime;
use lorawan::{GatewayEui, Modulation};

/// Specifies which bytes of a downlink a [`Ciphertext`] holds: FRMPayload, FOpts or the whole
/// frame.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum FramePart {
    /// The FRMPayload field, which carries the application payload or MAC commands.
    FrmPayload,
    /// The FOpts field, which carries MAC commands. In LoRaWAN 1.1, the FOpts field is encrypted.
    FOpts,
    /// The complete downlink frame. Two different downlinks must never share a frame counter, even
    /// if neither contains encrypted data.
    Frame,
}

/// An encrypted part of a downlink, together with the AES key that was used to encrypt it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Ciphertext {
    /// The AES key that was used to encrypt the bytes. The simulator knows the keys of all
    /// simulated devices.
    pub key: [u8; 16],
    /// The part of the downlink that contains the encrypted bytes.
    pub part: FramePart,
    /// The encrypted bytes of the downlink.
    pub bytes: Bytes,
}

/// A PULL_RESP datagram, in which a node asks a gateway to transmit a frame.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Transmission {
    /// The node that sends the PULL_RESP.
    pub node: String,
    /// The gateway that receives the PULL_RESP.
    pub gateway: GatewayEui,
    /// The token of the PULL_RESP. The gateway echoes the token in its TX_ACK. Two nodes might use
    /// the same token for different requests.
    pub token: u16,
    /// The time at which the gateway must transmit the frame, as a value of the gateway's
    /// microsecond counter. `None` means that the frame is to be transmitted immediately.
    pub tmst: Option<u32>,
    /// The GPS time that the node has asked for. `tmst` is then what the gateway makes of it.
    pub gps: Option<GpsTime>,
    /// Frequency of the transmission in hertz.
    pub frequency_hz: u32,
    /// Transmission power (EIRP) in dBm.
    pub power_dbm: i8,
    /// Modulation of the frame.
    pub modulation: Modulation,
    /// Length of the frame in bytes.
    pub len: u8,
    /// Airtime of the frame.
    pub airtime: Duration,
    /// When the node has written it to a TCP connection; `None` over UDP.
    pub written_at: Option<Duration>,
}

/// Identifies a PULL_RESP by its node, its gateway and its token.
pub type PullRespId = (String, GatewayEui, u16);

impl Transmission {
    /// Whether it came over TCP. The simulator then sees it on arrival, and only its first window.
    pub const fn over_tcp(&self) -> bool {
        self.written_at.is_some()
    }

    /// Returns the node, the gateway and the token of this PULL_RESP.
    pub fn id(&self) -> PullRespId {
        (self.node.clone(), self.gateway, self.token)
    }
}
