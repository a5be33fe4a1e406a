//! Regional parameters of RU864-870. Source: RP002-1.0.4 §2.13.
//!
//! That text gives 1 % for the default channels. Russia allows 0.1 % from 864 to 865 MHz without
//! listen before talk: GKRCh decision 18-46-03-1, annex 12.

use super::eu868::{self, sub_band};
use super::rate::first_of;
use super::{ChannelBlock, ClassB, Region};
use crate::DutyCycle;

/// The region RU864.
pub static RU864: Region = Region {
    name: "RU864",
    band_hz: [864_000_000, 870_000_000],
    uplink: &[ChannelBlock {
        first_hz: 868_900_000,
        step_hz: 200_000,
        count: 2,
        min_dr: 0,
        max_dr: 5,
    }],
    first_wide_channel: 2,
    data_rates: first_of(eu868::TABLE.data_rates, 8, None),
    rx1_dr: first_of(eu868::TABLE.rx1_dr, 8, &[]),
    rx2_frequency_hz: 869_100_000,
    rx2_dr: 0,
    max_eirp_dbm: 16,

    sub_bands: &[sub_band(864_000_000, 870_000_000, 10, 2215, 16)],
    stricter_duty_cycles: &[DutyCycle { from_hz: 864_000_000, to_hz: 865_000_000, permille: 1 }],
    downlink_eirp_dbm: 16,
    class_b: ClassB {
        data_rate: 3,
        beacon_hz: &[869_100_000],
        ping_slot_hz: &[868_900_000],
        beacon_len: 17,
    },
    ..eu868::TABLE
};
