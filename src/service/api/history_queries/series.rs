//! Which lines the graphs of devices, gateways, nodes and tenants have, and their values.

use std::collections::BTreeMap;

use clock::WallTime;
use eventual_store::Counts;
use history::Owner;
use history::field::{self, Histogram, Mean};

use super::measurements;
use crate::wire::GraphSeries;

/// Maximum number of series of one histogram. The rarest keys beyond it are summed as [`OTHER`].
/// The largest regional plan has 96 uplink channels.
const KEYS_MAX: usize = 128;
const OTHER: &str = "other";
/// The names of `store::LogCode`, in the order of its numbers.
const LOG_CODES: [&str; 12] = [
    "UNKNOWN",
    "DOWNLINK_PAYLOAD_SIZE",
    "UPLINK_CODEC",
    "DOWNLINK_CODEC",
    "OTAA",
    "UPLINK_F_CNT_RESET",
    "UPLINK_MIC",
    "UPLINK_F_CNT_RETRANSMISSION",
    "DOWNLINK_GATEWAY",
    "RELAY_NEW_END_DEVICE",
    "F_CNT_DOWN",
    "EXPIRED",
];

/// How the series of one name follow from the stored sums.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Line {
    /// A number of things.
    Count(&'static str, u32),
    /// The frame counters that were skipped, and have not come later.
    Lost,
    /// A sum with its unit, and by what the stored number is divided.
    Sum(&'static str, u32, &'static str, f64),
    /// A mean with its unit, and by what the stored number is divided.
    Mean(&'static str, Mean, &'static str, f64),
    /// A count for each key that occurs, with the function that names a key.
    ByKey(&'static str, Histogram, fn(u32) -> String),
    /// A mean, a sum and a rate for each number that the payload codec has decoded.
    Measurements,
}

const UPLINKS: Line = Line::Count("uplinks", field::UPLINKS);
const JOINS: Line = Line::Count("joins", field::JOINS);
const DOWNLINKS: Line = Line::Count("downlinks", field::DOWNLINKS);
const FAILED_DOWNLINKS: Line = Line::Count("failedDownlinks", field::FAILED_DOWNLINKS);
const REPEATED: Line = Line::Count("repeated", field::REPEATED);
const REFUSED: Line = Line::Count("refused", field::REFUSED);
const RSSI: Line = Line::Mean("rssi", field::RSSI_DBM, "dBm", 1.0);
const SNR: Line = Line::Mean("snr", field::SNR_DDB, "dB", 10.0);
const BY_DR: Line = Line::ByKey("uplinksByDr", field::UPLINKS_BY_DR, |dr| dr.to_string());
const BY_FREQUENCY: Line = Line::ByKey("uplinksByFrequency", field::UPLINKS_BY_100_HZ, hertz);

const TRAFFIC: &[Line] = &[
    UPLINKS,
    JOINS,
    DOWNLINKS,
    FAILED_DOWNLINKS,
    REPEATED,
    REFUSED,
    Line::Count("unknown", field::UNKNOWN),
];
const DEVICE: &[Line] = &[
    UPLINKS,
    Line::Lost,
    JOINS,
    DOWNLINKS,
    FAILED_DOWNLINKS,
    REPEATED,
    REFUSED,
    RSSI,
    SNR,
    Line::Mean("battery", field::BATTERY, "%", 2.54),
    BY_DR,
    BY_FREQUENCY,
    Line::ByKey("errors", field::ERRORS, log_code),
    Line::Measurements,
];
const GATEWAY: &[Line] = &[
    Line::Count("received", field::RECEIVED),
    UPLINKS,
    JOINS,
    DOWNLINKS,
    FAILED_DOWNLINKS,
    Line::Count("messages", field::MESSAGES),
    RSSI,
    SNR,
    Line::Sum("receivedAirtime", field::RECEIVED_AIRTIME_US, "s", 1e6),
    Line::Sum("sentAirtime", field::SENT_AIRTIME_US, "s", 1e6),
    Line::Mean("roundTrip", field::ROUND_TRIP_US, "ms", 1e3),
    BY_DR,
    BY_FREQUENCY,
    Line::ByKey("downlinksByDr", field::DOWNLINKS_BY_DR, |dr| dr.to_string()),
    Line::ByKey("downlinksByFrequency", field::DOWNLINKS_BY_100_HZ, hertz),
];
/// In microseconds.
pub(crate) const SENT_AIRTIME_BY_FREQUENCY: &[Line] =
    &[Line::ByKey("sentAirtimeByFrequency", field::SENT_AIRTIME_US_BY_100_HZ, hertz)];
const NODE: &[Line] = &[
    Line::Mean("load", field::LOAD_PERMILLE, "%", 10.0),
    Line::Mean("memory", field::MEMORY_KIB, "MiB", 1_024.0),
    Line::Mean("diskFree", field::DISK_FREE_MIB, "MiB", 1.0),
    Line::Count("requests", field::REQUESTS),
    Line::Count("failedRequests", field::FAILED_REQUESTS),
    Line::Count("received", field::RECEIVED),
    UPLINKS,
    DOWNLINKS,
];

pub(super) const fn lines(owner: Owner) -> &'static [Line] {
    match owner {
        Owner::Device(..) => DEVICE,
        Owner::Gateway(..) | Owner::UnknownGateway(_) => GATEWAY,
        Owner::Node(_) => NODE,
        Owner::Tenant(_) | Owner::Network => TRAFFIC,
    }
}

