//! The options of a profile for class B, application layer packages and rejoins.

use clap::{Args, ValueEnum, value_parser};
use client::{CliError, Client};
use serde_json::{Value, json};

use crate::network::set;
use crate::radio;

#[derive(Clone, Debug, Args)]
#[command(next_help_heading = "Class B")]
pub(super) struct ClassBArgs {
    /// Whether the devices can listen in ping slots.
    #[arg(long, value_name = "BOOL")]
    class_b: Option<bool>,
    /// Seconds that a class B device has to acknowledge a downlink.
    #[arg(long, value_name = "SECONDS")]
    class_b_timeout: Option<u32>,
    /// Whether queued downlinks wait for a ping slot, even if an uplink comes first.
    #[arg(long, value_name = "BOOL")]
    class_b_downlink_only: Option<bool>,
    /// A ping slot about every 2^N seconds, until a device names its own N.
    #[arg(long, value_name = "N", value_parser = value_parser!(u8).range(..=7))]
    ping_slot_periodicity: Option<u8>,
    /// Data rate of the ping slots; by default the region's.
    #[arg(long, value_name = "DR")]
    ping_slot_dr: Option<u8>,
    /// Frequency of the ping slots; by default, or with 0, the region's.
    #[arg(long, value_name = "HZ")]
    ping_slot_frequency: Option<u32>,
}

impl ClassBArgs {
    /// * Errors: the server would ignore the settings, because the profile has no class B.
    pub(super) fn add_to(&self, profile: &mut Value, client: &Client) -> Result<(), CliError> {
        let was_on = profile["supportsClassB"] == true;
        let is_on = self.class_b.unwrap_or(was_on);
        let fields = [
            ("classBTimeout", self.class_b_timeout.map(Value::from)),
            ("classBDownlinkOnly", self.class_b_downlink_only.map(Value::from)),
            ("classBPingSlotPeriodicity", self.ping_slot_periodicity.map(Value::from)),
            ("classBPingSlotDr", self.ping_slot_dr.map(Value::from)),
            ("classBPingSlotFreq", self.ping_slot_frequency.map(Value::from)),
        ];
        if !is_on && fields.iter().any(|(_, value)| value.is_some()) {
            return Err(CliError::Usage("the options of class B need --class-b yes".into()));
        }
        if is_on && !was_on && self.ping_slot_dr.is_none() {
            let region = radio::region(profile["region"].as_str(), client)?;
            profile["classBPingSlotDr"] = region.class_b.data_rate.into();
        }
        profile["supportsClassB"] = is_on.into();
        set(profile, &fields);
        Ok(())
    }
}

#[derive(Clone, Copy, Debug, ValueEnum)]
enum Version {
    None,
    #[value(name = "1", aliases = ["1.0", "1.0.0"])]
    V1,
    #[value(name = "2", aliases = ["2.0", "2.0.0"])]
    V2,
}

#[derive(Clone, Debug, Args)]
#[command(next_help_heading = "Application layer packages, for firmware updates")]
pub(super) struct PackageArgs {
    /// Clock synchronisation.
    #[arg(long, value_name = "VERSION")]
    ts003: Option<Version>,
    /// Fragmented data block transport.
    #[arg(long, value_name = "VERSION")]
    ts004: Option<Version>,
    /// Remote multicast setup.
    #[arg(long, value_name = "VERSION")]
    ts005: Option<Version>,
    /// FPort of TS003 [default: 202].
    #[arg(long, value_name = "FPORT")]
    ts003_fport: Option<u8>,
    /// FPort of TS004 [default: 201].
    #[arg(long, value_name = "FPORT")]
    ts004_fport: Option<u8>,
    /// FPort of TS005 [default: 200].
    #[arg(long, value_name = "FPORT")]
    ts005_fport: Option<u8>,
}

impl PackageArgs {
    pub(super) fn add_to(&self, profile: &mut Value) {
        // The API also takes the numbers of its enums, which are the versions.
        let number = |version: Version| json!(version as u8);
        let fields = [
            ("ts003Version", self.ts003.map(number)),
            ("ts004Version", self.ts004.map(number)),
            ("ts005Version", self.ts005.map(number)),
            ("ts003FPort", self.ts003_fport.map(Value::from)),
            ("ts004FPort", self.ts004_fport.map(Value::from)),
            ("ts005FPort", self.ts005_fport.map(Value::from)),
        ];
        if fields.iter().any(|(_, value)| value.is_some()) {
            set(&mut profile["appLayerParams"], &fields);
        }
    }
}

#[derive(Clone, Debug, Args)]
#[command(next_help_heading = "Periodic rejoins of LoRaWAN 1.1")]
pub(super) struct RejoinArgs {
    /// Ask for a rejoin at least every 2^(N + 10) seconds.
    #[arg(long, value_name = "N", value_parser = value_parser!(u8).range(..=15))]
    rejoin_max_time: Option<u8>,
    /// Ask for a rejoin at least every 2^(N + 4) uplinks.
    #[arg(long, value_name = "N", value_parser = value_parser!(u8).range(..=15))]
    rejoin_max_count: Option<u8>,
    /// Ask for no periodic rejoins.
    #[arg(long, conflicts_with_all = ["rejoin_max_time", "rejoin_max_count"])]
    no_rejoin: bool,
}

impl RejoinArgs {
    pub(super) fn add_to(&self, profile: &mut Value) {
        if self.no_rejoin {
            profile["rejoin"] = json!({});
        }
        for (name, limit) in
            [("maxTimeN", self.rejoin_max_time), ("maxCountN", self.rejoin_max_count)]
        {
            if let Some(limit) = limit {
                profile["rejoin"][name] = limit.into();
            }
        }
    }
}
