//! Keeps the uplinks that the cluster cannot commit yet.

pub(super) mod buffering;
pub(super) mod channel_mask;
pub(super) mod durability;
pub(super) mod sticky;
pub(super) mod uplink_buffer;
