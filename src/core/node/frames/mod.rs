//! Carries frames between the gateways, the MAC layer and the log, with or without a quorum.

mod airtime;
mod class_b_c;
mod codecs;
pub(crate) mod connections;
pub(crate) mod gateway_reports;
pub(crate) mod held_events;
mod mac_dispatch;
pub(crate) mod multicast;
mod new_sessions;
pub(crate) mod no_quorum;
mod notices;
mod provisional;
