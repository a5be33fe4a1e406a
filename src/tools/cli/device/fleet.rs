//! Runs the commands that concern many devices: `tern summary`, `tern device list`, and moving or
//! deleting a selection.

use api::ops;
use api::wire::{BatchReport, DevicesDelete, DevicesMove, ListQuery};
use clap::Args;
use client::{Call, CliError, Client};
use serde::de::DeserializeOwned;
use serde_json::json;
use store::limits::DEVICE_BATCH_MAX;

use crate::args::options::ListArgs;
use crate::args::values::seconds;
use crate::delete::{Confirmation, ask, is_interactive};
use crate::print::{Printer, cells, clean};

#[derive(Clone, Debug, Args)]
pub(crate) struct SummaryArgs {
    #[arg(long)]
    tenant: Option<String>,
}

pub(crate) fn summary(args: SummaryArgs, client: &Client, out: &Printer) -> Result<(), CliError> {
    out.object(&client.call(ops::GetSummary(args.tenant.unwrap_or_default()))?.json)
}

#[derive(Clone, Debug, Args)]
pub(crate) struct DeviceListArgs {
    #[command(flatten)]
    list: ListArgs,
    #[arg(long)]
    application: Option<String>,
    #[arg(long)]
    profile: Option<String>,
    /// Only devices that are active, joining, silent, never-seen, no-keys or disabled.
    #[arg(long)]
    state: Option<String>,
    /// Only devices whose battery is ok, low, external or unknown.
    #[arg(long)]
    battery: Option<String>,
    /// Only devices whose last frame is at least this old, like 2h.
    #[arg(long, value_name = "DURATION", value_parser = seconds::<u64>)]
    silent_for: Option<u64>,
}

pub(crate) fn list(args: DeviceListArgs, client: &Client, out: &Printer) -> Result<(), CliError> {
    let DeviceListArgs { list, application, profile, state, battery, silent_for } = args;
    let query = ListQuery {
        application_id: application.unwrap_or_default(),
        device_profile_id: profile.unwrap_or_default(),
        ..list.query()
    };
    // Without these filters, scripts get the fields and columns that they know.
    if state.is_none() && battery.is_none() && silent_for.is_none() {
        let page = client.call(ops::ListDevices(query))?;
        return out.page(&page, ["DEVICE", "NAME", "PROFILE", "LAST SEEN"], |device| {
            cells![device.dev_eui, device.name, device.device_profile_name, device.last_seen_at]
        });
    }
    let page = client.call(ops::FindDevices {
        query,
        state: choice("state", state)?,
        battery: choice("battery", battery)?,
        silent_for_s: silent_for,
        with_values: false,
    })?;
    out.page(&page, ["DEVICE", "NAME", "PROFILE", "LAST SEEN", "STATE", "BATTERY"], |device| {
        cells![
            device.dev_eui,
            device.name,
            device.device_profile_name,
            device.last_seen_at,
            device.state,
            device.battery
        ]
    })
}

/// Reads a word like `never-seen` as a value of an enum of the API. An empty word is no choice.
fn choice<T: DeserializeOwned>(option: &str, word: Option<String>) -> Result<Option<T>, CliError> {
    let name = word.unwrap_or_default().trim().to_ascii_uppercase().replace('-', "_");
    let value = (!name.is_empty()).then(|| serde_json::from_value(name.into()));
    value.transpose().map_err(|error| CliError::Usage(format!("{option}: {error}")))
}

#[derive(Clone, Debug, Args)]
pub(crate) struct MoveArgs {
    /// Devices, by name or DevEUI.
    #[arg(value_name = "DEVICE", required_unless_present = "from", conflicts_with = "from")]
    devices: Vec<String>,
    /// Move all devices of this application.
    #[arg(long, value_name = "APPLICATION")]
    from: Option<String>,
    /// The new application.
    #[arg(long, required_unless_present = "profile")]
    application: Option<String>,
    /// The new device profile.
    #[arg(long)]
    profile: Option<String>,
    /// Show what would be done, and change nothing.
    #[arg(long)]
    dry_run: bool,
    /// Do not ask, even if the devices leave integrations or thresholds behind.
    #[arg(long, short)]
    yes: bool,
}

