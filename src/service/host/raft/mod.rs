//! The replicated log: openraft, connected to this node's storage and to a state machine.
//!
//! * [`Consensus`] is the interface to the Raft log: it accepts proposals, reports the log's
//!   status, and shuts the log down. If a full disk stops openraft, [`Consensus`] restarts openraft
//!   without restarting the process.
//! * [`Machine`] is the state machine, which applies the log entries. [`machine::link`] creates a
//!   proxy that implements [`Machine`]. The proxy sends the log entries over a channel to the
//!   node's event loop, which applies them.
//! * The Raft log is stored in [`crate::storage`], and a limited number of the latest entries are
//!   also cached in memory.
//! * `codec` and `wire` encode Raft's data for the disk and for other nodes.
//! * Three tasks run beside the log: `proposer` sends proposals to the leader, `quorum` checks for
//!   a quorum, and `early_election` starts an election when the leader's process has exited.
//! * `stall` finds out whether the disk hangs.
//!
//! The version of openraft is pinned.

mod append_size;
mod cache;
mod clock_watch;
pub(crate) mod codec;
mod consensus;
mod covered_log;
pub(crate) mod early_election;
mod election_floor;
mod health;
mod log;
pub mod machine;
mod network;
pub(crate) mod proposer;
pub(crate) mod quorum;
mod rpc;
mod settings;
mod snapshot;
mod snapshot_pace;
mod stall;
mod state_machine;
mod transfer;
pub(crate) mod types;
mod voters;
mod watermarks;
pub(crate) mod wire;

pub use consensus::{Consensus, Pending};
pub use health::{ConsensusError, Health, ProposeError, RaftStatus};
pub use log::{LogReader, LogStore};
pub use machine::{Chunks, Machine, MachineError, Outcome};
pub(crate) use rpc::MembershipView;
pub(crate) use settings::LEASE;
pub use settings::{LOW_SPACE_BYTES, Settings};
pub use snapshot::StoredSnapshot;
pub use state_machine::{SnapshotBuilder, StateMachine};
pub use transfer::Transfer;
pub use types::{Payload, TypeConfig};

pub use crate::event_loop::message::{Content, Entry};

#[cfg(test)]
mod tests;
