//! Regional parameters of AU915-928. Source: RP002-1.0.4 §2.8. The downlink side is that of US915.

use super::eu868::sub_band;
use super::rate::{by_dr, down, dwell, first_of, lora, lr_fhss, up};
use super::us915::{self, ELEVEN_STEPS_DB};
use super::{ChannelBlock, Region};
use crate::LrFhssCodeRate::OneThird;

/// The region from 915 to 928 MHz, with 64 narrow and 8 wide uplink channels.
pub static AU915: Region = TABLE;

/// RP001 1.0.2 revision B and 1.1 revision A have no dwell time, and eleven power steps.
pub(super) static NO_DWELL_TIME: Region =
    Region { tx_param_setup: false, tx_power_steps_db: ELEVEN_STEPS_DB, ..TABLE };

/// Up to RP001 1.0.2 revision A, the data rates also begin at SF10, as in US915.
pub(super) static FROM_SF10: Region = Region {
    uplink: &uplink(3, 4),
    data_rates: by_dr(
        &[
            up(lora(10, 125, 59)),
            up(lora(9, 125, 123)),
            up(lora(8, 125, 250)),
            up(lora(7, 125, 250)),
            up(lora(8, 500, 250)),
            None,
            None,
            None,
            down(lora(12, 500, 61)),
            down(lora(11, 500, 137)),
            down(lora(10, 500, 250)),
            down(lora(9, 500, 250)),
            down(lora(8, 500, 250)),
            down(lora(7, 500, 250)),
        ],
        None,
    ),
    join_data_rates: &[0, 4],
    adr_max_dr: 3,
    rx1_dr: first_of(us915::TABLE.rx1_dr, 5, &[]),
    tx_param_setup: false,
    tx_power_steps_db: ELEVEN_STEPS_DB,
    ..TABLE
};

const TABLE: Region = Region {
    name: "AU915",
    band_hz: [915_000_000, 928_000_000],
    uplink: &uplink(5, 7),
    data_rates: by_dr(
        &[
            up(dwell(lora(12, 125, 59), 0)),
            up(dwell(lora(11, 125, 59), 0)),
            up(dwell(lora(10, 125, 59), 19)),
            up(dwell(lora(9, 125, 123), 61)),
            up(dwell(lora(8, 125, 250), 133)),
            up(lora(7, 125, 250)),
            up(lora(8, 500, 250)),
            lr_fhss(1523, OneThird, 58),
            down(lora(12, 500, 61)),
            down(lora(11, 500, 137)),
            down(lora(10, 500, 250)),
            down(lora(9, 500, 250)),
            down(lora(8, 500, 250)),
            down(lora(7, 500, 250)),
        ],
        None,
    ),
    join_data_rates: &[2, 6],
    adr_max_dr: 5,
    rx1_dr: by_dr(
        &[
            &[8, 8, 8, 8, 8, 8],
            &[9, 8, 8, 8, 8, 8],
            &[10, 9, 8, 8, 8, 8],
            &[11, 10, 9, 8, 8, 8],
            &[12, 11, 10, 9, 8, 8],
            &[13, 12, 11, 10, 9, 8],
            &[13, 13, 12, 11, 10, 9],
            &[9, 8, 8, 8, 8, 8],
        ],
        &[],
    ),
    tx_param_setup: true,
    sub_bands: &[sub_band(915_000_000, 928_000_000, 1_000, 3000, 27)],
    downlink_eirp_dbm: 27,
    ..us915::TABLE
};

/// The narrow channels up to the data rate `narrow_dr`, and the wide ones from there to `max_dr`.
const fn uplink(narrow_dr: u8, max_dr: u8) -> [ChannelBlock; 2] {
    let min_dr = narrow_dr + 1;
    [
        ChannelBlock {
            first_hz: 915_200_000,
            step_hz: 200_000,
            count: 64,
            min_dr: 0,
            max_dr: narrow_dr,
        },
        ChannelBlock { first_hz: 915_900_000, step_hz: 1_600_000, count: 8, min_dr, max_dr },
    ]
}
