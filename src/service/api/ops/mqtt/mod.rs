//! The MQTT broker's accounts and clients.

mod answers;
pub(super) mod clients;
pub(super) mod users;
