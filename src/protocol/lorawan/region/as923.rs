//! Regional parameters of the four groups of AS923. Source: RP002-1.0.4 §2.10.
//!
//! The countries of a group allow different parts of its band. A channel plan picks the channels.

use super::eu868::{self, sub_band};
use super::rate::{by_dr, dwell, fsk50, lora};
use super::{ChannelBlock, ClassB, DataRate, Region};

/// Group 1 of AS923, with default channels at 923.2 and 923.4 MHz.
pub static AS923: Region = TABLE;

/// Group 2 of AS923, 1.8 MHz below the first.
pub static AS923_2: Region = Region {
    name: "AS923_2",
    band_hz: [920_000_000, 923_000_000],
    uplink: &[default_channels(921_400_000)],
    rx2_frequency_hz: 921_400_000,
    sub_bands: &[sub_band(920_000_000, 923_000_000, 10, 1600, 16)],
    class_b: class_b(&[921_600_000]),
    ..TABLE
};

/// Group 3 of AS923, 6.6 MHz below the first.
pub static AS923_3: Region = Region {
    name: "AS923_3",
    band_hz: [915_000_000, 921_000_000],
    uplink: &[default_channels(916_600_000)],
    rx2_frequency_hz: 916_600_000,
    sub_bands: &[sub_band(915_000_000, 921_000_000, 10, 1600, 16)],
    class_b: class_b(&[916_800_000]),
    ..TABLE
};

/// Group 4 of AS923, 5.9 MHz below the first.
pub static AS923_4: Region = Region {
    name: "AS923_4",
    band_hz: [917_000_000, 920_000_000],
    uplink: &[default_channels(917_300_000)],
    rx2_frequency_hz: 917_300_000,
    sub_bands: &[sub_band(917_000_000, 920_000_000, 10, 1600, 16)],
    class_b: class_b(&[917_500_000]),
    ..TABLE
};

/// Before RP002 1.0.1, DR2 carries a MACPayload of 59 bytes.
pub(super) static RP002_1_0_0: Region = Region { data_rates: data_rates(59), ..TABLE };

/// Before RP002, RX1 is also never faster than DR5.
pub(super) static RP001: Region = RP001_TABLE;

/// RP001 1.0.2 revision A also counts six power steps down from 14 dBm.
pub(super) static FROM_14_DBM: Region =
    Region { max_eirp_dbm: 14, tx_power_steps_db: &[0, 2, 4, 6, 8, 10], ..RP001_TABLE };

const RP001_TABLE: Region = Region {
    data_rates: data_rates(59),
    rx1_dr: RX1_DR_RP001,
    rx1_dr_dwell: Some(by_dr(
        &[
            &[2, 2, 2, 2, 2, 2, 2, 2],
            &[2, 2, 2, 2, 2, 2, 2, 3],
            &[2, 2, 2, 2, 2, 2, 3, 4],
            &[3, 2, 2, 2, 2, 2, 4, 5],
            &[4, 3, 2, 2, 2, 2, 5, 5],
            &[5, 4, 3, 2, 2, 2, 5, 5],
            &[5, 5, 4, 3, 2, 2, 5, 5],
            &[5, 5, 5, 4, 3, 2, 5, 5],
        ],
        &[],
    )),
    ..TABLE
};

/// The offsets 6 and 7 make RX1 faster than the uplink, by one and two data rates.
pub(super) const RX1_DR: [&[u8]; 16] = by_dr(
    &[
        &[0, 0, 0, 0, 0, 0, 1, 2],
        &[1, 0, 0, 0, 0, 0, 2, 3],
        &[2, 1, 0, 0, 0, 0, 3, 4],
        &[3, 2, 1, 0, 0, 0, 4, 5],
        &[4, 3, 2, 1, 0, 0, 5, 6],
        &[5, 4, 3, 2, 1, 0, 6, 7],
        &[6, 5, 4, 3, 2, 1, 7, 7],
        &[7, 6, 5, 4, 3, 2, 7, 7],
    ],
    &[],
);

pub(super) const RX1_DR_RP001: [&[u8]; 16] = by_dr(
    &[
        &[0, 0, 0, 0, 0, 0, 1, 2],
        &[1, 0, 0, 0, 0, 0, 2, 3],
        &[2, 1, 0, 0, 0, 0, 3, 4],
        &[3, 2, 1, 0, 0, 0, 4, 5],
        &[4, 3, 2, 1, 0, 0, 5, 5],
        &[5, 4, 3, 2, 1, 0, 5, 5],
        &[5, 5, 4, 3, 2, 1, 5, 5],
        &[5, 5, 5, 4, 3, 2, 5, 5],
    ],
    &[],
);

const TABLE: Region = Region {
    name: "AS923",
    band_hz: [915_000_000, 928_000_000],
    uplink: &[default_channels(923_200_000)],
    first_wide_channel: 2,
    data_rates: data_rates(123),
    join_data_rates: &[2, 3, 4, 5],
    rx1_dr: RX1_DR,
    rx1_dr_dwell: Some(by_dr(
        &[
            &[2, 2, 2, 2, 2, 2, 2, 2],
            &[2, 2, 2, 2, 2, 2, 2, 3],
            &[2, 2, 2, 2, 2, 2, 3, 4],
            &[3, 2, 2, 2, 2, 2, 4, 5],
            &[4, 3, 2, 2, 2, 2, 5, 6],
            &[5, 4, 3, 2, 2, 2, 6, 7],
            &[6, 5, 4, 3, 2, 2, 7, 7],
            &[7, 6, 5, 4, 3, 2, 7, 7],
        ],
        &[],
    )),
    rx2_frequency_hz: 923_200_000,
    rx2_dr: 2,
    tx_param_setup: true,
    sub_bands: &[sub_band(915_000_000, 928_000_000, 10, 1600, 16)],
    class_b: class_b(&[923_400_000]),
    ..eu868::TABLE
};

const fn default_channels(first_hz: u32) -> ChannelBlock {
    ChannelBlock { first_hz, step_hz: 200_000, count: 2, min_dr: 0, max_dr: 5 }
}

const fn class_b(hz: &'static [u32]) -> ClassB {
    ClassB { data_rate: 3, beacon_hz: hz, ping_slot_hz: hz, beacon_len: 17 }
}

const fn data_rates(dr2_max: u8) -> [Option<DataRate>; 16] {
    by_dr(
        &[
            dwell(lora(12, 125, 59), 0),
            dwell(lora(11, 125, 59), 0),
            dwell(lora(10, 125, dr2_max), 19),
            dwell(lora(9, 125, 123), 61),
            dwell(lora(8, 125, 250), 133),
            lora(7, 125, 250),
            lora(7, 250, 250),
            fsk50(250),
        ],
        None,
    )
}
