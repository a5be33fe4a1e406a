//! The messages that the parts of a node send to each other and to other nodes.
//!
//! * [`local`]: messages between the tasks of one node.
//! * [`peer`]: messages between nodes.
//! * [`merge`]: the part of [`peer`] with which a node brings its data to another cluster.
//! * [`raft`]: Raft's requests and responses, which are part of the messages in [`peer`].
//!
//! The parts of a node exchange messages through this module, so they need not import each other.
//! This module imports only the storage error types and the channels that carry the messages. A
//! test in `tests/tidy.rs` checks that the modules of this crate have no circular imports.

pub(crate) mod local;
pub(crate) mod merge;
pub(crate) mod peer;
pub(crate) mod raft;
pub(crate) mod recall;
