//! `tern profile downlink`: a downlink that the devices of a profile offer as a button.

use api::ops;
use api::wire::SavedDownlink;
use clap::{Args, value_parser};
use client::{CliError, Client};
use serde_json::Value;

use crate::downlink::queue::PayloadArgs;
use crate::print::Printer;

#[derive(Clone, Debug, Args)]
pub(crate) struct DownlinkArgs {
    profile: String,
    /// The label of the button, and the name for `tern queue push --saved`.
    name: String,
    /// FPort, 1 to 223. With --object, the codec can choose it.
    #[arg(long, value_parser = value_parser!(u32).range(1..=223))]
    #[arg(required_unless_present_any = ["object", "delete"])]
    fport: Option<u32>,
    /// JSON object, which the profile's payload codec encodes.
    #[arg(long, value_name = "JSON", conflicts_with_all = ["hex", "base64"])]
    #[arg(value_parser = crate::application::codec::object)]
    object: Option<Value>,
    #[command(flatten)]
    payload: PayloadArgs,
    /// The device must acknowledge the downlink.
    #[arg(long)]
    confirmed: bool,
    /// Delete the saved downlink.
    #[arg(long, conflicts_with_all = ["fport", "object", "hex", "base64", "confirmed"])]
    delete: bool,
}

pub(super) fn run(args: DownlinkArgs, client: &Client, out: &Printer) -> Result<(), CliError> {
    let DownlinkArgs { profile: of, name, fport, object, payload, confirmed, delete } = args;
    let (data, f_port) = (payload.base64()?, fport.unwrap_or(0));
    let reply = client.update(ops::GetDeviceProfile(of.clone()), |read| {
        let mut profile = read.device_profile;
        let all = profile.saved_downlinks.get_or_insert_default();
        match (all.iter().position(|one| one.name == name), delete) {
            (Some(at), true) => drop(all.remove(at)),
            (None, false) => {
                all.push(SavedDownlink { name: name.clone(), f_port, confirmed, data, object });
            }
            (None, true) => return Err(CliError::Usage(format!("{of} has no downlink {name}"))),
            (Some(_), false) => {
                let why = format!("{of} has a downlink {name} already: --delete it first");
                return Err(CliError::Usage(why));
            }
        }
        Ok(ops::UpdateDeviceProfile(Box::new(profile), read.updated_at))
    })?;
    let done = if delete { "deleted" } else { "saved" };
    out.done(&format!("downlink {name} of {of} {done}"), &reply.json)
}
