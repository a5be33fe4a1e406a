//! The state of a deployment that has been started.

use clock::{Duration, WallTime};
use lorawan::app_layer::fec::FRAGMENTS_MAX;
use lorawan::{DevAddr, Mic};
use mac::multicast::{KeyFingerprint, MulticastChannel};
use mac::{Sealed, SessionEpoch};
use minicbor::{Decode, Encode};

use crate::Id;
use crate::model::Package;

/// How far a deployment has come.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Run {
    /// Rises with each step, so that a step is made only once.
    #[n(0)]
    pub revision: u64,
    #[n(1)]
    pub(super) estimate: Estimate,
    #[n(2)]
    pub(super) target: TargetProfile,
    /// McAddr and the sealed McKey, while the group exists.
    #[n(3)]
    pub(super) group: Option<(DevAddr, Sealed)>,
    #[n(4)]
    pub(super) phase: Phase,
    #[n(5)]
    pub(super) phase_since: WallTime,
    /// The timetable of the phase's unicast requests.
    #[n(6)]
    pub(super) window: Window,
    #[n(7)]
    pub(super) round: Round,
    /// Fragments of earlier rounds.
    #[n(8)]
    pub(super) fragments_before: u32,
}

/// What the device profile said at the start. A later change of it does not reach the run.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub(super) struct TargetProfile {
    #[n(0)]
    pub(super) channel: MulticastChannel,
    #[n(1)]
    pub(super) ts003: Option<Package>,
    #[n(2)]
    pub(super) ts004: Package,
    #[n(3)]
    pub(super) ts005: Package,
    #[n(4)]
    pub(super) uplink_interval: Duration,
    #[n(5)]
    pub(super) is_1_1: bool,
    #[n(6)]
    pub(super) fragment_size: u8,
    /// Fragments of the image.
    #[n(7)]
    pub(super) fragments: u16,
    /// Whether the set-up asks for the status. In version 1 of TS004, LoRaMac-node reports the last
    /// fragment that it has heard, even if that was of an earlier session.
    #[n(8)]
    #[cbor(with = "mac::cbor_default", has_nil)]
    pub(super) asks_first_count: bool,
}

/// One multicast session with its set-up and status.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub(super) struct Round {
    /// 0 for the first; the others repair.
    #[n(0)]
    pub(super) number: u8,
    #[n(1)]
    pub(super) content: Content,
    /// Fragments that have gone into the group's queue.
    #[n(2)]
    pub(super) queued: u16,
    #[n(3)]
    pub(super) interval: Duration,
    #[n(4)]
    pub(super) timeout: u8,
    #[n(5)]
    pub(super) session_start: WallTime,
    #[n(6)]
    pub(super) first_fragment_at: WallTime,
    #[n(7)]
    pub(super) session_end: WallTime,
    #[n(8)]
    pub(super) expected_end: WallTime,
    /// Whether the gateways have sent every fragment to all members.
    #[n(9)]
    pub(super) went_out: bool,
}

/// The fragments of a round.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub(super) struct Content {
    /// All fragments of the image, or 0.
    #[n(0)]
    pub(super) data: u16,
    #[n(1)]
    pub(super) parity: u16,
    /// Parity fragments of earlier rounds. Only new ones help a device.
    #[n(2)]
    pub(super) parity_before: u16,
}

impl Content {
    pub(super) const fn len(self) -> u16 {
        self.data + self.parity
    }
}

impl Run {
    /// The number of the next fragment. When the parity rows are used up, they begin again.
    pub(super) fn next_fragment(&self) -> u16 {
        let (Round { content, queued, .. }, count) = (&self.round, self.target.fragments);
        let Some(parity) = queued.checked_sub(content.data) else { return queued + 1 };
        count + 1 + content.parity_before.wrapping_add(parity) % (FRAGMENTS_MAX - count).max(1)
    }
}

/// When devices get unicast requests.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub(super) struct Window {
    #[n(0)]
    pub(super) opens_at: WallTime,
    /// The devices begin one after the other over this time, to keep within the duty cycle.
    #[n(1)]
    pub(super) spread: Duration,
    /// Time from one attempt to the next.
    #[n(2)]
    pub(super) period: Duration,
    /// Whether requests go out in class C, without waiting for an uplink.
    #[n(3)]
    pub(super) is_class_c: bool,
    #[n(4)]
    pub(super) closes_at: WallTime,
}

/// What a deployment is doing.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
#[cbor(index_only)]
pub enum Phase {
    /// It has not been started.
    #[n(0)]
    Created,
    /// The devices learn of group, fragments and session.
    #[n(1)]
    Setup,
    /// The fragments are sent.
    #[n(2)]
    Transfer,
    /// The devices are asked what they have.
    #[n(3)]
    Status,
    /// Each device has the image or an error.
    #[n(4)]
    Completed,
}

impl Phase {
    /// The name in the API.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Created => "CREATED",
            Self::Setup => "SETUP",
            Self::Transfer => "TRANSFER",
            Self::Status => "STATUS",
            Self::Completed => "COMPLETED",
        }
    }
}

/// Where a device is in a round, in order.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
#[cbor(index_only)]
pub enum DeviceState {
    /// The deployment has not been started.
    #[default]
    #[n(0)]
    Pending,
    /// It is to answer McGroupSetupReq.
    #[n(1)]
    McGroupSetup,
    /// It is to answer FragSessionSetupReq.
    #[n(2)]
    FragSessionSetup,
    /// It is to accept the multicast session.
    #[n(3)]
    McSession,
    /// It waits for the session.
    #[n(4)]
    Ready,
    /// It listens to the fragments.
    #[n(5)]
    Receiving,
    /// It is to answer FragSessionStatusReq.
    #[n(6)]
    FragStatus,
    /// It waits for a repair round.
    #[n(7)]
    Incomplete,
    /// It has the image.
    #[n(8)]
    Completed,
    /// It has an error.
    #[n(9)]
    Failed,
}

