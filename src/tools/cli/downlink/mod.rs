//! The commands that send to devices: queues, multicast groups and firmware updates.

pub(crate) mod fuota;
pub(crate) mod multicast;
pub(crate) mod queue;
pub(crate) mod radio;