pub(crate) fn move_devices(args: MoveArgs, client: &Client, out: &Printer) -> Result<(), CliError> {
    let devices = match &args.from {
        Some(application) => devices_of(application, None, client)?,
        None => args.devices,
    };
    let run = |dry_run: bool| {
        send(client, &devices, dry_run, |dev_euis| {
            ops::MoveDevices(DevicesMove {
                dev_euis,
                from_application_id: args.from.clone().unwrap_or_default(),
                application_id: args.application.clone().unwrap_or_default(),
                device_profile_id: args.profile.clone().unwrap_or_default(),
                dry_run,
            })
        })
    };
    let preview = run(true)?;
    for warning in &preview.warnings {
        eprintln!("warning: {}", clean(warning));
    }
    if args.dry_run {
        return print(&preview, "moved", out);
    }
    if !preview.warnings.is_empty() && !args.yes && is_interactive(out) && !ask("Move?")? {
        return Err(CliError::Usage("nothing was moved".to_owned()));
    }
    print(&run(false)?, "moved", out)
}

pub(crate) fn delete_devices(
    devices: &[String],
    dry_run: bool,
    sure: Confirmation,
    client: &Client,
    out: &Printer,
) -> Result<(), CliError> {
    let run = |dry_run: bool| {
        send(client, devices, dry_run, |dev_euis| {
            ops::DeleteDevices(DevicesDelete { dev_euis, dry_run, ..DevicesDelete::default() })
        })
    };
    if !dry_run {
        sure.confirm(out, &format!("{} devices", devices.len()), || {
            let BatchReport { activated, queued, .. } = run(true)?;
            Ok(vec![format!("their keys; activations: {activated}; waiting downlinks: {queued}")])
        })?;
    }
    print(&run(dry_run)?, "deleted", out)
}

/// Returns the DevEUIs of an application, or of its devices with one profile.
pub(crate) fn devices_of(
    application: &str,
    profile: Option<&str>,
    client: &Client,
) -> Result<Vec<String>, CliError> {
    let filter = ListQuery {
        application_id: application.into(),
        device_profile_id: profile.unwrap_or_default().into(),
        order_by: "DEV_EUI".into(),
        ..ListQuery::default()
    };
    let mut all = Vec::new();
    client.each(ops::ListDevices, filter, |device| all.push(device.dev_eui))?;
    Ok(all)
}

/// Posts devices in batches, each of which the server takes whole or not at all.
pub(crate) fn post_devices<C: Call>(
    client: &Client,
    devices: &[String],
    call: impl Fn(Vec<String>) -> C,
) -> Result<(), CliError> {
    let mut done = 0;
    for batch in devices.chunks(DEVICE_BATCH_MAX) {
        client.call(call(batch.to_vec())).inspect_err(|_| {
            if done > 0 {
                eprintln!("note: done before this error: {done} of {}", devices.len());
            }
        })?;
        done += batch.len();
    }
    Ok(())
}

/// Makes one call for each batch of the devices, and returns the sum of the reports.
fn send<C: Call<Response = BatchReport>>(
    client: &Client,
    devices: &[String],
    dry_run: bool,
    call: impl Fn(Vec<String>) -> C,
) -> Result<BatchReport, CliError> {
    let mut sum = BatchReport { dry_run, ..BatchReport::default() };
    for batch in devices.chunks(DEVICE_BATCH_MAX) {
        let report = client.call(call(batch.to_vec())).inspect_err(|_| {
            if sum.changed > 0 && !dry_run {
                eprintln!("note: done before this error: {} of {}", sum.changed, devices.len());
            }
        })?;
        sum.changed += report.changed;
        sum.unchanged += report.unchanged;
        sum.activated += report.activated;
        sum.queued += report.queued;
        sum.refused.extend(report.body.refused);
        sum.warnings.extend(report.body.warnings);
    }
    sum.warnings.sort();
    sum.warnings.dedup();
    Ok(sum)
}

/// * Errors: a device was refused, so that a script sees a failure.
fn print(report: &BatchReport, verb: &str, out: &Printer) -> Result<(), CliError> {
    let BatchReport { changed, unchanged, refused, .. } = report;
    let would = if report.dry_run { "would be " } else { "" };
    let text = format!("{changed} {would}{verb}, {unchanged} unchanged, {} refused", refused.len());
    out.done(&text, &json!(report))?;
    for device in refused {
        eprintln!("{}: {}", clean(&device.dev_eui), clean(&device.reason));
    }
    match refused.len() {
        0 => Ok(()),
        count => Err(CliError::Usage(format!("devices that stay as they are: {count}"))),
    }
}
