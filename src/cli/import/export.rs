//! Runs the command `tern device export`, which writes what `tern device import` reads: CSV
//! (RFC 4180), or one JSON object a line.

use std::collections::BTreeSet;
use std::fs::{self, OpenOptions};
use std::io::{self, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};

use api::wire::{DeviceToImport, DevicesExport, ImportedSession};
use clap::Args;
use client::{Client, query};
use serde_json::json;

use super::csv::{SEPARATORS, VALUES_MAX};
use super::values::needs_text_mark;
use crate::CliError;
use crate::print::Printer;

#[derive(Clone, Debug, Args)]
pub(crate) struct ExportArgs {
    /// The file to write; by default standard output. It is JSON if its name ends in .json or
    /// .jsonl, and otherwise CSV.
    file: Option<PathBuf>,
    /// Export only the devices of this application.
    #[arg(long)]
    application: Option<String>,
    /// Include the root keys.
    #[arg(long)]
    keys: bool,
    /// Include the sessions, with their keys and counters.
    #[arg(long)]
    sessions: bool,
    /// Overwrite the file if it exists.
    #[arg(long, requires = "file")]
    replace: bool,
}

/// The name of a column, and the function that gives its text.
type ExportColumn<T> = (&'static str, fn(&T) -> String);

const REGISTRATION: [ExportColumn<DeviceToImport>; 9] = [
    ("dev_eui", |one| digits(&one.device.dev_eui)),
    ("join_eui", |one| digits(&text(one.device.join_eui.as_ref()))),
    ("name", |one| text(one.device.name.as_ref())),
    ("description", |one| text(one.device.description.as_ref())),
    ("application", |one| text(one.device.application_id.as_ref())),
    ("device_profile", |one| text(one.device.device_profile_id.as_ref())),
    ("region", |one| text(one.region.as_ref())),
    ("is_disabled", |one| text(one.device.is_disabled)),
    ("skip_fcnt_check", |one| text(one.device.skip_fcnt_check)),
];
const KEYS: [&str; 3] = ["app_key", "nwk_key", "lorawan_version"];
const SESSION: [ExportColumn<ImportedSession>; 18] = [
    ("dev_addr", |one| digits(&one.dev_addr)),
    ("app_s_key", |one| digits(&one.app_s_key)),
    ("f_nwk_s_int_key", |one| digits(&one.f_nwk_s_int_key)),
    ("s_nwk_s_int_key", |one| digits(&one.s_nwk_s_int_key)),
    ("nwk_s_enc_key", |one| digits(&one.nwk_s_enc_key)),
    ("f_cnt_up", |one| one.f_cnt_up.to_string()),
    ("n_f_cnt_down", |one| one.n_f_cnt_down.to_string()),
    ("a_f_cnt_down", |one| one.a_f_cnt_down.to_string()),
    ("rx1_delay", |one| text(one.rx1_delay)),
    ("rx1_dr_offset", |one| text(one.rx1_dr_offset)),
    ("rx2_dr", |one| text(one.rx2_dr)),
    ("rx2_frequency", |one| text(one.rx2_frequency)),
    ("session_version", |one| one.mac_version.clone()),
    ("session_channels", |one| one.channels.clone()),
    ("session_dr", |one| one.dr.to_string()),
    ("session_tx_power", |one| one.tx_power.to_string()),
    ("session_nb_trans", |one| one.nb_trans.to_string()),
    ("session_abp", |one| text(one.abp)),
];

pub(crate) fn run(args: &ExportArgs, client: &Client, out: &Printer) -> Result<(), CliError> {
    let file = args.file.as_deref().filter(|path| *path != Path::new("-"));
    let ending = file.and_then(Path::extension).map(|ending| ending.to_ascii_lowercase());
    let is_json = match ending.as_ref().and_then(|ending| ending.to_str()) {
        Some("json" | "jsonl") => true,
        Some("xlsx" | "xls" | "ods") => {
            let why = "an export is CSV or JSON: name the file .csv, which spreadsheets open";
            return Err(CliError::Usage(why.to_owned()));
        }
        _ => file.is_none() && out.json,
    };
    let devices = fetch(args, client)?;
    let content = if is_json {
        devices.iter().map(|one| json!(one).to_string() + "\n").collect()
    } else {
        csv(&devices, args.keys, args.sessions).map_err(CliError::Usage)?
    };
    let Some(path) = file else { return out.data(&content) };
    save(path, &content, args.replace).map_err(|error| {
        let exists = error.kind() == io::ErrorKind::AlreadyExists;
        let why =
            if exists { "it exists; --replace overwrites it".into() } else { error.to_string() };
        CliError::File { path: path.to_owned(), why }
    })?;
    let with = match (args.keys, args.sessions) {
        (true, true) => "with keys and sessions",
        (true, false) => "with keys, without sessions (--sessions)",
        (false, true) => "with sessions, without root keys (--keys)",
        (false, false) => "without keys (--keys) and sessions (--sessions)",
    };
    if args.keys {
        eprintln!(
            "note: the file has no DevNonces and JoinNonces. To move devices to another Tern, use \
             `tern backup`: a device of LoRaWAN 1.0.4 may refuse a JoinNonce that begins anew"
        );
    }
    let done = format!("{} devices written to {}, {with}", devices.len(), path.display());
    out.done(&done, &json!({"exported": devices.len()}))
}

fn fetch(args: &ExportArgs, client: &Client) -> Result<Vec<DeviceToImport>, CliError> {
    let (mut devices, mut from) = (Vec::new(), None);
    loop {
        let query = query(&[
            ("applicationId", args.application.clone()),
            ("keys", Some(args.keys.to_string())),
            ("sessions", Some(args.sessions.to_string())),
            ("from", from),
        ]);
        let page = client.get(&format!("/api/v1/devices/export{query}"))?;
        let page: DevicesExport =
            serde_json::from_value(page).map_err(|error| CliError::Usage(error.to_string()))?;
        devices.extend(page.devices);
        if page.next_from.is_empty() {
            return Ok(devices);
        }
        from = Some(page.next_from);
    }
}

/// Writes a file that only its owner can read. A file that it replaces stays until it is complete.
fn save(path: &Path, content: &str, replace: bool) -> io::Result<()> {
    let partial = path.with_added_extension(format!("{}.part", std::process::id()));
    let target = if replace { partial.as_path() } else { path };
    let mut file = OpenOptions::new().write(true).create_new(true).mode(0o600).open(target)?;
    let written = file.write_all(content.as_bytes()).and_then(|()| file.sync_all());
    written.and_then(|()| fs::rename(target, path)).inspect_err(|_| {
        // A list that is cut off would pass for a whole one. The first error is the one to report.
        let _ = fs::remove_file(target);
    })
}

/// Formats devices as CSV, with one column for each tag and each variable.
pub(super) fn csv(
    devices: &[DeviceToImport],
    keys: bool,
    sessions: bool,
) -> Result<String, String> {
    let tags: BTreeSet<_> = devices.iter().flat_map(|one| one.device.tags.keys()).collect();
    let variables: BTreeSet<_> =
        devices.iter().flat_map(|one| one.device.variables.keys()).collect();
    let session = if sessions { &SESSION[..] } else { &[] };
    let mut names: Vec<String> = REGISTRATION.iter().map(|(name, _)| (*name).to_owned()).collect();
    names.extend(KEYS.iter().filter(|_| keys).map(|name| (*name).to_owned()));
    names.extend(session.iter().map(|(name, _)| (*name).to_owned()));
    names.extend(tags.iter().map(|name| format!("tag.{name}")));
    names.extend(variables.iter().map(|name| format!("variable.{name}")));
    if names.len() > VALUES_MAX {
        return Err(format!("the tags need more than {VALUES_MAX} columns: export as JSON"));
    }
    let mut content = line(&names);
    for one in devices {
        let mut cells: Vec<String> = REGISTRATION.iter().map(|(_, cell)| cell(one)).collect();
        cells.extend(root_keys(one).into_iter().filter(|_| keys));
        cells.extend(session.iter().map(|(_, cell)| text(one.session.as_ref().map(cell))));
        cells.extend(tags.iter().map(|name| text(one.device.tags.get(*name))));
        cells.extend(variables.iter().map(|name| text(one.device.variables.get(*name))));
        content += &line(&cells);
    }
    Ok(content)
}

/// Returns the cells of [`KEYS`]. The API has the AppKey of LoRaWAN 1.0 in the field `nwk_key`.
fn root_keys(one: &DeviceToImport) -> [String; 3] {
    match &one.device_keys {
        None => Default::default(),
        Some(keys) if keys.app_key.is_empty() => {
            [digits(&keys.nwk_key), String::new(), String::new()]
        }
        Some(keys) => [digits(&keys.app_key), digits(&keys.nwk_key), "1.1".to_owned()],
    }
}

fn text(value: Option<impl ToString>) -> String {
    value.map_or_else(String::new, |value| value.to_string())
}

/// Puts dashes between the bytes of hexadecimal digits that a spreadsheet would take for a number.
fn digits(hex: &str) -> String {
    if hex.parse::<f64>().is_err() {
        return hex.to_owned();
    }
    let bytes: Vec<_> = hex.as_bytes().chunks(2).map(String::from_utf8_lossy).collect();
    bytes.join("-")
}

fn line(cells: &[String]) -> String {
    let cell = |text: &String| {
        let mark = if needs_text_mark(text) { "'" } else { "" };
        // A spreadsheet can split at any separator, and would find a formula behind it.
        if text.contains(SEPARATORS) || text.contains(['"', '\n', '\r']) {
            return format!("\"{mark}{}\"", text.replace('"', "\"\""));
        }
        format!("{mark}{text}")
    };
    cells.iter().map(cell).collect::<Vec<_>>().join(",") + "\n"
}
