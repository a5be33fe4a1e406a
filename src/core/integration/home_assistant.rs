//! The MQTT messages by which Home Assistant discovers a device, and gets its values.
//!
//! Each value has a retained topic of its own. So an uplink changes only the entities of its keys,
//! and no user's text ends up in one of Home Assistant's templates.
//!
//! Source: `homeassistant/components/mqtt` of home-assistant/core: `discovery.py` for the topic and
//! the device-based payload, `sensor.py`, `binary_sensor.py` and `button.py` for the components.

use std::collections::BTreeMap;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use codec::Scalar;
use serde_json::{Map, Value, json};
use store::model::{DeviceProfile, Measurement, Number, SavedDownlink, VALUES_MAX};
use store::{Event, EventRecord, Id, State};

use crate::target::Target;

const PREFIX_DEFAULT: &str = "homeassistant";
/// The state that Home Assistant shows as unknown.
const UNKNOWN: &str = "None";
/// The units that belong to one device class only.
const DEVICE_CLASSES: [(&str, &str); 8] = [
    ("°C", "temperature"),
    ("°F", "temperature"),
    ("hPa", "pressure"),
    ("lx", "illuminance"),
    ("V", "voltage"),
    ("A", "current"),
    ("W", "power"),
    ("kWh", "energy"),
];

/// A message to publish with the retain flag.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Message {
    /// Its topic.
    pub topic: String,
    /// Its payload.
    pub payload: String,
}

/// What one event means to Home Assistant.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Update {
    /// The device with all its entities. It need not be published again while it stays the same.
    pub discovery: Option<Message>,
    /// The values of the uplink.
    pub states: Vec<Message>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Entity {
    Number,
    Switch,
    Text,
}

impl Entity {
    /// A measurement keeps a sensor numeric, and with it its statistics, if one value is a text.
    fn of(value: &Scalar, measurement: &Measurement) -> Self {
        let is_measured = !measurement.unit.is_empty() || measurement.kind != "UNKNOWN";
        match value.text.as_deref() {
            Some("true" | "false") if value.number.is_some() => Self::Switch,
            _ if measurement.kind == "STRING" => Self::Text,
            _ if value.number.is_some() || is_measured => Self::Number,
            _ => Self::Text,
        }
    }

    fn state(self, Scalar { number, text }: &Scalar) -> String {
        let number = number.map(|number| Number::new(number).to_string());
        let text = if self == Self::Number { number } else { text.clone().or(number) };
        // An empty message would delete the retained one.
        text.filter(|text| !text.is_empty()).unwrap_or_else(|| UNKNOWN.to_owned())
    }
}

/// Returns the topic below which the devices of an application have their topics.
pub(crate) fn base_topic(target: &Target, application: Id) -> String {
    format!("{}/tern/{application}", prefix(target))
}

fn prefix(target: &Target) -> &str {
    if target.topic.is_empty() { PREFIX_DEFAULT } else { &target.topic }
}

/// Returns the topic for the event of a test. Home Assistant does not read it.
pub fn test_topic(target: &Target, record: &EventRecord) -> String {
    format!("{}/test", base_topic(target, record.device.application_id))
}

/// Returns the messages for an event. `state` can be older or newer than the event.
pub fn update(target: &Target, state: &State, record: &EventRecord) -> Update {
    let Event::Up(up) = &record.event else { return Update::default() };
    let info = &record.device;
    let device = state.device(info.dev_eui).filter(|it| it.application_id == info.application_id);
    let latest = device.and_then(|device| device.values.as_deref());
    let profile = state.device_profile(info.device_profile_id);
    if profile.is_some_and(|profile| profile.is_package_port(up.f_port)) {
        return Update::default();
    }
    let base = format!("{}/{}", base_topic(target, info.application_id), info.dev_eui);

    let mut values = BTreeMap::new();
    for one in latest.iter().flat_map(|latest| latest.all()) {
        let value = Scalar { number: one.number.map(Number::get), text: one.text.clone() };
        values.insert(one.key.clone(), value);
    }
    let mut states = Vec::new();
    for (key, value) in up.object.as_deref().map(codec::values).unwrap_or_default() {
        let is_overtaken =
            up.late && latest.and_then(|it| it.get(&key)).is_some_and(|it| it.at > record.time);
        if is_overtaken || values.len() >= VALUES_MAX && !values.contains_key(&key) {
            continue;
        }
        let payload = Entity::of(&value, &Measurement::of(profile, &key)).state(&value);
        states.push(Message { topic: state_topic(&base, &key), payload });
        values.insert(key, value);
    }
    let has_buttons = target.command_topic != "off";
    let components = components(profile, &values, (&base, &info.dev_eui.to_string()), has_buttons);
    let discovery = (!components.is_empty()).then(|| Message {
        topic: format!("{}/device/tern_{}/config", prefix(target), info.dev_eui),
        payload: json!({
            "device": {
                "identifiers": [format!("tern_{}", info.dev_eui)],
                "name": device.map_or(&info.device_name, |device| &device.name),
                "model": info.device_profile_name,
                "serial_number": info.dev_eui.to_string(),
            },
            "origin": {"name": "Tern"},
            "components": components,
        })
        .to_string(),
    });
    Update { discovery, states }
}

