//! Regional parameters of IN865-867. Source: RP002-1.0.4 §2.12.

use super::eu868::{self, sub_band};
use super::rate::first_of;
use super::{ChannelBlock, ClassB, Region};

/// The region IN865.
pub static IN865: Region = TABLE;

/// Before RP002, RX1 is never faster than DR5.
pub(super) static RP001: Region =
    Region { rx1_dr: without_dr6(super::as923::RX1_DR_RP001, &[]), ..TABLE };

const fn without_dr6<T: Copy>(mut by_dr: [T; 16], none: T) -> [T; 16] {
    by_dr[6] = none;
    by_dr
}

const TABLE: Region = Region {
    name: "IN865",
    band_hz: [865_000_000, 867_000_000],
    uplink: &[
        ChannelBlock { first_hz: 865_062_500, step_hz: 0, count: 1, min_dr: 0, max_dr: 5 },
        ChannelBlock { first_hz: 865_402_500, step_hz: 0, count: 1, min_dr: 0, max_dr: 5 },
        ChannelBlock { first_hz: 865_985_000, step_hz: 0, count: 1, min_dr: 0, max_dr: 5 },
    ],
    first_wide_channel: 3,
    data_rates: without_dr6(first_of(eu868::TABLE.data_rates, 8, None), None),
    rx1_dr: without_dr6(super::as923::RX1_DR, &[]),
    rx2_frequency_hz: 866_550_000,
    rx2_dr: 2,
    max_eirp_dbm: 30,
    tx_power_steps_db: super::us915::ELEVEN_STEPS_DB,
    sub_bands: &[sub_band(865_000_000, 867_000_000, 1_000, 3000, 27)],
    downlink_eirp_dbm: 27,
    class_b: ClassB {
        data_rate: 4,
        beacon_hz: &[866_550_000],
        ping_slot_hz: &[866_550_000],
        beacon_len: 19,
    },
    ..eu868::TABLE
};
