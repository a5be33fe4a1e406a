//! The latest decoded value of each key of a device, and since when it is out of range.
//!
//! Devices send different keys in different uplinks, so an uplink replaces only the keys it has.

use core::cmp::Reverse;

use clock::WallTime;
use minicbor::{Decode, Encode};

use super::excursion::{Excursion, Sample};
use super::{Number, Threshold};
use crate::redecode::Correction;

/// Maximum number of values of one device.
pub const VALUES_MAX: usize = 64;

/// One value of a decoded object.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct LatestValue {
    /// Its path in the object, like `soil_0_celsius`.
    #[n(0)]
    pub key: String,
    /// Its number; `None` for a text that is none.
    #[n(1)]
    pub number: Option<Number>,
    /// When its uplink was received.
    #[n(2)]
    pub at: WallTime,
    /// The FPort of that uplink.
    #[n(3)]
    pub f_port: u8,
    /// What the codec has written, unless that was a JSON number.
    #[n(4)]
    pub text: Option<String>,
}

impl core::fmt::Display for LatestValue {
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        match (&self.text, self.number) {
            (Some(text), _) => f.write_str(text),
            (None, Some(number)) => number.fmt(f),
            (None, None) => Ok(()),
        }
    }
}

/// When a value last left the range of a threshold, or came back into it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Crossing {
    /// Whether it is out of range now.
    #[n(0)]
    pub is_out: bool,
    /// The time of the first uplink on this side.
    #[n(1)]
    pub since: WallTime,
}

/// What a decoded uplink brings.
#[derive(Debug)]
pub(crate) struct Reading {
    pub(crate) values: Vec<(String, codec::Scalar)>,
    pub(crate) at: WallTime,
    pub(crate) f_port: u8,
    /// Only a late uplink is compared by its time, so a clock that was ahead blocks nothing.
    pub(crate) is_late: bool,
    /// When the codec of the device's profile has last changed.
    pub(crate) codec_at: WallTime,
}

/// The latest values of a device.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct LatestValues {
    /// In the order of their keys.
    #[n(0)]
    values: Vec<LatestValue>,
    /// Only for the thresholds whose value has been out of range.
    #[n(1)]
    crossings: Vec<(Threshold, Crossing)>,
    /// How many values the last uplink had no room for.
    #[n(2)]
    omitted: u32,
    /// The last one of each threshold.
    #[n(3)]
    #[cbor(with = "mac::cbor_default", has_nil)]
    excursions: Vec<(Threshold, Excursion)>,
    /// When the device has last got a profile with another codec.
    #[n(4)]
    #[cbor(with = "mac::cbor_default", has_nil)]
    other_codec_at: WallTime,
}

impl LatestValues {
    /// Returns the values in the order of their keys.
    pub fn all(&self) -> &[LatestValue] {
        &self.values
    }

    /// Finds a value.
    pub fn get(&self, key: &str) -> Option<&LatestValue> {
        self.values.get(self.values.binary_search_by(|one| one.key.as_str().cmp(key)).ok()?)
    }

    /// Returns how many values were beyond [`VALUES_MAX`] at the last uplink.
    pub const fn omitted(&self) -> u32 {
        self.omitted
    }

    /// Returns `None` if the value is not known to have left the range. A threshold that is newer
    /// than the value counts from the value's uplink.
    pub fn crossing(&self, threshold: &Threshold) -> Option<Crossing> {
        let noted = self.crossings.iter().find(|(of, _)| of.has_range_of(threshold));
        noted.map(|(_, crossing)| *crossing).or_else(|| self.side(threshold).filter(|it| it.is_out))
    }

    /// Returns the last time in which a value was out of a threshold's range.
    pub fn excursion(&self, threshold: &Threshold) -> Option<Excursion> {
        self.excursions.iter().find(|(of, _)| of.has_range_of(threshold)).map(|(_, one)| *one)
    }

    /// Call this before [`Self::take`].
    ///
    /// * `gap`: see [`crate::EventHistory::gap`].
    pub(crate) fn follow_excursions(
        &mut self,
        (reading, gap): (&Reading, Option<u64>),
        thresholds: &[&Threshold],
        now: WallTime,
    ) {
        let sample = |key: &str| {
            let (_, scalar) = reading.values.iter().find(|(of, _)| of == key)?;
            let (number, latest_at) = (Number::new(scalar.number?), self.get(key).map(|it| it.at));
            Some(Sample { number, at: reading.at, is_late: reading.is_late, gap, latest_at })
        };
        let after = |threshold: &&Threshold| {
            let known = self.excursion(threshold);
            let followed = |sample| Excursion::follow(known, sample, threshold, now);
            let excursion = sample(&threshold.key).map_or(known, followed)?;
            Some(((*threshold).clone(), excursion))
        };
        self.excursions = thresholds.iter().filter_map(after).collect();
    }

    fn side(&self, threshold: &Threshold) -> Option<Crossing> {
        let value = self.get(&threshold.key)?;
        Some(Crossing { is_out: threshold.passed_by(value.number?).is_some(), since: value.at })
    }

