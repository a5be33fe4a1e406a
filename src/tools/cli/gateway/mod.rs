//! Runs the commands `tern gateway`.

pub(crate) mod channel_plan;
mod export;
mod import;
mod relay;
mod setup;

use api::ops;
use api::wire::{Gateway, GatewayDetails, ListQuery};
use clap::{Args, Subcommand};
use client::{CliError, Client};

use crate::args::options::{ListArgs, TagArgs, set};
use crate::args::values;
use crate::delete::Confirmation;
use crate::monitor::history::{self, Of};
use crate::monitor::traffic;
use crate::print::{Printer, cells};

/// Options for the properties of a gateway.
#[derive(Clone, Debug, Default, Args)]
pub(crate) struct GatewayArgs {
    #[arg(long)]
    description: Option<String>,
    /// Antenna gain in dBi, subtracted from the transmit power.
    #[arg(long, value_name = "DBI", allow_hyphen_values = true)]
    antenna_gain: Option<f64>,
    /// Maximum radiated power (EIRP) in dBm.
    #[arg(long, value_name = "DBM", value_parser = values::gateway_eirp)]
    max_eirp: Option<i8>,
    /// Time between the gateway's status reports.
    #[arg(long, value_name = "DURATION", value_parser = values::seconds::<u32>)]
    stats_interval: Option<u32>,
    /// The channel plan that the gateway is set up for; "" for none.
    #[arg(long, value_name = "PLAN")]
    channel_plan: Option<String>,
    /// Whether the server keeps the gateway within its duty cycle [default: true].
    #[arg(long, value_name = "BOOL")]
    enforce_duty_cycle: Option<bool>,
    /// LATITUDE,LONGITUDE or LATITUDE,LONGITUDE,ALTITUDE
    #[arg(long, value_name = "PLACE", allow_hyphen_values = true, value_parser = place)]
    location: Option<Place>,
    /// Whether the location stays, whatever position the gateway reports. A new --location does.
    #[arg(long, value_name = "BOOL")]
    lock_location: Option<bool>,
    /// The site of the gateway, as in node.site of the nodes there; "" for none.
    #[arg(long, value_name = "NAME")]
    site: Option<String>,
    #[command(flatten)]
    tags: TagArgs,
}

/// The value of `--location`. Without an altitude, the gateway keeps the one that it has.
#[derive(Clone, Copy, Debug)]
struct Place {
    latitude: f64,
    longitude: f64,
    altitude: Option<f64>,
}

fn place(text: &str) -> Result<Place, String> {
    let numbers: Result<Vec<f64>, _> = text.split(',').map(|part| part.trim().parse()).collect();
    match numbers.as_deref() {
        Ok(&[latitude, longitude]) => Ok(Place { latitude, longitude, altitude: None }),
        Ok(&[latitude, longitude, altitude]) => {
            Ok(Place { latitude, longitude, altitude: Some(altitude) })
        }
        Ok(_) | Err(_) => Err("write LATITUDE,LONGITUDE, like 52.37,4.89".to_owned()),
    }
}

impl GatewayArgs {
    fn apply(self, gateway: &mut Gateway) {
        set(&mut gateway.description, self.description);
        set(&mut gateway.antenna_gain, self.antenna_gain);
        set(&mut gateway.max_eirp, self.max_eirp);
        set(&mut gateway.stats_interval, self.stats_interval);
        if let Some(place) = self.location {
            gateway.location.latitude = place.latitude;
            gateway.location.longitude = place.longitude;
            set(&mut gateway.location.altitude, place.altitude);
        }
        // Left out, it is up to the server, which locks a new location.
        gateway.is_location_locked = self.lock_location;
        set(&mut gateway.site, self.site);
        set(&mut gateway.channel_plan, self.channel_plan);
        set(&mut gateway.enforce_duty_cycle, self.enforce_duty_cycle);
        gateway.tags.extend(self.tags.to_map());
    }
}

