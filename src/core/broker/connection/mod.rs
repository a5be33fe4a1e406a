//! A client's connection: its login, its timers, the order of its packets, and its end.

pub(crate) mod backpressure;
pub(crate) mod client;
pub(crate) mod connect;
pub(crate) mod drain;
pub(crate) mod order;
pub(crate) mod passwords;
pub(crate) mod stream;
pub(crate) mod throttle;
pub(crate) mod timers;
