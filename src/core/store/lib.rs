//! The replicated state. The Raft log delivers the same [`Command`]s to every node in the same
//! order. [`State::apply`] changes the state, and returns a [`Reply`] for each command.
//!
//! This crate has no access to a clock, random numbers or keys, so the same log always produces the
//! same state. The modules, in the order in which a log entry passes through them:
//!
//! * [`encode_entry`] and [`decode_entry`] are strict: a node shuts down if it reads a log entry
//!   that it does not understand.
//! * [`State::apply`] returns replies ([`Reply`]), event log records ([`EventRecord`]), and the
//!   changes that the node must act on ([`Change`]). The event records must be stored together with
//!   the index of the log entry. A retried request receives the same reply as the first attempt. If
//!   the command handles a device's uplink, join-request or downlink, the reply is cached in that
//!   device's record. Replies to all other commands, such as creating a user, are cached in a
//!   single list of limited length.
//! * `read.rs` contains the queries on the state: single objects, lists, pagination, sessions by
//!   DevAddr, and client queues.
//! * [`State::renew`] prepares the data of an old cluster for use in a new cluster. A new cluster
//!   is needed when a backup is restored, or when a majority of the nodes is lost.
//! * [`State::snapshot`], [`SnapshotBuilder`] and [`State::state_hash`] work on the whole state. A
//!   snapshot or hash can be computed from a cheap clone of the state while the node applies
//!   further entries. Snapshots do not contain the event log. A node that installs a snapshot
//!   fetches the missing events from other nodes.
//!
//! [`levels`] says what the cluster may use during an upgrade. `legacy.rs` has the rules under
//! which the logs of older releases are replayed.
//!
//! [`limits`] defines a limit for every growable list, queue and map. The indexes in `index.rs` are
//! derived from the state and are never sent to other nodes.

pub mod access;
mod apply;
pub mod audit;
mod broker;
mod cbor_arc;
mod clock_step;
mod cluster;
mod consistency;
mod delivery;
mod events;
pub mod fuota;
mod id;
mod index;
mod legacy;
pub mod levels;
pub mod limits;
pub mod model;
pub mod multicast;
mod notice;
mod raft_log;
mod read;
mod snapshot;
mod state;
mod table;
mod text;

pub use apply::{
    Applied, ApplyError, Change, DeviceLog, Dropped, ImportGuard, ImportedDevice, ImportedKeys,
    Renewal, Renewed, SAVED_AGE_MAX, SKIPPED_MIN, Usage,
};
pub use broker::acl::{ANONYMOUS, MqttAction, MqttRule, client_id_in};
pub use broker::client::{MqttMessage, MqttSubscription, MqttWill, Stamp, WillDownlink};
pub use broker::client_session::{
    ClientSession, DeliveryOptions, MessageRef, QueueEntry, Retained, StoredMessage, is_shared,
};
pub use broker::mqtt_limits::MqttLimit;
pub use broker::qos2::{Qos2Ack, Qos2Publish, Qos2State};
pub use broker::retained::{RetainedDiff, RetainedScan, ScanStep};
pub use broker::shares::{ShareGroup, ShareStrategy};
pub use clock_step::{ClockStep, Lifetime};
pub use cluster::backup_schedule::BackupSchedule;
pub use cluster::foreign_sources::{ForeignSource, ParseSourceError};
pub use cluster::history_layout::LayoutUpdate;
pub use cluster::inventory::Inventory;
pub use cluster::member::{ClusterSettings, Member, MemberStatus, NodeIdentity};
pub use cluster::merge::MergedDevice;
pub use cluster::schema::{RAM_MEMBERS_MAX, SchemaCopy};
pub use cluster::site::{ParseSiteError, SiteName};
pub use cluster::{alert_recipients, alerts, join_servers, relay_gateways, relays, roaming};
pub use delivery::{integrations, redecode, set_aside};
pub use events::event::{
    DeviceInfo, Event, EventHistory, EventRecord, LogCode, LogLevel, Relayed, TxAckEvent, UpEvent,
};
pub use events::held_events;
pub use events::history_registry::HistoryRegistry;
pub use events::missing_events::MissingEvents;
pub use events::retention::{EventLogUsage, Retention};
pub use events::spared::Thinning;
pub use id::{Id, ParseIdError};
pub use levels::Feature;
pub use mac::{NodeId, RequestId};
pub use notice::{Notice, Request};
pub use raft_log::codec::{
    CodecError, application_of_event, decode_entry, decode_event_record, encode_entry,
    encode_event_record, proposal_size,
};
pub use raft_log::command::Command;
pub use raft_log::entry::{Entry, Proposal, Put};
pub use raft_log::proposal_error::ProposalError;
pub use raft_log::reply::{Refusal, Reply};
pub use raft_log::update::{RootKeys, Update};
pub use read::{OwnerFilter, Page};
pub use snapshot::{CHUNK_BYTES, SnapshotBuilder, SnapshotError, SnapshotReader};
pub use state::{Cluster, Parent, State};
pub use text::Text;

#[cfg(test)]
mod tests;