#[derive(Debug, Subcommand)]
pub(crate) enum GatewayCommand {
    /// List gateways.
    List {
        #[command(flatten)]
        list: ListArgs,
        #[arg(long)]
        tenant: Option<String>,
    },
    /// List gateways that send traffic to this server but are not registered.
    Unknown,
    /// Show a gateway.
    Get { gateway: String },
    /// Show the status reports of a gateway, the nodes that it sends to, and why it fails.
    Stats { gateway: String },
    /// Propose channel plans from the frequencies that a gateway has heard in the last week.
    Plan { gateway: String },
    /// Show the history of a gateway: frames, airtime and round trip.
    #[command(after_help = history::HELP)]
    History {
        gateway: String,
        #[command(flatten)]
        args: history::HistoryArgs,
    },
    /// Show, write or delete the note on a gateway.
    Note {
        gateway: String,
        #[command(flatten)]
        args: history::NoteArgs,
    },
    /// Register a gateway by its EUI.
    #[command(visible_alias = "create")]
    Add {
        gateway_id: String,
        #[arg(long)]
        name: Option<String>,
        /// Tenant that owns the gateway; optional if only one tenant exists.
        #[arg(long)]
        tenant: Option<String>,
        #[command(flatten)]
        more: GatewayArgs,
    },
    /// Register many gateways from a CSV, xlsx or JSON file.
    #[command(after_help = import::HELP)]
    Import(import::ImportArgs),
    /// Write the gateways to a CSV or JSON file, without their credentials.
    Export(export::ExportArgs),
    /// Show the files and form values with which a gateway connects.
    Config(setup::ConfigArgs),
    /// Make a token or a certificate for a gateway. It is shown once.
    Credentials(setup::CredentialArgs),
    /// End the credentials of a gateway, and disconnect it.
    Revoke(setup::RevokeArgs),
    /// List, change and delete the relay gateways of the Gateway Mesh.
    #[command(subcommand)]
    Relay(relay::RelayCommand),
    /// Change a gateway.
    Update {
        gateway: String,
        #[arg(long)]
        rename: Option<String>,
        #[command(flatten)]
        more: GatewayArgs,
    },
    /// Delete a gateway; the server then ignores all frames from that gateway.
    Delete {
        gateway: String,
        #[command(flatten)]
        sure: Confirmation,
    },
}

pub(crate) fn run(command: GatewayCommand, client: &Client, out: &Printer) -> Result<(), CliError> {
    use GatewayCommand as C;
    match command {
        C::List { list, tenant } => {
            let query = ListQuery { tenant_id: tenant.unwrap_or_default(), ..list.query() };
            let page = client.call(ops::ListGateways(query))?;
            out.page(&page, ["GATEWAY", "NAME", "STATE", "LAST SEEN"], |gateway| {
                cells![gateway.gateway_id, gateway.name, gateway.state, gateway.last_seen_at]
            })
        }
        C::Relay(command) => relay::run(command, client, out),
        C::Import(args) => import::run(&args, client, out),
        C::Export(args) => export::run(&args, client, out),
        C::Config(args) => setup::config(&args, client, out),
        C::Credentials(args) => setup::credentials(&args, client, out),
        C::Revoke(args) => setup::revoke(&args, client, out),
        C::Plan { gateway } => channel_plan::propose(&gateway, client, out),
        C::Stats { gateway } => traffic::gateway_stats(&gateway, client, out),
        C::History { gateway, args } => history::show(Of::Gateway(&gateway), &args, client, out),
        C::Note { gateway, args } => history::note(Of::Gateway(&gateway), &args, client, out),
        C::Unknown => list_unknown(client, out),
        C::Get { gateway } => out.object(&client.call(ops::GetGateway(gateway))?.json),
        C::Add { gateway_id, name, tenant, more } => {
            let name = name.unwrap_or_else(|| gateway_id.clone());
            let text = format!("gateway {gateway_id} registered as {name}");
            let tenant_id = tenant.unwrap_or_default();
            let mut gateway = Gateway { gateway_id, name, tenant_id, ..Gateway::default() };
            more.apply(&mut gateway);
            out.done(&text, &client.call(ops::CreateGateway(gateway))?.json)
        }
        C::Update { gateway: name, rename, more } => {
            let reply = client.update(ops::GetGateway(name.clone()), |read| {
                let GatewayDetails { mut gateway, updated_at, .. } = read;
                set(&mut gateway.name, rename);
                more.apply(&mut gateway);
                Ok(ops::UpdateGateway(gateway, updated_at))
            })?;
            out.done(&format!("gateway {name} changed"), &reply.json)
        }
        C::Delete { gateway, sure } => {
            let what = format!("gateway {gateway}");
            sure.delete(client, out, &what, ops::DeleteGateway(gateway), || Ok(vec![]))
        }
    }
}

fn list_unknown(client: &Client, out: &Printer) -> Result<(), CliError> {
    let page = client.call(ops::ListUnknownGatewaysOfCluster)?;
    out.page(&page, ["GATEWAY", "FROM", "LAST SEEN", "DATAGRAMS"], |gateway| {
        cells![gateway.gateway_id, gateway.address, gateway.last_seen_at, gateway.datagrams]
    })?;
    if let Some(first) = page.result.first().filter(|_| !out.json) {
        out.line(&format!("\nregister one: tern gateway add {}", first.gateway_id))?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use api::wire::Location;

    use super::*;

    #[test]
    fn a_location_without_an_altitude_keeps_the_old_one() {
        let mut gateway = Gateway::default();
        for (text, latitude, altitude) in
            [("5,2,40", 5.0, 40.0), ("1,2", 1.0, 40.0), ("1,2,0", 1.0, 0.0)]
        {
            GatewayArgs { location: place(text).ok(), ..GatewayArgs::default() }
                .apply(&mut gateway);
            assert_eq!(gateway.location, Location { latitude, longitude: 2.0, altitude });
        }
    }
}
