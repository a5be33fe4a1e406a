//! Runs `tern discovery ..`, which shows how a node finds other nodes.

use clap::Subcommand;
use client::{CliError, Client};
use serde_json::{Value, json};

use super::cluster::await_join;
use super::print::{Printer, clean, table};

/// The examples in `tern discovery --help`.
pub(super) const HELP: &str = "\
  tern discovery status     what DNS, multicast, etcd or Kubernetes say, and who answers there
  tern discovery enable     after `tern cluster leave`: join the cluster that discovery finds
The setting cluster.discovery chooses the kind. `status` also works while the node has no cluster.";

#[derive(Debug, Subcommand)]
pub(super) enum DiscoveryCommand {
    /// Show the addresses found by node discovery, and the result of connecting to each address.
    Status,
    /// Re-enable discovery after `tern cluster leave`, so that this node automatically finds and
    /// joins a cluster.
    Enable,
}

/// Runs the `tern discovery` commands.
pub(super) fn run(
    command: &DiscoveryCommand,
    client: &Client,
    out: &Printer,
) -> Result<(), CliError> {
    match command {
        DiscoveryCommand::Status => {
            let info = client.get("/api/v1/discovery")?;
            if out.json {
                return out.line(&info.to_string());
            }
            lines(&info).iter().try_for_each(|line| out.line(line))
        }
        DiscoveryCommand::Enable => {
            await_join(&client.post("/api/v1/discovery/enable", &json!({}))?, client, out)
        }
    }
}

fn lines(info: &Value) -> Vec<String> {
    let text = |value: &Value| clean(value.as_str().unwrap_or_default());
    let list = |name: &str| info[name].as_array().cloned().unwrap_or_default();
    let (kind, source) = (text(&info["kind"]), text(&info["source"]));
    let mut lines = vec![match (&*kind, info["enabled"] == true) {
        ("off", _) => "discovery: off (the setting cluster.discovery turns it on)".to_owned(),
        (_, true) => format!("discovery: {kind} {source}"),
        (_, false) => format!("discovery: {kind} {source}, disabled"),
    }];
    lines.extend(info["error"].as_str().map(|error| format!("error: {}", clean(error))));
    let columns = [("NAME", "/name"), ("ADDRESS", "/address")];
    match list("attempts") {
        none if none.is_empty() && kind != "off" => lines.push("no address was found".to_owned()),
        none if none.is_empty() => {}
        // The result of each connection attempt is appended after its table row, because an error
        // message would not fit in a table cell.
        attempts => {
            let rows = table(&columns, &attempts);
            let width = rows.iter().map(|row| row.chars().count()).max().unwrap_or(0);
            let results = attempts.iter().map(|one| text(&one["result"]));
            let results = ["RESULT OF ATTEMPT".to_owned()].into_iter().chain(results);
            lines.extend(rows.iter().zip(results).map(|(row, end)| format!("{row:width$}  {end}")));
        }
    }
    let live: Vec<String> = list("liveNodes").iter().map(text).collect();
    let live = if live.is_empty() { "none, no cluster yet".to_owned() } else { live.join(", ") };
    lines.push(format!("live nodes: {live}"));
    if let Some(count) = info["ignored"].as_u64().filter(|count| *count > 0) {
        lines.push(format!("ignored: {count} datagrams with another cookie or of other programs"));
    }
    lines.extend(list("advice").iter().map(|advice| format!("note: {}", text(advice))));
    lines
}
