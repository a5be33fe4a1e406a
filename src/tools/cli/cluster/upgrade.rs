//! Implements `tern cluster upgrade ..`, which shows the progress of a rolling upgrade or finishes
//! the upgrade.

use api::ops;
use api::wire::UpgradeInfo;
use clap::Subcommand;
use client::{CliError, Client};

use crate::print::{Printer, cells, clean, table_lines};

pub(crate) const HELP: &str = "\
  tern cluster upgrade status      the feature level of each member, and what is switched off
  tern cluster upgrade finish      when all members run the new version, and you trust it
Stop one node at a time, and start it with the new program. Until the finish, the cluster writes
only what the older version can read, so each node can go back in the same way. A single node needs
the finish, too.";

#[derive(Debug, Subcommand)]
pub(crate) enum UpgradeCommand {
    /// Show the highest feature level that each member supports, and list the features that stay
    /// disabled until you finish the upgrade.
    Status,
    /// Finish the upgrade by enabling the new version's features; afterwards, nodes cannot be
    /// downgraded.
    Finish,
}

/// Runs a `tern cluster upgrade` command. Without a subcommand, shows the upgrade status.
pub(crate) fn upgrade(
    command: Option<&UpgradeCommand>,
    client: &Client,
    out: &Printer,
) -> Result<(), CliError> {
    if let Some(UpgradeCommand::Finish) = command {
        let info = client.call(ops::FinishUpgrade)?;
        let level = info.feature_level;
        return out.done(&format!("the upgrade is finished: feature level {level}"), &info.json);
    }
    let info = client.call(ops::GetUpgrade)?;
    out.done(&status(&info).join("\n"), &info.json)
}

fn status(info: &UpgradeInfo) -> Vec<String> {
    let mut lines = vec![format!("feature level of the cluster: {}", info.feature_level)];
    lines.extend(table_lines(&info.members, ["NAME", "KNOWS", "RUNNING"], |member| {
        cells![member.name, member.feature_level, member.running]
    }));
    if !info.switched_off.is_empty() {
        lines.push("switched off until the finish:".to_owned());
        lines.extend(info.switched_off.iter().map(|feature| format!("  {}", clean(feature))));
    }
    lines.push(clean(info.next_step.as_deref().unwrap_or("there is no upgrade to finish")));
    lines
}
