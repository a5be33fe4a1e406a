//! Runs the command `tern device import`. The command reads a file of devices, and first sends the
//! devices to the server as a dry run. The real import begins only after the server has validated
//! every device.
//!
//! The devices are sent in batches, one batch per request. Each batch becomes one command in the
//! Raft log. The batches are small enough that an import does not delay LoRaWAN traffic.

mod placement;
mod report;

use std::path::PathBuf;

use api::ops;
use api::wire::{DevicesImport, ImportReport};
use clap::Args;
use client::Client;
use device_file::{
    ColumnChoice, Limits, ParsedFile, ReadOptions, Row, TRIES_MAX, batches, batches_of, is_written,
};
use placement::Placement;
use report::{Progress, Report};

use crate::CliError;
use crate::files::bytes_of;
use crate::print::Printer;

#[derive(Clone, Debug, Args)]
pub(crate) struct ImportArgs {
    /// The CSV, xlsx or JSON file to import. Use `-` to read from standard input.
    file: PathBuf,
    /// The application for new devices, unless the file names one that exists here.
    #[arg(long)]
    application: Option<String>,
    /// The device profile for new devices, unless the file names one that exists here.
    #[arg(long)]
    profile: Option<String>,
    /// Show what the import would do, without changing anything.
    #[arg(long)]
    dry_run: bool,
    /// Do not change existing devices.
    #[arg(long, conflicts_with_all = ["replace_session", "replace_keys"])]
    new_only: bool,
    /// Let the file replace the session and the queue of a device that has them here.
    #[arg(long)]
    replace_session: bool,
    /// Let the file replace the root keys of a device that has been activated here.
    #[arg(long)]
    replace_keys: bool,
    /// The first JoinNonce for devices whose keys are written. From LoRaWAN 1.0.4 on, a device
    /// needs one above all that its former server has used.
    #[arg(long, value_name = "N")]
    join_nonce: Option<u32>,
    /// Register devices without a key, although the file has keys.
    #[arg(long)]
    allow_keyless: bool,
    /// Say what a column holds, like Secret=app_key or Floor=tag.floor; NAME=none leaves it out.
    /// This option can be repeated.
    #[arg(long = "column", value_name = "NAME=FIELD")]
    columns: Vec<ColumnChoice>,
    /// The sheet to read, if several sheets of a workbook list devices.
    #[arg(long, value_name = "NAME")]
    sheet: Option<String>,
    /// Import the valid rows even if other rows are rejected.
    #[arg(long)]
    keep_going: bool,
    /// Correct the byte order of EUIs that are written backwards, as they often are in C source
    /// code.
    #[arg(long)]
    reverse_euis: bool,
}

pub(crate) fn run(args: &ImportArgs, client: &Client, out: &Printer) -> Result<(), CliError> {
    let error = |why: String| CliError::File { path: args.file.clone(), why };
    let bytes = bytes_of(&args.file).map_err(error)?;
    let options = ReadOptions {
        reverse_euis: args.reverse_euis,
        columns: args.columns.clone(),
        sheet: args.sheet.clone(),
        limits: Limits::default(),
    };
    let mut reading = ParsedFile::of(&bytes, options).map_err(|why| error(why.to_string()))?;
    drop(bytes);
    let placement = Placement::find(client, args, &mut reading)?;
    let mut body = DevicesImport {
        dry_run: true,
        new_only: args.new_only,
        replace_session: args.replace_session,
        replace_keys: args.replace_keys,
        join_nonce: args.join_nonce,
        application_id: placement.application.clone(),
        device_profile_id: placement.profile.clone(),
        devices: Vec::new(),
    };
    let mut report = Report::of(&mut reading, args.allow_keyless);
    let rows = reading.rows;
    let goes_on = |report: &Report| !args.dry_run && (report.refused() == 0 || args.keep_going);
    if placement.is_ready() {
        check(client, &mut body, &rows, &mut report)?;
    } else {
        // The server cannot check devices before their application and profile exist.
        for batch in batches(&rows) {
            report.add(&batch, placement.predict(&rows, &batch));
        }
        if goes_on(&report) && !report.wanted().is_empty() {
            placement.make(client)?;
            check(client, &mut body, &rows, &mut report)?;
        }
    }
    let refused = report.refused();
    if !goes_on(&report) {
        report.show(out)?;
        let why = "nothing was written. Correct these rows, or leave them out with --keep-going";
        return match refused {
            0 => Ok(()),
            count => {
                Err(error(format!("{count} of {} devices cannot be taken; {why}", rows.len())))
            }
        };
    }
    body.dry_run = false;
    let done = write(client, &mut body, &rows, &mut report);
    report.show(out)?;
    done.map_err(error)?;
    if refused > 0 { Err(error(format!("{refused} devices were not imported"))) } else { Ok(()) }
}

/// Asks the server what the import would do with each row.
fn check(
    client: &Client,
    body: &mut DevicesImport,
    rows: &[Row],
    report: &mut Report,
) -> Result<(), CliError> {
    let mut progress = Progress::new("checked", rows.len());
    for batch in batches(rows) {
        report.add(&batch, send_batch(client, body, rows, &batch)?.devices);
        progress.at(batch.last().copied().unwrap_or_default() + 1);
    }
    Ok(())
}

/// Writes new and changed devices to the server, in several requests.
///
/// * Errors: a message that says how many devices were already imported, and what to do next.
fn write(
    client: &Client,
    body: &mut DevicesImport,
    rows: &[Row],
    report: &mut Report,
) -> Result<(), String> {
    let wanted = report.wanted();
    let mut progress = Progress::new("written", wanted.len());
    let mut written = 0;
    report.written(written);
    for batch in batches_of(rows, wanted.iter().copied()) {
        let done = send_batch(client, body, rows, &batch).map_err(|why| {
            format!(
                "{written} of {} devices are written, those before line {}: {why}. Run the same \
                 command again: it goes on with the others",
                wanted.len(),
                rows[batch[0]].line
            )
        })?;
        written += done.devices.iter().filter(|verdict| is_written(verdict.action)).count();
        // A device that has joined since the dry run keeps more than that had said.
        report.add_written(&batch, done.devices);
        report.written(written);
        progress.at(written);
    }
    Ok(())
}

/// Sends one batch of devices to the server. The batch is given as a list of indices into the
/// import file's rows.
fn send_batch(
    client: &Client,
    body: &mut DevicesImport,
    rows: &[Row],
    batch: &[usize],
) -> Result<ImportReport, CliError> {
    let devices = batch.iter().filter_map(|at| rows[*at].device.as_ref().ok());
    body.devices = devices.cloned().collect();
    let send = || client.call(ops::ImportDevices(body.clone()));
    let mut response = send();
    for _ in 1..TRIES_MAX {
        let Err(CliError::Refused { status: 409, .. }) = response else { break };
        response = send();
    }
    Ok(response?.body)
}
