//! The events that a simulated device emits, and the reasons why the device can miss or reject a
//! frame.

use bytes::Bytes;
use clock::{GpsTime, Instant};
use lorawan::{DevAddr, DevNonce, JoinNonce, ParseError};

use crate::air::OnAir;
use crate::config::RejoinType;

/// The reason why a device did not receive a frame. Missing a frame is normal, because most frames
/// are meant for other devices.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Missed {
    /// No receive window is open.
    #[error("no window is open")]
    NotListening,
    /// The device is receiving another frame.
    #[error("another frame is being received")]
    Busy,
    /// The receive window is open on another frequency.
    #[error("listening on {listening_hz} Hz")]
    Frequency {
        /// The frequency on which the device listens, in hertz.
        listening_hz: u32,
    },
    /// The frame's modulation does not match that of the open receive window.
    #[error("listening for another modulation")]
    Modulation,
    /// The frame has the polarity of an uplink, so a device cannot receive it.
    #[error("the polarity is an uplink's")]
    Polarity,
    /// The device expects a beacon, and the length or the CRC of the frame is wrong.
    #[error("not a valid beacon")]
    NotABeacon,
}

/// The device's decision about a frame that it received in a receive window.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// The frame is valid and addressed to this device.
    Accepted {
        /// The frame's 32-bit counter; 0 for a join-accept.
        fcnt: u32,
    },
    /// The bytes are not a LoRaWAN frame.
    Malformed(ParseError),
    /// The device does not expect this type of frame now, such as a data frame during a join.
    Unexpected,
    /// The frame has the DevAddr of another session.
    OtherAddress(DevAddr),
    /// The MIC is valid, but the frame counter has already been used, so the frame is a
    /// retransmission or a replay.
    Replayed {
        /// Frame counter of the frame.
        fcnt: u32,
        /// The highest frame counter that the device has accepted.
        last: u32,
    },
    /// The frame counter has jumped ahead by more than MAX_FCNT_GAP. Devices older than LoRaWAN
    /// 1.0.4 reject such a frame.
    FCntGap {
        /// Frame counter of the frame.
        fcnt: u32,
        /// The highest frame counter that the device has accepted.
        last: u32,
    },
    /// The MIC is wrong for every possible frame counter.
    Mic,
    /// The MIC of a join-accept is wrong, because the frame is for another device or forged.
    JoinMic,
    /// The JoinNonce is too low. LoRaWAN 1.0.4 requires each JoinNonce to be greater than the last
    /// accepted one.
    JoinNonce {
        /// JoinNonce of the join-accept.
        seen: JoinNonce,
        /// The last JoinNonce that the device has accepted.
        last: JoinNonce,
    },
    /// A join-accept contains settings that the region does not allow. The device ignores the whole
    /// join-accept.
    JoinSettings,
    /// A multicast frame has the counter of the one before it, as the copy from another gateway
    /// does.
    MulticastRepeated {
        /// Frame counter of the frame.
        fcnt: u32,
    },
    /// A multicast frame is confirmed, has an ACK or MAC commands, or its counter is outside the
    /// group's range.
    MulticastRefused,
}

/// A payload that the device passes to its application.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AppDownlink {
    /// The downlink's 32-bit frame counter.
    pub fcnt: u32,
    /// FPort, 1 to 255.
    pub f_port: u8,
    /// The decrypted payload.
    pub payload: Bytes,
    /// Whether the downlink is a confirmed frame, which the device must acknowledge in its next
    /// uplink.
    pub confirmed: bool,
    /// FPending: whether the network has more downlinks queued for the device.
    pub f_pending: bool,
}

/// Identifies a frame that a device has sent. The simulator and the tests use this information in
/// their checks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Sent {
    /// A join-request.
    Join {
        /// DevNonce of the join-request.
        dev_nonce: DevNonce,
    },
    /// A rejoin-request. It ends in [`DeviceEffect::Joined`] or [`DeviceStatus::RejoinUnanswered`].
    Rejoin {
        /// The type of the request.
        rejoin_type: RejoinType,
        /// RJcount1 for type 1, otherwise RJcount0.
        rj_count: u16,
    },
    /// A data frame.
    Data {
        /// The 32-bit frame counter.
        fcnt: u32,
        /// Which transmission attempt this is, starting at 1.
        attempt: u8,
    },
}

