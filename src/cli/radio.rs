//! The radio options that multicast groups and firmware updates share, and the defaults that a
//! region gives them.

use clap::{Args, ValueEnum, value_parser};
use client::{CliError, Client};
use lorawan::Region;
use serde_json::Value;

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum Class {
    B,
    C,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum Scheduling {
    Delay,
    GpsTime,
}

/// How the devices of a multicast session listen.
#[derive(Clone, Debug, Args)]
pub(super) struct RadioArgs {
    /// Whether the devices listen in ping slots (b), or all the time (c, the default).
    #[arg(long, ignore_case = true)]
    class: Option<Class>,
    /// Data rate; by default the region's for RX2, or for ping slots.
    #[arg(long, value_parser = value_parser!(u8).range(..=15))]
    dr: Option<u8>,
    /// Frequency; by default the region's for RX2, or for ping slots.
    #[arg(long, value_name = "HZ")]
    frequency: Option<u32>,
    /// In class B, a ping slot about every 2^N seconds; 0 by default.
    #[arg(long, value_name = "N", value_parser = value_parser!(u8).range(..=7))]
    ping_slot_periodicity: Option<u8>,
    /// In class C, gps-time has gateways with GPS send at a fixed time; delay by default.
    #[arg(long, ignore_case = true)]
    scheduling: Option<Scheduling>,
}

impl RadioArgs {
    /// Returns class, data rate, frequency, periodicity and scheduling under these names.
    pub(super) fn fields<'a>(
        &self,
        [class, dr, frequency, periodicity, scheduling]: [&'a str; 5],
    ) -> [(&'a str, Option<Value>); 5] {
        let name = |class| if class == Class::B { "CLASS_B" } else { "CLASS_C" };
        let by = |one| if one == Scheduling::GpsTime { "GPS_TIME" } else { "DELAY" };
        [
            (class, self.class.map(name).map(Value::from)),
            (dr, self.dr.map(Value::from)),
            (frequency, self.frequency.map(Value::from)),
            (periodicity, self.ping_slot_periodicity.map(Value::from)),
            (scheduling, self.scheduling.map(by).map(Value::from)),
        ]
    }

    /// The API takes a missing data rate for DR0, which not every region has for downlinks.
    pub(super) fn default_dr(&self, region: &Region) -> u8 {
        if self.class == Some(Class::B) { region.class_b.data_rate } else { region.rx2_dr }
    }
}

/// Returns the region of this name, or else that of the server.
pub(super) fn region(name: Option<&str>, client: &Client) -> Result<&'static Region, CliError> {
    if let Some(name) = name {
        return Region::from_name(name).map_err(|why| CliError::Usage(why.to_string()));
    }
    let node = client.get("/api/v1/node")?;
    let region = Region::from_name(node["region"].as_str().unwrap_or_default());
    region.map_err(|_| CliError::Usage("name the region, like --region EU868".into()))
}
