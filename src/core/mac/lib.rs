//! The frame-handling logic of a LoRaWAN network server: device activation, deduplication, uplinks
//! and downlinks. This crate supports LoRaWAN 1.0.x and 1.1, classes A to C, and multicast.
//!
//! The crate has three parts:
//!
//! * *Data types*: [`DeviceSession`] and [`MacProfile`] are stored in the replicated state.
//!   [`AcceptUplink`], [`AcceptJoin`], [`PlanDownlink`] and [`RecordTxAck`] are the commands that
//!   nodes propose to the Raft log.
//! * [`transition`]: pure functions that update a device's session when a Raft log entry is
//!   applied. These functions validate uplink frame counters and reserve ranges of downlink frame
//!   counters for nodes. The same module also chooses the MAC commands and the queue item for each
//!   downlink.
//! * [`Mac`]: the state machine that processes frames and submits proposals to the Raft log. `Mac`
//!   verifies MICs, deduplicates frames, and asks the cluster to commit each frame. `Mac` then
//!   builds downlinks and tries to send them in the receive windows. `Mac` reads the replicated
//!   state through [`Devices`], and keeps state of its own only for frames that are still being
//!   processed. When a node shuts down or crashes, it loses the in-memory frames that the cluster
//!   has not committed yet. After a restart, a node skips some downlink frame counters.

pub mod cbor_bytes;
pub mod cbor_default;
mod channels;
mod clock_reading;
mod coverage;
mod dev_addr_prefix;
mod dialogue;
mod event_id;
#[cfg(test)]
mod fixtures;
mod keys;
mod link;
mod local_join;
mod local_queue;
mod machine;
mod mesh;
pub mod multicast;
mod plans;
mod profile;
mod proposal;
mod proposal_window;
mod radio_settings;
mod region;
mod relay;
mod roaming;
mod sealed;
mod session;
pub mod transition;
mod version;

pub use backend_interfaces::JoinServerContext;
pub use clock_reading::{CLOCK_SET_AFTER, ClockReading};
pub use coverage::{HeardBy, heard_by};
pub use dev_addr_prefix::{DevAddrPrefix, ParsePrefixError};
pub use dialogue::{CidSet, Dialogue};
pub use event_id::{EventKind, EventSource, event_id};
pub use keys::KeysLengthError;
pub use link::{
    AdrDecision, AdrOutcome, AdrSample, AdrState, ClassBCState, ClassBState, DeviceClass,
    ForceRejoin, LinkSettings, LinkState, RejoinState,
};
pub use local_join::{JoinLane, LOCAL_NONCE_WINDOW};
pub use local_queue::{LocalAttempt, LocalItem, LocalQueue, LocalState, QueueKey};
pub use machine::{
    AirtimeReport, AirtimeUse, AnswerTrace, Arrival, AttemptTrace, BUFFER_BYTES_DEFAULT,
    BufferPosition, BufferStats, BufferWrite, CounterKind, DEDUP_DEFAULT, DOWNLINK_WAIT_DEFAULT,
    Devices, Effect, FCntWrite, FrameId, FrameOutcome, FrameReport, FrameTrace,
    GATEWAY_DELAY_DEFAULT, GatewayAccess, GatewayView, JoinServerFailure, JoinView, LinkView,
    LocalJoinView, LocalQueues, LogCode, LogEvent, LogLevel, Mac, MacConfig, Milestone,
    MulticastRequest, MulticastTurn, NotSent, Overflow, Owner, PartnerDownlink, PersistedFCnt,
    ReceptionTrace, SessionView, TurnGateway, UplinkContent, UplinkError, WrongPlan, may_be_of,
};
pub use mesh::MeshState;
pub use plans::ChannelPlan;
pub use profile::MacProfile;
pub use proposal::{
    AcceptJoin, AcceptUplink, AckedItem, AssignedItem, Decoded, JoinReply, MissingMetadata,
    OutsideJoin, PlanDownlink, PlanReply, Reception, RecordTxAck, Rejoin, RequestId, UplinkReply,
};
pub use proposal_window::ProposalWindow;
pub use radio_settings::{
    AdrBackOff, AdrSettings, ClassBSettings, PlanName, RadioSettings, RejoinParams, TxParams,
};
pub use region::{DYNAMIC_CHANNELS_MAX, EXTRA_CHANNELS_MAX};
pub use relay::{
    ListedDevice, RELAY_DEVICES_MAX, RelayLimit, RelaySettings, RelayState, TrustedSession,
    UnknownEndDevice,
};
pub use roaming::{partner_gateway, partner_of_gateway};
pub use sealed::Sealed;
pub use session::{
    ChannelSet, DeviceSession, Digest, DownlinkCounter, ExtraChannel, FCntRange, Gap, MacVersion,
    NodeId, PendingRequest, RxWindows, SessionEpoch, SessionKeys, Traffic, UplinkCounter,
};
pub use version::ParseVersionError;

/// Maximum number of gateway receptions that an event lists for one frame. If a frame has more than
/// `RECEPTIONS_MAX` receptions, the event lists only the best.
pub const RECEPTIONS_MAX: usize = 32;
