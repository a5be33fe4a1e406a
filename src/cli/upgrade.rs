//! Implements `tern cluster upgrade ..`, which shows the progress of a rolling upgrade or finishes
//! the upgrade.

use clap::Subcommand;
use client::{CliError, Client};
use serde_json::{Value, json};

use super::print::{Printer, clean, table};

pub(super) const HELP: &str = "\
  tern cluster upgrade status      the feature level of each member, and what is switched off
  tern cluster upgrade finish      when all members run the new version, and you trust it
Stop one node at a time, and start it with the new program. Until the finish, the cluster writes
only what the older version can read, so each node can go back in the same way. A single node needs
the finish, too.";

#[derive(Debug, Subcommand)]
pub(super) enum UpgradeCommand {
    /// Show the highest feature level that each member supports, and list the features that stay
    /// disabled until you finish the upgrade.
    Status,
    /// Finish the upgrade by enabling the new version's features; afterwards, nodes cannot be
    /// downgraded.
    Finish,
}

/// Runs a `tern cluster upgrade` command. Without a subcommand, shows the upgrade status.
pub(super) fn upgrade(
    command: Option<&UpgradeCommand>,
    client: &Client,
    out: &Printer,
) -> Result<(), CliError> {
    if let Some(UpgradeCommand::Finish) = command {
        let info = client.post("/api/v1/cluster/upgrade/finish", &json!({})).map_err(if_older)?;
        let level = &info["featureLevel"];
        return out.done(&format!("the upgrade is finished: feature level {level}"), &info);
    }
    let info = client.get("/api/v1/cluster/upgrade").map_err(if_older)?;
    if out.json {
        return out.line(&info.to_string());
    }
    status(&info).iter().try_for_each(|line| out.line(line))
}

/// Turns a 404 response into an error that tells the user to upgrade the server. A 404 means that
/// the server is too old to have the requested endpoint.
pub(super) fn if_older(error: CliError) -> CliError {
    if let CliError::Refused { status: 404, .. } = error {
        let text = "this node runs an older version of Tern than this command: upgrade it first";
        return CliError::Usage(text.to_owned());
    }
    error
}

fn status(info: &Value) -> Vec<String> {
    let mut lines = vec![format!("feature level of the cluster: {}", info["featureLevel"])];
    let columns = [("NAME", "/name"), ("KNOWS", "/featureLevel"), ("RUNNING", "/running")];
    lines.extend(table(&columns, info["members"].as_array().map_or(&[], Vec::as_slice)));
    let off = info["switchedOff"].as_array().into_iter().flatten().filter_map(Value::as_str);
    let off: Vec<_> = off.map(|feature| format!("  {}", clean(feature))).collect();
    if !off.is_empty() {
        lines.push("switched off until the finish:".to_owned());
        lines.extend(off);
    }
    lines.push(clean(info["nextStep"].as_str().unwrap_or("there is no upgrade to finish")));
    lines
}
