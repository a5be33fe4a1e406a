//! What a node reports about an integration.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// How the test of an integration has ended.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct IntegrationTestResult {
    /// Why the target has not taken the event; empty if it has.
    pub error: String,
    /// The node that has sent it.
    pub node: String,
}
