//! Writes an event as attributes and telemetry of ThingsBoard's device API. Telemetry has the
//! event's time, so that a repeat replaces the first one.
//!
//! Source: `chirpstack/src/integration/thingsboard.rs` of chirpstack/chirpstack, for the names.

use serde_json::{Map, Value, json};
use store::{Event, EventRecord};

use crate::event_json;

const OF_UPLINK: [(&str, &str); 3] = [("f_port", "fPort"), ("f_cnt", "fCnt"), ("dr", "dr")];
const OF_STATUS: [(&str, &str); 4] = [
    ("status_margin", "margin"),
    ("status_external_power_source", "externalPowerSource"),
    ("status_battery_level", "batteryLevel"),
    ("status_battery_level_unavailable", "batteryLevelUnavailable"),
];

/// Returns each body with the last part of its path. A test has only attributes.
pub(crate) fn bodies(record: &EventRecord) -> Vec<(&'static str, Value)> {
    let (event, device) = (event_json::body(record), &record.device);
    let mut attributes = json!(device.tags);
    attributes["application_id"] = device.application_id.to_string().into();
    attributes["application_name"] = device.application_name.as_str().into();
    attributes["device_name"] = device.device_name.as_str().into();
    attributes["dev_eui"] = device.dev_eui.to_string().into();
    let mut values = Map::new();
    for (name, field) in OF_UPLINK.into_iter().chain(OF_STATUS) {
        flatten(name, &event[field], &mut values);
    }
    flatten("data", &event["object"], &mut values);
    for name in ["rssi", "snr"] {
        let all = event["rxInfo"].as_array().into_iter().flatten().map(|one| &one[name]);
        let best = all.reduce(|best, one| if one.as_f64() > best.as_f64() { one } else { best });
        flatten(name, best.unwrap_or(&Value::Null), &mut values);
    }
    let has_values = !values.is_empty();
    let telemetry = json!({"ts": record.time.unix_micros() / 1_000, "values": values});
    let is_status = matches!(record.event, Event::Status { .. });
    let attributes = (!is_status).then_some(("attributes", attributes));
    attributes.into_iter().chain(has_values.then_some(("telemetry", telemetry))).collect()
}

fn flatten(path: &str, value: &Value, into: &mut Map<String, Value>) {
    match value {
        Value::Object(fields) => {
            fields.iter().for_each(|(name, one)| flatten(&format!("{path}_{name}"), one, into));
        }
        Value::Array(items) => {
            (0..).zip(items).for_each(|(at, one)| flatten(&format!("{path}_{at}"), one, into));
        }
        Value::Null => {}
        Value::Bool(_) | Value::Number(_) | Value::String(_) => {
            into.insert(path.to_owned(), value.clone());
        }
    }
}
