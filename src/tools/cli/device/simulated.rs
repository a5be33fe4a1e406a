//! Implements `tern simulated-device`.

use api::ops;
use clap::Subcommand;
use client::{CliError, Client};

use crate::print::{Printer, clean};

#[derive(Debug, Subcommand)]
pub(crate) enum SimulatedCommand {
    /// Register a simulated thermometer and its gateway. They send until the node stops.
    Start {
        #[arg(long)]
        tenant: Option<String>,
        #[arg(long)]
        region: Option<String>,
    },
    /// Stop and delete both. Their application and profile stay.
    Stop,
}

pub(crate) fn run(
    command: SimulatedCommand,
    client: &Client,
    out: &Printer,
) -> Result<(), CliError> {
    match command {
        SimulatedCommand::Start { tenant, region } => {
            let start =
                ops::StartSimulatedDevice(tenant.unwrap_or_default(), region.unwrap_or_default());
            let started = client.call(start)?;
            let device = clean(&started.dev_eui);
            let text = format!("device {device} joins now: see `tern device values {device}`");
            out.done(&text, &started.json)
        }
        SimulatedCommand::Stop => {
            let stopped = client.call(ops::StopSimulatedDevice)?;
            out.done("the simulated device and its gateway are deleted", &stopped.json)
        }
    }
}
