//! The operation that begins a backup. Only global administrators can take a backup, because it
//! contains the keys of all devices.

use schemars::JsonSchema;
use secrets::Secret;
use serde::Deserialize;

use crate::ApiError;
use crate::context::RequestContext;
use crate::endpoint::{Access, Endpoint, Handled, Kind};
use crate::http::{Binding, ResponseFormat, post, schema};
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

impl Endpoint for BackUp {
    type Response = Empty;
    const KIND: Kind = Kind::AlwaysLocal;
    const ACCESS: Access = Access::Admin;

    fn routes() -> Vec<Binding<Self>> {
        vec![
            post(
                "/api/v1/backup",
                "Everything that the cluster has committed, as a file for `tern restore`.",
                schema::<BackupOrder>,
                |p| {
                    let BackupOrder { passphrase, without_events, without_history } = p.whole()?;
                    let without = Omissions { events: without_events, history: without_history };
                    Ok(Self { passphrase: Secret::new(passphrase), without })
                },
            )
            .form(ResponseFormat::Backup)
            .example(r#"{"passphrase": "correct horse battery"}"#),
        ]
    }

    async fn handle(_: RequestContext, Self { passphrase, .. }: Self) -> Handled<Self> {
        if passphrase.expose().chars().count() < PASSPHRASE_MIN {
            let why = format!("at least {PASSPHRASE_MIN} characters are needed");
            return Err(ApiError::invalid("passphrase", why));
        }
        Ok(Empty {})
    }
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