impl Line {
    pub(super) fn series(self, points: &[(WallTime, Counts)]) -> Vec<GraphSeries> {
        let one = |name: &str, unit: &str, value: &dyn Fn(&Counts) -> Option<f64>| {
            let values = points.iter().map(|(_, counts)| value(counts).map(rounded)).collect();
            vec![GraphSeries { name: name.into(), key: String::new(), unit: unit.into(), values }]
        };
        match self {
            Self::Count(name, at) => one(name, "", &|counts| Some(counts.get(at) as f64)),
            Self::Lost => {
                let (name, values) = ("lost".to_owned(), lost(points));
                vec![GraphSeries { name, key: String::new(), unit: String::new(), values }]
            }
            Self::Sum(name, at, unit, per) => {
                one(name, unit, &|counts| Some(counts.get(at) as f64 / per))
            }
            Self::Mean(name, mean, unit, per) => {
                one(name, unit, &|counts| mean.of(counts).map(|value| value / per))
            }
            Self::ByKey(name, histogram, label) => by_key(name, histogram, label, points),
            Self::Measurements => measurements::series(points),
        }
    }
}

/// A loss counts with the frame behind the gap, and a late frame takes it back at its own time.
/// That time is earlier, unless only the time of its arrival is known.
fn lost(points: &[(WallTime, Counts)]) -> Vec<Option<f64>> {
    let mut values: Vec<_> = points.iter().map(|(_, counts)| counts.get(field::LOST)).collect();
    let mut taken_back = 0;
    for at in (0..values.len()).chain((0..values.len()).rev()) {
        let sum = values[at] + taken_back;
        (values[at], taken_back) = (sum.max(0), sum.min(0));
    }
    values.into_iter().map(|value| Some(value as f64)).collect()
}

fn by_key(
    name: &str,
    histogram: Histogram,
    label: fn(u32) -> String,
    points: &[(WallTime, Counts)],
) -> Vec<GraphSeries> {
    let mut totals = BTreeMap::<u32, i64>::new();
    for (key, count) in points.iter().flat_map(|(_, counts)| histogram.of(counts)) {
        *totals.entry(key).or_default() += count;
    }
    let mut shown: Vec<u32> = totals.keys().copied().filter(|key| label(*key) != OTHER).collect();
    shown.sort_by_key(|key| core::cmp::Reverse(totals[key]));
    shown.truncate(KEYS_MAX);
    shown.sort_unstable();
    let other = (shown.len() < totals.len()).then(|| OTHER.to_owned());
    let keys: Vec<_> = shown.iter().copied().map(label).chain(other).collect();
    let mut values = vec![vec![0.0; points.len()]; keys.len()];
    for (period, (_, counts)) in points.iter().enumerate() {
        for (key, count) in histogram.of(counts) {
            values[shown.binary_search(&key).unwrap_or(shown.len())][period] += count as f64;
        }
    }
    let series = |(key, values): (String, Vec<f64>)| GraphSeries {
        name: name.to_owned(),
        key,
        unit: String::new(),
        values: values.into_iter().map(Some).collect(),
    };
    keys.into_iter().zip(values).map(series).collect()
}

fn rounded(value: f64) -> f64 {
    (value * 1_000.0).round() / 1_000.0
}

/// The history counts the frequencies for which a sum has no room under 0.
fn hertz(in_100_hz: u32) -> String {
    if in_100_hz == 0 { OTHER.to_owned() } else { (u64::from(in_100_hz) * 100).to_string() }
}

fn log_code(code: u32) -> String {
    let name = usize::try_from(code).ok().and_then(|code| LOG_CODES.get(code));
    name.map_or_else(|| code.to_string(), |name| (*name).to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_rarest_frequencies_are_summed_as_other() {
        let mut counts = Counts::default();
        for key in (0..200).chain(72..200) {
            field::UPLINKS_BY_100_HZ.add(&mut counts, key);
        }
        let series = BY_FREQUENCY.series(&[(WallTime::UNIX_EPOCH, counts)]);
        let line = |at: usize| (series[at].key.as_str(), series[at].values[0]);
        assert_eq!(series.len(), KEYS_MAX + 1);
        assert_eq!([line(0), line(KEYS_MAX)], [("7200", Some(2.0)), (OTHER, Some(72.0))]);
    }

    #[test]
    fn a_late_frame_takes_its_loss_back_from_another_period() {
        let shown = |stored: [i64; 3]| {
            let point = |count| (WallTime::UNIX_EPOCH, Counts::from_iter([(field::LOST, count)]));
            lost(&stored.map(point)).into_iter().flatten().collect::<Vec<_>>()
        };
        assert_eq!(shown([-5, 6, 2]), [0.0, 1.0, 2.0]);
        assert_eq!(shown([2, 3, -4]), [1.0, 0.0, 0.0]);
    }

    #[test]
    fn a_period_without_frames_has_counts_but_no_means() {
        let points = [(WallTime::UNIX_EPOCH, Counts::from_iter([(field::LOST, -1)]))];
        let series: Vec<_> = DEVICE.iter().flat_map(|line| line.series(&points)).collect();
        let value = |name| series.iter().find(|one| one.name == name).unwrap().values[0];
        assert_eq!([value("uplinks"), value("lost"), value("rssi")], [Some(0.0), Some(0.0), None]);
    }
}
