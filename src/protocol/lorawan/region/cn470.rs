//! Regional parameters of CN470-510, in the plan of 96 uplink channels that ChirpStack serves.
//! Source: RP001 1.0.3 revision A §2.7. The 20 and 26 MHz plans of RP002 are not here.

use super::eu868::{self, sub_band};
use super::rate::first_of;
use super::{CfListKind, ChMaskCntl, ChannelBlock, ClassB, Region, Rx1Frequency};

/// The region from 470 to 510 MHz, with 96 uplink and 48 downlink channels.
pub static CN470: Region = TABLE;

/// Up to RP001 1.0.2 revision A, the power counts down from 17 dBm.
pub(super) static FROM_17_DBM: Region =
    Region { max_eirp_dbm: 17, tx_power_steps_db: &[0, 1, 3, 5, 7, 10, 12, 15], ..TABLE };

const BEACON_HZ: [u32; 8] = [
    508_300_000,
    508_500_000,
    508_700_000,
    508_900_000,
    509_100_000,
    509_300_000,
    509_500_000,
    509_700_000,
];

const TABLE: Region = Region {
    name: "CN470",
    band_hz: [470_000_000, 510_000_000],
    uplink: &[ChannelBlock {
        first_hz: 470_300_000,
        step_hz: 200_000,
        count: 96,
        min_dr: 0,
        max_dr: 5,
    }],
    downlink: &[ChannelBlock {
        first_hz: 500_300_000,
        step_hz: 200_000,
        count: 48,
        min_dr: 0,
        max_dr: 5,
    }],
    first_wide_channel: 96,
    ch_mask_cntl: [
        ChMaskCntl::Channels { first: 0 },
        ChMaskCntl::Channels { first: 16 },
        ChMaskCntl::Channels { first: 32 },
        ChMaskCntl::Channels { first: 48 },
        ChMaskCntl::Channels { first: 64 },
        ChMaskCntl::Channels { first: 80 },
        ChMaskCntl::AllOn,
        ChMaskCntl::Reserved,
    ],
    cf_list: CfListKind::ChannelMasks,
    data_rates: first_of(eu868::TABLE.data_rates, 6, None),
    rx1_dr: first_of(eu868::TABLE.rx1_dr, 6, &[]),
    rx1_frequency: Rx1Frequency::DownlinkChannel,
    rx2_frequency_hz: 505_300_000,
    max_eirp_dbm: 19,
    sub_bands: &[sub_band(470_000_000, 510_000_000, 1_000, 1915, 19)],
    downlink_eirp_dbm: 19,
    class_b: ClassB {
        data_rate: 2,
        beacon_hz: &BEACON_HZ,
        ping_slot_hz: &BEACON_HZ,
        beacon_len: 19,
    },
    ..eu868::TABLE
};
