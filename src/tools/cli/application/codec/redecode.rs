//! `tern codec redecode`: the history page by page, and then the integrations that are named.

use std::process::ExitCode;

use api::ops;
use api::wire::{CodecSubject, Redecode, RedecodeReport, Replay};
use clap::{ArgGroup, Args};
use client::{CliError, Client};
use clock::WallTime;
use serde_json::json;

use crate::args::values::past_time;
use crate::print::{Printer, clean};

#[derive(Debug, Args)]
#[command(group = ArgGroup::new("subject").required(true).args(["profile", "device"]))]
pub(crate) struct RedecodeArgs {
    /// The uplinks of all devices that have this profile.
    #[arg(long)]
    profile: Option<String>,
    /// The uplinks of this device.
    #[arg(long)]
    device: Option<String>,
    /// The time of the oldest uplink, like 2026-11-20T12:00:00Z, or 2h for two hours ago.
    #[arg(long, value_name = "TIME", value_parser = past_time)]
    since: WallTime,
    /// Also deliver them again to this integration; can be repeated.
    #[arg(long = "integration", value_name = "NAME")]
    integrations: Vec<String>,
}

pub(super) fn run(
    args: &RedecodeArgs,
    client: &Client,
    out: &Printer,
) -> Result<ExitCode, CliError> {
    let subject = CodecSubject {
        device_profile_id: args.profile.clone().unwrap_or_default(),
        dev_eui: args.device.clone().unwrap_or_default(),
    };
    // A wrong name must show before the long part.
    for name in &args.integrations {
        client.call(ops::GetIntegration(name.clone()))?;
    }
    let total = decode_history(client, subject.clone(), args.since)?;
    let RedecodeReport { changed, unchanged, failed, error, coverage, .. } = &total;
    let mut lines = vec![format!(
        "uplinks in the history: {changed} changed, {unchanged} unchanged, {failed} failed"
    )];
    lines.extend((*failed > 0).then(|| format!("the first error: {}", clean(error))));
    let is_partial = !coverage.warning.is_empty();
    lines.extend(is_partial.then(|| format!("warning: {}", clean(&coverage.warning))));
    for name in &args.integrations {
        let replay = Replay { since: Some(args.since), redecode: Some(subject.clone()) };
        client.call(ops::ReplayIntegration(name.clone(), replay))?;
        lines.push(format!("integration {} delivers them again", clean(name)));
    }
    if out.json {
        lines = vec![json!(total).to_string()];
    }
    lines.iter().try_for_each(|line| out.line(line))?;
    Ok(if *failed > 0 { ExitCode::FAILURE } else { ExitCode::SUCCESS })
}

fn decode_history(
    client: &Client,
    subject: CodecSubject,
    since: WallTime,
) -> Result<RedecodeReport, CliError> {
    let mut total = RedecodeReport::default();
    let mut order = Redecode { subject, since: Some(since), cursor: String::new() };
    loop {
        let page = client.call(ops::RedecodeHistory(order.clone()))?.body;
        total.changed += page.changed;
        total.unchanged += page.unchanged;
        total.failed += page.failed;
        if total.error.is_empty() {
            total.error = page.error;
        }
        if total.coverage.warning.is_empty() {
            total.coverage = page.coverage;
        }
        if page.cursor.is_empty() {
            return Ok(total);
        }
        order.cursor = page.cursor;
    }
}
