//! Runs the command `tern device import`. The command reads a file of devices, and first sends the
//! devices to the server as a dry run. The real import begins only after the server has validated
//! every device.
//!
//! The devices are sent in batches, one batch per request. Each batch becomes one command in the
//! Raft log. The batches are small enough that an import does not delay LoRaWAN traffic.

mod csv;
pub mod file;
mod json;
mod names;
mod record;
mod report;
#[cfg(test)]
mod tests;
mod text;
mod values;

use std::io::Read;
use std::path::{Path, PathBuf};

use clap::Args;
use node::api::wire::{DeviceToImport, DevicesImport, ImportAction, ImportReport};
use serde_json::json;

use super::CliError;
use super::client::Client;
use super::print::Out;
use file::{FILE_BYTES_MAX, Reading, Row};
use report::{Progress, Report};

/// Maximum number of devices in one request. A request of this size keeps the server busy for a few
/// milliseconds.
const PIECE_DEVICES: usize = 128;
/// Maximum size of one import request, in bytes. This value is lower than the server's request size
/// limit.
const PIECE_BYTES: usize = 768 << 10;
/// URL path of the request that imports many devices.
const PATH: &str = "/api/v1/devices/import-many";

#[derive(Clone, Debug, Args)]
pub(super) struct ImportArgs {
    /// The CSV or JSON file to import. Use `-` to read from standard input.
    file: PathBuf,
    /// The application to use for new devices if the file does not specify one.
    #[arg(long)]
    application: Option<String>,
    /// The device profile to use for new devices if the file does not specify one.
    #[arg(long)]
    profile: Option<String>,
    /// Show what the import would do, without changing anything.
    #[arg(long)]
    dry_run: bool,
    /// Do not change existing devices.
    #[arg(long)]
    new_only: bool,
    /// Import the valid rows even if other rows are rejected.
    #[arg(long)]
    keep_going: bool,
    /// Correct the byte order of EUIs that are written backwards, as they often are in C source
    /// code.
    #[arg(long)]
    reverse_euis: bool,
}

pub(super) fn run(args: &ImportArgs, client: &Client, out: &Out) -> Result<(), CliError> {
    let error = |why: String| CliError::File { path: args.file.clone(), why };
    let bytes = bytes_of(&args.file).map_err(error)?;
    let reading = Reading::of(&bytes, args.reverse_euis);
    let mut reading = reading.map_err(|why| error(why.to_string()))?;
    drop(bytes);
    let mut body = DevicesImport {
        new_only: args.new_only,
        application_id: the_only(client, "applications", args.application.as_ref())?,
        device_profile_id: the_only(client, "device-profiles", args.profile.as_ref())?,
        ..DevicesImport::default()
    };
    let mut report = Report::of(&mut reading);
    body.dry_run = true;
    let rows = reading.rows;
    let mut progress = Progress::new("checked", rows.len());
    for piece in pieces(&rows) {
        let verdicts = ask(client, &mut body, &rows, &piece)?.devices;
        report.add(&piece, verdicts);
        progress.at(piece.last().copied().unwrap_or_default() + 1);
    }
    drop(progress);
    let refused = report.refused();
    if args.dry_run || (refused > 0 && !args.keep_going) {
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
    for piece in pieces_of(rows, wanted.iter().copied()) {
        if let Err(why) = ask(client, body, rows, &piece) {
            let line = rows[piece[0]].line;
            return Err(format!(
                "{written} of {} devices are written, those before line {line}: {why}. Run the \
                 same command again: it goes on with the others",
                wanted.len()
            ));
        }
        written += piece.len();
        report.written(written);
        progress.at(written);
    }
    Ok(())
}

/// Sends one batch of devices to the server. The batch is given as a list of indices into the
/// import file's rows.
fn ask(
    client: &Client,
    body: &mut DevicesImport,
    rows: &[Row],
    piece: &[usize],
) -> Result<ImportReport, CliError> {
    let devices = piece.iter().filter_map(|at| rows[*at].device.as_ref().ok());
    body.devices = devices.cloned().collect();
    let answer = client.post(PATH, &json!(body));
    if let Err(CliError::Refused { status: 404 | 405, .. }) = answer {
        let text = "the server is older than this command: upgrade it first";
        return Err(CliError::Usage(text.into()));
    }
    let answer = answer?;
    serde_json::from_value(answer).map_err(|error| CliError::Usage(error.to_string()))
}

/// Splits the valid rows into batches, each of which fits in one request.
fn pieces(rows: &[Row]) -> Vec<Vec<usize>> {
    pieces_of(rows, (0..rows.len()).filter(|at| rows[*at].device.is_ok()))
}

fn pieces_of(rows: &[Row], wanted: impl Iterator<Item = usize>) -> Vec<Vec<usize>> {
    let mut pieces: Vec<Vec<usize>> = Vec::new();
    let mut bytes = 0;
    for at in wanted {
        let size = rows[at].device.as_ref().map_or(0, size_of_device);
        bytes += size;
        match pieces.last_mut() {
            Some(piece) if piece.len() < PIECE_DEVICES && bytes <= PIECE_BYTES => piece.push(at),
            _ => {
                pieces.push(vec![at]);
                bytes = size;
            }
        }
    }
    pieces
}

/// Estimates the maximum number of bytes that one device's JSON adds to a request.
fn size_of_device(device: &DeviceToImport) -> usize {
    let texts = [&device.device.name, &device.device.description].into_iter().flatten();
    let tags = device.device.tags.iter().chain(&device.device.variables);
    let texts = texts.map(String::len).sum::<usize>();
    let tags = tags.map(|(name, value)| name.len() + value.len() + 6).sum::<usize>();
    // JSON needs up to six bytes for a character that must be escaped.
    1_500 + 6 * (texts + tags) + 700 * device.queue.len()
}

/// Returns the application or device profile that the user specified. If the user did not specify
/// an application and the server has only one, returns that application's ID. Device profiles get
/// the same default. Otherwise the function returns an empty string. This is not an error, because
/// the import file can name an application and a profile for each device.
fn the_only(client: &Client, list: &str, given: Option<&String>) -> Result<String, CliError> {
    if let Some(given) = given {
        return Ok(given.clone());
    }
    let answer = client.get(&format!("/api/{list}?limit=2"))?;
    let items = answer["result"].as_array().map(Vec::as_slice).unwrap_or_default();
    let only = if let [only] = items { only["id"].as_str() } else { None };
    Ok(only.unwrap_or_default().to_owned())
}

fn bytes_of(path: &Path) -> Result<Vec<u8>, String> {
    let limit = u64::try_from(FILE_BYTES_MAX).unwrap_or(u64::MAX) + 1;
    let mut bytes = Vec::new();
    let read = if path == Path::new("-") {
        std::io::stdin().lock().take(limit).read_to_end(&mut bytes)
    } else {
        let file = std::fs::File::open(path).map_err(|error| error.to_string())?;
        let length = file.metadata().map_or(0, |about| about.len());
        if length >= limit {
            let bytes = usize::try_from(length).unwrap_or(usize::MAX);
            return Err(file::FileError::TooLong { bytes }.to_string());
        }
        file.take(limit).read_to_end(&mut bytes)
    };
    read.map_err(|error| error.to_string())?;
    Ok(bytes)
}

/// Returns whether the import will create or change the device, according to the dry run.
const fn is_written(action: ImportAction) -> bool {
    matches!(action, ImportAction::Created | ImportAction::Changed)
}
