//! Runs `tern gateway export`, which writes what `tern gateway import` reads.

use std::path::PathBuf;

use api::ops;
use api::wire::{Gateway, ListQuery};
use clap::Args;
use client::{CliError, Client};
use device_file::gateways::{csv, json_lines};
use serde_json::json;

use crate::files::{Destination, save};
use crate::print::{Printer, counted};

#[derive(Clone, Debug, Args)]
pub(crate) struct ExportArgs {
    /// The file to write; by default standard output. It is JSON if its name ends in .json or
    /// .jsonl, and otherwise CSV.
    file: Option<PathBuf>,
    /// Export only the gateways of this tenant.
    #[arg(long)]
    tenant: Option<String>,
    /// Overwrite the file if it exists.
    #[arg(long, requires = "file")]
    replace: bool,
}

pub(super) fn run(args: &ExportArgs, client: &Client, out: &Printer) -> Result<(), CliError> {
    let Destination { file, is_json } = Destination::of(args.file.as_deref(), out)?;
    let gateways = fetch(args.tenant.clone().unwrap_or_default(), client)?;
    let content =
        if is_json { json_lines(&gateways) } else { csv(&gateways).map_err(CliError::Usage)? };
    let Some(path) = file else { return out.data(&content) };
    save(path, &content, args.replace)?;
    let count = counted(gateways.len(), "gateway");
    let done = format!("{count} written to {}, without credentials", path.display());
    out.done(&done, &json!({"exported": gateways.len()}))
}

fn fetch(tenant_id: String, client: &Client) -> Result<Vec<Gateway>, CliError> {
    let tenants = client.all(ops::ListTenants, ListQuery::default())?;
    let filter = ListQuery { tenant_id, order_by: "GATEWAY_ID".into(), ..ListQuery::default() };
    let mut gateways = Vec::new();
    for listed in client.all(ops::ListGateways, filter)? {
        let mut gateway = client.call(ops::GetGateway(listed.gateway_id))?.body.gateway;
        // On another server the tenant has another id.
        if let Some(tenant) = tenants.iter().find(|tenant| tenant.id == gateway.tenant_id)
            && tenants.iter().filter(|other| other.name == tenant.name).count() == 1
        {
            gateway.tenant_id.clone_from(&tenant.name);
        }
        gateways.push(gateway);
    }
    Ok(gateways)
}
