//! Runs the command `tern device import`. The command reads a file of devices, and first sends the
//! devices to the server as a dry run. The real import begins only after the server has validated
//! every device.
//!
//! The devices are sent in batches, one batch per request. Each batch becomes one command in the
//! Raft log. The batches are small enough that an import does not delay LoRaWAN traffic.

mod columns;
mod csv;
pub(super) mod export;
pub mod file;
mod json;
mod names;
mod placement;
mod record;
mod report;
mod table;
#[cfg(test)]
mod tests;
mod text;
mod values;
mod workbook;
#[cfg(test)]
mod workbook_tests;

use std::fs::File;
use std::io::Read;
use std::os::fd::AsFd;
use std::path::{Path, PathBuf};

use api::wire::{DeviceToImport, DevicesImport, ImportAction, ImportReport};
use clap::Args;
use client::Client;
use file::{ColumnChoice, FILE_BYTES_MAX, FileError, ParsedFile, ReadOptions, Row};
use placement::Placement;
use report::{Progress, Report};
use serde_json::json;

use super::CliError;
use super::print::Printer;

/// How often a batch is sent while its devices join during the request.
const TRIES_MAX: usize = 5;
/// Maximum number of devices in one request. A request of this size keeps the server busy for a few
/// milliseconds.
const BATCH_DEVICES: usize = 128;
/// Maximum size of one import request, in bytes. This value is lower than the server's request size
/// limit.
const BATCH_BYTES: usize = 768 << 10;
/// URL path of the request that imports many devices.
const PATH: &str = "/api/v1/devices/import-many";

#[derive(Clone, Debug, Args)]
pub(super) struct ImportArgs {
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
    #[arg(long, alias = "replace-sessions")]
    replace_session: bool,
    /// Let the file replace the root keys of a device that has been activated here.
    #[arg(long)]
    replace_keys: bool,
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

pub(super) fn run(args: &ImportArgs, client: &Client, out: &Printer) -> Result<(), CliError> {
    let error = |why: String| CliError::File { path: args.file.clone(), why };
    let bytes = bytes_of(&args.file).map_err(error)?;
    let (reverse_euis, sheet) = (args.reverse_euis, args.sheet.clone());
    let options = ReadOptions { reverse_euis, columns: args.columns.clone(), sheet };
    let mut reading = ParsedFile::of(&bytes, options).map_err(|why| error(why.to_string()))?;
    drop(bytes);
    let placement = Placement::find(client, args, &mut reading)?;
    let mut body = DevicesImport {
        dry_run: true,
        new_only: args.new_only,
        replace_session: args.replace_session,
        replace_keys: args.replace_keys,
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
    let body = json!(body);
    let mut response = client.post(PATH, &body);
    for _ in 1..TRIES_MAX {
        let Err(CliError::Refused { status: 409, .. }) = response else { break };
        response = client.post(PATH, &body);
    }
    // A server that does not know `replaceSession` would replace sessions unasked.
    if let Err(CliError::Refused { status, message }) = &response
        && (matches!(status, 404 | 405) || message.contains("`replace"))
    {
        let text = "the server is older than this command: upgrade it first";
        return Err(CliError::Usage(text.into()));
    }
    let response = response?;
    serde_json::from_value(response).map_err(|error| CliError::Usage(error.to_string()))
}

/// Splits the valid rows into batches, each of which fits in one request.
fn batches(rows: &[Row]) -> Vec<Vec<usize>> {
    batches_of(rows, (0..rows.len()).filter(|at| rows[*at].device.is_ok()))
}

fn batches_of(rows: &[Row], wanted: impl Iterator<Item = usize>) -> Vec<Vec<usize>> {
    let mut batches: Vec<Vec<usize>> = Vec::new();
    let mut bytes = 0;
    for at in wanted {
        let size = rows[at].device.as_ref().map_or(0, size_of_device);
        bytes += size;
        match batches.last_mut() {
            Some(batch) if batch.len() < BATCH_DEVICES && bytes <= BATCH_BYTES => batch.push(at),
            _ => {
                batches.push(vec![at]);
                bytes = size;
            }
        }
    }
    batches
}

/// Estimates the maximum number of bytes that one device's JSON adds to a request.
fn size_of_device(device: &DeviceToImport) -> usize {
    let given = &device.device;
    let texts = [&given.name, &given.default_name, &given.description, &device.region];
    let texts = texts.into_iter().flatten();
    let tags = device.device.tags.iter().chain(&device.device.variables);
    let texts = texts.map(String::len).sum::<usize>();
    let tags = tags.map(|(name, value)| name.len() + value.len() + 6).sum::<usize>();
    // JSON needs up to six bytes for a character that must be escaped.
    1_500 + 6 * (texts + tags) + 700 * device.queue.len()
}

/// Reads a file or standard input. The length of a pipe is known only by reading it.
fn bytes_of(path: &Path) -> Result<Vec<u8>, String> {
    let limit = u64::try_from(FILE_BYTES_MAX).unwrap_or(u64::MAX) + 1;
    let file = if path == Path::new("-") {
        std::io::stdin().as_fd().try_clone_to_owned().map(File::from)
    } else {
        File::open(path)
    };
    let file = file.map_err(|error| error.to_string())?;
    let length = file.metadata().map_or(0, |about| about.len());
    if length >= limit {
        let bytes = usize::try_from(length).unwrap_or(usize::MAX);
        return Err(FileError::TooLong { bytes }.to_string());
    }
    let mut bytes = Vec::new();
    file.take(limit).read_to_end(&mut bytes).map_err(|error| error.to_string())?;
    if bytes.len() > FILE_BYTES_MAX { Err(FileError::LongInput.to_string()) } else { Ok(bytes) }
}

/// Returns whether the import will create or change the device, according to the dry run.
const fn is_written(action: ImportAction) -> bool {
    matches!(action, ImportAction::Created | ImportAction::Changed)
}
