//! The fields of [`Counts`]. Their numbers are stored, and never used for anything else.
//!
//! A mean is kept as two fields, the sum and the number of values, because means cannot be added.

use eventual_store::Counts;

/// Accepted uplinks. For a gateway: those of them that it has heard.
pub const UPLINKS: u32 = 0;
/// Frame counters that a device has skipped. A late frame takes one back, maybe in another period.
pub const LOST: u32 = 1;
/// Signal strength in dBm; for a device, at its best gateway.
pub const RSSI_DBM: Mean = Mean(2);
/// Signal-to-noise ratio in tenths of a decibel; for a device, at its best gateway.
pub const SNR_DDB: Mean = Mean(4);
/// Battery level from 1 to 254.
pub const BATTERY: Mean = Mean(6);
/// Accepted join-requests.
pub const JOINS: u32 = 8;
/// Frames that came again.
pub const REPEATED: u32 = 9;
/// Frames that were refused.
pub const REFUSED: u32 = 10;
/// Frames of unknown devices or gateways.
pub const UNKNOWN: u32 = 11;
/// Downlinks that a gateway has accepted.
pub const DOWNLINKS: u32 = 12;
/// Downlinks that no gateway has accepted.
pub const FAILED_DOWNLINKS: u32 = 13;
/// All frames that a gateway has forwarded, also those of other networks.
pub const RECEIVED: u32 = 14;
/// Air time of the frames that a gateway has forwarded, or of a tenant's, in microseconds.
pub const RECEIVED_AIRTIME_US: u32 = 15;
/// Air time of the downlinks of a gateway or a tenant, in microseconds.
pub const SENT_AIRTIME_US: u32 = 16;
/// Round trip to a gateway, in microseconds.
pub const ROUND_TRIP_US: Mean = Mean(17);
/// Messages of any kind from a gateway. The last period that has some is when it was last seen.
pub const MESSAGES: u32 = 19;
/// Share of the time in which a node's loop works, in thousandths.
pub const LOAD_PERMILLE: Mean = Mean(20);
/// A node's memory in use, in KiB.
pub const MEMORY_KIB: Mean = Mean(22);
/// Free room on a node's disk, in MiB.
pub const DISK_FREE_MIB: Mean = Mean(24);
/// Calls of a node's API.
pub const REQUESTS: u32 = 26;
/// Those of them that have failed.
pub const FAILED_REQUESTS: u32 = 27;
/// Downlinks of any class that were sent to single devices of a tenant.
pub const TRANSMITTED: u32 = 28;
/// `log` events of a device, by their code.
pub const ERRORS: Histogram = Histogram { first: 64, keys: 64 };
/// Uplinks by data rate.
pub const UPLINKS_BY_DR: Histogram = Histogram { first: 32, keys: 16 };
/// Downlinks by data rate.
pub const DOWNLINKS_BY_DR: Histogram = Histogram { first: 48, keys: 16 };
/// Uplinks by frequency in units of 100 Hz.
pub const UPLINKS_BY_100_HZ: Histogram = Histogram { first: 1 << 10, keys: 1 << 26 };
/// Downlinks by frequency in units of 100 Hz.
pub const DOWNLINKS_BY_100_HZ: Histogram = Histogram { first: 1 << 27, keys: 1 << 26 };
/// The air time of downlinks in microseconds, by frequency in units of 100 Hz.
pub const SENT_AIRTIME_US_BY_100_HZ: Histogram = Histogram { first: 3 << 26, keys: 1 << 26 };

/// Maximum number of frequencies in one sum, so that it fits a row. No region has as many.
const FREQUENCIES_MAX: usize = 256;

/// The two fields of a mean.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Mean(u32);

impl Mean {
    /// Adds a value, if there is one.
    pub fn add(self, counts: &mut Counts, value: Option<impl Into<i64>>) {
        if let Some(value) = value {
            counts.add(self.0, value.into());
            counts.add(self.0 + 1, 1);
        }
    }

    /// Returns the mean, if there were values.
    pub fn of(self, counts: &Counts) -> Option<f64> {
        let values = counts.get(self.0 + 1);
        (values > 0).then(|| counts.get(self.0) as f64 / values as f64)
    }
}

/// A field for each of many keys.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Histogram {
    first: u32,
    keys: u32,
}

impl Histogram {
    /// Counts one for `key`. A key that is too high counts as the highest.
    pub fn add(self, counts: &mut Counts, key: u32) {
        self.add_amount(counts, key, 1);
    }

    /// Like [`Self::add`], with another amount than one.
    pub fn add_amount(self, counts: &mut Counts, key: u32, amount: i64) {
        counts.add(self.first + key.min(self.keys - 1), amount);
    }

    /// Returns the keys that were counted, and how often.
    pub fn of(self, counts: &Counts) -> impl Iterator<Item = (u32, i64)> {
        let keyed =
            counts.fields().filter_map(move |(at, n)| Some((at.checked_sub(self.first)?, n)));
        keyed.filter(move |(key, _)| *key < self.keys)
    }
}

/// Adds `more` to `sum`. Frequencies beyond the bound are counted under the frequency 0.
pub(crate) fn add_bounded(sum: &mut Counts, more: &Counts) {
    for (field, amount) in more.fields() {
        let is_new = || sum.fields().len() >= FREQUENCIES_MAX && sum.get(field) == 0;
        let by_frequency = [SENT_AIRTIME_US_BY_100_HZ, DOWNLINKS_BY_100_HZ, UPLINKS_BY_100_HZ];
        let mut firsts = by_frequency.into_iter().map(|histogram| histogram.first);
        let other = firsts.find(|first| field >= *first && is_new());
        sum.add(other.unwrap_or(field), amount);
    }
    sum.add_names(more);
}
