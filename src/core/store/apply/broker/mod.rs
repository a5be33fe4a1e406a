//! Applies the commands of the MQTT broker: persistent sessions, their queues, and wills.

mod client_queue;
pub(super) mod clients;
mod cursors;
mod qos2;
mod shares;
mod wills;
