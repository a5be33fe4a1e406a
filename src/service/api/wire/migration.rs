//! The API's data types for a migration from ChirpStack that a node runs.

use clock::WallTime;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::schema::Time;

/// What to copy from a ChirpStack 4.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct MigrationOrder {
    /// The address of its gRPC API, like `http://10.0.0.5:8080`.
    pub source: String,
    /// The user who logs in there; empty if `secret` is an API key.
    pub user: String,
    /// Only this tenant, by its id or name there; empty for all.
    pub tenant: String,
    /// Whether settings that were changed here are replaced, too.
    pub overwrite: bool,
    /// Whether the run only shows what it would do.
    pub dry_run: bool,
}

/// How far a migration is.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum MigrationState {
    /// This node has run none since its start.
    #[default]
    None,
    /// It runs.
    Running,
    /// It has read everything.
    Done,
    /// An error has ended it. What it has copied stays.
    Failed,
}

/// The running migration of the responding node, or else its last one.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct MigrationStatus {
    /// How far it is.
    pub state: MigrationState,
    /// What it was asked to do.
    pub order: MigrationOrder,
    /// When it began.
    #[schemars(with = "Option<Time>")]
    pub started_at: Option<WallTime>,
    /// Why it has failed; empty if it has not.
    pub error: String,
    /// What it has done so far, by kind of object.
    pub result: Vec<MigrationCount>,
    /// What needs attention; at most 200.
    pub remarks: Vec<MigrationRemark>,
}

/// What has become of the objects of one kind.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct MigrationCount {
    /// The kind, like `device`.
    pub kind: String,
    /// Objects that are new here.
    pub created: u64,
    /// Objects that were changed here.
    pub changed: u64,
    /// Objects that are the same on both servers.
    pub unchanged: u64,
    /// Objects that differ, and stay as they are here.
    pub kept: u64,
    /// Objects that could not be copied.
    pub refused: u64,
}

/// A remark about some objects, or about the whole run.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct MigrationRemark {
    /// The remark.
    pub text: String,
    /// The first 20 objects that it is about.
    pub objects: Vec<String>,
    /// The number of all of them.
    pub count: u64,
}