    /// * `is_named`: whether the profile has a measurement for a key. Those keys and the keys of
    ///   thresholds are the last to make room.
    pub(crate) fn take(
        &mut self,
        reading: Reading,
        thresholds: &[&Threshold],
        is_named: impl Fn(&str) -> bool,
    ) {
        let before: Vec<_> = thresholds.iter().map(|one| self.crossing(one)).collect();
        self.merge(reading);
        let omitted = self.values.len().saturating_sub(VALUES_MAX);
        self.omitted = u32::try_from(omitted).unwrap_or(u32::MAX);
        if omitted > 0 {
            self.values.sort_by_cached_key(|one| {
                let is_watched = thresholds.iter().any(|threshold| threshold.key == one.key);
                Reverse((is_watched, is_named(&one.key), one.at))
            });
            self.values.truncate(VALUES_MAX);
            self.values.sort_by(|a, b| a.key.cmp(&b.key));
        }
        self.values.shrink_to_fit();
        let after = |(threshold, before): (&&Threshold, Option<Crossing>)| {
            self.get(&threshold.key)?;
            // A number that has turned into text leaves the side as it was.
            let was_out = before.is_some_and(|before| before.is_out);
            let crossed = self.side(threshold).filter(|side| side.is_out != was_out);
            Some(((*threshold).clone(), crossed.or(before)?))
        };
        self.crossings = thresholds.iter().zip(before).filter_map(after).collect();
    }

    pub(crate) const fn note_other_codec(&mut self, now: WallTime) {
        self.other_codec_at = now;
    }

    /// Removes the values that an uplink has brought, and returns its exact time.
    pub(crate) fn take_back(&mut self, uplink: &Correction) -> Option<WallTime> {
        self.values.extract_if(.., |value| uplink.has_brought(value)).last().map(|value| value.at)
    }

    fn merge(&mut self, Reading { values, at, f_port, is_late, codec_at }: Reading) {
        // An earlier codec may have had other keys for this port.
        let codec_at = codec_at.max(self.other_codec_at);
        self.values.retain(|old| is_late || old.f_port != f_port || old.at >= codec_at);
        let is_newer = |key: &str| !is_late || self.get(key).is_none_or(|old| old.at <= at);
        let value = |(key, codec::Scalar { number, text })| LatestValue {
            key,
            number: number.map(Number::new),
            at,
            f_port,
            text,
        };
        let mut all: Vec<_> =
            values.into_iter().filter(|(key, _)| is_newer(key)).map(value).collect();
        // The sort is stable, so the new value of a key comes first and stays.
        all.append(&mut self.values);
        all.sort_by(|a, b| a.key.cmp(&b.key));
        all.dedup_by(|later, first| later.key == first.key);
        self.values = all;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn reading(second: i64, json: &str) -> Reading {
        let (at, codec_at) = (WallTime::from_unix_secs(second), WallTime::UNIX_EPOCH);
        Reading { values: codec::values(json), at, f_port: 1, is_late: false, codec_at }
    }

    fn shown(latest: &LatestValues) -> Vec<String> {
        latest.all().iter().map(|one| format!("{}={one}", one.key)).collect()
    }

    fn above(key: &str, limit: f64) -> Threshold {
        let above = Some(Number::new(limit));
        Threshold { key: key.into(), dev_eui: None, above, below: None, duration_s: 600 }
    }

    #[test]
    fn an_uplink_replaces_its_keys_and_a_late_one_only_older_values() {
        let mut latest = LatestValues::default();
        latest.take(reading(10, r#"{"a": 1, "door": "open"}"#), &[], |_| false);
        latest.take(reading(30, r#"{"a": 3}"#), &[], |_| false);
        let late = Reading { is_late: true, ..reading(20, r#"{"a": 2, "door": "shut"}"#) };
        latest.take(late, &[], |_| false);
        assert_eq!(shown(&latest), ["a=3", "door=shut"]);
    }

    #[test]
    fn the_keys_of_an_earlier_codec_go_with_the_next_uplink_of_their_port() {
        let mut latest = LatestValues::default();
        latest.take(reading(10, r#"{"temp": 1}"#), &[], |_| false);
        latest.take(Reading { f_port: 2, ..reading(11, r#"{"version": 7}"#) }, &[], |_| false);
        let codec_at = WallTime::from_unix_secs(15);
        latest.take(Reading { codec_at, ..reading(20, r#"{"celsius": 2}"#) }, &[], |_| false);
        assert_eq!(shown(&latest), ["celsius=2", "version=7"]);
    }

    #[test]
    fn named_and_watched_keys_stay_among_five_hundred() {
        let json = format!(r#"{{"k": {:?}}}"#, Vec::from_iter(0..500));
        let mut latest = LatestValues::default();
        latest.take(reading(10, &json), &[&above("k_499", 0.0)], |key| key == "k_498");
        assert_eq!((latest.all().len(), latest.omitted()), (VALUES_MAX, 436));
        assert!(latest.get("k_498").is_some() && latest.get("k_499").is_some());
    }

    #[test]
    fn a_crossing_has_the_time_of_the_first_uplink_on_its_side() {
        let (mut latest, threshold) = (LatestValues::default(), above("t", -15.0));
        let mut side = |second, value: &str| {
            latest.take(reading(second, &format!(r#"{{"t": {value}}}"#)), &[&threshold], |_| false);
            latest.crossing(&threshold).map(|it| (it.is_out, it.since.unix_micros() / 1_000_000))
        };
        assert_eq!(side(10, "-15"), None);
        assert_eq!([side(20, "-14"), side(30, "\"error\""), side(40, "0")], [Some((true, 20)); 3]);
        assert_eq!([side(50, "-18"), side(60, "-19")], [Some((false, 50)); 2]);
    }
}
