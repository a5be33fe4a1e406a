//! What `apply` has to say to people: each notice with its code, its values and its words.
//!
//! The state holds the code and the values, so a number is never used again. Below
//! [`crate::Feature::Codes`] it holds the words: see `legacy.rs` before you change them.

use lorawan::TxStatus;
use lorawan::app_layer::CommandError;
use lorawan::app_layer::fragmentation::SetupError;
use lorawan::app_layer::multicast_setup::SessionError;
use mac::transition::{DiscardReason, Pause};
use minicbor::{Decode, Encode};

use crate::Refusal;

/// A remark about a device, a multicast group or a firmware update.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode, thiserror::Error)]
#[expect(missing_docs, reason = "the words of each notice describe it")]
pub enum Notice {
    // Downlinks and uplinks, in `log` events.
    #[n(0)]
    #[error("{}", .0.description())]
    ItemDiscarded(#[n(0)] DiscardReason),
    #[n(1)]
    #[error("Device queue-item discarded because the device's session has changed")]
    ItemFlushed,
    #[n(2)]
    #[error(
        "Device queue-item removed without a gateway's confirmation: it may not have been sent"
    )]
    ItemUnconfirmed,
    #[n(3)]
    #[error(
        "Device queue-item discarded because a node without a quorum has since sent a newer one \
         to the same port, or flushed the queue"
    )]
    ItemOvertaken,
    #[n(4)]
    #[error(
        "Device queue-item discarded because the other side of a partition has since sent a \
         newer one to the same port"
    )]
    ItemOutdated,
    #[n(5)]
    #[error("Device queue-item discarded because the queue is full")]
    QueueFull,
    #[n(6)]
    #[error("{}", status_name(*.0))]
    GatewayRefused(#[n(0)] TxStatus),
    #[n(7)]
    #[error("the gateway did not answer")]
    GatewaySilent,
    #[n(8)]
    #[error(
        "class B downlinks wait for an uplink: no gateway of the device has a GPS time that \
         agrees with the server's clock"
    )]
    NoGpsTime,
    #[n(9)]
    #[error(
        "Downlink frame-counters are granted one by one: too many were skipped since the device \
         was last known to receive one"
    )]
    SingleFCntRanges,
    #[n(10)]
    #[error("Uplink refused: its frame-counter was used before with another content")]
    FCntConflict,
    #[n(11)]
    #[error(
        "the device has joined more than eight times without an uplink, and the oldest of these \
         sessions ends: it may not hear its join-accepts"
    )]
    UnusedSessionEnds,
    #[n(12)]
    #[error(
        "the device has joined a node without a quorum with a root key that it no longer has \
         here: its buffered uplinks are accepted, but it must join again"
    )]
    JoinedWithOldKey,
    #[n(13)]
    #[error("the LoRaWAN 1.1 device has sent no RekeyInd: its uplinks are accepted all the same")]
    NoRekey,
    #[n(14)]
    #[error("{0}")]
    RequestPauses(#[n(0)] Pause),
    #[n(15)]
    #[error("the relay hears a device that is not in its trusted list")]
    RelayHearsUntrusted,
    #[n(16)]
    #[error("not decoded, because too many uplinks wait for their codecs")]
    NoRoomToAwaitCodec,
    #[n(17)]
    #[error("FCnt {0}: {1}")]
    MulticastMissed(#[n(0)] u32, #[n(1)] String),
    #[n(18)]
    #[error("Device queue-item waits for a faster data rate, and so do those behind it")]
    ItemWaitsToFit,

    // Clock synchronisation, in `log` events.
    #[n(30)]
    #[error("clock synchronisation: {0}")]
    ClockSyncUnreadable(#[n(0)] CommandError),
    #[n(31)]
    #[error("clock synchronisation: the server's clock is not set")]
    ClockSyncUnsetClock,
    #[n(32)]
    #[error("clock synchronisation: {0}")]
    ClockSyncNotQueued(#[n(0)] Refusal),

    // A firmware update as a whole.
    #[n(40)]
    #[error("firmware update: {0}")]
    UpdateUnreadable(#[n(0)] CommandError),
    #[n(41)]
    #[error("stopped, because the cluster was restored or recovered")]
    UpdateRestored,
    #[n(42)]
    #[error("the multicast group has failed: {0}")]
    GroupFailed(#[n(0)] Refusal),
    #[n(43)]
    #[error("too few fragments went out to all devices, and no status is requested")]
    TooFewFragmentsSent,
    #[n(44)]
    #[error("devices that have not confirmed the session: {0}")]
    SessionUnconfirmedBy(#[n(0)] usize),
    #[n(45)]
    #[error("fragments that were left when the session ended: {0}")]
    FragmentsLeft(#[n(0)] usize),
    #[n(46)]
    #[error("devices that lack fragments: {0}")]
    DevicesIncomplete(#[n(0)] usize),
    #[n(47)]
    #[error("devices that have failed: {0}")]
    DevicesFailed(#[n(0)] usize),
    #[n(48)]
    #[error("deleted")]
    UpdateDeleted,

    // One device of a firmware update.
    #[n(60)]
    #[error("the device has no {}", root_key_name(*.is_1_1))]
    NoRootKey {
        #[n(0)]
        is_1_1: bool,
    },
    #[n(61)]
    #[error("a request cannot be queued: {0}")]
    RequestNotQueued(#[n(0)] Refusal),
    #[n(62)]
    #[error("{0} is too long: at its data rate the device gets {1} bytes")]
    RequestTooLong(#[n(0)] Request, #[n(1)] u8),
    #[n(63)]
    #[error("no answer to {0} (attempts: {1})")]
    RequestUnanswered(#[n(0)] Request, #[n(1)] u8),
    #[n(64)]
    #[error("no gateway could send {0} in time")]
    RequestUnsent(#[n(0)] Request),
    #[n(65)]
    #[error("the device sent no uplink in time for {0}")]
    NoUplinkInTime(#[n(0)] Request),
    #[n(66)]
    #[error("the device refuses McGroupSetupReq: it has no room for a multicast group")]
    GroupRefused,
    #[n(67)]
    #[error("the device refuses FragSessionSetupReq: {0}")]
    SetupRefused(#[n(0)] SetupError),
    #[n(68)]
    #[error("the device refuses the session request: {0}")]
    SessionRefused(#[n(0)] SessionError),
    #[n(69)]
    #[error("the device's clock stays wrong")]
    ClockStaysWrong,
    #[n(70)]
    #[error("the device's clock is wrong, and its profile has no TS003")]
    ClockWrongWithoutSync,
    #[n(71)]
    #[error(
        "the device has twice had no fragment: it restarts, hears none of the gateways, or has \
         another {}",
        root_key_name(*.is_1_1)
    )]
    NoFragmentTwice {
        #[n(0)]
        is_1_1: bool,
    },
    #[n(72)]
    #[error("the device reports {0} fragments, more than were sent")]
    MoreFragmentsThanSent(#[n(0)] u16),
    #[n(73)]
    #[error("the device has lost more fragments than it has memory to restore")]
    NoMemoryToRestore,
    #[n(74)]
    #[error("the device has put together an image with a wrong MIC")]
    WrongImageMic,
    #[n(75)]
    #[error("after {0} repair rounds the device still lacks {1} of the fragments")]
    LacksFragmentsAfter(#[n(0)] u8, #[n(1)] u16),
    #[n(76)]
    #[error("after {0} repair rounds the device has not finished its set-up")]
    NotSetUpAfter(#[n(0)] u8),
    #[n(77)]
    #[error(
        "it is unknown whether the device has the image: it reports {0} fragments, as it did \
         before the update. A restart of the device clears that count"
    )]
    CountUnchanged(#[n(0)] u16),
}

/// A request of a firmware update that a device must answer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode, thiserror::Error)]
#[cbor(index_only)]
#[expect(missing_docs, reason = "each has the name of its command")]
pub enum Request {
    #[n(0)]
    #[error("ForceDeviceResyncReq")]
    ForceDeviceResync,
    #[n(1)]
    #[error("McGroupSetupReq")]
    McGroupSetup,
    #[n(2)]
    #[error("FragSessionSetupReq")]
    FragSessionSetup,
    #[n(3)]
    #[error("the session request")]
    McSession,
    #[n(4)]
    #[error("FragSessionStatusReq")]
    FragSessionStatus,
}

impl Notice {
    /// Leaves only the code of a refusal that this notice quotes.
    pub(crate) fn drop_words(&mut self) {
        if let Self::ClockSyncNotQueued(refusal)
        | Self::GroupFailed(refusal)
        | Self::RequestNotQueued(refusal) = self
        {
            *refusal = refusal.without_words();
        }
    }
}

/// The key from which a device derives its multicast keys.
pub(crate) const fn root_key_name(is_1_1: bool) -> &'static str {
    if is_1_1 { "AppKey" } else { "GenAppKey" }
}

/// Returns the name of the status in ChirpStack's `TxAckStatus` enum (`api/proto/gw/gw.proto`).
const fn status_name(status: TxStatus) -> &'static str {
    match status {
        TxStatus::Ok => "OK",
        TxStatus::TooLate => "TOO_LATE",
        TxStatus::TooEarly => "TOO_EARLY",
        TxStatus::CollisionPacket => "COLLISION_PACKET",
        TxStatus::CollisionBeacon => "COLLISION_BEACON",
        TxStatus::TxFreq => "TX_FREQ",
        TxStatus::TxPower => "TX_POWER",
        TxStatus::GpsUnlocked => "GPS_UNLOCKED",
        TxStatus::QueueFull => "QUEUE_FULL",
        TxStatus::InternalError => "INTERNAL_ERROR",
        TxStatus::DutyCycleOverflow => "DUTY_CYCLE_OVERFLOW",
    }
}
