//! The API's data types for the relay gateways of the Gateway Mesh.

use clock::WallTime;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::GatewayState;
use super::schema::{Time, needs};

/// A relay gateway.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
#[schemars(transform = needs("name"))]
pub struct RelayGateway {
    /// The tenant of its border gateway.
    pub tenant_id: String,
    /// Its id: 8 hexadecimal digits.
    pub relay_id: String,
    /// Its name.
    pub name: String,
    /// Free text.
    pub description: String,
    /// It is offline after twice this many seconds without a heartbeat. 0 selects 900.
    pub stats_interval: u32,
}

/// A relay gateway with its times.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct RelayGatewayDetails {
    /// The relay gateway.
    pub relay_gateway: RelayGateway,
    /// When it was added.
    #[schemars(with = "Option<Time>")]
    pub created_at: Option<WallTime>,
    /// When it was last changed.
    #[schemars(with = "Option<Time>")]
    pub updated_at: Option<WallTime>,
    /// When its last heartbeat came.
    #[schemars(with = "Option<Time>")]
    pub last_seen_at: Option<WallTime>,
}

/// A relay gateway in a list.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct RelayGatewayListItem {
    /// The tenant of its border gateway.
    pub tenant_id: String,
    /// Its id.
    pub relay_id: String,
    /// Its name.
    pub name: String,
    /// Free text.
    pub description: String,
    /// When it was added.
    #[schemars(with = "Option<Time>")]
    pub created_at: Option<WallTime>,
    /// When it was last changed.
    #[schemars(with = "Option<Time>")]
    pub updated_at: Option<WallTime>,
    /// When its last heartbeat came.
    #[schemars(with = "Option<Time>")]
    pub last_seen_at: Option<WallTime>,
    /// Whether its heartbeats come.
    pub state: GatewayState,
    /// It is offline after twice this many seconds. ChirpStack's API does not have this field.
    pub stats_interval: u32,
    /// The border gateway of its last heartbeat. ChirpStack's API does not have this field.
    pub border_gateway_id: String,
    /// The relay gateways that have repeated that heartbeat, in their order. ChirpStack's API does
    /// not have this field.
    pub relay_path: Vec<String>,
}
