//! Devices, with their keys, sessions and downlink queues.

pub(super) mod activation;
pub(super) mod batch;
mod class;
pub(super) mod join_server_context;
pub(super) mod keys;
mod left_behind;
mod link_state;
pub(super) mod list;
pub(super) mod queue;
pub(super) mod registration;
pub(super) mod rejoin;
pub(super) mod relays;
pub(super) mod status;
pub(super) mod values;
