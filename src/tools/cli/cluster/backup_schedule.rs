//! Runs `tern backup schedule`.

use api::ops;
use api::wire::{BackupSchedule, Backups};
use clap::Args;
use client::{CliError, Client};
use secrets::Secret;

use super::backup::{Passphrase, size};
use crate::print::{Printer, cells, clean, table_lines};

/// What a first schedule has if no option says otherwise.
const EVERY: &str = "1d";
const KEEP: u32 = 7;

#[derive(Debug, Args)]
pub(crate) struct ScheduleArgs {
    /// Time between two backups, like 1d
    #[arg(long, value_name = "DURATION")]
    every: Option<String>,
    /// How many files each node keeps; 7 at first
    #[arg(long, value_name = "COUNT")]
    keep: Option<u32>,
    /// Whether the backups have the event log
    #[arg(long)]
    events: Option<bool>,
    /// Whether they have the frames of the past, the graphs and the notes
    #[arg(long)]
    history: Option<bool>,
    /// End the scheduled backups; the files stay
    #[arg(long, conflicts_with_all = ["every", "keep", "events", "history", "passphrase_file"])]
    off: bool,
    #[command(flatten)]
    passphrase: Passphrase,
}

pub(crate) fn run(args: &ScheduleArgs, client: &Client, out: &Printer) -> Result<(), CliError> {
    let ScheduleArgs { every, keep, events, history, off, passphrase } = args;
    let changes = every.is_some() || keep.is_some() || events.is_some() || history.is_some();
    if *off {
        client.call(ops::EndBackupSchedule)?;
    } else if changes || passphrase.is_from_file() {
        let old = client.call(ops::GetBackups)?.body.schedule;
        let passphrase = match old.is_some() && !passphrase.is_from_file() {
            true => Secret::new(String::new()),
            false => passphrase.get(true)?,
        };
        let first = || BackupSchedule { every: EVERY.into(), keep: KEEP, ..Default::default() };
        let old = old.unwrap_or_else(first);
        let schedule = BackupSchedule {
            every: every.clone().unwrap_or(old.every),
            keep: keep.unwrap_or(old.keep),
            without_events: events.map_or(old.without_events, |has| !has),
            without_history: history.map_or(old.without_history, |has| !has),
        };
        client.call(ops::SetBackupSchedule(schedule, passphrase))?;
    }
    let backups = client.call(ops::GetBackups)?;
    out.done(&lines(&backups).join("\n"), &backups.json)
}

fn lines(Backups { schedule, nodes }: &Backups) -> Vec<String> {
    let mut lines = vec![schedule.as_ref().map_or_else(
        || "No backups are scheduled.".to_owned(),
        |one| {
            format!(
                "Each node writes a backup every {}, and keeps {}.",
                clean(&one.every),
                one.keep
            )
        },
    )];
    let heads = ["NODE", "LATEST", "FILES", "SIZE", "FOLDER", "ERROR"];
    lines.extend(table_lines(nodes, heads, |node| {
        let status = node.status.clone().unwrap_or_default();
        let error = if status.error.is_empty() { &node.unreachable } else { &status.error };
        cells![node.node, status.latest_at, status.files, size(status.bytes), status.folder, error]
    }));
    lines
}
