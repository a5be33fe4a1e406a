//! `tern queue`: the downlinks that wait for a device.

use api::ops;
use api::wire::{QueueItem, SavedDownlink};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use clap::{Args, Subcommand, value_parser};
use client::{CliError, Client};
use serde_json::Value;

use crate::args::examples;
use crate::args::values::{Expiry, expiry};
use crate::print::{Printer, cells};

#[derive(Debug, Subcommand)]
pub(crate) enum QueueCommand {
    /// Show the downlinks that are queued for a device.
    #[command(visible_alias = "get")]
    List { device: String },
    /// Queue a downlink.
    #[command(visible_aliases = ["add", "create"], after_help = examples::QUEUE_PUSH)]
    Push(PushArgs),
    /// Remove a downlink from the queue, unless it is already being sent.
    Delete { device: String, item: String },
    /// Discard all downlinks that are queued for a device.
    Flush { device: String },
}

#[derive(Clone, Debug, Args)]
pub(crate) struct PushArgs {
    device: String,
    /// FPort, 1 to 223. With --object, the codec can choose it.
    #[arg(long, value_parser = value_parser!(u32).range(1..=223))]
    #[arg(required_unless_present_any = ["object", "saved"])]
    fport: Option<u32>,
    /// JSON object, which the device's payload codec encodes.
    #[arg(long, value_name = "JSON", conflicts_with_all = ["hex", "base64"])]
    #[arg(value_parser = crate::application::codec::object)]
    object: Option<Value>,
    #[command(flatten)]
    payload: PayloadArgs,
    /// Queue the downlink that the device's profile has saved under this name.
    #[arg(long, value_name = "NAME", conflicts_with_all = ["fport", "object", "hex", "base64"])]
    saved: Option<String>,
    /// The device must acknowledge the downlink.
    #[arg(long)]
    confirmed: bool,
    /// Discard the downlink if it has not been sent by this time, like 2026-11-20T18:00:00Z or 2h.
    #[arg(long, value_name = "TIME", value_parser = expiry)]
    expires_at: Option<Expiry>,
    /// Discard the device's queued downlinks before adding the new one.
    #[arg(long)]
    flush: bool,
}

#[derive(Clone, Debug, Args)]
pub(crate) struct PayloadArgs {
    /// Payload in hexadecimal, like 0102 or 01-02.
    #[arg(long, conflicts_with = "base64")]
    hex: Option<String>,
    /// Payload in base64, like AQI=.
    #[arg(long)]
    base64: Option<String>,
}

impl PayloadArgs {
    pub(crate) fn base64(&self) -> Result<String, CliError> {
        match &self.hex {
            Some(hex) => Ok(STANDARD.encode(from_hex(hex)?)),
            None => Ok(self.base64.clone().unwrap_or_default()),
        }
    }
}

pub(crate) fn run(command: QueueCommand, client: &Client, out: &Printer) -> Result<(), CliError> {
    use QueueCommand as C;
    match command {
        C::List { device } => {
            let queue = client.call(ops::GetQueue { device, count_only: false })?;
            if out.json {
                return out.object(&queue.json);
            }
            let heads = ["ID", "PORT", "DATA", "CONFIRMED", "PENDING", "EXPIRES"];
            out.table(&queue.result, heads, |item| {
                let QueueItem { id, f_port, data, confirmed, is_pending, expires_at, .. } = item;
                cells![id, f_port, data, confirmed, is_pending, expires_at]
            })
        }
        C::Push(args) => {
            let (f_port, data, object, confirmed) = match &args.saved {
                None => (args.fport.unwrap_or(0), args.payload.base64()?, args.object, false),
                Some(name) => {
                    let one = saved_downlink(&args.device, name, client)?;
                    (one.f_port, one.data, one.object, one.confirmed)
                }
            };
            let item = QueueItem {
                dev_eui: args.device.clone(),
                f_port,
                data,
                object,
                confirmed: confirmed || args.confirmed,
                expires_at: args.expires_at.map(|one| one.at),
                expires_in_seconds: args.expires_at.and_then(|one| one.in_seconds),
                ..QueueItem::default()
            };
            let queued = client.call(ops::Enqueue { item, flush: args.flush });
            let queued = queued.map_err(with_local_downlinks)?;
            let note = match queued.local.as_deref() {
                None => "",
                Some("SENDABLE") => " (no quorum: only one node knows it, and tries to send it)",
                Some(_) => " (no quorum: only one node knows it, and it waits for the quorum)",
            };
            out.done(&format!("queued for {}: {}{note}", args.device, queued.id), &queued.json)
        }
        C::Delete { device, item } => {
            let text = format!("downlink {item} is removed from the queue");
            out.done(&text, &client.call(ops::CancelItem { device, item })?.json)
        }
        C::Flush { device } => {
            let text =
                format!("all downlinks that waited for {device} are dropped, except one under way");
            out.done(&text, &client.call(ops::FlushQueue(device))?.json)
        }
    }
}

/// Names the setting with which a node takes downlinks without a quorum.
fn with_local_downlinks(error: CliError) -> CliError {
    let CliError::Refused { status, mut message } = error else { return error };
    if message.starts_with("no quorum") {
        message += ". Downlinks need no quorum if the profile has `--local-downlinks true`";
    }
    CliError::Refused { status, message }
}

fn saved_downlink(device: &str, name: &str, client: &Client) -> Result<SavedDownlink, CliError> {
    let id = client.call(ops::GetDevice(device.to_owned()))?.device.device_profile_id.clone();
    let profile = client.call(ops::GetDeviceProfile(id))?;
    let all = profile.device_profile.saved_downlinks.as_deref().unwrap_or_default();
    all.iter().find(|one| one.name == name).cloned().ok_or_else(|| {
        let names: Vec<_> = all.iter().map(|one| one.name.as_str()).collect();
        let known = if names.is_empty() { "none".to_owned() } else { names.join(", ") };
        CliError::Usage(format!("the profile has no saved downlink {name}; it has {known}"))
    })
}

/// Reads bytes from hexadecimal digits; ignores dashes, colons and spaces.
pub(crate) fn from_hex(text: &str) -> Result<Vec<u8>, CliError> {
    hex::decode(text.replace(['-', ':', ' '], ""))
        .map_err(|_| CliError::Usage(format!("`{text}` is not hexadecimal, like 0102")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hex_is_read() {
        assert_eq!(from_hex("01-0A ff").unwrap(), [1, 10, 255]);
        assert!(from_hex("010").is_err() && from_hex("0x").is_err() && from_hex("ü1").is_err());
        assert!(from_hex("").unwrap().is_empty());
    }
}