/// An event that a simulated device reports to its caller.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum DeviceEffect {
    /// The device starts transmitting a frame now.
    Transmit {
        /// The frame that the device sends.
        frame: OnAir,
        /// The content of the frame.
        sent: Sent,
    },
    /// The device has received a complete frame, and has accepted or rejected it.
    Judged(Verdict),
    /// The device has joined and has a new session.
    Joined {
        /// DevAddr from the join-accept.
        dev_addr: DevAddr,
        /// JoinNonce of the join-accept.
        join_nonce: JoinNonce,
    },
    /// The join attempt has failed, because the device received no valid join-accept in either
    /// receive window.
    JoinFailed,
    /// The device has received a payload for its application.
    Delivered(AppDownlink),
    /// The device has received a payload of one of its multicast groups.
    Multicast {
        /// McAddr of the group.
        mc_addr: DevAddr,
        /// The payload, with the group's frame counter.
        downlink: AppDownlink,
    },
    /// The device has put a firmware image together.
    Image {
        /// Descriptor of the FragSessionSetupReq.
        descriptor: [u8; 4],
        /// The image without padding.
        data: Bytes,
    },
    /// The state of the device has changed.
    Status(DeviceStatus),
    /// The device has received a LinkCheckAns.
    LinkCheck {
        /// Margin of the uplink above the demodulation floor, in decibels.
        margin_db: u8,
        /// Number of gateways that received the uplink.
        gateway_count: u8,
    },
    /// The device has received a DeviceTimeAns.
    Time {
        /// The network's GPS time at the end of the uplink that carried the DeviceTimeReq.
        gps: GpsTime,
        /// The time at which the device finished sending the DeviceTimeReq uplink, according to its
        /// own clock.
        uplink_ended_at: Instant,
    },
    /// The device has finished sending a data frame, including all retransmissions and receive
    /// windows.
    Done {
        /// The 32-bit frame counter of the uplink.
        fcnt: u32,
        /// Whether the uplink was a confirmed frame and the network acknowledged it.
        acked: bool,
        /// Whether the device received a downlink in reply to the uplink or to one of its
        /// retransmissions.
        got_downlink: bool,
    },
}

/// When a device listens.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DeviceClass {
    /// Only after its uplinks.
    A,
    /// Also in ping slots.
    B,
    /// Whenever it can.
    C,
}

/// A change in the state of a device.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DeviceStatus {
    /// RekeyConf has arrived.
    RekeyConfirmed,
    /// ResetConf has arrived.
    ResetConfirmed,
    /// No RekeyConf has arrived within ADR_ACK_LIMIT uplinks. The device must join again.
    SessionAbandoned,
    /// No join-accept has followed a rejoin-request. The session goes on.
    RejoinUnanswered,
    /// The device has found the beacon.
    BeaconLocked,
    /// No beacon came when the device's clock said so. The next uplink asks for the time again.
    BeaconNotFound,
    /// The beacon-less time is over.
    BeaconLost,
    /// The device has entered this class.
    Class(DeviceClass),
    /// The device has applied an AppTimeAns.
    ClockCorrected {
        /// TimeCorrection.
        seconds: i32,
    },
    /// The device has accepted a McGroupSetupReq.
    MulticastGroupSetUp {
        /// McAddr of the group.
        mc_addr: DevAddr,
    },
    /// A multicast session has started by the device's clock.
    MulticastSessionStarted {
        /// McAddr of the group.
        mc_addr: DevAddr,
    },
    /// A multicast session has timed out.
    MulticastSessionEnded {
        /// McAddr of the group.
        mc_addr: DevAddr,
    },
    /// The device has accepted a FragSessionSetupReq.
    FragSessionSetUp {
        /// The number of uncoded fragments.
        nb_frag: u16,
    },
    /// The device has put an image together and discarded it, because its MIC is wrong.
    ImageMicWrong,
}
