//! Runs the commands `tern backup` and `tern restore`.

use std::fs::{self, File, OpenOptions};
use std::io::{self, IsTerminal, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use api::ops;
use clap::{Args, Subcommand};
use client::{CliError, Client};
use clock::WallTime;
use runtime::backup::restore::{self, HistoryStats, RestoreOptions, Restored, Verified};
use runtime::backup::{BackupError, file::Metadata};
use runtime::world::random_bytes;
use secrets::Secret;
use serde_json::{Value, json};

use crate::Common;
use crate::account::login::read_line;
use crate::print::{Printer, clean};

/// How often the progress display on the terminal is updated.
const REPORT_EVERY: Duration = Duration::from_secs(1);
/// Maximum length of a passphrase file, in bytes.
const PASSPHRASE_BYTES_MAX: u64 = 4_096;

/// Arguments of `tern backup`.
#[derive(Debug, Args)]
#[command(args_conflicts_with_subcommands = true, subcommand_negates_reqs = true)]
pub(crate) struct BackupArgs {
    #[command(subcommand)]
    pub(crate) command: Option<BackupCommand>,
    /// File to write
    #[arg(required = true, value_name = "FILE")]
    to: Option<PathBuf>,
    /// Replace FILE if it exists
    #[arg(long)]
    replace: bool,
    /// Leave out the event log, which can make up most of the file
    #[arg(long)]
    without_events: bool,
    /// Leave out the frames of the past, the graphs and the notes
    #[arg(long)]
    without_history: bool,
    #[command(flatten)]
    passphrase: Passphrase,
}

#[derive(Debug, Subcommand)]
pub(crate) enum BackupCommand {
    /// Verify a complete backup file, and show a summary of its contents.
    Verify {
        /// Backup to check
        #[arg(value_name = "FILE")]
        from: PathBuf,
        #[command(flatten)]
        passphrase: Passphrase,
    },
    /// Show or change the schedule by which each node writes backups into its backup.folder.
    Schedule(super::backup_schedule::ScheduleArgs),
}

/// Arguments of `tern restore`.
#[derive(Debug, Args)]
pub(crate) struct RestoreArgs {
    /// Backup to restore
    #[arg(value_name = "FILE")]
    from: PathBuf,
    /// End all device sessions, so that every device must activate again. This option is required
    /// if the backup is more than seven days old. After seven days, Tern can no longer safely
    /// estimate which downlink frame counters have been used since the backup
    #[arg(long)]
    end_sessions: bool,
    /// Restore the backup even if a node of the original cluster is still running. Make sure that
    /// no device can reach both the original cluster and the restored cluster
    #[arg(long)]
    even_if_parent_runs: bool,
    #[command(flatten)]
    passphrase: Passphrase,
}

/// Where the passphrase comes from.
#[derive(Debug, Args)]
pub(crate) struct Passphrase {
    /// Read the passphrase from the first line of this file
    #[arg(long, value_name = "FILE")]
    passphrase_file: Option<PathBuf>,
}

impl Passphrase {
    pub(super) const fn is_from_file(&self) -> bool {
        self.passphrase_file.is_some()
    }

    /// Returns the passphrase from the file or from the environment; `None` if neither is set.
    fn given(&self) -> Result<Option<Secret>, CliError> {
        if let Some(path) = &self.passphrase_file {
            let error =
                |error: io::Error| CliError::File { path: path.clone(), why: error.to_string() };
            let mut bytes = Vec::new();
            let file = File::open(path).map_err(error)?;
            io::Read::read_to_end(&mut io::Read::take(file, PASSPHRASE_BYTES_MAX), &mut bytes)
                .map_err(error)?;
            let text = user_text::text(&bytes).map_err(|why| error(io::Error::other(why)))?;
            return Ok(Some(Secret::new(text.lines().next().unwrap_or_default().to_owned())));
        }
        Ok(std::env::var("TERN_PASSPHRASE").ok().map(Secret::new))
    }

    /// Returns the passphrase. If no passphrase was supplied, the function prompts for one on the
    /// terminal.
    ///
    /// * `is_new`: whether the user is choosing a new passphrase. A new passphrase must be entered
    ///   twice, because a typo would make the backup impossible to restore.
    pub(super) fn get(&self, is_new: bool) -> Result<Secret, CliError> {
        if let Some(given) = self.given()? {
            return Ok(given);
        }
        if !io::stdin().is_terminal() {
            let text = "give the passphrase with --passphrase-file or TERN_PASSPHRASE, or run this \
                        on a terminal";
            return Err(CliError::Usage(text.to_owned()));
        }
        let first = read_line(Some("passphrase of the backup: "))?;
        if is_new && read_line(Some("the same again: "))? != first {
            return Err(CliError::Usage("the two passphrases differ".to_owned()));
        }
        Ok(Secret::new(first))
    }
}

/// Shows the progress of a long command on the terminal.
struct Progress {
    doing: &'static str,
    shown: Instant,
}

impl Progress {
    fn new(doing: &'static str) -> Self {
        Self { doing, shown: Instant::now() }
    }

    fn show(&mut self, bytes: u64) {
        if self.shown.elapsed() >= REPORT_EVERY && io::stderr().is_terminal() {
            std::eprint!("\r{} {}   ", self.doing, size(bytes));
            self.shown = Instant::now();
        }
    }
}

pub(super) fn size(bytes: u64) -> String {
    match bytes {
        0..10_240 => format!("{bytes} bytes"),
        10_240..10_485_760 => format!("{} KiB", bytes >> 10),
        _ => format!("{} MiB", bytes >> 20),
    }
}

fn broken(path: &Path, error: &BackupError) -> CliError {
    CliError::File { path: path.to_owned(), why: error.to_string() }
}

/// Writes a backup. The backup is written to a temporary file, and is only renamed after it has
/// been synced to disk and verified.
pub(crate) fn backup(args: &BackupArgs, client: &Client, out: &Printer) -> Result<(), CliError> {
    if let Some(BackupCommand::Schedule(schedule)) = &args.command {
        return super::backup_schedule::run(schedule, client, out);
    }
    let path = args.to.clone().unwrap_or_default();
    let exists = || match path.exists() && !args.replace {
        true => {
            let why = "this file exists: choose another name, or add --replace".to_owned();
            Err(CliError::File { path: path.clone(), why })
        }
        false => Ok(()),
    };
    exists()?;
    if path.as_os_str() == "-" {
        let text = "name a file: a backup is checked before it appears under its name";
        return Err(CliError::Usage(text.to_owned()));
    }
    let passphrase = args.passphrase.get(true)?;
    // The temporary file name is random, because several nodes might write backups to the same
    // shared folder at once.
    let fresh = path.with_added_extension(format!("unfinished-{:08x}", random_number()));
    let written = write(args, &passphrase, client, &fresh).and_then(|()| {
        let backup = restore::open(&fresh).map_err(|error| broken(&fresh, &error))?;
        let mut progress = Progress::new("checking");
        let verified = restore::verify(backup, |bytes| progress.show(bytes));
        let verified = verified.map_err(|error| broken(&fresh, &error))?;
        exists()?;
        loses_nothing(&path, &verified.metadata)?;
        let publish = fs::rename(&fresh, &path).and_then(|()| {
            let folder = path.parent().filter(|folder| !folder.as_os_str().is_empty());
            File::open(folder.unwrap_or(Path::new(".")))?.sync_all()
        });
        publish.map_err(|error| CliError::File { path: path.clone(), why: error.to_string() })?;
        Ok(verified)
    });
    let verified = written.inspect_err(|_| drop(fs::remove_file(&fresh)))?;
    let text = format!("backup written to {}: {}", path.display(), summary(&verified));
    if !verified.metadata.quorum {
        eprintln!(
            "note: the cluster has no quorum, so this backup has only what this node knows; see \
             `tern cluster status`"
        );
    }
    history_note(&verified.history).iter().for_each(|text| eprintln!("note: {text}"));
    out.done(&text, &described(&verified))
}

/// Says what the history in a backup may lack.
fn history_note(history: &HistoryStats) -> Option<String> {
    let missing: Vec<_> = history.gaps.missing.iter().map(|name| clean(name)).collect();
    let what = if history.gaps.incomplete { "incomplete" } else { "outdated" };
    let text = format!("the history in this backup may be {what}");
    match missing.is_empty() {
        true => history.gaps.incomplete.then_some(text),
        false => Some(format!("{text}: no answer from {}", missing.join(", "))),
    }
}

fn random_number() -> u32 {
    let [a, b, c, d, ..] = random_bytes();
    u32::from_be_bytes([a, b, c, d])
}

/// Refuses to overwrite an existing backup if that backup comes from a different cluster and
/// contains more devices than the new backup. A node that has left its cluster has no data, so its
/// backups are empty. A nightly backup job on that node would otherwise overwrite a good backup
/// with an empty one.
fn loses_nothing(path: &Path, new: &Metadata) -> Result<(), CliError> {
    let Ok(old) = restore::open(path) else { return Ok(()) };
    let old = old.metadata();
    if old.cluster_id == new.cluster_id || old.devices <= new.devices {
        return Ok(());
    }
    let why = format!(
        "this file is a backup of another cluster with {} devices, and this node's cluster has {}: \
         it was not replaced. Choose another name, or move the old file away",
        old.devices, new.devices
    );
    Err(CliError::File { path: path.to_owned(), why })
}

fn write(
    args: &BackupArgs,
    passphrase: &Secret,
    client: &Client,
    fresh: &Path,
) -> Result<(), CliError> {
    let error =
        |error: io::Error| CliError::File { path: fresh.to_owned(), why: error.to_string() };
    let file = OpenOptions::new().write(true).create_new(true).mode(0o600).open(fresh);
    let mut file = file.map_err(error)?;
    let mut bytes = 0;
    let mut progress = Progress::new("written");
    let without = ops::Omissions { events: args.without_events, history: args.without_history };
    client.fetch_file(ops::BackUp { passphrase: passphrase.clone(), without }, |part| {
        file.write_all(part).map_err(error)?;
        bytes += u64::try_from(part.len()).unwrap_or(0);
        progress.show(bytes);
        Ok(())
    })?;
    file.sync_all().map_err(error)
}

pub(crate) fn verify(from: &Path, passphrase: &Passphrase, out: &Printer) -> Result<(), CliError> {
    let backup = restore::open(from).map_err(|error| broken(from, &error))?;
    let passphrase = passphrase.given()?;
    if let Some(passphrase) = &passphrase {
        let opened = backup.metadata().secrets.open(passphrase);
        opened.map_err(|error| broken(from, &error))?;
    }
    let mut progress = Progress::new("checking");
    let verified = restore::verify(backup, |bytes| progress.show(bytes));
    let verified = verified.map_err(|error| broken(from, &error))?;
    let mut fields = described(&verified);
    fields["passphraseChecked"] = json!(passphrase.is_some());
    if out.json {
        return out.line(&fields.to_string());
    }
    out.line(&format!("whole and undamaged: {}", summary(&verified)))?;
    out.object(&fields)?;
    history_note(&verified.history).iter().for_each(|text| eprintln!("note: {text}"));
    if passphrase.is_none() {
        eprintln!("note: the passphrase was not checked; add --passphrase-file to do so");
    }
    Ok(())
}

fn summary(verified: &Verified) -> String {
    let Verified { metadata: about, bytes, events, history } = verified;
    let rows = about.history.then(|| format!("{} rows of history, ", history.rows));
    let rows = rows.unwrap_or_default();
    format!("{} devices, {events} events, {rows}{}", about.devices, size(*bytes))
}

fn described(verified: &Verified) -> Value {
    let Verified { metadata: about, bytes, events, history } = verified;
    let Metadata { cluster_id, cluster_name, node, version, region, quorum, .. } = about;
    let members: Vec<_> = about.members.iter().map(|member| clean(&member.name)).collect();
    json!({
        "takenAt": WallTime::from_unix_micros(about.taken_at).to_string(),
        "clusterId": cluster_id,
        "clusterName": cluster_name,
        "members": members,
        "node": node,
        "version": version,
        "region": region,
        "devices": about.devices,
        "gateways": about.gateways,
        "users": about.users,
        "events": events,
        "historyRows": history.rows,
        "historyMissing": history.gaps.missing,
        "historyIncomplete": history.gaps.incomplete,
        "quorum": quorum,
        "bytes": bytes,
    })
}

pub(crate) fn restore(args: &RestoreArgs, common: &Common, out: &Printer) -> Result<(), CliError> {
    let RestoreArgs { from, end_sessions, even_if_parent_runs, passphrase } = args;
    let state = std::env::var_os("STATE_DIRECTORY").map(PathBuf::from);
    let data = common.data.clone().or(state).unwrap_or_else(|| PathBuf::from("tern-data"));
    let backup = restore::open(from).map_err(|error| broken(from, &error))?;
    let about = backup.metadata().clone();
    let passphrase = passphrase.get(false)?;
    let choice =
        RestoreOptions { end_sessions: *end_sessions, even_if_parent_runs: *even_if_parent_runs };
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    let mut progress = Progress::new("read");
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let runtime = runtime.map_err(|error| CliError::Serve(error.to_string()))?;
    let mut show = |bytes| progress.show(bytes);
    let restored = restore::restore(backup, &passphrase, &data, choice, now, &mut show);
    let restored = runtime.block_on(restored).map_err(|error| broken(from, &error))?;
    let Restored { cluster, renewed, .. } = &restored;
    let response = json!({
        "data": data.display().to_string(),
        "clusterId": cluster.to_string(),
        "parentId": about.cluster_id,
        "devices": about.devices,
        "mustJoinAgain": renewed.ended,
        "getNoDownlinks": renewed.muted,
        "mayRefuseDownlinks": renewed.far.iter().map(ToString::to_string).collect::<Vec<_>>(),
        "queuedDownlinks": renewed.queued,
        "historyRows": restored.history.rows,
    });
    let text = format!(
        "restored {} devices to {} as the new cluster {cluster} (from cluster {})",
        about.devices,
        data.display(),
        clean(&about.cluster_id)
    );
    out.done(&text, &response)?;
    if !out.json {
        advice(&restored).iter().for_each(|text| eprintln!("note: {text}"));
        let data = data.display();
        match &*clean(&about.region) {
            "" => eprintln!("start it: tern serve --data {data}"),
            region => eprintln!("start it: tern serve --region {region} --data {data}"),
        }
    }
    Ok(())
}

/// Returns the notes shown to the operator after a restore, which explain how the restore affects
/// the devices.
fn advice(restored: &Restored) -> Vec<String> {
    let Restored { renewed, is_rate_unknown, history, .. } = restored;
    let mut advice = Vec::from_iter(history_note(history));
    if *is_rate_unknown {
        advice.push(format!(
            "this backup does not say how often devices get downlinks. A device that got more than \
             {} since the backup must join again",
            store::SKIPPED_MIN
        ));
    }
    if !renewed.far.is_empty() {
        let some: Vec<_> = renewed.far.iter().take(10).map(ToString::to_string).collect();
        advice.push(format!(
            "{} devices may refuse downlinks until they join again, like {}",
            renewed.far.len(),
            some.join(", ")
        ));
    }
    if renewed.ended > 0 {
        advice.push(format!("{} devices have no session and must join again", renewed.ended));
    }
    if renewed.muted > 0 {
        let text = "personalised (ABP) devices get no downlinks until they have new keys";
        advice.push(format!("{} {text}", renewed.muted));
    }
    if renewed.queued > 0 {
        advice.push(format!(
            "{} downlinks wait in queues. Those that were sent after the backup are sent again: \
             `tern queue flush DEVICE` removes them",
            renewed.queued
        ));
    }
    advice
}
