//! The operations that begin and schedule backups. Only global administrators can take a backup,
//! because it contains the keys of all devices.

use std::ops::RangeInclusive;

use clock::Duration;
use schemars::JsonSchema;
use secrets::{AAD_BACKUPS, Secret};
use serde::Deserialize;
use store::Command;

use crate::ApiError;
use crate::context::RequestContext;
use crate::endpoint::{ApiResult, endpoint};
use crate::http::{ResponseFormat, schema};
use crate::wire::{self, Empty};

/// Minimum length of a backup passphrase, in characters. Anyone who obtains the backup file could
/// brute-force a short passphrase.
const PASSPHRASE_MIN: usize = 8;
/// Maximum length of the passphrase of a schedule, which is part of the replicated state.
const PASSPHRASE_BYTES_MAX: usize = 1_024;
const EVERY_S: RangeInclusive<u32> = 60..=31 * 24 * 3_600;
const KEEP: RangeInclusive<u32> = 1..=100;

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
    check_passphrase(&call.passphrase).map(|()| Empty {})
}

fn check_passphrase(passphrase: &Secret) -> ApiResult<()> {
    if passphrase.expose().chars().count() < PASSPHRASE_MIN {
        let why = format!("at least {PASSPHRASE_MIN} characters are needed");
        return Err(ApiError::invalid("passphrase", why));
    }
    Ok(())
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

/// Show the schedule of backups, and what each member has written.
#[endpoint(ClusterRead, AlwaysLocal, GET "/api/v1/backup/schedule" {
    summary: "The schedule of backups, and what each member has written.",
})]
async fn get_backups(cx: RequestContext) -> ApiResult<wire::Backups> {
    let members = cx.membership()?.members().await?.members;
    let nodes = members.into_iter().map(|member| wire::NodeBackups {
        node: member.info.name,
        unreachable: member.error,
        status: member.report.and_then(|report| report.backups),
    });
    let schedule = cx.state.backup_schedule().map(|one| wire::BackupSchedule {
        every: user_text::duration_text(Duration::from_secs(one.every_s.into())),
        keep: one.keep,
        without_events: one.without_events,
        without_history: one.without_history,
    });
    Ok(wire::Backups { schedule, nodes: nodes.collect() })
}

/// Set the schedule of backups. An empty passphrase keeps the present one.
#[endpoint(Admin, Write, PUT "/api/v1/backup/schedule" {
    summary: "Let each member write backups into its folder, and delete its oldest.",
    body: schema::<ScheduleRequest>,
    example: r#"{"schedule": {"every": "1d", "keep": 7}, "passphrase": "correct horse battery"}"#,
    parse: |params| {
        let ScheduleRequest { schedule, passphrase } = params.whole()?;
        Ok(Self(schedule, Secret::new(passphrase)))
    },
})]
async fn set_backup_schedule(
    cx: RequestContext,
    schedule: wire::BackupSchedule,
    passphrase: Secret,
) -> ApiResult<Empty> {
    let wire::BackupSchedule { every, keep, without_events, without_history } = schedule;
    let every = user_text::duration(&every).map_err(|why| ApiError::invalid("every", why))?;
    let every_s = u32::try_from(every.as_secs()).ok().filter(|it| EVERY_S.contains(it));
    let every_s = every_s.ok_or_else(|| ApiError::invalid("every", "1m to 31d is needed"))?;
    if !KEEP.contains(&keep) {
        return Err(ApiError::invalid("keep", "a number from 1 to 100 is needed"));
    }
    let text = passphrase.expose();
    let (passphrase, passphrase_at) = match cx.state.backup_schedule() {
        Some(old) if text.is_empty() => (old.passphrase.clone(), old.passphrase_at),
        _ if text.len() > PASSPHRASE_BYTES_MAX => {
            let why = format!("at most {PASSPHRASE_BYTES_MAX} bytes");
            return Err(ApiError::invalid("passphrase", why));
        }
        _ => {
            check_passphrase(&passphrase)?;
            (cx.vault.seal(AAD_BACKUPS, cx.random_bytes(), text.as_bytes()), cx.now.wall)
        }
    };
    let schedule = store::BackupSchedule {
        every_s,
        keep,
        without_events,
        without_history,
        passphrase,
        passphrase_at,
    };
    cx.commit([Command::SetBackupSchedule(Some(Box::new(schedule)))]).await
}

/// End the scheduled backups.
#[endpoint(Admin, Write, DELETE "/api/v1/backup/schedule" {
    summary: "End the scheduled backups. The files stay.",
})]
async fn end_backup_schedule(cx: RequestContext) -> ApiResult<Empty> {
    cx.commit([Command::SetBackupSchedule(None)]).await
}

/// A request to set the schedule of backups.
#[derive(Default, Deserialize, JsonSchema)]
#[serde(default)]
#[schemars(extend("required" = ["schedule"]))]
struct ScheduleRequest {
    /// The schedule.
    schedule: wire::BackupSchedule,
    /// The passphrase that encrypts the keys in the files; empty to keep the present one.
    passphrase: String,
}
