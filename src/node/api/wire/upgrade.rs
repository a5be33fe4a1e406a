//! The state of an upgrade, and the rotation of the cluster's cookie.

use cluster::rotation::Phase;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The version of one member.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct MemberLevel {
    /// Name of the member, like `tern@host`.
    pub name: String,
    /// The highest feature level that the member's version of Tern knows.
    pub feature_level: u32,
    /// Whether the node that answers the call can reach the member now.
    pub running: bool,
}

/// How far an upgrade of the cluster is.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct UpgradeInfo {
    /// The feature level of the cluster. Every version of Tern that knows it can be a member.
    pub feature_level: u32,
    /// Whether no member knows a higher feature level than the cluster uses.
    pub finished: bool,
    /// All members, sorted by raft id.
    pub members: Vec<MemberLevel>,
    /// What the answering node's version can do only after the finish.
    pub switched_off: Vec<String>,
    /// What the operator does next; null if the upgrade is finished.
    pub next_step: Option<String>,
}

/// A phase of the rotation of the cookie.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum RotationPhase {
    /// The members accept the new cookie beside the old one.
    #[default]
    Accept,
    /// The members call each other with the new cookie.
    Use,
    /// The members refuse the old cookie.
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

/// How far a rotation of the cookie has come.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct CookieRotation {
    /// The last phase that was carried out.
    pub phase: RotationPhase,
    /// Whether the call has continued a rotation that had begun before.
    pub resumed: bool,
    /// The members that have stored the phase.
    pub reached: Vec<String>,
    /// The members that were away. They need `tern cluster cookie import`.
    pub left_behind: Vec<String>,
    /// The members that were started with a replaced cookie in the setting `cluster.cookie`.
    pub outdated_settings: Vec<String>,
}
