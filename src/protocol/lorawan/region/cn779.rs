//! Regional parameters of CN779-787. Source: RP002-1.0.3 §2.6.

use super::eu868::{self, sub_band};
use super::rate::first_of;
use super::{ChannelBlock, ClassB, Region};

/// The region CN779.
pub static CN779: Region = Region {
    name: "CN779",
    band_hz: [779_000_000, 787_000_000],
    uplink: &[ChannelBlock {
        first_hz: 779_500_000,
        step_hz: 200_000,
        count: 3,
        min_dr: 0,
        max_dr: 5,
    }],
    first_wide_channel: 3,
    data_rates: first_of(eu868::TABLE.data_rates, 8, None),
    rx1_dr: first_of(eu868::TABLE.rx1_dr, 8, &[]),
    rx2_frequency_hz: 786_000_000,
    rx2_dr: 0,
    max_eirp_dbm: 12,
    tx_power_steps_db: &[0, 2, 4, 6, 8, 10],
    sub_bands: &[sub_band(779_000_000, 787_000_000, 10, 1215, 12)],
    downlink_eirp_dbm: 12,
    class_b: ClassB {
        data_rate: 3,
        beacon_hz: &[785_000_000],
        ping_slot_hz: &[785_000_000],
        beacon_len: 17,
    },
    ..eu868::TABLE
};
