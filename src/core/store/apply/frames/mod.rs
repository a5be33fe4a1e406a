//! Applies the traffic of devices: joins, uplinks, downlinks and the downlink queue.

mod class_b_c;
pub(super) mod device_log;
mod downlink;
mod dropped_items;
mod join;
mod late_ack;
mod late_device_mode;
mod late_uplink;
mod local_join;
mod local_queue;
mod queue;
mod ranges_ahead;
mod relay;
mod unchecked_f_cnt;
mod uplink;
mod values;
