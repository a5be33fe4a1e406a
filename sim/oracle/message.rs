//! Defines the MQTT messages that simulated clients exchange.

use bytes::Bytes;

/// An MQTT message that a client publishes or receives. Events that the server itself publishes are
/// represented by the [`super::Event`] type.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Message {
    /// The MQTT topic of the message.
    pub topic: String,
    /// The payload of the message, which is unique in the simulation.
    pub payload: Bytes,
    /// The QoS (0, 1 or 2) with which the message is published or delivered.
    pub qos: u8,
    /// The RETAIN flag with which the message is published or delivered.
    pub retain: bool,
    /// The MQTT message's DUP flag, which marks a redelivery.
    pub dup: bool,
}
