//! What the broker proposes to the Raft log, and what it exchanges with the other nodes.

pub(crate) mod deferred;
pub(crate) mod delayed_acks;
pub(crate) mod forward;
pub(crate) mod pending;
pub(crate) mod proposals;
pub(crate) mod skipped_qos2;
