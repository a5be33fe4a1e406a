//! The API's data types for the audit log. ChirpStack's API does not have them.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// One page of the audit log.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct AuditPage {
    /// The records, newest first.
    pub records: Vec<super::AuditRecord>,
    /// Gives the older ones; empty at the end. A page may have few records or none, and a cursor.
    pub cursor: String,
    /// Why records may be missing; empty if none are.
    pub warning: String,
}

/// A web hook that gets the audit log.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct AuditTarget {
    /// Its URL; empty if there is none.
    pub url: String,
    /// Further headers of each request.
    pub headers: super::Tags,
    /// The key for signatures, like `whsec_` and base64; empty for none.
    pub signing_secret: String,
    /// The authorities to trust, as PEM; empty for those of the system.
    pub ca_certificate: String,
}

impl core::fmt::Debug for AuditTarget {
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        f.write_str("AuditTarget")
    }
}

/// The target of the audit log, and how far it has come.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct AuditDelivery {
    /// The target. A read-only key sees only the origin of its URL.
    pub target: AuditTarget,
    /// The number of records that wait for it.
    pub waiting: u64,
    /// The number of records that it has missed, because too many waited.
    pub missed: u64,
    /// Why the last try has failed; empty if it has not.
    pub error: String,
}
