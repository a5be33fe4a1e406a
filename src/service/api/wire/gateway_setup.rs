//! The credentials of a gateway, its set-up, and why its connections fail.

use clock::WallTime;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::GatewayProtocol;
use super::schema::Time;

/// What a gateway must show.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "SCREAMING_SNAKE_CASE")]
pub enum GatewayCredential {
    /// Nothing.
    #[default]
    None,
    /// Its token.
    Token,
    /// Its client certificate.
    Certificate,
    /// Its credentials are revoked, so nobody can speak for it.
    Revoked,
}

/// Asks for new credentials.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct CredentialRequest {
    /// Whether to make a client certificate instead of a token.
    pub certificate: bool,
    /// Whether they may replace those that the gateway has, which end at once.
    pub replace: bool,
    /// Whether CUPS hands them out. The old ones count until the new ones are used.
    pub by_cups: bool,
    /// The name or address at which the gateway reaches the server; by default the node's own.
    pub host: String,
}

/// A field of a gateway's form, or a file.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct SetupItem {
    /// Its name.
    pub name: String,
    /// Its content.
    pub value: String,
}

/// What a gateway is given to connect with one protocol.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct GatewaySetup {
    /// The protocol.
    pub protocol: GatewayProtocol,
    /// Why it cannot connect so; empty if it can.
    pub obstacle: String,
    /// For a gateway with a web page.
    pub values: Vec<SetupItem>,
    /// For a gateway with a shell.
    pub files: Vec<SetupItem>,
}

/// The credentials and set-ups of a gateway. A secret is in it only when it has just been made.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct GatewayConfig {
    /// What it must show.
    pub credential: GatewayCredential,
    /// When that was made.
    #[schemars(with = "Option<Time>")]
    pub created_at: Option<WallTime>,
    /// Whether new credentials wait for its next CUPS request.
    pub waits_for_cups: bool,
    /// A token that has just been made.
    pub token: String,
    /// One for each protocol.
    pub setups: Vec<GatewaySetup>,
}
