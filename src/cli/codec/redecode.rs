//! `tern codec redecode`: the history page by page, and then the integrations that are named.

use std::process::ExitCode;

use api::wire::{CodecSubject, RedecodeReport};
use clap::{ArgGroup, Args};
use client::{CliError, Client, part};
use serde_json::json;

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
    /// The time of the oldest uplink, like 2026-11-20T12:00:00Z.
    #[arg(long, value_name = "TIME")]
    since: String,
    /// Also deliver them again to this integration; can be repeated.
    #[arg(long = "integration", value_name = "NAME")]
    integrations: Vec<String>,
}

pub(super) fn run(
    args: &RedecodeArgs,
    client: &Client,
    out: &Printer,
) -> Result<ExitCode, CliError> {
    let subject = json!(CodecSubject {
        device_profile_id: args.profile.clone().unwrap_or_default(),
        dev_eui: args.device.clone().unwrap_or_default(),
    });
    let path = |name: &String| format!("/api/v1/integrations/{}", part(name));
    // A wrong name must show before the long part.
    args.integrations.iter().try_for_each(|name| client.get(&path(name)).map(drop))?;
    let total = decode_history(client, subject.clone(), &args.since)?;
    let RedecodeReport { changed, unchanged, failed, error, coverage, .. } = &total;
    let mut lines = vec![format!(
        "uplinks in the history: {changed} changed, {unchanged} unchanged, {failed} failed"
    )];
    lines.extend((*failed > 0).then(|| format!("the first error: {}", clean(error))));
    let is_partial = !coverage.warning.is_empty();
    lines.extend(is_partial.then(|| format!("warning: {}", clean(&coverage.warning))));
    for name in &args.integrations {
        client
            .post(&(path(name) + "/replay"), &json!({"since": args.since, "redecode": subject}))?;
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
    mut order: serde_json::Value,
    since: &str,
) -> Result<RedecodeReport, CliError> {
    let mut total = RedecodeReport::default();
    order["since"] = since.into();
    loop {
        let page = serde_json::from_value(client.post("/api/v1/codecs/redecode", &order)?);
        let page: RedecodeReport = page.map_err(|error| CliError::Serve(error.to_string()))?;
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
        order["cursor"] = page.cursor.into();
    }
}
