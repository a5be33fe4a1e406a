//! Keeps the uplinks that the cluster cannot commit yet, or whose session this node does not know.

pub(super) mod buffering;
pub(super) mod channel_mask;
pub(super) mod durability;
pub(super) mod other_lanes;
pub(super) mod sticky;
pub(super) mod unverified;
pub(super) mod uplink_buffer;
pub(super) mod verify_late;
pub(super) mod waiting_uplink;
