//! The delivery of events to other servers: the integrations, and how far each has come.

pub mod integrations;
pub mod redecode;
pub mod set_aside;
