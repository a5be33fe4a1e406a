//! Cayenne Low Power Payload: a row of values, each with a channel and a type before it.
//!
//! Source: the names and types of chirpstack/chirpstack, `chirpstack/src/codec/cayenne_lpp.rs`.

use serde_json::{Value, json};

use crate::{Object, Output, PAYLOAD_BYTES_MAX, Report, Task};

/// One big-endian number: its name within the value, and what it is divided by.
type Part = (&'static str, u32);

struct Type {
    id: u8,
    name: &'static str,
    /// Length of each part in bytes.
    len: usize,
    is_signed: bool,
    /// A value with one part is a plain number.
    parts: &'static [Part],
}

const fn unsigned(id: u8, name: &'static str, len: usize, parts: &'static [Part]) -> Type {
    Type { id, name, len, is_signed: false, parts }
}

const fn signed(id: u8, name: &'static str, len: usize, parts: &'static [Part]) -> Type {
    Type { id, name, len, is_signed: true, parts }
}

const WHOLE: &[Part] = &[("", 1)];
const TENTHS: &[Part] = &[("", 10)];
const HUNDREDTHS: &[Part] = &[("", 100)];
const THOUSANDTHS: &[Part] = &[("", 1_000)];

const TYPES: [Type; 26] = [
    unsigned(0, "digitalInput", 1, WHOLE),
    unsigned(1, "digitalOutput", 1, WHOLE),
    signed(2, "analogInput", 2, HUNDREDTHS),
    signed(3, "analogOutput", 2, HUNDREDTHS),
    unsigned(100, "genericSensor", 4, WHOLE),
    unsigned(101, "illuminanceSensor", 2, WHOLE),
    unsigned(102, "presenceSensor", 1, WHOLE),
    signed(103, "temperatureSensor", 2, TENTHS),
    unsigned(104, "humiditySensor", 1, &[("", 2)]),
    signed(113, "accelerometer", 2, &[("x", 1_000), ("y", 1_000), ("z", 1_000)]),
    unsigned(115, "barometer", 2, TENTHS),
    unsigned(116, "voltage", 2, HUNDREDTHS),
    unsigned(117, "current", 2, THOUSANDTHS),
    unsigned(118, "frequency", 4, WHOLE),
    unsigned(120, "percentage", 1, WHOLE),
    signed(121, "altitude", 2, WHOLE),
    unsigned(125, "concentration", 2, WHOLE),
    unsigned(128, "power", 2, WHOLE),
    unsigned(130, "distance", 4, THOUSANDTHS),
    unsigned(131, "energy", 4, THOUSANDTHS),
    unsigned(132, "direction", 2, WHOLE),
    unsigned(133, "unix_time", 4, WHOLE),
    signed(134, "gyrometer", 2, &[("x", 100), ("y", 100), ("z", 100)]),
    unsigned(135, "color", 1, &[("r", 1), ("g", 1), ("b", 1)]),
    signed(
        136,
        "gpsLocation",
        3,
        &[("latitude", 10_000), ("longitude", 10_000), ("altitude", 100)],
    ),
    unsigned(142, "switch", 1, WHOLE),
];

/// Does what a script would be asked to do.
#[must_use]
pub fn run(task: &Task) -> Report {
    let result = match task {
        Task::Decode { bytes, .. } => decode(bytes).map(Output::Object),
        Task::Compile => Ok(Output::Object(Object::new())),
        Task::Encode { object, .. } => {
            encode(object).map(|bytes| Output::Payload { bytes, f_port: None })
        }
    };
    result.map_err(|why| crate::shortened(&format!("Cayenne LPP: {why}"))).into()
}

fn decode(mut bytes: &[u8]) -> Result<Object, String> {
    let mut object = Object::new();
    while let [channel, rest @ ..] = bytes {
        let [id, rest @ ..] = rest else { return Err(format!("channel {channel} has no type")) };
        let kind = TYPES.iter().find(|kind| kind.id == *id);
        let kind = kind.ok_or_else(|| format!("channel {channel} has the unknown type {id}"))?;
        let len = kind.len * kind.parts.len();
        let (value, rest) = rest.split_at_checked(len).ok_or_else(|| {
            format!("{} of channel {channel} needs {len} bytes, not {}", kind.name, rest.len())
        })?;
        object.entry(kind.name).or_insert(json!({}))[channel.to_string()] = kind.read(value);
        bytes = rest;
    }
    Ok(object)
}

fn encode(object: &Object) -> Result<Vec<u8>, String> {
    if let Some(name) = object.keys().find(|name| TYPES.iter().all(|kind| kind.name != *name)) {
        return Err(format!("`{name}` is no type; write {{\"digitalOutput\": {{\"1\": 0}}}}"));
    }
    let mut bytes = Vec::new();
    for kind in &TYPES {
        let Some(channels) = object.get(kind.name) else { continue };
        let wrong = || format!("{} needs an object with channels from 0 to 255", kind.name);
        let channels = channels.as_object().ok_or_else(wrong)?.iter();
        let channels = channels.map(|(channel, value)| Some((channel.parse::<u8>().ok()?, value)));
        let mut channels: Vec<_> = channels.collect::<Option<_>>().ok_or_else(wrong)?;
        channels.sort_by_key(|(channel, _)| *channel);
        for (channel, value) in channels {
            bytes.extend([channel, kind.id]);
            kind.write(value, &mut bytes)
                .map_err(|why| format!("{} of channel {channel} needs {why}", kind.name))?;
        }
    }
    if bytes.len() > PAYLOAD_BYTES_MAX {
        return Err(format!("{} bytes, a frame carries at most {PAYLOAD_BYTES_MAX}", bytes.len()));
    }
    Ok(bytes)
}

impl Type {
    /// The lowest number on the wire, and the first that is too high.
    fn range(&self) -> (f64, f64) {
        let count = (0..self.len).fold(1.0, |count, _| count * 256.0);
        if self.is_signed { (-count / 2.0, count / 2.0) } else { (0.0, count) }
    }

    fn read(&self, bytes: &[u8]) -> Value {
        let (low, end) = self.range();
        let parts = bytes.chunks(self.len).zip(self.parts).map(|(bytes, (name, divisor))| {
            let raw = bytes.iter().fold(0.0, |sum, byte| sum * 256.0 + f64::from(*byte));
            let number = if raw < end { raw } else { raw - (end - low) };
            let value = if *divisor == 1 {
                json!(whole(number))
            } else {
                json!(number / f64::from(*divisor))
            };
            ((*name).to_owned(), value)
        });
        let mut parts: Object = parts.collect();
        parts.remove("").unwrap_or(Value::Object(parts))
    }

    fn write(&self, value: &Value, bytes: &mut Vec<u8>) -> Result<(), String> {
        let (low, end) = self.range();
        for (name, divisor) in self.parts {
            let (part, divisor) =
                (if name.is_empty() { value } else { &value[name] }, f64::from(*divisor));
            let number = part.as_f64().or(part.as_bool().map(f64::from));
            let raw = number.map(|number| (number * divisor).round());
            let raw = raw.filter(|raw| (low..end).contains(raw)).ok_or_else(|| {
                let what = if name.is_empty() { "a number" } else { name };
                format!("{what} from {} to {}", low / divisor, (end - 1.0) / divisor)
            })?;
            bytes.extend(&whole(raw).to_be_bytes()[8 - self.len..]);
        }
        Ok(())
    }
}

#[expect(clippy::cast_possible_truncation, reason = "a whole number of at most 32 bits")]
const fn whole(number: f64) -> i64 {
    number as i64
}

/// Returns the unit of a decoded value by its path, like `temperatureSensor_3`; empty for none.
///
/// Source: the table of data types in the description of Cayenne LPP, and its extension in
/// ElectronicCats/CayenneLPP.
#[must_use]
pub fn unit(key: &str) -> &'static str {
    match key.split('_').next().unwrap_or(key) {
        "temperatureSensor" => "°C",
        "humiditySensor" | "percentage" => "%",
        "illuminanceSensor" => "lx",
        "barometer" => "hPa",
        "accelerometer" => "g",
        "gyrometer" => "°/s",
        "voltage" => "V",
        "current" => "A",
        "frequency" => "Hz",
        "altitude" | "distance" => "m",
        "concentration" => "ppm",
        "power" => "W",
        "energy" => "kWh",
        "direction" => "°",
        _ => "",
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn object(value: Value) -> Object {
        serde_json::from_value(value).unwrap()
    }

    #[test]
    fn reads_and_writes_the_examples_of_the_format() {
        let position = json!({"latitude": 42.3519, "longitude": -87.9094, "altitude": 10.0});
        let examples: [(&[u8], Value); 4] = [
            (
                &[3, 103, 1, 16, 5, 103, 0, 255],
                json!({"temperatureSensor": {"3": 27.2, "5": 25.5}}),
            ),
            (&[1, 103, 0xFF, 0xD7], json!({"temperatureSensor": {"1": -4.1}})),
            (
                &[1, 136, 6, 0x76, 0x5F, 0xF2, 0x96, 10, 0, 3, 0xE8],
                json!({"gpsLocation": {"1": position}}),
            ),
            (&[2, 1, 1, 10, 1, 0], json!({"digitalOutput": {"2": 1, "10": 0}})),
        ];
        for (bytes, value) in examples {
            assert_eq!(decode(bytes), Ok(object(value.clone())));
            assert_eq!(encode(&object(value)).as_deref(), Ok(bytes));
        }
    }

    #[test]
    fn an_error_names_the_channel_and_what_is_needed() {
        assert_eq!(decode(&[7]).unwrap_err(), "channel 7 has no type");
        assert_eq!(decode(&[7, 99]).unwrap_err(), "channel 7 has the unknown type 99");
        assert_eq!(
            decode(&[7, 2, 0]).unwrap_err(),
            "analogInput of channel 7 needs 2 bytes, not 1"
        );
        let refusal = |value| encode(&object(value)).unwrap_err();
        assert_eq!(
            refusal(json!({"analogOutput": {"1": 400}})),
            "analogOutput of channel 1 needs a number from -327.68 to 327.67"
        );
        assert_eq!(
            refusal(json!({"color": {"1": {"r": 1}}})),
            "color of channel 1 needs g from 0 to 255"
        );
        assert!(refusal(json!({"led": 1})).starts_with("`led` is no type"));
        assert!(refusal(json!({"switch": {"256": 1}})).contains("channels from 0 to 255"));
    }

    proptest! {
        #[test]
        fn every_value_is_written_as_it_was_read(kind in 0..TYPES.len(), raw: [u8; 10]) {
            let kind = &TYPES[kind];
            let bytes = [&[raw[9], kind.id], &raw[..kind.len * kind.parts.len()]].concat();
            prop_assert_eq!(encode(&decode(&bytes).unwrap()), Ok(bytes));
        }
    }
}
