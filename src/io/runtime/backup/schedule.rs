//! Writes this node's backups when the cluster's schedule says so. The files are the only record:
//! a backup is due if none of them is recent, so one that was missed is made up after a start.

use std::convert::Infallible;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use clock::WallTime;
use host::service::Handle;
use reports::BackupStatus;
use reports::alert_text::without_error_numbers;
use secrets::{AAD_BACKUPS, Secret, Vault};
use store::BackupSchedule;
use tokio::task::spawn_blocking;

use super::folder::{BackupFolder, Series, Stored};
use super::take::Contents;
use crate::Supervisor;
use crate::node_config::DATA_KEY;

const CHECK_EVERY: Duration = Duration::from_secs(2);
const RETRY_AFTER: Duration = Duration::from_secs(600);
/// A backup that takes longer is reported as failed, for example on a network drive that hangs.
const OVERDUE_AFTER: Duration = Duration::from_secs(6 * 3_600);

/// The last try, if it has failed. A change of the schedule allows the next one at once.
struct Failure {
    error: String,
    at: Instant,
    schedule: BackupSchedule,
}

/// Runs until its future is dropped.
pub(crate) async fn run(
    supervisor: &Supervisor,
    handle: &Handle,
    folder: &BackupFolder,
    node: &str,
) -> Infallible {
    let mut failure: Option<Failure> = None;
    loop {
        tokio::time::sleep(CHECK_EVERY).await;
        let Some((cluster, schedule, data_key)) = handle.backup_schedule().await else { continue };
        let series = folder.series(cluster, node);
        let listed = series.clone();
        let files = spawn_blocking(move || listed.files()).await.unwrap_or_default();
        let failed = failure.as_ref().filter(|_| schedule.is_some());
        let status = status_of(&files, failed.map(|it| it.error.clone()).unwrap_or_default());
        folder.report(status.clone());
        let Some(schedule) = schedule else { continue };
        let pause = RETRY_AFTER.min(Duration::from_secs(schedule.every_s.into()));
        let now = now();
        let waits = failed.is_some_and(|it| it.schedule == schedule && it.at.elapsed() < pause);
        if waits || (failed.is_none() && !is_due(&files, &schedule, now)) {
            continue;
        }
        let status = BackupStatus { is_running: true, ..status };
        folder.report(status.clone());
        let vault = Vault::new(DATA_KEY, &data_key);
        let mut writing = Box::pin(write(supervisor, series, &schedule, vault, now));
        let result = match tokio::time::timeout(OVERDUE_AFTER, &mut writing).await {
            Ok(result) => result,
            Err(_) => {
                let error = "it has not ended within six hours".to_owned();
                folder.report(BackupStatus { error, ..status });
                writing.await
            }
        };
        failure = result.err().map(|error| {
            tracing::warn!(%error, "the scheduled backup has failed");
            let error = without_error_numbers(&error);
            Failure { error, at: Instant::now(), schedule: schedule.clone() }
        });
    }
}

async fn write(
    supervisor: &Supervisor,
    series: Series,
    schedule: &BackupSchedule,
    vault: Vault,
    now: WallTime,
) -> Result<(), String> {
    let opened = vault.open(AAD_BACKUPS, &schedule.passphrase);
    let text = opened.and_then(|bytes| String::from_utf8(bytes.to_vec()).ok());
    let passphrase = Secret::new(text.ok_or("the passphrase cannot be read: set it again")?);
    let contents =
        Contents { events: !schedule.without_events, history: !schedule.without_history };
    let chunks = supervisor.back_up(passphrase, contents).await.ok_or("the node is stopping")?;
    let keep = schedule.keep;
    spawn_blocking(move || series.add(now, chunks, keep))
        .await
        .map_err(|error| error.to_string())?
}

/// Returns the time in whole seconds, as the names of the files have it.
fn now() -> WallTime {
    let seconds = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_secs();
    WallTime::from_unix_secs(i64::try_from(seconds).unwrap_or(0))
}

/// A time in the future is of a wrong clock. It neither delays backups nor repeats them.
fn is_due(files: &[Stored], schedule: &BackupSchedule, now: WallTime) -> bool {
    let Some(latest) = files.iter().rfind(|file| file.taken_at <= now) else { return true };
    // Names have whole seconds, so a file of the same second counts as a later one.
    let has_old_passphrase = schedule.passphrase_at <= now
        && schedule.passphrase_at.since(latest.taken_at) >= Duration::from_secs(1);
    has_old_passphrase || now.since(latest.taken_at).as_secs() >= schedule.every_s.into()
}

fn status_of(files: &[Stored], error: String) -> BackupStatus {
    let latest = files.iter().rfind(|file| file.taken_at <= now());
    BackupStatus {
        files: u32::try_from(files.len()).unwrap_or(u32::MAX),
        bytes: files.iter().map(|file| file.bytes).sum(),
        latest_file: latest.map(|file| file.name.clone()).unwrap_or_default(),
        latest_at: latest.map(|file| file.taken_at),
        error,
        ..BackupStatus::default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_backup_is_due_by_its_age_or_a_new_passphrase_and_never_by_a_wrong_clock() {
        let due = |taken: &[i64], passphrase_at| {
            let at = WallTime::from_unix_secs;
            let file =
                |second: &i64| Stored { name: String::new(), taken_at: at(*second), bytes: 1 };
            let schedule = BackupSchedule {
                every_s: 100,
                keep: 1,
                without_events: false,
                without_history: false,
                passphrase: Vault::new(1, &[0; 32]).seal(b"", [0; 24], b""),
                passphrase_at: at(passphrase_at),
            };
            is_due(&taken.iter().map(file).collect::<Vec<_>>(), &schedule, at(1_000))
        };
        assert_eq!([due(&[], 0), due(&[900], 0), due(&[901], 0)], [true, true, false]);
        assert_eq!([due(&[950], 960), due(&[950], 2_000)], [true, false]);
        assert_eq!([due(&[5_000], 0), due(&[950, 5_000], 0)], [true, false]);
    }
}
