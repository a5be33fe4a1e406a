//! Runs the commands `tern audit`.

use std::io::Write as _;
use std::path::PathBuf;

use api::http::ResponseFormat;
use api::wire::{AuditRecord, AuditTarget};
use api::{TimeRange, ops};
use clap::{Args, Subcommand};
use client::{CliError, Client};
use clock::WallTime;
use serde_json::json;

use crate::account::login::ask;
use crate::account::settings::read_pem;
use crate::args::values;
use crate::print::{Printer, cells};

#[derive(Debug, Subcommand)]
pub(crate) enum AuditCommand {
    /// List who has done what, newest first.
    List {
        #[command(flatten)]
        filter: FilterArgs,
        /// How many records.
        #[arg(long, default_value_t = 100)]
        limit: u64,
    },
    /// Print all records as CSV.
    Export(FilterArgs),
    /// Show, set or remove the web hook that gets the records.
    Target(TargetArgs),
}

#[derive(Debug, Args)]
pub(crate) struct FilterArgs {
    /// Only this tenant.
    #[arg(long)]
    tenant: Option<String>,
    /// Only this user, API key or MQTT account, by name or id.
    #[arg(long)]
    actor: Option<String>,
    /// Only this object, by name, id or EUI.
    #[arg(long)]
    object: Option<String>,
    /// Only actions with this text, like delete.
    #[arg(long)]
    action: Option<String>,
    /// Only what was refused.
    #[arg(long)]
    refused: bool,
    /// From this time on, or for so long, like 30d.
    #[arg(long, value_name = "TIME", value_parser = values::past_time)]
    since: Option<WallTime>,
    /// Up to this time.
    #[arg(long, value_name = "TIME", value_parser = values::past_time)]
    until: Option<WallTime>,
}

impl FilterArgs {
    fn call(self) -> ops::ListAuditRecords {
        ops::ListAuditRecords {
            range: TimeRange { start: self.since, end: self.until, last: None },
            tenant_id: self.tenant.unwrap_or_default(),
            actor: self.actor.unwrap_or_default(),
            object: self.object.unwrap_or_default(),
            action: self.action.unwrap_or_default(),
            outcome: if self.refused { "refused".to_owned() } else { String::new() },
            ..Default::default()
        }
    }
}

#[derive(Debug, Args)]
pub(crate) struct TargetArgs {
    /// Its URL. It replaces the target, with all its options.
    #[arg(value_name = "URL")]
    hook: Option<String>,
    /// A further header of each request; can be given more than once.
    #[arg(long, value_name = "NAME=VALUE", value_parser = values::pair, requires = "hook")]
    header: Vec<(String, String)>,
    /// Ask for the key for signatures, or read it from standard input.
    #[arg(long, requires = "hook")]
    signing_secret: bool,
    /// CA file (PEM) for its certificate.
    #[arg(long, value_name = "FILE", requires = "hook")]
    target_ca: Option<PathBuf>,
    /// Remove the target.
    #[arg(long, conflicts_with = "hook")]
    off: bool,
}

pub(crate) fn run(command: AuditCommand, client: &Client, out: &Printer) -> Result<(), CliError> {
    match command {
        AuditCommand::List { filter, limit } => list(filter.call(), limit, client, out),
        AuditCommand::Export(filter) => export(filter.call(), client),
        AuditCommand::Target(args) => target(args, client, out),
    }
}

fn export(call: ops::ListAuditRecords, client: &Client) -> Result<(), CliError> {
    // The file has the warning in its last column, where it is easily overlooked.
    let first = client.call(ops::ListAuditRecords { limit: Some(1), ..call.clone() })?.body;
    if !first.warning.is_empty() {
        eprintln!("note: {}", first.warning);
    }
    let write = |chunk: &[u8]| std::io::stdout().write_all(chunk).map_err(|_| CliError::Closed);
    client.fetch_as(call, ResponseFormat::AuditCsv, write)
}

fn list(
    mut call: ops::ListAuditRecords,
    limit: u64,
    client: &Client,
    out: &Printer,
) -> Result<(), CliError> {
    let (mut records, mut warning) = (Vec::new(), String::new());
    while let left @ 1.. = limit.saturating_sub(records.len() as u64) {
        let page = client.call(ops::ListAuditRecords { limit: Some(left), ..call.clone() })?.body;
        records.extend(page.records);
        (call.cursor, warning) = (page.cursor, warning.max(page.warning));
        if call.cursor.is_empty() {
            break;
        }
    }
    if out.json {
        return out.line(
            &json!({"records": records, "cursor": call.cursor, "warning": warning}).to_string(),
        );
    }
    if !warning.is_empty() {
        eprintln!("note: {warning}");
    }
    out.table(&records, ["TIME", "WHO", "FROM", "ACTION", "OBJECT", "OUTCOME", "DETAIL"], row)
}

fn row(one: &AuditRecord) -> [serde_json::Value; 7] {
    let joined = |first: &str, second: &str| format!("{first} {second}").trim().to_owned();
    let who = if one.actor_name.is_empty() { &one.actor_kind } else { &one.actor_name };
    let is_eui = ["device", "gateway"].contains(&one.object_kind.as_str());
    let object = joined(&one.object_name, if is_eui { &one.object_id } else { "" });
    let fields = one.fields.join(", ");
    let parts: Vec<_> = [&*fields, &*one.detail].into_iter().filter(|it| !it.is_empty()).collect();
    let (from, detail) = (joined(&one.channel, &one.address), parts.join("; "));
    cells![one.time, who, from, one.action, object, one.outcome, detail]
}

fn target(args: TargetArgs, client: &Client, out: &Printer) -> Result<(), CliError> {
    if let Some(url) = args.hook {
        let secret = args.signing_secret.then(|| ask("signing secret: ")).transpose()?;
        client.call(ops::SetAuditTarget(Some(AuditTarget {
            url,
            headers: args.header.into_iter().collect(),
            signing_secret: secret.unwrap_or_default(),
            ca_certificate: args.target_ca.map(read_pem).transpose()?.unwrap_or_default(),
        })))?;
    } else if args.off {
        client.call(ops::SetAuditTarget(None))?;
    }
    let state = client.call(ops::GetAuditTarget)?;
    if state.target.url.is_empty() {
        return out.done("the audit log has no target", &state.json);
    }
    let (url, waiting, missed) = (&state.target.url, state.waiting, state.missed);
    let text = format!(
        "{url}\nrecords that wait: {waiting}; that it has missed: {missed}\n{}",
        state.error
    );
    out.done(text.trim_end(), &state.json)
}
