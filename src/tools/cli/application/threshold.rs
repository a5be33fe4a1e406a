//! `tern threshold`: the ranges of decoded values that raise an alert.

use api::ops;
use api::wire::{ApplicationDetails, Threshold};
use clap::{Args, Subcommand};
use client::{CliError, Client};

use crate::args::values::seconds;
use crate::print::{Printer, cells};

#[derive(Debug, Subcommand)]
pub(crate) enum ThresholdCommand {
    /// List the thresholds of an application.
    List { application: String },
    /// Raise an alert when a value stays out of a range.
    #[command(visible_alias = "create")]
    Add(AddArgs),
    /// Delete the thresholds of a value.
    Delete {
        #[command(flatten)]
        subject: Subject,
        /// Only the one with this upper limit.
        #[arg(long, value_name = "NUMBER", allow_hyphen_values = true, value_parser = limit)]
        above: Option<f64>,
        /// Only the one with this lower limit.
        #[arg(long, value_name = "NUMBER", allow_hyphen_values = true, value_parser = limit)]
        below: Option<f64>,
    },
}

#[derive(Clone, Debug, Args)]
pub(crate) struct Subject {
    application: String,
    /// The key of the value, from `tern device values`.
    key: String,
    /// Only for this device of the application.
    #[arg(long)]
    device: Option<String>,
}

#[derive(Clone, Debug, Args)]
pub(crate) struct AddArgs {
    #[command(flatten)]
    subject: Subject,
    /// A higher value is out of range.
    #[arg(long, value_name = "NUMBER", allow_hyphen_values = true, value_parser = limit)]
    #[arg(required_unless_present = "below")]
    above: Option<f64>,
    /// A lower value is out of range.
    #[arg(long, value_name = "NUMBER", allow_hyphen_values = true, value_parser = limit)]
    below: Option<f64>,
    /// How long the value must be out of range for the alert, and back in range for its end.
    #[arg(long = "for", value_name = "DURATION", default_value = "10m")]
    #[arg(value_parser = seconds::<u32>)]
    duration: u32,
}

fn limit(text: &str) -> Result<f64, &'static str> {
    let number = text.trim().replace('−', "-").parse().ok();
    number.filter(|number: &f64| number.is_finite()).ok_or("a number like -15 or 0.5, without unit")
}

pub(crate) fn run(
    command: ThresholdCommand,
    client: &Client,
    out: &Printer,
) -> Result<(), CliError> {
    match command {
        ThresholdCommand::List { application } => {
            let read = client.call(ops::GetApplication(application))?;
            if out.json {
                return out.object(&read.json["application"]["thresholds"]);
            }
            let all = read.application.thresholds.as_deref().unwrap_or_default();
            out.table(all, ["KEY", "DEVICE", "ABOVE", "BELOW", "SECONDS"], |one| {
                let device = if one.dev_eui.is_empty() { "all" } else { &one.dev_eui };
                cells![one.key, device, one.above, one.below, one.duration]
            })
        }
        ThresholdCommand::Add(AddArgs { subject, above, below, duration }) => {
            let (key, dev_eui) = (subject.key.clone(), subject.device.clone().unwrap_or_default());
            change(&subject, "added", client, out, |all| {
                all.push(Threshold { key, dev_eui, above, below, duration });
                Ok(())
            })
        }
        ThresholdCommand::Delete { subject, above, below } => {
            let dev_eui = subject.device.as_deref().map(|device| dev_eui_of(device, client));
            let dev_eui = dev_eui.transpose()?.unwrap_or_default();
            change(&subject, "deleted", client, out, |all| {
                let before = all.len();
                let is_any = above.is_none() && below.is_none();
                all.retain(|one| {
                    let has_limits = is_any || (one.above, one.below) == (above, below);
                    !(one.key == subject.key && one.dev_eui == dev_eui && has_limits)
                });
                let why = "there is no such threshold: see `tern threshold list`";
                if all.len() < before { Ok(()) } else { Err(CliError::Usage(why.to_owned())) }
            })
        }
    }
}

/// A DevEUI is not looked up, because a threshold outlasts its device.
fn dev_eui_of(device: &str, client: &Client) -> Result<String, CliError> {
    match device.parse::<lorawan::DevEui>() {
        Ok(dev_eui) => Ok(dev_eui.to_string()),
        Err(_) => Ok(client.call(ops::GetDevice(device.to_owned()))?.device.dev_eui.clone()),
    }
}

fn change(
    subject: &Subject,
    done: &str,
    client: &Client,
    out: &Printer,
    edit: impl FnOnce(&mut Vec<Threshold>) -> Result<(), CliError>,
) -> Result<(), CliError> {
    let reply = client.update(ops::GetApplication(subject.application.clone()), |read| {
        let ApplicationDetails { mut application, updated_at, .. } = read;
        edit(application.thresholds.get_or_insert_default())?;
        Ok(ops::UpdateApplication(application, updated_at))
    })?;
    out.done(&format!("threshold of {} {done}", subject.key), &reply.json)
}
