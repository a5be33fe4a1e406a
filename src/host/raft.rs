//! The replicated log: openraft, connected to this node's storage and to a state machine.
//!
//! * [`Consensus`] is the interface of the log: it accepts proposals, reports the state of the log,
//!   and shuts the log down. After a full disk has stopped openraft, [`Consensus`] starts openraft
//!   again inside the running process.
//! * [`Machine`] is the state machine, which applies the log entries. [`machine::link`] creates a
//!   [`Machine`] that sends the log entries through a channel to the node's loop.
//! * The log is stored in [`crate::storage`], and a limited number of its latest entries is also
//!   kept in memory.
//!
//! Only this module, `message::raft` and `autopsy` use openraft. The version of openraft is
//! pinned.

mod cache;
mod consensus;
mod floor;
mod health;
mod log;
pub mod machine;
mod marks;
mod network;
mod serve;
mod settings;
mod snapshot;
mod state_machine;
mod transfer;
mod voters;

pub use consensus::{Consensus, Pending};
pub use health::{ConsensusError, Health, ProposeError, Standing};
pub use log::{LogReader, LogStore};
pub use machine::{Chunks, Machine, MachineError, Outcome};
pub(crate) use serve::Composition;
pub(crate) use settings::LEASE;
pub use settings::{LOW_SPACE_BYTES, Settings};
pub use snapshot::StoredSnapshot;
pub use state_machine::{SnapshotBuilder, StateMachine};
pub use transfer::Transfer;

pub use crate::message::local::{Content, Entry};
pub use crate::message::raft::types::{Payload, TypeConfig};
use crate::world::World;

/// The type of the replicated log of a node that runs in the [`World`] `W`.
pub(crate) type ConsensusOf<W> =
    Consensus<<W as World>::Runtime, <W as World>::Disk, machine::Link<<W as World>::Runtime>>;

#[cfg(test)]
mod tests;
