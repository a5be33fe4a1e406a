//! Writes an event in InfluxDB's line protocol. Each line has the event's time, so that a repeat
//! replaces the first one.
//!
//! Source: `chirpstack/src/integration/influxdb.rs` of chirpstack/chirpstack, for the names.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;

use serde_json::Value;

struct Lines {
    text: String,
    tags: BTreeMap<String, String>,
    measurements: BTreeSet<String>,
    nanos: i128,
}

/// Returns the lines for the JSON of an `up` or a `status` event, with this Unix time.
pub(crate) fn lines(event: &Value, nanos: i128) -> String {
    let device = &event["deviceInfo"];
    let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
    let own = device["tags"].as_object().into_iter().flatten();
    let mut tags: BTreeMap<_, _> = own.map(|(name, value)| (tag_name(name), text(value))).collect();
    let names = [
        ("application_name", "applicationName"),
        ("device_name", "deviceName"),
        ("dev_eui", "devEui"),
    ];
    tags.extend(names.map(|(tag, field)| (tag.to_owned(), text(&device[field]))));
    let mut lines = Lines { text: String::new(), tags, measurements: BTreeSet::new(), nanos };
    if event.get("fCnt").is_some() {
        lines.uplink(event);
    } else {
        lines.push("device_status_margin", &[], &format!("value={}i", event["margin"]));
        if event["externalPowerSource"] != true && event["batteryLevelUnavailable"] != true {
            let level = format!("value={}", event["batteryLevel"]);
            lines.push("device_status_battery_level", &[], &level);
        }
    }
    lines.text
}

impl Lines {
    fn uplink(&mut self, event: &Value) {
        let best = |name: &str| {
            let all = event["rxInfo"].as_array().into_iter().flatten();
            all.filter_map(|one| one[name].as_f64()).reduce(f64::max)
        };
        let mut fields = vec![format!("f_cnt={}i", event["fCnt"]), "value=1i".to_owned()];
        fields.extend(best("rssi").map(|rssi| format!("rssi={rssi:.0}i")));
        fields.extend(best("snr").map(|snr| format!("snr={snr}")));
        let radio = [("dr", &event["dr"]), ("frequency", &event["txInfo"]["frequency"])];
        self.push("device_uplink", &radio, &fields.join(","));
        self.values("device_frmpayload_data", &event["object"], &event["fPort"]);
    }

    fn values(&mut self, path: &str, value: &Value, f_port: &Value) {
        let tags = [("f_port", f_port)];
        let field = match value {
            Value::Object(fields) => {
                let place = value["latitude"].as_f64().zip(value["longitude"].as_f64());
                if let Some((latitude, longitude)) = place {
                    let hash = geohash(latitude, longitude);
                    let fields =
                        format!("geohash=\"{hash}\",latitude={latitude},longitude={longitude}");
                    self.push(&format!("{path}_location"), &tags, &fields);
                }
                let is_place =
                    |name: &str| place.is_some() && matches!(name, "latitude" | "longitude");
                for (name, one) in fields.iter().filter(|(name, _)| !is_place(name)) {
                    self.values(&format!("{path}_{name}"), one, f_port);
                }
                return;
            }
            Value::Array(items) => {
                let each = items.iter().enumerate();
                return each
                    .for_each(|(at, one)| self.values(&format!("{path}_{at}"), one, f_port));
            }
            Value::Null => return,
            // Without a suffix it is a float, so 21 and 21.5 have one type.
            Value::Number(_) | Value::Bool(_) => value.to_string(),
            Value::String(text) => {
                let text = text.replace(char::is_control, " ").replace('\\', "\\\\");
                format!("\"{}\"", text.replace('"', "\\\""))
            }
        };
        self.push(path, &tags, &format!("value={field}"));
    }

    fn push(&mut self, measurement: &str, more: &[(&str, &Value)], fields: &str) {
        let mut tags = self.tags.clone();
        tags.extend(more.iter().map(|(name, value)| ((*name).to_owned(), value.to_string())));
        // `a_b` and `a.b` have one name, and the second value would replace the first.
        let mut name = escaped(measurement, ", ");
        while !self.measurements.insert(name.clone()) {
            name.push('_');
        }
        self.text += &name;
        for (name, value) in tags.iter().filter(|(name, it)| !name.is_empty() && !it.is_empty()) {
            write!(self.text, ",{name}={}", escaped(value, ",= ")).ok();
        }
        writeln!(self.text, " {fields} {}", self.nanos).ok();
    }
}

/// InfluxDB refuses the tag `time`, and keeps the names that begin with `_` for itself.
fn tag_name(name: &str) -> String {
    let name = escaped(name, ",= ");
    if name == "time" || name.starts_with('_') { format!("tag_{name}") } else { name }
}

/// A name has no escape for a line break, and its versions differ in how they read a backslash.
fn escaped(name: &str, special: &str) -> String {
    let mut text = String::new();
    for letter in name.chars() {
        text.extend(special.contains(letter).then_some('\\'));
        text.push(if letter.is_control() || letter == '\\' { '_' } else { letter });
    }
    text
}

fn geohash(latitude: f64, longitude: f64) -> String {
    let mut axes = [(longitude, -180.0, 180.0), (latitude, -90.0, 90.0)];
    let mut bit = |at: usize| {
        let (value, low, high) = &mut axes[at % 2];
        let middle = f64::midpoint(*low, *high);
        let is_high = *value >= middle;
        *(if is_high { low } else { high }) = middle;
        usize::from(is_high)
    };
    let digit = |at: usize| (at * 5..at * 5 + 5).fold(0, |digit, at| digit << 1 | bit(at));
    (0..12).map(digit).map(|at| char::from(b"0123456789bcdefghjkmnpqrstuvwxyz"[at])).collect()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn two_paths_with_one_name_keep_both_values() {
        let event = json!({"fCnt": 7, "fPort": 2, "object": {"a": {"b": 1}, "a_b": 2}});
        let text = lines(&event, 0);
        assert!(text.contains("_a_b,f_port=2 value=1") && text.contains("_a_b_,f_port=2 value=2"));
    }

    #[test]
    fn names_and_texts_cannot_end_a_line_or_a_field() {
        let event = json!({
            "deviceInfo": {"deviceName": "a b,c=d\n\\", "devEui": "01",
                "tags": {"time": "1", "e": ""}},
            "fCnt": 7, "fPort": 2, "dr": 5, "txInfo": {"frequency": 868_100_000},
            "rxInfo": [{"rssi": -90, "snr": 5.5}, {"rssi": -80}],
            "object": {"a b": [21, "\"\\\0"], "latitude": 57.64911, "longitude": 10.40744},
        });
        let text = lines(&event, 1_000_000_000);
        let text =
            text.replace(r",dev_eui=01,device_name=a\ b\,c\=d__", "").replace(",tag_time=1", "");
        let expected = [
            "device_uplink,dr=5,frequency=868100000 f_cnt=7i,value=1i,rssi=-80i,snr=5.5",
            "device_frmpayload_data_location,f_port=2 geohash=\"u4pruydqqvj8\",\
             latitude=57.64911,longitude=10.40744",
            r"device_frmpayload_data_a\ b_0,f_port=2 value=21",
            r#"device_frmpayload_data_a\ b_1,f_port=2 value="\"\\ ""#,
        ];
        assert_eq!(text, expected.map(|line| format!("{line} 1000000000\n")).concat());
    }
}
