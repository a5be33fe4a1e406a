//! The API's data types for browsers. ChirpStack's API does not have them.

use clock::WallTime;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::schema::Time;

/// The response to a login whose token is in a cookie.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct WebSession {
    /// When the login expires.
    #[schemars(with = "Option<Time>")]
    pub expires_at: Option<WallTime>,
}

/// What the web page needs to know before a login.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct WebSettings {
    /// Version of Tern that the node is running.
    pub version: String,
    /// URL template of the map's tiles (`web.map_tiles`); empty if there are none.
    pub map_tiles: String,
    /// The credit that the map shows for its tiles, as plain text (`web.map_attribution`).
    pub map_attribution: String,
}
