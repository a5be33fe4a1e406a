//! The operation that begins a backup. Only global administrators can take a backup, because it
//! contains the keys of all devices.

use schemars::JsonSchema;
use secrets::Secret;
use serde::Deserialize;

use crate::ApiError;
use crate::context::RequestContext;
use crate::endpoint::{ApiResult, endpoint};
use crate::http::{ResponseFormat, schema};
use crate::wire::Empty;

/// Minimum length of a backup passphrase, in characters. Anyone who obtains the backup file could
/// brute-force a short passphrase.
const PASSPHRASE_MIN: usize = 8;

/// Check whether the caller is allowed to take a backup with this passphrase. The HTTP server
/// issues this operation internally before it writes a backup.
#[derive(Clone, Debug)]
pub struct BackUp {
    /// The passphrase that encrypts the keys in the backup.
    pub passphrase: Secret,
    /// What the backup leaves out.
    pub without: Omissions,
}

/// What a backup leaves out.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Omissions {
    /// The records of the event log.
    pub events: bool,
    /// The frames of the past, the graphs and the notes.
    pub history: bool,
}

#[endpoint(Admin, AlwaysLocal, POST "/api/v1/backup" {
    summary: "Everything that the cluster has committed, as a file for `tern restore`.",
    body: schema::<BackupOrder>,
    form: ResponseFormat::Backup,
    example: r#"{"passphrase": "correct horse battery"}"#,
    parse: |params| {
        let BackupOrder { passphrase, without_events, without_history } = params.whole()?;
        let without = Omissions { events: without_events, history: without_history };
        Ok(Self { passphrase: Secret::new(passphrase), without })
    },
})]
async fn back_up(_: RequestContext, call: BackUp) -> ApiResult<Empty> {
    let BackUp { passphrase, .. } = call;
    if passphrase.expose().chars().count() < PASSPHRASE_MIN {
        let why = format!("at least {PASSPHRASE_MIN} characters are needed");
        return Err(ApiError::invalid("passphrase", why));
    }
    Ok(Empty {})
}

/// The options of a backup.
#[derive(Default, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
#[schemars(extend("required" = ["passphrase"]))]
struct BackupOrder {
    /// The passphrase that encrypts the keys in the file.
    passphrase: String,
    /// Whether the backup omits the events.
    without_events: bool,
    /// Whether the backup omits the frames of the past, the graphs and the notes.
    without_history: bool,
}
