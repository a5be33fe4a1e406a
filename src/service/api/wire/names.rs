//! Deserializes the enums of ChirpStack's API. The server stores each enum value as a string. A
//! client can specify an enum variant by name or by number, as in protobuf's JSON mapping. Case and
//! punctuation in the name are ignored. Source: `common.proto` and `device_profile.proto` in
//! `api/proto` of repository chirpstack/chirpstack.

use core::fmt;

use serde::de::{Deserializer, Error, Visitor};

/// The names and numbers of an enum's values.
pub(crate) type EnumValues = [(&'static str, u64)];

const REGIONS: &EnumValues = &[
    ("EU868", 0),
    ("US915", 2),
    ("CN779", 3),
    ("EU433", 4),
    ("AU915", 5),
    ("CN470", 6),
    ("AS923", 7),
    ("KR920", 8),
    ("IN865", 9),
    ("RU864", 10),
    ("ISM2400", 11),
    ("AS923_2", 12),
    ("AS923_3", 13),
    ("AS923_4", 14),
];
pub(super) const MAC_VERSIONS: &EnumValues = &[
    ("LORAWAN_1_0_0", 0),
    ("LORAWAN_1_0_1", 1),
    ("LORAWAN_1_0_2", 2),
    ("LORAWAN_1_0_3", 3),
    ("LORAWAN_1_0_4", 4),
    ("LORAWAN_1_1_0", 5),
];
pub(super) const REVISIONS: &EnumValues = &[
    ("A", 0),
    ("B", 1),
    ("RP002_1_0_0", 2),
    ("RP002_1_0_1", 3),
    ("RP002_1_0_2", 4),
    ("RP002_1_0_3", 5),
    ("RP002_1_0_4", 6),
    ("RP002_1_0_5", 7),
];
pub(crate) const CAD_PERIODICITIES: &EnumValues =
    &[("SEC_1", 0), ("MS_500", 1), ("MS_250", 2), ("MS_100", 3), ("MS_50", 4), ("MS_20", 5)];
pub(crate) const ACK_OFFSETS: &EnumValues = &[
    ("KHZ_0", 0),
    ("KHZ_200", 1),
    ("KHZ_400", 2),
    ("KHZ_800", 3),
    ("KHZ_1600", 4),
    ("KHZ_3200", 5),
];
pub(crate) const RELAY_MODES: &EnumValues = &[
    ("DISABLE_RELAY_MODE", 0),
    ("ENABLE_RELAY_MODE", 1),
    ("DYNAMIC", 2),
    ("END_DEVICE_CONTROLLED", 3),
];
const CODECS: &EnumValues = &[("NONE", 0), ("CAYENNE_LPP", 1), ("JS", 2)];
const MEASUREMENT_KINDS: &EnumValues =
    &[("UNKNOWN", 0), ("COUNTER", 1), ("ABSOLUTE", 2), ("GAUGE", 3), ("STRING", 4)];

/// Returns the names of an enum's values without their numbers, for the schema of a field.
pub(crate) fn listed(names: &EnumValues) -> Vec<&'static str> {
    names.iter().map(|(name, _)| *name).collect()
}

pub(super) fn region<'de, D: Deserializer<'de>>(value: D) -> Result<String, D::Error> {
    value.deserialize_any(NameVisitor(REGIONS))
}

pub(super) fn mac_version<'de, D: Deserializer<'de>>(value: D) -> Result<String, D::Error> {
    value.deserialize_any(NameVisitor(MAC_VERSIONS))
}

pub(super) fn revision<'de, D: Deserializer<'de>>(value: D) -> Result<String, D::Error> {
    value.deserialize_any(NameVisitor(REVISIONS))
}

pub(super) fn cad_periodicity<'de, D: Deserializer<'de>>(value: D) -> Result<String, D::Error> {
    value.deserialize_any(NameVisitor(CAD_PERIODICITIES))
}

pub(super) fn ack_offset<'de, D: Deserializer<'de>>(value: D) -> Result<String, D::Error> {
    value.deserialize_any(NameVisitor(ACK_OFFSETS))
}

pub(super) fn relay_mode<'de, D: Deserializer<'de>>(value: D) -> Result<String, D::Error> {
    value.deserialize_any(NameVisitor(RELAY_MODES))
}

pub(super) fn codec<'de, D: Deserializer<'de>>(value: D) -> Result<String, D::Error> {
    value.deserialize_any(NameVisitor(CODECS))
}

pub(super) fn encoding<'de, D: Deserializer<'de>>(value: D) -> Result<String, D::Error> {
    value.deserialize_any(NameVisitor(&[("JSON", 0), ("PROTOBUF", 1)]))
}

pub(super) fn influxdb_version<'de, D: Deserializer<'de>>(value: D) -> Result<String, D::Error> {
    value.deserialize_any(NameVisitor(&[("INFLUXDB_1", 0), ("INFLUXDB_2", 1), ("INFLUXDB_3", 2)]))
}

pub(super) fn measurement_kind<'de, D: Deserializer<'de>>(value: D) -> Result<String, D::Error> {
    value.deserialize_any(NameVisitor(MEASUREMENT_KINDS))
}

pub(super) fn group_type<'de, D: Deserializer<'de>>(value: D) -> Result<String, D::Error> {
    value.deserialize_any(NameVisitor(&[("CLASS_C", 0), ("CLASS_B", 1)]))
}

pub(super) fn scheduling_type<'de, D: Deserializer<'de>>(value: D) -> Result<String, D::Error> {
    value.deserialize_any(NameVisitor(&[("DELAY", 0), ("GPS_TIME", 1)]))
}

pub(super) fn status_request<'de, D: Deserializer<'de>>(value: D) -> Result<String, D::Error> {
    value.deserialize_any(NameVisitor(&[
        ("NO_REQUEST", 0),
        ("AFTER_FRAGMENT_ENQUEUE", 1),
        ("AFTER_SESSION_TIMEOUT", 2),
    ]))
}

pub(super) fn ts003<'de, D: Deserializer<'de>>(value: D) -> Result<String, D::Error> {
    value.deserialize_any(NameVisitor(&[
        ("TS003_NOT_IMPLEMENTED", 0),
        ("TS003_V100", 1),
        ("TS003_v200", 2),
    ]))
}

pub(super) fn ts004<'de, D: Deserializer<'de>>(value: D) -> Result<String, D::Error> {
    value.deserialize_any(NameVisitor(&[
        ("TS004_NOT_IMPLEMENTED", 0),
        ("TS004_V100", 1),
        ("TS004_V200", 2),
    ]))
}

pub(super) fn ts005<'de, D: Deserializer<'de>>(value: D) -> Result<String, D::Error> {
    value.deserialize_any(NameVisitor(&[
        ("TS005_NOT_IMPLEMENTED", 0),
        ("TS005_V100", 1),
        ("TS005_V200", 2),
    ]))
}

struct NameVisitor(&'static EnumValues);

/// Normalizes a name by keeping only its letters and digits, and converting them to upper case. For
/// example, `LoRaWAN 1.0.3` and `LORAWAN_1_0_3` both become `LORAWAN103`.
fn normalized(text: &str) -> String {
    text.chars().filter(char::is_ascii_alphanumeric).map(|one| one.to_ascii_uppercase()).collect()
}

impl Visitor<'_> for NameVisitor {
    type Value = String;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (first, last) = (self.0.first().map(|one| one.0), self.0.last().map(|one| one.0));
        write!(f, "a name from {} to {}", first.unwrap_or(""), last.unwrap_or(""))
    }

    /// Returns the string unchanged if it matches none of the enum's variants. When the API
    /// validates the request, it rejects such a string with an error that lists the valid variants.
    fn visit_str<E: Error>(self, text: &str) -> Result<String, E> {
        const TEXT_LEN_MAX: usize = 64;
        let wanted = if text.len() <= TEXT_LEN_MAX { normalized(text) } else { String::new() };
        let known = self.0.iter().find(|(name, _)| normalized(name) == wanted);
        Ok(known.map_or(text, |(name, _)| name).to_owned())
    }

    fn visit_u64<E: Error>(self, number: u64) -> Result<String, E> {
        let known = self.0.iter().find(|(_, other)| *other == number);
        known.map(|(name, _)| (*name).to_owned()).ok_or_else(|| {
            let all: Vec<_> = self.0.iter().map(|(name, _)| *name).collect();
            E::custom(format!("{number} is none of {}", all.join(", ")))
        })
    }
}
