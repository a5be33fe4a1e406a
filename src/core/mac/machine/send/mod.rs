//! Sends downlinks through gateways: in receive windows, in classes B and C, and to multicast
//! groups.

pub(super) mod candidates;
pub(super) mod class_b_c;
pub(super) mod for_partner;
pub(super) mod multicast;
pub(super) mod outgoing;
pub(super) mod ping_slots;
pub(super) mod transmit;
