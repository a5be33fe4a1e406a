//! The API's data types for the checks of `tern doctor`.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The results of all checks on one node's machine.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct DoctorReport {
    /// The checks.
    pub checks: Vec<DoctorCheck>,
    /// How many have failed.
    pub failures: u32,
    /// How many have found something that may cause problems.
    pub warnings: u32,
}

/// The result of one check.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct DoctorCheck {
    /// Its name, like `disk-space`.
    pub check: String,
    /// Its outcome.
    pub verdict: DoctorVerdict,
    /// What it has found.
    pub text: String,
    /// What to do; null if all is well.
    pub advice: Option<String>,
}

/// The outcome of one check, from best to worst.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema,
)]
#[serde(rename_all = "lowercase")]
pub enum DoctorVerdict {
    /// The check found no problem.
    #[default]
    Ok,
    /// The check could not be performed.
    Skipped,
    /// The node can run, but might experience problems.
    Warning,
    /// The node cannot start, or cannot work correctly with the other nodes.
    Failure,
}

impl DoctorVerdict {
    /// Returns the result of a check with this outcome.
    pub fn of(self, check: &str, text: String, advice: impl Into<String>) -> DoctorCheck {
        DoctorCheck { check: check.to_owned(), verdict: self, text, advice: Some(advice.into()) }
    }
}

impl From<Vec<DoctorCheck>> for DoctorReport {
    fn from(checks: Vec<DoctorCheck>) -> Self {
        let count = |verdict| checks.iter().map(|one| u32::from(one.verdict == verdict)).sum();
        let (failures, warnings) = (count(DoctorVerdict::Failure), count(DoctorVerdict::Warning));
        Self { checks, failures, warnings }
    }
}