impl DeviceState {
    /// The name in the API.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Pending => "PENDING",
            Self::McGroupSetup => "MC_GROUP_SETUP",
            Self::FragSessionSetup => "FRAG_SESSION_SETUP",
            Self::McSession => "MC_SESSION",
            Self::Ready => "READY",
            Self::Receiving => "RECEIVING",
            Self::FragStatus => "FRAG_STATUS",
            Self::Incomplete => "INCOMPLETE",
            Self::Completed => "COMPLETED",
            Self::Failed => "FAILED",
        }
    }

    pub(super) const fn is_setup(self) -> bool {
        matches!(self, Self::McGroupSetup | Self::FragSessionSetup | Self::McSession)
    }

    pub(super) const fn is_final(self) -> bool {
        matches!(self, Self::Completed | Self::Failed)
    }
}

/// The requests to one device.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct Exchange {
    #[n(0)]
    pub(super) state: DeviceState,
    /// Whether ForceDeviceResyncReq goes before the state's request.
    #[n(1)]
    pub(super) needs_clock: bool,
    /// How often the request was queued.
    #[n(2)]
    pub(super) attempts: u8,
    /// When that was done first and last.
    #[n(3)]
    pub(super) asked_at: Option<(WallTime, WallTime)>,
    /// The queue item of the last attempt.
    #[n(4)]
    pub(super) item: Option<Id>,
    /// The device's place in [`Window::spread`].
    #[n(5)]
    pub(super) not_before: WallTime,
    #[n(6)]
    pub(super) keys: Option<SetupKeys>,
    /// How often in this round an answer has made the server repeat a step.
    #[n(7)]
    pub(super) refusals: u8,
    /// Whether the device has come out of a round with no fragment.
    #[n(8)]
    pub(super) was_empty: bool,
    /// The session in which it accepted the group. Another one can mean a restart.
    #[n(9)]
    pub(super) epoch: Option<SessionEpoch>,
    /// Whether it has ever accepted the group.
    #[n(10)]
    pub(super) has_answered: bool,
    /// The bytes that its receive windows carried, if the last attempt was too long for them.
    #[n(11)]
    pub(super) room: Option<u8>,
    /// Whether it has accepted the fragmentation session, and is yet to tell `first_count`.
    #[n(12)]
    #[cbor(with = "mac::cbor_default", has_nil)]
    pub(super) needs_count: bool,
    /// NbFragReceived before the first fragment of the session.
    #[n(13)]
    pub(super) first_count: Option<u16>,
}

/// What the leader makes of a device's root key. None of it is secret.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct SetupKeys {
    /// The McKey, as only this device can read it.
    #[cbor(with = "minicbor::bytes")]
    #[n(0)]
    pub mc_key_encrypted: [u8; 16],
    /// SessionCnt of TS004 version 2.
    #[n(1)]
    pub session_cnt: u16,
    /// The image's MIC under that counter.
    #[cbor(with = "minicbor::bytes")]
    #[n(2)]
    pub mic: Mic,
}

/// The address and keys that the leader has drawn for a deployment's group.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct GroupKeys {
    /// McAddr.
    #[n(0)]
    pub mc_addr: DevAddr,
    /// The McKey.
    #[n(1)]
    pub mc_key: Sealed,
    /// The session keys that follow from it.
    #[n(2)]
    pub keys: Sealed,
    /// Of `mc_addr` and `keys`.
    #[n(3)]
    pub fingerprint: KeyFingerprint,
}

/// What is known of a device across deployments.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub(crate) struct Target {
    /// The deployment that is updating it.
    #[n(0)]
    pub(super) deployment: Option<Id>,
    /// A device accepts only a SessionCnt above its last one.
    #[n(1)]
    pub(super) next_session_cnt: u16,
}

/// How long a deployment takes if no repair round is needed, and why.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Estimate {
    /// From the start to the multicast session.
    #[n(0)]
    pub setup: Duration,
    /// From there to the last fragment.
    #[n(1)]
    pub transfer: Duration,
    /// From there to the last device's status.
    #[n(2)]
    pub status: Duration,
    /// Number of devices.
    #[n(3)]
    pub devices: u32,
    /// Number of gateways that send each fragment.
    #[n(4)]
    pub gateways: u32,
    /// Bytes of the image in a fragment.
    #[n(5)]
    pub fragment_size: u8,
    /// Fragments of the image.
    #[n(6)]
    pub fragments: u16,
    /// Parity fragments that follow them.
    #[n(7)]
    pub parity_fragments: u16,
    /// Time from one fragment to the next.
    #[n(8)]
    pub fragment_interval: Duration,
    /// Air time of all fragments at each gateway.
    #[n(9)]
    pub airtime: Duration,
    /// Frequency of the fragments.
    #[n(10)]
    pub frequency_hz: u32,
    /// The duty cycle at that frequency; `None` if there is no limit.
    #[n(11)]
    pub duty_cycle_permille: Option<u16>,
    /// Whether the duty cycle slows the fragments down.
    #[n(12)]
    pub is_paced: bool,
    /// See [`super::Settings::session_timeout`].
    #[n(13)]
    pub session_timeout: u8,
}

impl Estimate {
    /// From the start to the end.
    #[must_use]
    pub fn total(&self) -> Duration {
        self.setup + self.transfer + self.status
    }
}
