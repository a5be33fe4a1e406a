//! Implements `tern alert`: lists and acknowledges alerts, and shows and tests their channels.

use clap::Subcommand;
use client::{CliError, Client, part, query};
use serde_json::{Value, json};

use super::print::{Printer, clean, table};

#[derive(Debug, Subcommand)]
pub(super) enum AlertCommand {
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
}

fn items(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}

fn warn(response: &Value) {
    for warning in items(&response["warnings"]).filter_map(Value::as_str) {
        eprintln!("warning: {}", clean(warning));
    }
}

pub(super) fn run(command: AlertCommand, client: &Client, out: &Printer) -> Result<(), CliError> {
    match command {
        AlertCommand::List { ended, kinds, tenant, limit, offset } => {
            let query = query(&[
                ("ended", ended.then(|| "true".to_owned())),
                ("kinds", kinds),
                ("tenantId", tenant),
                ("limit", Some(limit.to_string())),
                ("offset", Some(offset.to_string())),
            ]);
            let list = client.get(&format!("/api/v1/alerts{query}"))?;
            warn(&list);
            let time = if ended { ("ENDED", "/endedAt") } else { ("SINCE", "/since") };
            let acknowledged = ("ACKNOWLEDGED", "/acknowledgement/writtenAt");
            out.list(&list, &[("ID", "/id"), time, ("ALERT", "/title"), acknowledged])
        }
        AlertCommand::Ack { id, comment, undo } => {
            let path = format!("/api/v1/alerts/{}/acknowledgement", part(&id));
            let (text, receipt) = match undo {
                true => ("no longer acknowledged", client.delete(&path)?),
                false => ("acknowledged", client.put(&path, &json!({"comment": comment}))?),
            };
            warn(&receipt);
            out.done(text, &receipt)
        }
        AlertCommand::Channels => channels(&client.get("/api/v1/alert-channels")?, out),
        AlertCommand::Test => {
            let report = client.post("/api/v1/alert-channels/test", &json!({}))?;
            channels(&report, out)?;
            match items(&report["channels"]).find(|channel| channel["error"] != "") {
                Some(failed) => {
                    let [name, error] = ["name", "error"].map(|field| failed[field].as_str());
                    let why = format!("{}: {}", name.unwrap_or(""), error.unwrap_or(""));
                    Err(CliError::Serve(clean(&why)))
                }
                None => Ok(()),
            }
        }
    }
}

fn channels(report: &Value, out: &Printer) -> Result<(), CliError> {
    if out.json {
        return out.line(&report.to_string());
    }
    let columns = [
        ("CHANNEL", "/name"),
        ("TO", "/target"),
        ("WAITING", "/waiting"),
        ("SENT", "/sentAt"),
        ("ERROR", "/error"),
    ];
    let rows: Vec<_> = items(&report["channels"]).cloned().collect();
    if report["isEnabled"] == false {
        eprintln!("warning: alerts.enabled is false on this node");
    }
    table(&columns, &rows).iter().try_for_each(|line| out.line(line))
}
