//! Carries frames between the gateways, the MAC layer and the log, with or without a quorum.

pub(crate) mod airtime;
pub(crate) mod class_b_c;
pub(crate) mod codecs;
pub(crate) mod connections;
pub(crate) mod gateway_reports;
pub(crate) mod held_events;
pub(crate) mod inbox;
pub(crate) mod join_servers;
pub(crate) mod local_downlinks;
pub(crate) mod local_joins;
pub(crate) mod local_records;
pub(crate) mod local_sessions;
pub(crate) mod mesh_heartbeats;
pub(crate) mod multicast;
pub(crate) mod no_quorum;
pub(crate) mod notices;
pub(crate) mod provisional;
pub(crate) mod receipts;
mod services;
