//! Multicast groups, with their members and downlink queues.

pub(super) mod groups;
pub(super) mod members;
pub(super) mod queue;
