//! The API's data types for cluster upgrades and for rotating the cluster cookie (the shared
//! secret).

use cluster::cookie_rotation::Phase;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Version information for one cluster member.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct MemberLevel {
    /// Name of the member, like `tern@host`.
    pub name: String,
    /// The highest feature level (version of the log format) that the member's Tern binary
    /// supports.
    pub feature_level: u32,
    /// Whether the member is currently reachable from the node that handled the request.
    pub running: bool,
}

/// The progress of a cluster upgrade.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct UpgradeInfo {
    /// The cluster's feature level, which is the version of its replicated log format. To be a
    /// member, a node must run a version of Tern that supports the cluster's log format.
    pub feature_level: u32,
    /// Whether the upgrade is finished. An upgrade is finished when the cluster uses the highest
    /// feature level that any member supports.
    pub finished: bool,
    /// All members, sorted by raft id.
    pub members: Vec<MemberLevel>,
    /// Features that the responding node supports but keeps disabled until the upgrade is finished.
    pub switched_off: Vec<String>,
    /// The next step for the operator, or null if the upgrade is finished.
    pub next_step: Option<String>,
}

/// A phase in the rotation of the cluster cookie (the shared secret).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum RotationPhase {
    /// Members accept both the old and the new cluster cookie.
    #[default]
    Accept,
    /// Members use the new shared secret (cluster cookie) to authenticate their outgoing
    /// connections.
    Use,
    /// Members no longer accept the old cluster cookie (shared secret).
    Drop,
}

impl From<Phase> for RotationPhase {
    fn from(phase: Phase) -> Self {
        match phase {
            Phase::Accept => Self::Accept,
            Phase::Use => Self::Use,
            Phase::Drop => Self::Drop,
        }
    }
}

impl From<RotationPhase> for Phase {
    fn from(phase: RotationPhase) -> Self {
        match phase {
            RotationPhase::Accept => Self::Accept,
            RotationPhase::Use => Self::Use,
            RotationPhase::Drop => Self::Drop,
        }
    }
}

/// Reports the progress of replacing the cluster cookie (the shared secret).
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct CookieRotation {
    /// The latest phase that the cookie rotation has reached.
    pub phase: RotationPhase,
    /// Whether this request resumed a rotation that had been started earlier.
    pub resumed: bool,
    /// The members that have completed the latest phase of the cookie rotation and saved their
    /// progress.
    pub reached: Vec<String>,
    /// The members that were unreachable while the cluster cookie was being replaced. Run
    /// `tern cluster cookie import` on each unreachable member to give it the new cookie.
    pub left_behind: Vec<String>,
    /// The members whose `cluster.cookie` setting still contains an outdated cluster cookie.
    pub outdated_settings: Vec<String>,
}
