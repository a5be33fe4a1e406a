//! Decides what the answer to an uplink carries, and builds the frame. `respond.rs` is the entry.

pub(super) mod class_c_items;
mod device_time;
pub(super) mod downlink;
pub(super) mod f_cnt_allocator;
pub(super) mod obstacles;
pub(super) mod requeue;
pub(super) mod respond;
