//! Regional parameters of the 2.4 GHz band. Source: Semtech, "Physical Layer Proposal 2.4GHz".

use super::eu868::{self, sub_band};
use super::rate::{by_dr, first_of, lora_2400};
use super::{ChannelBlock, ClassB, Region};

/// The region ISM2400.
pub static ISM2400: Region = Region {
    name: "ISM2400",
    band_hz: [2_400_000_000, 2_500_000_000],
    uplink: &[
        ChannelBlock { first_hz: 2_403_000_000, step_hz: 0, count: 1, min_dr: 0, max_dr: 7 },
        ChannelBlock { first_hz: 2_425_000_000, step_hz: 0, count: 1, min_dr: 0, max_dr: 7 },
        ChannelBlock { first_hz: 2_479_000_000, step_hz: 0, count: 1, min_dr: 0, max_dr: 7 },
    ],
    first_wide_channel: 3,
    data_rates: by_dr(
        &[
            lora_2400(12, 59),
            lora_2400(11, 123),
            lora_2400(10, 248),
            lora_2400(9, 248),
            lora_2400(8, 248),
            lora_2400(7, 248),
            lora_2400(6, 248),
            lora_2400(5, 248),
        ],
        None,
    ),
    join_data_rates: &[0, 1, 2, 3, 4, 5, 6, 7],
    adr_max_dr: 7,
    rx1_dr: first_of(eu868::TABLE.rx1_dr, 8, &[]),
    rx2_frequency_hz: 2_423_000_000,
    rx2_dr: 0,
    max_eirp_dbm: 10,

    sub_bands: &[sub_band(2_400_000_000, 2_500_000_000, 1_000, 1015, 10)],
    downlink_eirp_dbm: 10,
    class_b: ClassB {
        data_rate: 3,
        beacon_hz: &[2_424_000_000],
        ping_slot_hz: &[2_424_000_000],
        beacon_len: 23,
    },
    ..eu868::TABLE
};
