//! Regional parameters of KR920-923. Source: RP002-1.0.4 §2.11.
//!
//! Korea asks for listen before talk instead of a duty cycle. That is a setting of the gateway.

use super::eu868::{self, sub_band};
use super::rate::first_of;
use super::{ChannelBlock, ClassB, Region};

/// The region KR920.
pub static KR920: Region = TABLE;

/// RP001 1.0.2 revision A counts the power down from 20 dBm.
pub(super) static FROM_20_DBM: Region =
    Region { max_eirp_dbm: 20, tx_power_steps_db: &[0, 6, 10, 12, 15, 18, 20], ..TABLE };

const TABLE: Region = Region {
    name: "KR920",
    band_hz: [920_800_000, 923_400_000],
    uplink: &[ChannelBlock {
        first_hz: 922_100_000,
        step_hz: 200_000,
        count: 3,
        min_dr: 0,
        max_dr: 5,
    }],
    first_wide_channel: 3,
    data_rates: first_of(eu868::TABLE.data_rates, 6, None),
    rx1_dr: first_of(eu868::TABLE.rx1_dr, 6, &[]),
    rx2_frequency_hz: 921_900_000,
    rx2_dr: 0,
    max_eirp_dbm: 14,

    sub_bands: &[sub_band(920_800_000, 923_400_000, 1_000, 1615, 16)],
    downlink_eirp_dbm: 16,
    class_b: ClassB {
        data_rate: 3,
        beacon_hz: &[923_100_000],
        ping_slot_hz: &[923_100_000],
        beacon_len: 17,
    },
    ..eu868::TABLE
};
