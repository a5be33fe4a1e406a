//! Runs the command `tern device export`, which writes what `tern device import` reads: CSV
//! (RFC 4180), or one JSON object a line.

use std::path::PathBuf;

use api::ops;
use api::wire::{DeviceToImport, ExportQuery};
use clap::Args;
use client::Client;
use device_file::export::{csv, json_lines};
use serde_json::json;

use crate::CliError;
use crate::files::{Destination, save};
use crate::print::Printer;

#[derive(Clone, Debug, Args)]
pub(crate) struct ExportArgs {
    /// The file to write; by default standard output. It is JSON if its name ends in .json or
    /// .jsonl, and otherwise CSV.
    file: Option<PathBuf>,
    /// Export only the devices of this tenant.
    #[arg(long)]
    tenant: Option<String>,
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

pub(crate) fn run(args: &ExportArgs, client: &Client, out: &Printer) -> Result<(), CliError> {
    let Destination { file, is_json } = Destination::of(args.file.as_deref(), out)?;
    let devices = fetch(args, client)?;
    let content = if is_json {
        json_lines(&devices)
    } else {
        csv(&devices, args.keys, args.sessions).map_err(CliError::Usage)?
    };
    let Some(path) = file else { return out.data(&content) };
    save(path, &content, args.replace)?;
    let with = match (args.keys, args.sessions) {
        (true, true) => "with keys and sessions",
        (true, false) => "with keys, without sessions (--sessions)",
        (false, true) => "with sessions, without root keys (--keys)",
        (false, false) => "without keys (--keys) and sessions (--sessions)",
    };
    if args.keys {
        eprintln!(
            "note: the file has no DevNonces and JoinNonces. To move devices to another Tern, use \
             `tern backup`: from LoRaWAN 1.0.4 on, a device may refuse a JoinNonce that begins \
             anew, unless the import has --join-nonce"
        );
    }
    let done = format!("{} devices written to {}, {with}", devices.len(), path.display());
    out.done(&done, &json!({"exported": devices.len()}))
}

fn fetch(args: &ExportArgs, client: &Client) -> Result<Vec<DeviceToImport>, CliError> {
    let mut devices = Vec::new();
    let mut query = ExportQuery {
        tenant_id: args.tenant.clone().unwrap_or_default(),
        application_id: args.application.clone().unwrap_or_default(),
        from: String::new(),
        keys: args.keys,
        sessions: args.sessions,
    };
    loop {
        let page = client.call(ops::ExportDevices(query.clone()))?.body;
        devices.extend(page.devices);
        if page.next_from.is_empty() {
            return Ok(devices);
        }
        query.from = page.next_from;
    }
}
