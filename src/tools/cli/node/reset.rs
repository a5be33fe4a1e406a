//! Implements `tern node reset`, which asks, and then empties the data folder of a stopped node.

use std::io::{self, IsTerminal as _};
use std::path::PathBuf;

use clap::Args;
use client::CliError;
use runtime::reset::Reset;
use serde_json::json;

use crate::Common;
use crate::cluster::cookie::folder_of;
use crate::delete::ask;
use crate::node::serve::ServeArgs;
use crate::print::{Printer, clean};

#[derive(Clone, Debug, Args)]
pub(crate) struct ResetArgs {
    /// Configuration file of the node.
    #[arg(long, env = "TERN_CONFIG", hide_env_values = true, value_name = "FILE")]
    config: Option<PathBuf>,
    /// Do not ask. Without a terminal, the command needs this option.
    #[arg(long, short)]
    yes: bool,
    /// Also reset a member of a cluster with other nodes, or a node whose data cannot be read.
    #[arg(long)]
    force: bool,
}

pub(crate) fn run(args: ResetArgs, common: &Common, out: &Printer) -> Result<(), CliError> {
    if common.url.is_some() {
        return Err(refused("run this on the node's own host, without --url or TERN_URL"));
    }
    let mut common = common.clone();
    if common.data.is_none() {
        common.data = ServeArgs::with_config(args.config).source(None)?.data_folder();
    }
    let folder = folder_of(&common)?;
    let data = folder.path().display().to_string();
    let reset = Reset::prepare(folder)
        .map_err(|error| refused(&format!("{error}. The node must be stopped")))?;
    let Some(reset) = reset else {
        let text = format!("{} has no data to reset", clean(&data));
        return out.done(&text, &json!({"data": data, "archive": null}));
    };
    if !args.force {
        check_is_alone(&reset)?;
    }
    eprintln!("This sets aside all data of the node in {}.", clean(&data));
    if let Ok(stored) = reset.stored() {
        if !stored.holds.is_empty() {
            eprintln!("It holds {}.", clean(&stored.holds));
        }
        if stored.has_buffered_uplinks {
            eprintln!("It has buffered uplinks, which will not become events.");
        }
    }
    let is_confirmed = args.yes || (io::stdin().is_terminal() && ask("Reset?")?);
    if !is_confirmed {
        return Err(refused("confirm it at a terminal, or add --yes"));
    }
    let archive = reset.finish().map_err(|error| CliError::Serve(error.to_string()))?;
    let archive = archive.display().to_string();
    let text = format!("the node starts empty next time; its data is in {}", clean(&archive));
    out.done(&text, &json!({"data": data, "archive": archive}))
}

/// A cluster goes on counting the vote of a member that was reset, and can lose its quorum.
fn check_is_alone(reset: &Reset) -> Result<(), CliError> {
    match reset.stored() {
        Ok(stored) if stored.other_members.is_empty() => Ok(()),
        Ok(stored) => Err(refused(&format!(
            "this node is in a cluster with {}, which may need its vote. Start it and run `tern \
             cluster leave`. If it has been removed, or that cluster is given up, add --force",
            stored.other_members.join(", ")
        ))),
        Err(error) => Err(refused(&format!(
            "the data cannot be read ({error}). To set it aside anyway, add --force"
        ))),
    }
}

fn refused(why: &str) -> CliError {
    CliError::Usage(format!("nothing was reset: {}", clean(why)))
}
