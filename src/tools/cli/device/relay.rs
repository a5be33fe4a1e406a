//! `tern relay`.

use api::ops;
use api::wire::ListQuery;
use clap::Subcommand;
use client::{CliError, Client};

use crate::args::options::ListArgs;
use crate::print::{Printer, cells};

#[derive(Debug, Subcommand)]
pub(crate) enum RelayCommand {
    /// List the devices whose profile makes them relays.
    List {
        #[command(flatten)]
        list: ListArgs,
        #[arg(long)]
        application: Option<String>,
    },
    /// List the end devices of a relay, and whether it trusts their sessions yet.
    Devices {
        /// The DevEUI or the name of the relay.
        relay: String,
    },
    /// List the addresses that a relay hears and does not forward.
    Unknown {
        /// The DevEUI or the name of the relay.
        relay: String,
    },
    /// Let a relay forward the frames of a device. It learns this from its next downlinks.
    Add {
        /// The DevEUI or the name of the relay.
        relay: String,
        device: String,
    },
    /// Take a device from a relay.
    Remove {
        /// The DevEUI or the name of the relay.
        relay: String,
        device: String,
    },
}

pub(crate) fn run(command: RelayCommand, client: &Client, out: &Printer) -> Result<(), CliError> {
    match command {
        RelayCommand::List { list, application } => {
            let query =
                ListQuery { application_id: application.unwrap_or_default(), ..list.query() };
            let page = client.call(ops::ListRelays(query))?;
            out.page(&page, ["RELAY", "NAME"], |one| cells![one.dev_eui, one.name])
        }
        RelayCommand::Devices { relay } => {
            let query = ListQuery { limit: 100, ..ListQuery::default() };
            let page = client.call(ops::ListRelayDevices(relay, query))?;
            out.page(&page, ["DEVICE", "NAME", "TRUSTED"], |one| {
                cells![one.dev_eui, one.name, if one.is_trusted { "yes" } else { "not yet" }]
            })
        }
        RelayCommand::Unknown { relay } => {
            let page = client.call(ops::ListRelayReports(relay))?;
            out.page(&page, ["ADDRESS", "DEVICE", "RSSI", "SNR", "REPORTED"], |one| {
                cells![one.dev_addr, one.name, one.rssi, one.snr, one.reported_at]
            })
        }
        RelayCommand::Add { relay, device } => {
            let text = format!("device {device} added; {relay} learns it after its next uplinks");
            out.done(&text, &client.call(ops::AddRelayDevice(relay, device))?.json)
        }
        RelayCommand::Remove { relay, device } => {
            let text = format!("device {device} removed; {relay} learns it after its next uplinks");
            out.done(&text, &client.call(ops::RemoveRelayDevice(relay, device))?.json)
        }
    }
}
