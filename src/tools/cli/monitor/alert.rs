//! Implements `tern alert`: lists and acknowledges alerts, and shows and tests their channels.

use api::ops;
use api::wire::{AlertChannels, AlertList, List, ListQuery};
use clap::{Args, Subcommand};
use client::{CliError, Client, Reply};

use crate::print::{Printer, cells, clean, table_lines};

#[derive(Debug, Subcommand)]
pub(crate) enum AlertCommand {
    /// List the open alerts, the newest first.
    List {
        /// List the alerts that have ended.
        #[arg(long)]
        ended: bool,
        /// Only alerts of these kinds, like `disk,codec_failing`.
        #[arg(long)]
        kinds: Option<String>,
        #[arg(long)]
        tenant: Option<String>,
        /// Maximum number of alerts.
        #[arg(long, default_value_t = 100)]
        limit: u32,
        /// Number of alerts to skip.
        #[arg(long, default_value_t = 0)]
        offset: u32,
    },
    /// Tell the others that you attend to an alert.
    Ack {
        /// The alert's ID, from `tern alert list`.
        id: String,
        /// A text for the others.
        #[arg(long, default_value = "", hide_default_value = true, conflicts_with = "undo")]
        comment: String,
        /// Take the acknowledgement back.
        #[arg(long)]
        undo: bool,
    },
    /// Show where notifications go, what waits, and the last error.
    Channels,
    /// Send a test through each channel; fails if one of them does.
    Test,
    /// Show or replace the e-mail addresses that get a tenant's alerts.
    Recipients(RecipientsArgs),
}

#[derive(Debug, Args)]
pub(crate) struct RecipientsArgs {
    tenant: String,
    /// The addresses, which replace the present ones; this option can be repeated.
    #[arg(long, value_name = "ADDRESS")]
    set: Vec<String>,
    /// Remove all addresses.
    #[arg(long, conflicts_with_all = ["set", "test"])]
    clear: bool,
    /// Send them a test; fails if it is not sent.
    #[arg(long)]
    test: bool,
}

pub(crate) fn run(command: AlertCommand, client: &Client, out: &Printer) -> Result<(), CliError> {
    match command {
        AlertCommand::List { ended, kinds, tenant, limit, offset } => {
            let tenant_id = tenant.unwrap_or_default();
            let query = ListQuery { tenant_id, limit, offset, ..ListQuery::default() };
            let kinds = kinds.unwrap_or_default();
            list(client.call(ops::ListAlerts { query, ended, kinds })?, ended, out)
        }
        AlertCommand::Ack { id, comment, undo } => {
            let comment = (!undo).then_some(comment);
            let receipt = client.call(ops::AcknowledgeAlert { id, comment })?;
            warn(&receipt.warnings);
            out.done(if undo { "no longer acknowledged" } else { "acknowledged" }, &receipt.json)
        }
        AlertCommand::Recipients(args) => recipients(args, client, out),
        AlertCommand::Channels => channels(&client.call(ops::ListAlertChannels)?, out),
        AlertCommand::Test => {
            let report = client.call(ops::TestAlertChannels)?;
            channels(&report, out)?;
            if report.channels.iter().all(|one| one.name == "mqtt" || one.target.is_empty()) {
                eprintln!(
                    "warning: no mail was sent. For a tenant: `tern alert recipients --test`"
                );
            }
            match report.channels.iter().find(|channel| !channel.error.is_empty()) {
                Some(failed) => {
                    Err(CliError::Serve(clean(&format!("{}: {}", failed.name, failed.error))))
                }
                None => Ok(()),
            }
        }
    }
}

fn recipients(args: RecipientsArgs, client: &Client, out: &Printer) -> Result<(), CliError> {
    let RecipientsArgs { tenant, set, clear, test } = args;
    if clear || !set.is_empty() {
        client.call(ops::SetAlertRecipients(tenant.clone(), set))?;
    }
    let reply = match test {
        true => client.call(ops::TestAlertRecipients(tenant))?,
        false => client.call(ops::GetAlertRecipients(tenant))?,
    };
    if !reply.has_mail_server {
        eprintln!("warning: this node sends no mail to tenants: see its settings alerts.mail.*");
    }
    out.object(&reply.json)?;
    if test && !reply.error.is_empty() { Err(CliError::Serve(clean(&reply.error))) } else { Ok(()) }
}

fn list(reply: Reply<AlertList>, ended: bool, out: &Printer) -> Result<(), CliError> {
    let Reply { body: alerts, json } = reply;
    warn(&alerts.warnings);
    let body = List { total_count: alerts.total_count, result: alerts.result };
    let heads = ["ID", if ended { "ENDED" } else { "SINCE" }, "ALERT", "ACKNOWLEDGED"];
    out.page(&Reply { body, json }, heads, |alert| {
        let time = if ended { alert.ended_at } else { Some(alert.since) };
        let acknowledged_at = alert.acknowledgement.as_ref().map(|ack| ack.written_at);
        cells![alert.id, time, alert.title, acknowledged_at]
    })
}

fn channels(report: &Reply<AlertChannels>, out: &Printer) -> Result<(), CliError> {
    if out.json {
        return out.object(&report.json);
    }
    if !report.is_enabled {
        eprintln!("warning: alerts.enabled is false on this node");
    }
    let heads = ["CHANNEL", "TO", "WAITING", "SENT", "ERROR"];
    let lines = table_lines(&report.channels, heads, |channel| {
        cells![channel.name, channel.target, channel.waiting, channel.sent_at, channel.error]
    });
    out.line(&lines.join("\n"))
}

fn warn(warnings: &[String]) {
    for warning in warnings {
        eprintln!("warning: {}", clean(warning));
    }
}
