//! Runs the commands that concern many devices: `tern summary`, `tern device list`, and moving or
//! deleting a selection.

use clap::Args;
use client::{CliError, Client, query};
use serde_json::{Value, json};
use store::limits::DEVICE_BATCH_MAX;

use super::delete::Confirmation;
use super::lists::each_row;
use super::network::ListArgs;
use super::print::{Printer, clean};

#[derive(Clone, Debug, Args)]
pub(super) struct SummaryArgs {
    #[arg(long)]
    tenant: Option<String>,
}

pub(super) fn summary(args: SummaryArgs, client: &Client, out: &Printer) -> Result<(), CliError> {
    out.object(&client.get(&format!("/api/v1/summary{}", query(&[("tenantId", args.tenant)])))?)
}

#[derive(Clone, Debug, Args)]
pub(super) struct DeviceListArgs {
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
    /// Only devices whose last frame is at least this old.
    #[arg(long, value_name = "SECONDS")]
    silent_for: Option<u64>,
}

pub(super) fn list(args: DeviceListArgs, client: &Client, out: &Printer) -> Result<(), CliError> {
    let DeviceListArgs { list, application, profile, state, battery, silent_for } = args;
    let mut columns = vec![
        ("DEVICE", "/devEui"),
        ("NAME", "/name"),
        ("PROFILE", "/deviceProfileName"),
        ("LAST SEEN", "/lastSeenAt"),
    ];
    // Without these filters, scripts get the fields and columns that they know.
    let path = if state.is_some() || battery.is_some() || silent_for.is_some() {
        columns.extend([("STATE", "/state"), ("BATTERY", "/battery")]);
        "/api/v1/devices"
    } else {
        "/api/devices"
    };
    let params = list.query(&[
        ("applicationId", application),
        ("deviceProfileId", profile),
        ("state", state),
        ("battery", battery),
        ("silentFor", silent_for.map(|seconds| seconds.to_string())),
    ]);
    out.list(&client.get(&format!("{path}{params}"))?, &columns)
}

#[derive(Clone, Debug, Args)]
pub(super) struct MoveArgs {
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
}

pub(super) fn move_devices(args: MoveArgs, client: &Client, out: &Printer) -> Result<(), CliError> {
    let devices = match &args.from {
        Some(application) => devices_of(application, None, client)?,
        None => args.devices,
    };
    let body = json!({"applicationId": args.application, "deviceProfileId": args.profile,
        "fromApplicationId": args.from, "dryRun": args.dry_run});
    send(client, "/api/v1/devices/move-many", &devices, body)?.print("moved", out)
}

pub(super) fn delete_devices(
    devices: &[String],
    dry_run: bool,
    sure: Confirmation,
    client: &Client,
    out: &Printer,
) -> Result<(), CliError> {
    let run = |dry_run: bool| {
        send(client, "/api/v1/devices/delete-many", devices, json!({"dryRun": dry_run}))
    };
    if !dry_run {
        sure.confirm(out, &format!("{} devices", devices.len()), || {
            let Report { activated, queued, .. } = run(true)?;
            Ok(vec![format!("their keys; activations: {activated}; waiting downlinks: {queued}")])
        })?;
    }
    run(dry_run)?.print("deleted", out)
}

/// Returns the DevEUIs of an application, or of its devices with one profile.
pub(super) fn devices_of(
    application: &str,
    profile: Option<&str>,
    client: &Client,
) -> Result<Vec<String>, CliError> {
    let filter = [
        ("applicationId", Some(application.to_owned())),
        ("deviceProfileId", profile.map(str::to_owned)),
        ("orderBy", Some("DEV_EUI".to_owned())),
    ];
    let mut all = Vec::new();
    each_row(client, "/api/devices", &filter, |row| {
        all.extend(row["devEui"].as_str().map(str::to_owned))
    })?;
    Ok(all)
}

/// Posts devices in batches, each of which the server takes whole or not at all.
pub(super) fn post_devices(
    client: &Client,
    path: &str,
    devices: &[String],
) -> Result<(), CliError> {
    let mut done = 0;
    for batch in devices.chunks(DEVICE_BATCH_MAX) {
        client.post(path, &json!({"devEuis": batch})).inspect_err(|_| {
            if done > 0 {
                eprintln!("note: done before this error: {done} of {}", devices.len());
            }
        })?;
        done += batch.len();
    }
    Ok(())
}

/// The sum of the server's reports about all batches.
#[derive(Default)]
struct Report {
    dry_run: bool,
    changed: u64,
    unchanged: u64,
    activated: u64,
    queued: u64,
    refused: Vec<Value>,
}

/// Sends `body` once for each batch of the devices.
fn send(
    client: &Client,
    path: &str,
    devices: &[String],
    mut body: Value,
) -> Result<Report, CliError> {
    let mut sum = Report { dry_run: body["dryRun"] == true, ..Report::default() };
    for batch in devices.chunks(DEVICE_BATCH_MAX) {
        body["devEuis"] = json!(batch);
        let report = client.post(path, &body).inspect_err(|_| {
            if sum.changed > 0 && !sum.dry_run {
                eprintln!("note: done before this error: {} of {}", sum.changed, devices.len());
            }
        })?;
        let number = |name: &str| report[name].as_u64().unwrap_or(0);
        sum.changed += number("changed");
        sum.unchanged += number("unchanged");
        sum.activated += number("activated");
        sum.queued += number("queued");
        sum.refused.extend(report["refused"].as_array().into_iter().flatten().cloned());
    }
    Ok(sum)
}

impl Report {
    /// * Errors: a device was refused, so that a script sees a failure.
    fn print(self, verb: &str, out: &Printer) -> Result<(), CliError> {
        let Self { dry_run, changed, unchanged, activated, queued, refused } = self;
        let would = if dry_run { "would be " } else { "" };
        let text =
            format!("{changed} {would}{verb}, {unchanged} unchanged, {} refused", refused.len());
        let response = json!({"dryRun": dry_run, "changed": changed, "unchanged": unchanged,
            "activated": activated, "queued": queued, "refused": refused});
        out.done(&text, &response)?;
        for one in &refused {
            let [device, reason] =
                ["devEui", "reason"].map(|name| clean(one[name].as_str().unwrap_or_default()));
            eprintln!("{device}: {reason}");
        }
        match refused.len() {
            0 => Ok(()),
            count => Err(CliError::Usage(format!("devices that stay as they are: {count}"))),
        }
    }
}
