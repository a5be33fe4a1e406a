//! Runs `tern discovery ..`, which shows how a node finds other nodes.

use api::ops;
use api::wire::{DiscoveryAttempt, DiscoveryInfo};
use clap::Subcommand;
use client::{CliError, Client};

use crate::cluster::await_join;
use crate::cluster::netsplit::names;
use crate::print::{Printer, cells, clean, table_lines};

/// The examples in `tern discovery --help`.
pub(crate) const HELP: &str = "\
  tern discovery status     what DNS, multicast, etcd or Kubernetes say, and who answers there
  tern discovery enable     after `tern cluster leave`: join the cluster that discovery finds
The setting cluster.discovery chooses the kind. `status` also works while the node has no cluster.";

#[derive(Debug, Subcommand)]
pub(crate) enum DiscoveryCommand {
    /// Show the addresses found by node discovery, and the result of connecting to each address.
    Status,
    /// Re-enable discovery after `tern cluster leave`, so that this node automatically finds and
    /// joins a cluster.
    Enable,
}

/// Runs the `tern discovery` commands.
pub(crate) fn run(
    command: &DiscoveryCommand,
    client: &Client,
    out: &Printer,
) -> Result<(), CliError> {
    match command {
        DiscoveryCommand::Status => {
            let info = client.call(ops::GetDiscovery)?;
            out.done(&lines(&info).join("\n"), &info.json)
        }
        DiscoveryCommand::Enable => await_join(&client.call(ops::EnableDiscovery)?, client, out),
    }
}

fn lines(info: &DiscoveryInfo) -> Vec<String> {
    let kind = clean(&info.kind);
    let source = clean(&info.source);
    let mut lines = vec![match (&*kind, info.enabled) {
        ("off", _) => "discovery: off (the setting cluster.discovery turns it on)".to_owned(),
        (_, true) => format!("discovery: {kind} {source}"),
        (_, false) => format!("discovery: {kind} {source}, disabled"),
    }];
    lines.extend(info.error.iter().map(|error| format!("error: {}", clean(error))));
    if !info.attempts.is_empty() {
        lines.extend(attempt_lines(&info.attempts));
    } else if kind != "off" {
        lines.push("no address was found".to_owned());
    }
    let live = names(&info.live_nodes);
    let live = if live.is_empty() { "none, no cluster yet" } else { &live };
    lines.push(format!("live nodes: {live}"));
    if let count @ 1.. = info.ignored {
        lines.push(format!("ignored: {count} datagrams with another cookie or of other programs"));
    }
    lines.extend(info.advice.iter().map(|advice| format!("note: {}", clean(advice))));
    lines
}

/// Each result follows its row, because an error message would not fit in a table cell.
fn attempt_lines(attempts: &[DiscoveryAttempt]) -> Vec<String> {
    let rows =
        table_lines(attempts, ["NAME", "ADDRESS"], |attempt| cells![attempt.name, attempt.address]);
    let width = rows.iter().map(|row| row.chars().count()).max().unwrap_or(0);
    let results = attempts.iter().map(|attempt| clean(&attempt.result));
    let results = ["RESULT OF ATTEMPT".to_owned()].into_iter().chain(results);
    rows.iter().zip(results).map(|(row, result)| format!("{row:width$}  {result}")).collect()
}
