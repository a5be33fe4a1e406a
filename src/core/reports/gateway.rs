//! What a node knows about the gateways that reach it.

use clock::WallTime;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::schema::Time;

/// How a gateway reaches the server.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "SCREAMING_SNAKE_CASE")]
pub enum GatewayProtocol {
    /// Semtech's packet forwarder.
    #[default]
    Udp,
    /// Basics Station.
    Station,
    /// ChirpStack's MQTT Forwarder or Gateway Bridge.
    Mqtt,
}

/// A connection that was refused or lost, or a message that was refused.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct GatewayFailure {
    /// When it last happened.
    #[schemars(with = "Time")]
    pub time: WallTime,
    /// Where it came from. Empty for a failure of TLS, which can be that of another gateway.
    pub address: String,
    /// The label in `tern_gateway_refused_total`.
    pub reason: String,
    /// The cause.
    pub cause: String,
    /// What helps; can be empty.
    pub remedy: String,
}

/// A gateway that sends messages to the node but is not registered. ChirpStack's API does not list
/// unregistered gateways.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct UnknownGateway {
    /// EUI-64 that the gateway sends in its datagrams.
    pub gateway_id: String,
    /// Source address of the gateway's most recent datagram.
    pub address: String,
    /// The time at which the node first received a datagram from the gateway.
    #[schemars(with = "Option<Time>")]
    pub first_seen_at: Option<WallTime>,
    /// The time at which the node last received a datagram from the gateway.
    #[schemars(with = "Option<Time>")]
    pub last_seen_at: Option<WallTime>,
    /// Number of datagrams that the node has received from the gateway.
    pub datagrams: u64,
}
