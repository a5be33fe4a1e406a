//! The reasons why a frame can be rejected, either by this node or by the replicated state machine.
//! Each variant of [`UplinkError`] corresponds to one value of the metric label `reason`. A frame
//! that a node rejects locally is never proposed to the Raft log.

use lorawan::{
    DevAddr, DevEui, DevNonce, GatewayEui, JoinEui, JoinNonce, MType, Modulation, ParseError,
};

use super::JoinServerFailure;

/// A gateway's report of a frame on a frequency that the device's region does not have.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "gateway {gateway} reports {} MHz, outside the frequency plan {region}",
    f64::from(*frequency_hz) / 1e6
)]
pub struct WrongPlan {
    /// The gateway that reported the frame.
    pub gateway: GatewayEui,
    /// The reported frequency in hertz.
    pub frequency_hz: u32,
    /// Name of the device's region.
    pub region: &'static str,
}

impl WrongPlan {
    /// Returns what an operator can do about it.
    #[must_use]
    pub fn remedy(&self) -> String {
        let Self { gateway, region, .. } = self;
        format!("set gateway {gateway} to {region}, or correct the region of the device profile")
    }
}

/// The reason why a frame was rejected.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum UplinkError {
    /// The frame failed the PHY CRC check in the gateway's radio.
    #[error("the radio's checksum is wrong")]
    Crc,
    /// The bytes are not a LoRaWAN frame.
    #[error("not a LoRaWAN frame: {0}")]
    Parse(#[from] ParseError),
    /// The frame's message type is either one that devices never send, or one that this version of
    /// Tern does not support.
    #[error("frames of type {mtype:?} are not served")]
    Unserved {
        /// Message type of the rejected frame.
        mtype: MType,
    },
    /// The gateway that reported the frame is not registered.
    #[error("gateway {gateway} is not registered")]
    UnknownGateway {
        /// EUI of the unregistered gateway.
        gateway: GatewayEui,
    },
    /// The gateway takes uplinks only for its own tenant, and the device is another's.
    #[error("gateway {gateway} is private to another tenant than the device's")]
    PrivateGateway {
        /// EUI of the private gateway.
        gateway: GatewayEui,
    },
    /// No session uses the frame's DevAddr.
    #[error(
        "no device has the address {dev_addr}{}",
        if *ours { "" } else { ", which has the prefix of another network" }
    )]
    UnknownDevAddr {
        /// Device address in the rejected frame.
        dev_addr: DevAddr,
        /// Whether the device address lies in the range of the NetID, or in a prefix that was set.
        ours: bool,
    },
    /// The MIC of the frame is wrong for every session with this device address.
    #[error("MIC wrong for {dev_addr}")]
    Mic {
        /// Device address in the rejected frame.
        dev_addr: DevAddr,
        /// The device with this address; `None` if several devices share it.
        dev_eui: Option<DevEui>,
    },
    /// Only the half of a LoRaWAN 1.1 MIC is right that FNwkSIntKey gives.
    #[error("MIC of device {dev_eui} fits its FNwkSIntKey, but not this channel, rate or ConfFCnt")]
    MicContext {
        /// The device that sent the frame.
        dev_eui: DevEui,
    },
    /// A rejoin-request is not signed with the keys of a LoRaWAN 1.1 device.
    #[error("rejoin from {dev_eui}: MIC fits no LoRaWAN 1.1 keys in use")]
    RejoinMic {
        /// The device that sent the frame.
        dev_eui: DevEui,
    },
    /// The counter of a rejoin-request has not risen.
    #[error("rejoin from {dev_eui}: RJcount {rj_count} was used before")]
    RejoinReplayed {
        /// The device that sent the frame.
        dev_eui: DevEui,
        /// RJcount0 or RJcount1.
        rj_count: u16,
    },
    /// A rejoin-request of type 1 has come between a join-accept and the next uplink.
    #[error("rejoin from {dev_eui}: no uplink has followed the last join-accept yet")]
    RejoinTooSoon {
        /// The device that sent the frame.
        dev_eui: DevEui,
    },
    /// The device that sent the frame is disabled.
    #[error("device {dev_eui} is disabled")]
    Disabled {
        /// DevEUI of the disabled device.
        dev_eui: DevEui,
    },
    /// The device or its session was deleted, or the device was disabled, while the node was
    /// handling the frame.
    #[error("device {dev_eui} or its session is gone")]
    Gone {
        /// The device that sent the rejected frame.
        dev_eui: DevEui,
    },
    /// This node cannot decrypt the session's keys.
    #[error("the keys of device {dev_eui} cannot be opened")]
    KeysUnavailable {
        /// The device that sent the rejected frame.
        dev_eui: DevEui,
    },
    /// The frame's counter is below that of the last accepted frame.
    #[error("FCnt {f_cnt} of device {dev_eui} is below {last}")]
    FCntTooLow {
        /// The device that sent the rejected frame.
        dev_eui: DevEui,
        /// Counter of the rejected frame.
        f_cnt: u32,
        /// The counter of the last accepted frame.
        last: u32,
    },
    /// The frame's counter is too far above that of the last accepted frame.
    #[error("FCnt {f_cnt} of device {dev_eui} is more than 16384 above {last}")]
    FCntGap {
        /// The device that sent the rejected frame.
        dev_eui: DevEui,
        /// Counter of the rejected frame.
        f_cnt: u32,
        /// The counter of the last accepted frame.
        last: u32,
    },
    /// The frame has the same counter as the last accepted frame, but different content.
    #[error("FCnt {f_cnt} of device {dev_eui} came before with other content")]
    FCntConflict {
        /// The device that sent the rejected frame.
        dev_eui: DevEui,
        /// Counter of the rejected frame.
        f_cnt: u32,
    },
    /// The frame's modulation does not match any of the region's data rates.
    #[error("{modulation:?} is no data rate of {region}")]
    DataRate {
        /// Modulation of the rejected frame.
        modulation: Modulation,
        /// Name of the region.
        region: String,
    },
    /// The device profile specifies a region that this version of Tern does not support.
    #[error("device {dev_eui} is in region {region}, which is not known")]
    Region {
        /// The device that sent the rejected frame.
        dev_eui: DevEui,
        /// Name of the unknown region.
        region: String,
    },
    /// No registered device has the DevEUI of the join-request.
    #[error("join from {dev_eui}: unknown DevEUI")]
    UnknownDevEui {
        /// DevEUI in the join-request.
        dev_eui: DevEui,
        /// JoinEUI in the join-request.
        join_eui: JoinEui,
    },
    /// The join-request's DevEUI is not registered, but the same DevEUI with its bytes reversed is
    /// registered.
    #[error("join from {dev_eui}: DevEUI looks reversed")]
    DevEuiReversed {
        /// DevEUI in the join-request.
        dev_eui: DevEui,
        /// DevEUI of the registered device.
        registered: DevEui,
    },
    /// The join-request's JoinEUI differs from the JoinEUI registered for the device.
    #[error("join from {dev_eui}: JoinEUI {seen} instead of {registered}")]
    JoinEui {
        /// The device that sent the join-request.
        dev_eui: DevEui,
        /// JoinEUI in the join-request.
        seen: JoinEui,
        /// JoinEUI that is registered for the device.
        registered: JoinEui,
    },
    /// The device's profile does not allow activation over the air.
    #[error("join from {dev_eui}: its profile is for ABP")]
    JoinNotAllowed {
        /// The device that sent the join-request.
        dev_eui: DevEui,
    },
    /// This node has no root key for the device.
    #[error("join from {dev_eui}: no AppKey is set")]
    NoRootKey {
        /// The device that sent the join-request.
        dev_eui: DevEui,
    },
    /// The join-request fails the MIC check with the device's root key.
    #[error("join from {dev_eui}: MIC wrong")]
    JoinMic {
        /// The device that sent the join-request.
        dev_eui: DevEui,
    },
    /// The device has used this DevNonce before.
    #[error("join from {dev_eui}: DevNonce {} was used before", dev_nonce.0)]
    DevNonceUsed {
        /// The device that sent the join-request.
        dev_eui: DevEui,
        /// DevNonce in the join-request.
        dev_nonce: DevNonce,
    },
    /// A roaming partner has heard the device, and its profile allows no roaming.
    #[error("a roaming partner has heard device {dev_eui}, whose profile allows no roaming")]
    RoamingNotAllowed {
        /// The device.
        dev_eui: DevEui,
    },
    /// A gateway has heard the device itself, and its profile counts only what relays forward.
    #[error("device {dev_eui} counts only through a relay")]
    RelayOnly {
        /// The device.
        dev_eui: DevEui,
    },
    /// The device's root keys are at a join server, which has given it no session.
    #[error("join from {dev_eui}: {failure}")]
    JoinServer {
        /// The device that the join-request names.
        dev_eui: DevEui,
        /// What has gone wrong.
        failure: Box<JoinServerFailure>,
    },
    /// The node has no quorum, and no room for another local join.
    #[error("join from {dev_eui}: too many joins already wait for a quorum")]
    JoinBufferFull {
        /// The device that sent the join-request.
        dev_eui: DevEui,
    },
    /// All JoinNonces for the device's root key are used up.
    #[error("join from {dev_eui}: JoinNonce {} does not fit 24 bits", next.0)]
    JoinNonceExhausted {
        /// The device that sent the join-request.
        dev_eui: DevEui,
        /// The JoinNonce that the device would be given next. The value is too large for the 24-bit
        /// field in a join-accept.
        next: JoinNonce,
    },
    /// A join-request was reported outside the region's band, where it cannot be answered.
    #[error("join from {dev_eui}: {report}")]
    JoinOutOfBand {
        /// The device that sent the join-request.
        dev_eui: DevEui,
        /// What the gateway reported.
        report: WrongPlan,
    },
    /// The frame is a delayed copy of one that the cluster has accepted.
    #[error("copy from gateway {gateway} came {late_ms} ms late: the frame has been delivered")]
    LateCopy {
        /// The device that sent the frame.
        dev_eui: DevEui,
        /// The gateway that reported the copy.
        gateway: GatewayEui,
        /// Time since the first copy, in milliseconds.
        late_ms: u64,
    },
    /// The gateway has sent too many bad frames with addresses that many devices share.
    #[error("too many bad frames from this gateway: frame for {dev_addr} not checked")]
    MicBudget {
        /// Device address in the rejected frame.
        dev_addr: DevAddr,
    },
    /// This node handles as many frames as it can, or its buffer is full.
    #[error("too many frames: this node has no room for another")]
    Overloaded,
}

