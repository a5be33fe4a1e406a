//! `tern gateway relay`.

use api::ops;
use api::wire::{ListQuery, RelayGateway, RelayGatewayListItem};
use clap::{Args, Subcommand};
use client::{CliError, Client};

use crate::args::options::{ListArgs, set};
use crate::args::values;
use crate::delete::Confirmation;
use crate::print::{Printer, cells};

#[derive(Debug, Args)]
pub(crate) struct Which {
    /// The id or the name of the relay gateway.
    relay: String,
    /// Needed if several tenants have such a relay gateway.
    #[arg(long)]
    tenant: Option<String>,
}

impl Which {
    fn find(&self, client: &Client) -> Result<RelayGatewayListItem, CliError> {
        let Self { relay, tenant } = self;
        let id = relay.parse().map(|id: lorawan::RelayId| id.to_string()).ok();
        let query = ListQuery {
            tenant_id: tenant.clone().unwrap_or_default(),
            search: id.clone().unwrap_or_else(|| relay.clone()),
            limit: 1_000,
            ..ListQuery::default()
        };
        let listed = client.call(ops::ListRelayGateways(query))?;
        let is_meant =
            |one: &&RelayGatewayListItem| Some(&one.relay_id) == id.as_ref() || one.name == *relay;
        let mut found = listed.result.iter().filter(is_meant);
        match (found.next(), found.next()) {
            (Some(one), None) => Ok(one.clone()),
            (None, _) => Err(CliError::Usage(format!("there is no relay gateway {relay}"))),
            (Some(_), Some(_)) => Err(CliError::Usage(format!(
                "several relay gateways are called {relay}: give its id, and --tenant"
            ))),
        }
    }
}

#[derive(Debug, Subcommand)]
pub(crate) enum RelayCommand {
    /// List the relay gateways, with the way of their last heartbeat.
    List {
        #[command(flatten)]
        list: ListArgs,
        #[arg(long)]
        tenant: Option<String>,
    },
    /// Change a relay gateway.
    Update {
        #[command(flatten)]
        which: Which,
        #[arg(long)]
        rename: Option<String>,
        #[arg(long)]
        description: Option<String>,
        /// It is offline after twice this time without a heartbeat.
        #[arg(long, value_name = "DURATION", value_parser = values::seconds::<u32>)]
        stats_interval: Option<u32>,
    },
    /// Delete a relay gateway. Its next heartbeat adds it again.
    Delete {
        #[command(flatten)]
        which: Which,
        #[command(flatten)]
        sure: Confirmation,
    },
}

pub(super) fn run(command: RelayCommand, client: &Client, out: &Printer) -> Result<(), CliError> {
    match command {
        RelayCommand::List { list, tenant } => {
            let query = ListQuery { tenant_id: tenant.unwrap_or_default(), ..list.query() };
            let page = client.call(ops::ListRelayGateways(query))?;
            out.page(&page, ["RELAY", "NAME", "STATE", "LAST SEEN", "PATH"], |one| {
                let hops = one.relay_path.iter().chain([&one.border_gateway_id]);
                let path = hops.map(String::as_str).collect::<Vec<_>>().join(" > ");
                cells![one.relay_id, one.name, one.state, one.last_seen_at, path]
            })
        }
        RelayCommand::Update { which, rename, description, stats_interval } => {
            let old = which.find(client)?;
            let mut new = RelayGateway {
                tenant_id: old.tenant_id,
                relay_id: old.relay_id,
                name: old.name,
                description: old.description,
                stats_interval: old.stats_interval,
            };
            set(&mut new.name, rename);
            set(&mut new.description, description);
            set(&mut new.stats_interval, stats_interval);
            let reply = client.call(ops::UpdateRelayGateway(new))?;
            out.done(&format!("relay gateway {} changed", which.relay), &reply.json)
        }
        RelayCommand::Delete { which, sure } => {
            let old = which.find(client)?;
            let delete = ops::DeleteRelayGateway(old.tenant_id, old.relay_id);
            sure.delete(client, out, &format!("relay gateway {}", which.relay), delete, || {
                Ok(vec![])
            })
        }
    }
}
