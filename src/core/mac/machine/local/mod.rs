//! Sends the downlinks that this node has taken without a quorum. See [`crate::LocalQueue`].

pub(super) mod class_a;
pub(super) mod class_c;
pub(super) mod last_uplinks;
pub(super) mod queues;
