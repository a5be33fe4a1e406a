//! Implements `tern names`, which lists this user's running nodes and asks none of them.

use std::path::Path;

use client::CliError;
use settings::names::Names;

use crate::Common;
use crate::print::{Printer, cells};

pub(crate) fn run(host: Option<&str>, common: &Common, out: &Printer) -> Result<(), CliError> {
    if let Some(host) = host {
        return Err(CliError::Usage(format!(
            "this command takes no host: run `tern names` on {host}, or `tern cluster status` to \
             see the members of a cluster"
        )));
    }
    if let Some(url) = &common.url {
        eprintln!("note: this command lists the nodes of this machine, not of {url}");
    }
    let home = std::env::var_os("HOME").unwrap_or_default();
    let Some(names) = Names::in_home(Path::new(&home)) else {
        let why = "nodes are listed in the home folder, and HOME names no folder of this user";
        return Err(CliError::Usage(why.to_owned()));
    };
    let nodes =
        names.list().map_err(|why| CliError::Serve(format!("~/.local/state/tern: {why}")))?;
    if out.json {
        return out.object(&serde_json::json!(nodes));
    }
    out.table(&nodes, ["NAME", "ADDRESS", "DATA"], |node| {
        cells![node.name, node.address, node.data]
    })
}
