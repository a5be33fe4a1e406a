//! `tern queue`: the downlinks that wait for a device.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use clap::{Args, Subcommand, value_parser};
use client::{CliError, Client, part};
use serde_json::{Value, json};

use super::examples;
use super::network::id;
use super::print::Printer;

#[derive(Debug, Subcommand)]
pub(super) enum QueueCommand {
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
pub(super) struct PushArgs {
    device: String,
    /// FPort, 1 to 223. With --object, the codec can choose it.
    #[arg(long, value_parser = value_parser!(u32).range(1..=223))]
    #[arg(required_unless_present = "object")]
    fport: Option<u32>,
    /// JSON object, which the device's payload codec encodes.
    #[arg(long, value_name = "JSON", conflicts_with_all = ["hex", "base64"])]
    #[arg(value_parser = super::codec::object)]
    object: Option<Value>,
    #[command(flatten)]
    payload: PayloadArgs,
    /// The device must acknowledge the downlink.
    #[arg(long)]
    confirmed: bool,
    /// Discard the downlink if it has not been sent by this time, such as 2026-11-20T18:00:00Z.
    #[arg(long, value_name = "TIME")]
    expires_at: Option<String>,
    /// Discard the device's queued downlinks before adding the new one.
    #[arg(long)]
    flush: bool,
}

#[derive(Clone, Debug, Args)]
pub(super) struct PayloadArgs {
    /// Payload in hexadecimal, like 0102 or 01-02.
    #[arg(long, conflicts_with = "base64")]
    hex: Option<String>,
    /// Payload in base64, like AQI=.
    #[arg(long)]
    base64: Option<String>,
}

impl PayloadArgs {
    pub(super) fn base64(&self) -> Result<String, CliError> {
        match &self.hex {
            Some(hex) => Ok(STANDARD.encode(from_hex(hex)?)),
            None => Ok(self.base64.clone().unwrap_or_default()),
        }
    }
}

pub(super) fn run(command: QueueCommand, client: &Client, out: &Printer) -> Result<(), CliError> {
    use QueueCommand as C;
    let path = |device: &str| format!("/api/devices/{}/queue", part(device));
    match command {
        C::List { device } => out.list(
            &client.get(&path(&device))?,
            &[
                ("ID", "/id"),
                ("PORT", "/fPort"),
                ("DATA", "/data"),
                ("CONFIRMED", "/confirmed"),
                ("PENDING", "/isPending"),
                ("EXPIRES", "/expiresAt"),
            ],
        ),
        C::Push(args) => {
            let data = args.payload.base64()?;
            let body = json!({"queueItem": {"fPort": args.fport, "data": data,
                "confirmed": args.confirmed, "expiresAt": args.expires_at, "object": args.object},
                "flushQueue": args.flush});
            let response = client.post(&path(&args.device), &body)?;
            let text = format!("queued for {}: {}", args.device, id(&response));
            out.done(&text, &response)
        }
        C::Delete { device, item } => {
            let path = format!("/api/v1/devices/{}/queue/{}", part(&device), part(&item));
            let response = client.delete(&path)?;
            out.done(&format!("downlink {item} is removed from the queue"), &response)
        }
        C::Flush { device } => {
            let response = client.delete(&path(&device))?;
            out.done(
                &format!(
                    "all downlinks that waited for {device} are dropped, except one under way"
                ),
                &response,
            )
        }
    }
}

/// Reads bytes from hexadecimal digits; ignores dashes, colons and spaces.
pub(super) fn from_hex(text: &str) -> Result<Vec<u8>, CliError> {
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
