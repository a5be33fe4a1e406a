//! The API's data types for trying Tern without hardware.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The simulated device of the responding node.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct SimulatedDevice {
    /// Whether it sends. It stops with the node.
    pub is_running: bool,
    /// Its DevEUI.
    pub dev_eui: String,
    /// The EUI of its simulated gateway.
    pub gateway_id: String,
}

/// What `tern demo` has counted at its gateways and receivers.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct DemoStatus {
    /// Whether the responding node belongs to a demo.
    pub is_running: bool,
    /// The short names of its nodes, like `n1`.
    pub nodes: Vec<String>,
    /// The failure that is under way, in words; empty if there is none.
    pub outage: String,
    /// Uplinks that a node has acknowledged to a gateway.
    pub accepted: u64,
    /// How many of them the demo's MQTT client has got.
    pub delivered: u64,
    /// How many of them are overdue there.
    pub lost: u64,
    /// Requests that the demo's webhook has got.
    pub posted: u64,
}

/// A failure that the demo shall cause, and mend by itself.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct DemoOrder {
    /// The failure.
    pub fault: DemoFault,
    /// The short name of the node.
    pub node: String,
}

/// What happens to a node of the demo.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum DemoFault {
    /// Its process is killed, and started again.
    #[default]
    Kill,
    /// Its links to the other nodes carry nothing for a while.
    Cut,
}
