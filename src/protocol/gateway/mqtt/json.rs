//! The JSON mapping of Protocol Buffers, for the fields that serde does not map by itself.

use serde::de::Error as _;
use serde::{Deserialize, Deserializer, Serializer};
use serde_json::Value;

pub(super) mod base64 {
    use super::{Deserialize, Deserializer, Serializer};
    use crate::semtech::radio::{encode_payload, received_payload};
    use serde::de::Error as _;

    pub(crate) fn serialize<S: Serializer>(bytes: &[u8], to: S) -> Result<S::Ok, S::Error> {
        to.serialize_str(&encode_payload(bytes))
    }

    pub(crate) fn deserialize<'a, D: Deserializer<'a>>(from: D) -> Result<Vec<u8>, D::Error> {
        let Some(text) = Option::<String>::deserialize(from)?.filter(|text| !text.is_empty())
        else {
            return Ok(Vec::new());
        };
        received_payload(&text)
            .map(Vec::from)
            .map_err(|_| D::Error::custom("bytes are not base64, or too many"))
    }
}

/// Declares the mapping of an enumeration whose numbers begin at 0. An unknown name is -1.
macro_rules! enumeration {
    ($module:ident: $($name:literal)+) => {
        pub(super) mod $module {
            use super::{Deserializer, Serializer};

            const NAMES: &[&str] = &[$($name),+];

            pub(crate) fn serialize<S: Serializer>(number: &i32, to: S) -> Result<S::Ok, S::Error> {
                super::write_name(NAMES, *number, to)
            }

            pub(crate) fn deserialize<'a, D: Deserializer<'a>>(from: D) -> Result<i32, D::Error> {
                super::read_name(NAMES, from)
            }
        }
    };
}

enumeration!(code_rate: "CR_UNDEFINED" "CR_4_5" "CR_4_6" "CR_4_7" "CR_4_8" "CR_3_8" "CR_2_6"
    "CR_1_4" "CR_1_6" "CR_5_6" "CR_LI_4_5" "CR_LI_4_6" "CR_LI_4_8");
enumeration!(crc_status: "NO_CRC" "BAD_CRC" "CRC_OK");
enumeration!(state: "OFFLINE" "ONLINE");
enumeration!(status: "IGNORED" "OK" "TOO_LATE" "TOO_EARLY" "COLLISION_PACKET" "COLLISION_BEACON"
    "TX_FREQ" "TX_POWER" "GPS_UNLOCKED" "QUEUE_FULL" "INTERNAL_ERROR" "DUTY_CYCLE_OVERFLOW");

fn write_name<S: Serializer>(names: &[&str], number: i32, to: S) -> Result<S::Ok, S::Error> {
    match usize::try_from(number).ok().and_then(|at| names.get(at)) {
        Some(name) => to.serialize_str(name),
        None => to.serialize_i32(number),
    }
}

fn read_name<'a, D: Deserializer<'a>>(names: &[&str], from: D) -> Result<i32, D::Error> {
    let value = Value::deserialize(from)?;
    let named = (0..).zip(names).find(|(_, name)| value == **name).map(|(number, _)| number);
    Ok(named.or(value.as_i64()).and_then(|number| i32::try_from(number).ok()).unwrap_or(-1))
}

impl serde::Serialize for super::messages::Time {
    fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        match self.nanos {
            0 => to.collect_str(&format_args!("{}s", self.seconds)),
            nanos => to.collect_str(&format_args!("{}.{nanos:09}s", self.seconds)),
        }
    }
}

/// Reads a `Duration` like `1.5s`, or a `Timestamp` in RFC 3339.
impl<'a> Deserialize<'a> for super::messages::Time {
    fn deserialize<D: Deserializer<'a>>(from: D) -> Result<Self, D::Error> {
        let text = String::deserialize(from)?;
        let Some(number) = text.strip_suffix('s') else {
            let micros = text.parse().map_or(0, clock::WallTime::unix_micros);
            return Ok(Self::of_micros(u64::try_from(micros).unwrap_or_default()));
        };
        let (seconds, fraction) = number.split_once('.').unwrap_or((number, "0"));
        let nanos = format!("{fraction:0<9.9}").parse().map_err(D::Error::custom)?;
        Ok(Self { seconds: seconds.parse().map_err(D::Error::custom)?, nanos })
    }
}
