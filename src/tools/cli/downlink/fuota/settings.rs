//! Turns the options and the firmware file of a deployment into the fields of the API.

use std::fs::File;
use std::io::Read as _;
use std::path::Path;

use api::wire::FuotaDeployment;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use clap::{Args, ValueEnum, value_parser};
use client::CliError;
use lorawan::Region;
use store::fuota::PAYLOAD_BYTES_MAX;

use crate::args::options::set;
use crate::args::values::pair;
use crate::downlink::queue::from_hex;
use crate::downlink::radio::RadioArgs;

const REDUNDANCY_PERCENT: u32 = 25;
const RETRIES: u32 = 5;

#[derive(Clone, Copy, Debug, ValueEnum)]
enum StatusRequest {
    AfterFragments,
    AfterSession,
    Never,
}

#[derive(Debug, Args)]
pub(crate) struct SettingsArgs {
    #[command(flatten)]
    radio: RadioArgs,
    /// Parity fragments for every 100 fragments of the file; 25 by default.
    #[arg(long, value_name = "PERCENT")]
    redundancy: Option<u32>,
    /// Size of a fragment; by default, or with 0, the largest that the data rate allows.
    #[arg(long, value_name = "BYTES")]
    fragment_size: Option<u8>,
    /// How often a request is repeated for a device that does not answer; 5 by default.
    #[arg(long, value_name = "N")]
    retries: Option<u8>,
    /// The devices listen for 2^N seconds, or in class B for 2^N beacon periods; by default, or
    /// with 0, as long as needed.
    #[arg(long, value_name = "N", value_parser = value_parser!(u8).range(..=15))]
    session_timeout: Option<u8>,
    /// Which fragmentation session of the devices to use (FragIndex); 0 by default.
    #[arg(long, value_name = "N", value_parser = value_parser!(u8).range(..=3))]
    session_index: Option<u8>,
    /// The devices spread their answers over 2^(N + 4) seconds; 0 by default.
    #[arg(long, value_name = "N", value_parser = value_parser!(u8).range(..=7))]
    block_ack_delay: Option<u8>,
    /// Four bytes that tell the devices what the file is, like 00020000.
    #[arg(long, value_name = "HEX", value_parser = descriptor)]
    descriptor: Option<String>,
    /// When to ask the devices whether they have the file; after the fragments by default.
    #[arg(long, value_name = "WHEN")]
    status_request: Option<StatusRequest>,
    /// A tag for each device that completes the update; this option can be repeated.
    #[arg(long = "tag", value_name = "NAME=VALUE", value_parser = pair)]
    tags: Vec<(String, String)>,
}

fn descriptor(text: &str) -> Result<String, &'static str> {
    let bytes = from_hex(text).ok().filter(|bytes| bytes.len() == 4);
    bytes.map(|bytes| STANDARD.encode(bytes)).ok_or("write 8 hexadecimal digits")
}

impl SettingsArgs {
    pub(super) fn add_with_defaults(&self, deployment: &mut FuotaDeployment, region: &Region) {
        deployment.multicast_dr = self.radio.default_dr(region).into();
        deployment.fragmentation_redundancy_percentage = REDUNDANCY_PERCENT;
        deployment.unicast_max_retry_count = RETRIES;
        self.add_to(deployment);
    }

    pub(super) fn add_to(&self, deployment: &mut FuotaDeployment) {
        self.radio.add_to_deployment(deployment);
        let status_request = self.status_request.map(|when| match when {
            StatusRequest::AfterFragments => "AFTER_FRAGMENT_ENQUEUE",
            StatusRequest::AfterSession => "AFTER_SESSION_TIMEOUT",
            StatusRequest::Never => "NO_REQUEST",
        });
        set(&mut deployment.request_fragmentation_session_status, status_request);
        set(&mut deployment.fragmentation_redundancy_percentage, self.redundancy);
        set(&mut deployment.unicast_max_retry_count, self.retries);
        set(&mut deployment.fragmentation_session_index, self.session_index);
        set(&mut deployment.fragmentation_block_ack_delay, self.block_ack_delay);
        set(&mut deployment.fragmentation_descriptor, self.descriptor.as_ref());
        if let Some(size) = self.fragment_size {
            deployment.fragmentation_fragment_size = size.into();
            deployment.calculate_fragmentation_fragment_size = size == 0;
        }
        if let Some(timeout) = self.session_timeout {
            deployment.multicast_timeout = timeout.into();
            deployment.calculate_multicast_timeout = timeout == 0;
        }
        deployment.on_complete_set_device_tags.extend(self.tags.iter().cloned());
    }
}

/// Returns a firmware file in base64.
pub(super) fn read_image(path: &Path) -> Result<String, CliError> {
    let refused = |why: String| CliError::File { path: path.to_owned(), why };
    let mut image = Vec::new();
    File::open(path)
        .and_then(|file| file.take(PAYLOAD_BYTES_MAX as u64 + 1).read_to_end(&mut image))
        .map_err(|error| refused(error.to_string()))?;
    if image.is_empty() {
        return Err(refused("the file is empty".into()));
    } else if image.len() > PAYLOAD_BYTES_MAX {
        return Err(refused(format!("a firmware file can have at most {PAYLOAD_BYTES_MAX} bytes")));
    }
    if let Some(format) = container_format(&image) {
        eprintln!("note: this {format} file is sent as it is; most devices need a binary image");
    }
    Ok(STANDARD.encode(image))
}

/// Recognises the files that a build leaves beside the image.
fn container_format(image: &[u8]) -> Option<&'static str> {
    match image {
        [0x7f, b'E', b'L', b'F', ..] => Some("ELF"),
        [b'P', b'K', 3, 4, ..] => Some("ZIP"),
        [b':', ..] if image.is_ascii() => Some("Intel HEX"),
        _ => None,
    }
}
