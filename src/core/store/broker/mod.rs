//! The replicated part of the MQTT broker: persistent sessions, subscriptions, retained messages,
//! permissions and limits.

pub(super) mod acl;
pub(super) mod client;
pub(super) mod client_session;
pub(super) mod event_lists;
pub(super) mod holdings;
pub(super) mod mqtt_limits;
pub(super) mod qos2;
pub(super) mod queue_bytes;
pub(super) mod retained;
pub(super) mod shares;
pub(super) mod subscriptions;
