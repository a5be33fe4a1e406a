//! The replicated state. The log gives all nodes the same [`Command`]s in the same order.
//! [`State::apply`] changes the state, and returns a [`Reply`] for each command.
//!
//! This crate has no clock, random numbers or keys, so the same log always gives the same state.
//! The modules, in the order in which a log entry passes through them:
//!
//! * [`encode_entry`] and [`decode_entry`] are strict: a node stops at a log entry that it does not
//!   understand.
//! * [`State::apply`] returns answers ([`Reply`]), rows of the event log ([`EventRow`]), and the
//!   changes that the node must act upon ([`Change`]). The event rows must be stored together with
//!   the index of the log entry. A retried request gets the same answer as the first attempt.
//!   Answers about a device's frames are stored with the device. All answers that are not about
//!   frames share one list of limited length.
//! * `read.rs` contains the queries of the state: objects, lists, pages, sessions by address,
//!   client queues.
//! * [`State::renew`] turns the state into the start of a new cluster, after a restore or the loss
//!   of a majority.
//! * [`State::snapshot`], [`SnapshotBuilder`] and [`State::state_hash`] work on the whole state. A
//!   snapshot or hash can be computed from a cheap clone of the state while the node applies
//!   further entries. Snapshots do not contain the event log: nodes copy its rows separately.
//!
//! [`limits`] contains a limit for every list, queue and map that can grow. The indexes in
//! `index.rs` are computed from the state and are never sent to other nodes.

mod apply;
mod cbor_arc;
mod client;
mod client_session;
mod codec;
mod command;
mod event;
mod event_log;
mod full_disk;
mod id;
mod index;
pub mod levels;
pub mod limits;
mod member;
pub mod model;
mod queue_bytes;
mod read;
mod replies;
mod reply;
mod rights;
mod shares;
mod snapshot;
mod state;
mod subscriptions;

pub use apply::{
    Applied, ApplyError, Change, IMPORT_LEVEL, ImportedDevice, ImportedKeys, Renewal, Renewed,
    SAVED_AGE_MAX, SKIPPED_MIN, Usage,
};
pub use client::{MqttMessage, MqttSubscription, MqttWill, Stamp};
pub use client_session::{
    ClientSession, Marks, Pointer, Queued, Retained, StoredMessage, is_shared,
};
pub use codec::{
    CodecError, decode_entry, decode_event_row, encode_entry, encode_event_row, proposal_size,
};
pub use command::{Command, Entry, Proposal, Put};
pub use event::{DeviceInfo, Event, EventRow, LogCode, LogLevel, TxAckEvent, UpEvent};
pub use id::{Id, ParseIdError};
pub use index::SessionSlot;
pub use mac::{NodeId, RequestId};
pub use member::{ClusterSettings, Member, MemberStatus, Nameplate};
pub use read::{Owner, Page};
pub use reply::{Refusal, Reply};
pub use rights::{ANONYMOUS, MqttAction, MqttRule, client_id_in};
pub use shares::{ShareGroup, ShareStrategy};
pub use snapshot::{PIECE_BYTES, SnapshotBuilder, SnapshotError, SnapshotReader};
pub use state::{Cluster, Parent, State};

#[cfg(test)]
mod stories;
