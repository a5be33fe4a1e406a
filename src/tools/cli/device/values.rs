//! `tern device values`: the latest decoded values of one device or of many.

use api::ops;
use api::wire::{DeviceSummary, ListQuery};
use clap::Args;
use client::{CliError, Client};

use crate::args::options::ListArgs;
use crate::print::{Printer, cells, clean, counted};

#[derive(Clone, Debug, Args)]
pub(crate) struct ValuesArgs {
    /// A device, by name or DevEUI. Without it, a page of all devices is shown.
    #[arg(conflicts_with_all = ["application", "profile"])]
    device: Option<String>,
    #[command(flatten)]
    list: ListArgs,
    #[arg(long)]
    application: Option<String>,
    #[arg(long)]
    profile: Option<String>,
}

pub(crate) fn show(args: ValuesArgs, client: &Client, out: &Printer) -> Result<(), CliError> {
    if let Some(device) = args.device {
        let state = client.call(ops::GetDeviceState(device))?;
        if out.json {
            return out.object(&state.json["device"]);
        }
        return table(core::slice::from_ref(&state.device), out);
    }
    let query = ListQuery {
        application_id: args.application.unwrap_or_default(),
        device_profile_id: args.profile.unwrap_or_default(),
        ..args.list.query()
    };
    let page = client.call(ops::FindDevices { query, with_values: true, ..Default::default() })?;
    if out.json {
        return out.object(&page.json);
    }
    table(&page.result, out)?;
    if u32::try_from(page.result.len()).is_ok_and(|shown| shown < page.total_count) {
        let (shown, all) = (page.result.len(), counted(page.total_count, "device"));
        out.line(&format!("These are {shown} of {all}. --offset shows others."))?;
    }
    Ok(())
}

fn table(devices: &[DeviceSummary], out: &Printer) -> Result<(), CliError> {
    let rows = devices.iter().flat_map(|one| one.values.iter().map(move |value| (one, value)));
    let rows: Vec<_> = rows.collect();
    if rows.is_empty() {
        return out.line("No values yet. They come from the payload codec, with the next uplink.");
    }
    out.table(&rows, ["DEVICE", "KEY", "NAME", "VALUE", "RECEIVED"], |(device, value)| {
        let note = if value.is_out_of_range { " (out of range)" } else { "" };
        let text = format!("{} {}", value.text, value.unit).trim_end().to_owned() + note;
        cells![device.name, value.key, value.name, text, value.time]
    })?;
    for one in devices.iter().filter(|one| one.values_omitted > 0) {
        let (name, more) = (clean(&one.name), counted(one.values_omitted, "more value"));
        out.line(&format!("{name} has sent {more}. A measurement of the profile keeps one."))?;
    }
    Ok(())
}
