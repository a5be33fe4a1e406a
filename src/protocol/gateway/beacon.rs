//! What a gateway must be told to send the class B beacons of a region. It builds them itself.
//!
//! Sources: `parse_gateway_configuration` in lora_pkt_fwd.c of Lora-net/sx1302_hal 2.1.0;
//! `s2e_make_beacon` in `src/lora.c` of lorabasics/basicstation 2.0.6.

use clock::Duration;
use lorawan::{Modulation, Region};
use serde_json::{Map, Value, json};

/// Beacons begin at the multiples of this GPS time.
pub(crate) const BEACON_PERIOD: Duration = Duration::from_secs(128);
/// Length of a beacon's time and of its CRC, in bytes.
const TIME_AND_CRC_LEN: u8 = 6;

/// The beacons of a region.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BeaconPlan {
    pub(crate) region: &'static Region,
    pub(crate) airtime: Duration,
    spreading_factor: u8,
    bandwidth_hz: u32,
    /// Number of bytes before the time.
    time_offset: u8,
}

impl BeaconPlan {
    /// Returns `None` if gateways cannot send the region's beacons, as at 2.4 GHz.
    pub fn of(region: &'static Region) -> Option<Self> {
        let modulation = region.modulation(region.class_b.data_rate)?;
        let Modulation::Lora { spreading_factor, bandwidth_hz, .. } = modulation else {
            return None;
        };
        let time_offset = match (spreading_factor, bandwidth_hz) {
            (8 | 9 | 10 | 12, 125_000 | 500_000) => spreading_factor - 7,
            _ => return None,
        };
        // As a station counts it: with a header, which a beacon does not have.
        let airtime = lorawan::airtime(modulation, region.class_b.beacon_len, false);
        Some(Self { region, airtime, spreading_factor, bandwidth_hz, time_offset })
    }

    /// Returns the settings for `gateway_conf` of a UDP packet forwarder.
    ///
    /// * `max_eirp_dbm`: the gateway's own limit.
    pub fn gateway_conf(&self, max_eirp_dbm: Option<i8>) -> Map<String, Value> {
        let all_hz = self.region.class_b.beacon_hz;
        let step_hz = all_hz.get(1).map_or(0, |second| second - all_hz[0]);
        let power_dbm = self.region.downlink_eirp_dbm.min(max_eirp_dbm.unwrap_or(i8::MAX));
        let settings = [
            ("beacon_period", json!(BEACON_PERIOD.as_secs())),
            ("beacon_freq_hz", json!(all_hz[0])),
            ("beacon_freq_nb", json!(all_hz.len())),
            ("beacon_freq_step", json!(step_hz)),
            ("beacon_datarate", json!(self.spreading_factor)),
            ("beacon_bw_hz", json!(self.bandwidth_hz)),
            ("beacon_power", json!(power_dbm)),
        ];
        settings.into_iter().map(|(name, value)| (name.to_owned(), value)).collect()
    }

    /// Returns the field `bcning` of a station's `router_config`.
    pub(crate) fn bcning(&self) -> Value {
        let class_b = &self.region.class_b;
        let layout = [self.time_offset, self.time_offset + TIME_AND_CRC_LEN, class_b.beacon_len];
        json!({"DR": class_b.data_rate, "layout": layout, "freqs": class_b.beacon_hz})
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn plan(name: &str) -> Option<BeaconPlan> {
        BeaconPlan::of(Region::from_name(name).unwrap())
    }

    /// The sizes are those of LoRaMac-node's `Region*.h`.
    #[test]
    fn layouts_are_those_that_devices_read() {
        let layouts = ["EU868", "US915", "IN865", "CN470"]
            .map(|name| plan(name).unwrap().bcning()["layout"].to_string());
        assert_eq!(layouts, ["[2,8,17]", "[5,11,23]", "[1,7,19]", "[3,9,19]"]);
        assert_eq!(plan("ISM2400"), None);
    }

    #[test]
    fn a_forwarder_of_us915_hops_over_eight_channels() {
        let wanted = json!({"beacon_period": 128, "beacon_freq_hz": 923_300_000,
            "beacon_freq_nb": 8, "beacon_freq_step": 600_000, "beacon_datarate": 12,
            "beacon_bw_hz": 500_000, "beacon_power": 14});
        assert_eq!(Value::Object(plan("US915").unwrap().gateway_conf(Some(14))), wanted);
    }
}
