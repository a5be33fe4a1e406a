//! `tern profile measurement`: the name, unit and kind of a decoded value.

use api::ops;
use clap::Args;
use client::{CliError, Client};

use crate::args::options::set;
use crate::print::Printer;

#[derive(Clone, Debug, Args)]
pub(crate) struct MeasurementArgs {
    profile: String,
    /// The key of the value, from `tern device values`.
    key: String,
    /// What people call it.
    #[arg(long)]
    name: Option<String>,
    /// Its unit, like °C; "" for none.
    #[arg(long)]
    unit: Option<String>,
    /// A counter is graphed as a rate, and an absolute value as a sum.
    #[arg(long, ignore_case = true, value_parser = ["gauge", "counter", "absolute", "string"])]
    kind: Option<String>,
    /// Forget the measurement. The value is then shown by its key.
    #[arg(long, conflicts_with_all = ["name", "unit", "kind"])]
    delete: bool,
}

pub(super) fn run(args: MeasurementArgs, client: &Client, out: &Printer) -> Result<(), CliError> {
    let MeasurementArgs { profile: of, key, name, unit, kind, delete } = args;
    let reply = client.update(ops::GetDeviceProfile(of.clone()), |read| {
        let mut profile = read.device_profile;
        if delete {
            let missing = || CliError::Usage(format!("{of} has no measurement {key}"));
            profile.measurements.remove(&key).ok_or_else(missing)?;
        } else {
            let one = profile.measurements.entry(key.clone()).or_default();
            if one.kind.is_empty() {
                "GAUGE".clone_into(&mut one.kind);
            }
            set(&mut one.name, name);
            set(&mut one.kind, kind.map(|kind| kind.to_ascii_uppercase()));
            one.unit = unit;
        }
        Ok(ops::UpdateDeviceProfile(Box::new(profile), read.updated_at))
    })?;
    let done = if delete { "deleted" } else { "saved" };
    out.done(&format!("measurement {key} of {of} {done}"), &reply.json)
}