fn components(
    profile: Option<&DeviceProfile>,
    values: &BTreeMap<String, Scalar>,
    (base, dev_eui): (&str, &str),
    has_buttons: bool,
) -> Map<String, Value> {
    let sensors = values.iter().map(|(key, value)| {
        let measurement = Measurement::of(profile, key);
        let mut component = sensor(Entity::of(value, &measurement), &measurement);
        component["state_topic"] = state_topic(base, key).into();
        (key, component)
    });
    let saved = profile.filter(|_| has_buttons).and_then(|it| it.saved_downlinks.as_ref());
    let buttons = saved.into_iter().flatten().map(|one| (&one.name, button(base, one)));
    let identified = |(name, mut component): (&String, Value)| {
        let platform = component["platform"].as_str().unwrap_or_default();
        let id = format!("{platform}_{}", escaped(name));
        // A component does not inherit it from the device, and at QoS 0 no broker keeps a press.
        component["qos"] = 1.into();
        component["unique_id"] = format!("tern_{dev_eui}_{id}").into();
        (id, component)
    };
    sensors.chain(buttons).map(identified).collect()
}

fn sensor(entity: Entity, Measurement { name, kind, unit }: &Measurement) -> Value {
    let mut component = match entity {
        Entity::Number => json!({"platform": "sensor", "name": name}),
        Entity::Text => return json!({"platform": "sensor", "name": name}),
        Entity::Switch => {
            return json!({
                "platform": "binary_sensor",
                "name": name,
                "payload_on": "true",
                "payload_off": "false",
            });
        }
    };
    let is_counter = kind == "COUNTER";
    component["state_class"] = if is_counter { "total_increasing" } else { "measurement" }.into();
    if !unit.is_empty() {
        component["unit_of_measurement"] = unit.as_str().into();
    }
    // Energy must be a total, and the other classes must not.
    let fits = |(of, class): &&(&str, &str)| of == unit && (*class == "energy") == is_counter;
    if let Some((_, class)) = DEVICE_CLASSES.iter().find(fits) {
        component["device_class"] = (*class).into();
    }
    component
}

fn button(base: &str, saved: &SavedDownlink) -> Value {
    let mut command = json!({"confirmed": saved.confirmed});
    match &saved.object {
        Some(object) => command["object"] = serde_json::from_str(object).unwrap_or_default(),
        None => command["data"] = STANDARD.encode(&saved.data).into(),
    }
    if saved.f_port != 0 {
        command["fPort"] = saved.f_port.into();
    }
    json!({
        "platform": "button",
        "name": saved.name,
        "command_topic": format!("{base}/down"),
        "payload_press": command.to_string(),
    })
}

fn state_topic(base: &str, key: &str) -> String {
    format!("{base}/value/{}", escaped(key))
}

/// An id has only letters, digits, `_` and `-`. Other bytes become `-` and two hexadecimal digits.
fn escaped(name: &str) -> String {
    let letter = |byte: u8| match byte {
        b'_' | b'0'..=b'9' | b'a'..=b'z' | b'A'..=b'Z' => char::from(byte).to_string(),
        _ => format!("-{byte:02x}"),
    };
    name.bytes().map(letter).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_key_cannot_leave_its_topic_level() {
        assert_eq!(state_topic("base", "a/+#-é_1"), "base/value/a-2f-2b-23-2d-c3-a9_1");
    }

    #[test]
    fn a_measured_number_that_turns_into_text_is_unknown() {
        let error = Scalar { number: None, text: Some("error".into()) };
        let state = |unit: &str| {
            let measurement = Measurement { unit: unit.into(), ..Measurement::of(None, "t") };
            Entity::of(&error, &measurement).state(&error)
        };
        assert_eq!([state("°C"), state("")], [UNKNOWN, "error"]);
    }
}
