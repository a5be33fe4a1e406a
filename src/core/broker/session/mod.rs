//! What belongs to a session: subscriptions, QoS 2 exchanges, the will, and its state offline.

pub(crate) mod offline;
pub(crate) mod opening;
pub(crate) mod qos2;
pub(crate) mod shared;
pub(crate) mod subscribe;
pub(crate) mod wills;