impl UplinkError {
    /// Returns whether the frame may be of a session that this node does not know yet.
    #[must_use]
    pub const fn awaits_session(&self) -> bool {
        matches!(
            self,
            Self::UnknownDevAddr { ours: true, .. } | Self::Mic { .. } | Self::MicContext { .. }
        )
    }

    /// The value of the metric label `reason` for this error.
    #[must_use]
    pub const fn reason(&self) -> &'static str {
        match self {
            Self::Crc => "crc",
            Self::Parse(_) => "parse",
            Self::Unserved { .. } => "unserved",
            Self::UnknownGateway { .. } => "unknown_gateway",
            Self::PrivateGateway { .. } => "private_gateway",
            Self::UnknownDevAddr { .. } => "unknown_dev_addr",
            Self::Mic { .. } => "mic",
            Self::MicContext { .. } => "mic_context",
            Self::RejoinMic { .. } => "rejoin_mic",
            Self::RejoinReplayed { .. } => "rejoin_replayed",
            Self::RejoinTooSoon { .. } => "rejoin_too_soon",
            Self::Disabled { .. } => "disabled",
            Self::RelayOnly { .. } => "relay_only",
            Self::RoamingNotAllowed { .. } => "roaming_not_allowed",
            Self::Gone { .. } => "gone",
            Self::KeysUnavailable { .. } => "keys_closed",
            Self::FCntTooLow { .. } => "f_cnt_too_low",
            Self::FCntGap { .. } => "f_cnt_gap",
            Self::FCntConflict { .. } => "f_cnt_conflict",
            Self::DataRate { .. } => "data_rate",
            Self::Region { .. } => "region",
            Self::UnknownDevEui { .. } => "unknown_dev_eui",
            Self::DevEuiReversed { .. } => "dev_eui_reversed",
            Self::JoinEui { .. } => "join_eui",
            Self::JoinNotAllowed { .. } => "join_not_allowed",
            Self::NoRootKey { .. } => "no_root_key",
            Self::JoinMic { .. } => "join_mic",
            Self::DevNonceUsed { .. } => "dev_nonce_used",
            Self::JoinServer { failure, .. } => failure.reason(),
            Self::JoinBufferFull { .. } => "join_buffer_full",
            Self::JoinNonceExhausted { .. } => "join_nonce_exhausted",
            Self::JoinOutOfBand { .. } => "join_out_of_band",
            Self::LateCopy { .. } => "late_copy",
            Self::MicBudget { .. } => "mic_budget",
            Self::Overloaded => "overloaded",
        }
    }

    /// Returns whether another gateway's copy of the same bytes might be accepted.
    pub(super) const fn concerns_one_copy(&self) -> bool {
        matches!(
            self,
            Self::DataRate { .. }
                | Self::MicContext { .. }
                | Self::PrivateGateway { .. }
                | Self::JoinOutOfBand { .. }
                | Self::LateCopy { .. }
                | Self::MicBudget { .. }
                | Self::RelayOnly { .. }
                | Self::RoamingNotAllowed { .. }
        )
    }

    /// Returns a one-sentence suggestion for how an operator can fix this error, or `None` if there
    /// is nothing an operator can do.
    #[must_use]
    pub fn remedy(&self) -> Option<String> {
        Some(match self {
            Self::Crc | Self::Parse(_) | Self::Unserved { .. } | Self::Gone { .. } => return None,
            Self::UnknownGateway { gateway } => format!("tern gateway add {gateway}"),
            Self::UnknownDevAddr { ours: false, .. }
            | Self::PrivateGateway { .. }
            | Self::RejoinReplayed { .. }
            | Self::RejoinTooSoon { .. }
            | Self::LateCopy { .. } => return None,
            Self::MicContext { .. } => "an echo on another channel; else check SNwkSIntKey".into(),
            Self::RejoinMic { .. } => "check the version of the profile, NwkKey and AppKey".into(),
            Self::UnknownDevAddr { .. } => {
                "its session is gone: let it join again, or activate it (ABP)".into()
            }
            Self::Mic { .. } => {
                "most likely a device of another network with the same address; if \
                 yours is silent, let it join again, or check its NwkSKey and --fcnt-up (ABP)"
                    .into()
            }
            Self::Disabled { dev_eui } => format!("tern device update {dev_eui} --disabled false"),
            Self::RoamingNotAllowed { .. } => {
                "if it is meant to roam: tern profile update PROFILE --roaming true".into()
            }
            Self::RelayOnly { .. } => "nothing, as long as a relay forwards its frames".into(),
            Self::KeysUnavailable { .. } => {
                "this node lacks the key file of the data folder".into()
            }
            Self::FCntTooLow { dev_eui, .. } | Self::FCntConflict { dev_eui, .. } => format!(
                "an OTAA device must join again; for an ABP device that restarts: tern device \
                 update {dev_eui} --skip-fcnt-check true"
            ),
            Self::FCntGap { .. } => "let the device join again, or activate it (ABP)".into(),
            Self::DataRate { .. } => "check the region of the device profile".into(),
            Self::Region { .. } => "change the region of the device profile".into(),
            Self::UnknownDevEui { dev_eui, .. } => {
                format!("tern device add {dev_eui} --app-key KEY")
            }
            Self::DevEuiReversed { registered, .. } => {
                format!("swap the byte order of {registered} here or in the device")
            }
            Self::JoinEui { dev_eui, seen, .. } => {
                format!("tern device update {dev_eui} --join-eui {seen}")
            }
            Self::JoinNotAllowed { .. } => "give the device a profile that supports OTAA".into(),
            Self::NoRootKey { dev_eui } => {
                format!("tern device keys {dev_eui} --app-key KEY")
            }
            Self::JoinMic { .. } => "check AppKey".into(),
            Self::DevNonceUsed { dev_eui, .. } => {
                format!("if the device forgets its nonces: tern device flush-nonces {dev_eui}")
            }
            Self::JoinServer { failure, .. } => failure.remedy()?.into(),
            Self::JoinBufferFull { .. } => "bring the majority back".into(),
            Self::JoinNonceExhausted { .. } => "give the device a new AppKey".into(),
            Self::JoinOutOfBand { report, .. } => report.remedy(),
            Self::MicBudget { .. } => {
                "give each ABP device an address of its own, and the others a wider prefix".into()
            }
            Self::Overloaded => "this node is too slow for its gateways".into(),
        })
    }

    /// The device whose frame was rejected, if the device is known.
    #[must_use]
    pub const fn dev_eui(&self) -> Option<DevEui> {
        match self {
            Self::Mic { dev_eui, .. } => *dev_eui,
            Self::Disabled { dev_eui }
            | Self::RelayOnly { dev_eui }
            | Self::RoamingNotAllowed { dev_eui }
            | Self::MicContext { dev_eui }
            | Self::RejoinMic { dev_eui }
            | Self::RejoinReplayed { dev_eui, .. }
            | Self::RejoinTooSoon { dev_eui }
            | Self::Gone { dev_eui }
            | Self::KeysUnavailable { dev_eui }
            | Self::FCntTooLow { dev_eui, .. }
            | Self::FCntGap { dev_eui, .. }
            | Self::FCntConflict { dev_eui, .. }
            | Self::Region { dev_eui, .. }
            | Self::UnknownDevEui { dev_eui, .. }
            | Self::DevEuiReversed { dev_eui, .. }
            | Self::JoinEui { dev_eui, .. }
            | Self::JoinNotAllowed { dev_eui }
            | Self::NoRootKey { dev_eui }
            | Self::JoinMic { dev_eui }
            | Self::DevNonceUsed { dev_eui, .. }
            | Self::JoinOutOfBand { dev_eui, .. }
            | Self::LateCopy { dev_eui, .. }
            | Self::JoinServer { dev_eui, .. }
            | Self::JoinBufferFull { dev_eui }
            | Self::JoinNonceExhausted { dev_eui, .. } => Some(*dev_eui),
            Self::Crc
            | Self::Parse(_)
            | Self::Unserved { .. }
            | Self::UnknownGateway { .. }
            | Self::PrivateGateway { .. }
            | Self::UnknownDevAddr { .. }
            | Self::DataRate { .. }
            | Self::MicBudget { .. }
            | Self::Overloaded => None,
        }
    }

    /// The device address of the rejected frame, if this error records one.
    #[must_use]
    pub const fn dev_addr(&self) -> Option<DevAddr> {
        match self {
            Self::UnknownDevAddr { dev_addr, .. }
            | Self::Mic { dev_addr, .. }
            | Self::MicBudget { dev_addr } => Some(*dev_addr),
            Self::Crc
            | Self::Parse(_)
            | Self::Unserved { .. }
            | Self::UnknownGateway { .. }
            | Self::PrivateGateway { .. }
            | Self::Disabled { .. }
            | Self::RelayOnly { .. }
            | Self::RoamingNotAllowed { .. }
            | Self::MicContext { .. }
            | Self::Gone { .. }
            | Self::KeysUnavailable { .. }
            | Self::FCntTooLow { .. }
            | Self::FCntGap { .. }
            | Self::FCntConflict { .. }
            | Self::DataRate { .. }
            | Self::Region { .. }
            | Self::UnknownDevEui { .. }
            | Self::DevEuiReversed { .. }
            | Self::JoinEui { .. }
            | Self::JoinNotAllowed { .. }
            | Self::NoRootKey { .. }
            | Self::JoinMic { .. }
            | Self::RejoinMic { .. }
            | Self::RejoinReplayed { .. }
            | Self::RejoinTooSoon { .. }
            | Self::DevNonceUsed { .. }
            | Self::JoinServer { .. }
            | Self::JoinBufferFull { .. }
            | Self::JoinNonceExhausted { .. }
            | Self::JoinOutOfBand { .. }
            | Self::LateCopy { .. }
            | Self::Overloaded => None,
        }
    }

    /// Returns the `context` of the `log` event about this error.
    #[expect(clippy::wildcard_enum_match_arm, reason = "few errors have details")]
    pub(super) fn log_context(&self) -> Vec<(&'static str, String)> {
        match self {
            Self::FCntTooLow { f_cnt, .. }
            | Self::FCntConflict { f_cnt, .. }
            | Self::FCntGap { f_cnt, .. } => vec![("f_cnt_up", f_cnt.to_string())],
            Self::DevNonceUsed { dev_nonce, .. } => vec![("dev_nonce", dev_nonce.0.to_string())],
            Self::JoinEui { seen, .. } => vec![("join_eui", seen.to_string())],
            _ => Vec::new(),
        }
    }

    /// Returns the `code` field for the `log` event about this error. Returns `None` if
    /// applications are not notified of the error.
    #[must_use]
    pub(super) fn log_code(&self) -> Option<LogCode> {
        match self {
            Self::FCntTooLow { .. } | Self::FCntConflict { .. } | Self::FCntGap { .. } => {
                Some(LogCode::UplinkFCntReset)
            }
            Self::JoinEui { .. }
            | Self::JoinNotAllowed { .. }
            | Self::NoRootKey { .. }
            | Self::JoinMic { .. } | Self::RejoinMic { .. } | Self::RejoinReplayed { .. }
            | Self::RejoinTooSoon { .. }
            | Self::DevNonceUsed { .. }
            | Self::JoinOutOfBand { .. }
            | Self::JoinServer { .. }
            | Self::JoinBufferFull { .. }
            | Self::JoinNonceExhausted { .. } => Some(LogCode::Otaa),
            Self::Crc
            | Self::Parse(_)
            | Self::Unserved { .. }
            | Self::UnknownGateway { .. } | Self::PrivateGateway { .. }
            | Self::UnknownDevAddr { .. }
            // Several devices can share a DevAddr, so a frame with a bad MIC cannot be attributed
            // to any one device.
            | Self::Mic { .. }
            | Self::Disabled { .. }
            | Self::RelayOnly { .. }
            | Self::RoamingNotAllowed { .. }
            | Self::MicContext { .. }
            | Self::Gone { .. }
            | Self::KeysUnavailable { .. }
            | Self::DataRate { .. }
            | Self::Region { .. }
            | Self::UnknownDevEui { .. }
            | Self::DevEuiReversed { .. }
            | Self::LateCopy { .. }
            | Self::MicBudget { .. }
            | Self::Overloaded => None,
        }
    }
}

/// The code of a `log` event. ChirpStack uses the same codes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum LogCode {
    /// None of the other codes fits.
    Unknown,
    /// A device could not activate over the air.
    Otaa,
    /// An uplink's frame counter is too low, too far ahead, or was already used for a different
    /// frame.
    UplinkFCntReset,
    /// A device retransmitted an uplink.
    UplinkFCntRetransmission,
    /// A downlink was not sent.
    DownlinkGateway,
    /// The session's downlink frame counter is exhausted.
    FCntDown,
}

impl LogCode {
    /// Returns the string that represents this `LogCode` in a `log` event, for example
    /// `UPLINK_MIC`.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Unknown => "UNKNOWN",
            Self::Otaa => "OTAA",
            Self::UplinkFCntReset => "UPLINK_F_CNT_RESET",
            Self::UplinkFCntRetransmission => "UPLINK_F_CNT_RETRANSMISSION",
            Self::DownlinkGateway => "DOWNLINK_GATEWAY",
            Self::FCntDown => "F_CNT_DOWN",
        }
    }
}
