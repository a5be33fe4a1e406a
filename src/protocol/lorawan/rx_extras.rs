//! What only some gateways tell about a reception: a fine timestamp, their position, and metadata.

use std::collections::BTreeMap;

use minicbor::{Decode, Encode};

/// The most metadata of one reception, in bytes. Each event carries it to every disk.
const METADATA_BYTES_MAX: usize = 512;
const METADATA_ENTRIES_MAX: usize = 48;
/// The entry that counts those for which there was no room.
const OMITTED: &str = "omitted_entries";

/// A geographic position. Each coordinate is encoded as its exact IEEE 754 bit pattern, so every
/// node encodes a location as the same bytes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Encode, Decode)]
pub struct Location {
    /// Degrees north, -90..=90.
    #[n(0)]
    pub latitude: f64,
    /// Degrees east, -180..=180.
    #[n(1)]
    pub longitude: f64,
    /// Metres above sea level.
    #[n(2)]
    pub altitude: f64,
}

/// `Eq` is correct only for values without NaN, which is outside of every permitted range.
impl Eq for Location {}

impl Location {
    /// Returns the position that a gateway reports, if it is one. Without a fix they report zeros.
    #[must_use]
    pub fn reported(latitude: f64, longitude: f64, altitude: f64) -> Option<Self> {
        let is_on_earth = latitude.abs() <= 90.0 && longitude.abs() <= 180.0;
        let altitude = if (-1_000.0..=20_000.0).contains(&altitude) { altitude } else { 0.0 };
        let location = Self { latitude, longitude, altitude };
        (is_on_earth && (latitude, longitude) != (0.0, 0.0)).then_some(location)
    }
}

/// The optional parts of a gateway's report of a frame.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct RxExtras {
    /// The fine timestamp for geolocation, in nanoseconds since the GPS epoch.
    #[n(0)]
    pub fine_gps_nanos: Option<u64>,
    /// Where the gateway was.
    #[n(1)]
    pub location: Option<Location>,
    /// Key-value pairs of the gateway's program.
    #[n(2)]
    pub metadata: BTreeMap<String, String>,
    /// The concentrator board, on a gateway that has several.
    #[n(3)]
    pub board: u32,
    /// Set by the server, for a frame that it has taken out of a relay's uplink.
    #[n(4)]
    pub relay: Option<crate::RelayRx>,
    /// Set by the server, for a frame that a gateway of this roaming partner has heard.
    #[n(5)]
    pub partner: Option<crate::NetId>,
}

impl RxExtras {
    /// Bounds the metadata. Returns `None` if the gateway has told none of this.
    #[must_use]
    pub fn boxed(self) -> Option<Box<Self>> {
        let metadata = bounded_metadata(self.metadata, METADATA_BYTES_MAX);
        let extras = Self { metadata, ..self };
        (extras != Self::default()).then(|| Box::new(extras))
    }
}

/// Keeps the entries that fit into `bytes_max`, and adds one that counts the others.
#[must_use]
pub fn bounded_metadata(
    mut metadata: BTreeMap<String, String>,
    bytes_max: usize,
) -> BTreeMap<String, String> {
    let (given, mut kept, mut room) = (metadata.len(), 0, bytes_max);
    metadata.retain(|key, value| {
        let left = room.checked_sub(key.len() + value.len());
        let Some(left) = left.filter(|_| kept < METADATA_ENTRIES_MAX) else { return false };
        (kept, room) = (kept + 1, left);
        true
    });
    if kept < given {
        metadata.insert(OMITTED.to_owned(), (given - kept).to_string());
    }
    metadata
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn metadata_that_has_no_room_is_counted() {
        let pair = |(key, len): (&str, usize)| (key.to_owned(), "x".repeat(len));
        let given = [("a", 600), ("b", 3)].map(pair).into();
        let kept = RxExtras { metadata: given, ..RxExtras::default() }.boxed().unwrap().metadata;
        assert_eq!(kept, [pair(("b", 3)), (OMITTED.to_owned(), "1".to_owned())].into());
        assert_eq!(RxExtras::default().boxed(), None);
    }

    #[test]
    fn a_receiver_without_a_fix_has_no_position() {
        assert_eq!(Location::reported(0.0, 0.0, 0.0), None);
        assert_eq!(Location::reported(f64::NAN, 4.0, 0.0), None);
        assert_eq!(Location::reported(52.0, 0.0, f64::NAN).map(|it| it.altitude), Some(0.0));
    }
}
