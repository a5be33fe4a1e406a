//! Fills the templates of MQTT topics, AMQP routing keys and Kafka keys.
//!
//! Source: the defaults in `chirpstack/src/config.rs` of chirpstack/chirpstack.

use lorawan::DevEui;
use store::{EventRecord, Id};

use crate::target::{Kind, Target};
use crate::{event_json, home_assistant};

const EVENTS: &str = "application/{{application_id}}/device/{{dev_eui}}/event/{{event}}";
const COMMANDS: &str = "application/{{application_id}}/device/{{dev_eui}}/command/{{command}}";
/// AMQP has one byte for the length of a routing key.
const BYTES_MAX: usize = 255;

/// A name that is not among the values stays as it is.
fn fill(template: &str, values: &[(&str, &str)]) -> String {
    let template = template.replace("{{ ", "{{").replace(" }}", "}}");
    values
        .iter()
        .fold(template, |text, (name, value)| text.replace(&format!("{{{{{name}}}}}"), value))
}

fn of_parts(target: &Target, (application, dev_eui): (Id, DevEui), event: &str) -> String {
    let template = match (target.topic.as_str(), target.kind) {
        ("", Kind::Mqtt) => EVENTS.to_owned(),
        ("", _) => EVENTS.replace('/', "."),
        (own, _) => own.to_owned(),
    };
    let (application, dev_eui) = (application.to_string(), dev_eui.to_string());
    fill(&template, &[("application_id", &application), ("dev_eui", &dev_eui), ("event", event)])
}

/// Returns the topic or the key of an event.
pub fn of_event(target: &Target, record: &EventRecord) -> String {
    let device = &record.device;
    of_parts(target, (device.application_id, device.dev_eui), event_json::kind(&record.event))
}

/// Returns the filter of an application's downlinks, which has `+` in place of the DevEUI.
pub fn command_filter(target: &Target, application: Id) -> Option<String> {
    let template = match target.command_topic.as_str() {
        "off" => return None,
        "" if target.is_home_assistant => {
            return Some(format!("{}/+/down", home_assistant::base_topic(target, application)));
        }
        "" => COMMANDS,
        own => own,
    };
    let application = application.to_string();
    Some(fill(template, &[("application_id", &application), ("dev_eui", "+"), ("command", "down")]))
}

/// Returns the device that a topic names, given the [`command_filter`] that it has matched.
pub fn device_in(filter: &str, topic: &str) -> Option<DevEui> {
    filter.split('/').zip(topic.split('/')).find(|(level, _)| *level == "+")?.1.parse().ok()
}

pub(crate) fn check(target: &Target) -> Result<(), (&'static str, String)> {
    let is_plain = |text: &str| {
        let is_special = |letter: char| letter.is_control() || "{}#+$".contains(letter);
        text.len() <= BYTES_MAX && !text.contains(is_special)
    };
    if target.is_home_assistant {
        if !is_plain(&target.topic) || target.topic.ends_with('/') {
            return Err(("topic", "the discovery prefix, like homeassistant".into()));
        }
        let is_known = matches!(target.command_topic.as_str(), "" | "off");
        let why = "empty, or `off` for no buttons in Home Assistant";
        return if is_known { Ok(()) } else { Err(("commandTopic", why.into())) };
    }
    let events = of_parts(target, Default::default(), "status");
    if !is_plain(&events) {
        let why =
            "a short text without wildcards, with {{application_id}}, {{dev_eui}} or {{event}}";
        return Err(("topic", why.into()));
    }
    let Some(filter) = command_filter(target, Id::default()) else { return Ok(()) };
    let is_level = filter.split('/').any(|level| level == "+");
    let hears_itself = device_in(&filter, &events)
        .is_some_and(|it| filter.replace('+', &it.to_string()) == events);
    if !is_level || hears_itself || !is_plain(&filter.replacen('+', "", 1)) {
        let why = "`off`, or a topic other than that of events, with {{dev_eui}} as one level";
        return Err(("commandTopic", why.into()));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_template_has_only_known_names_and_a_command_topic_names_the_device() {
        let target = |topic: &str, commands: &str| Target {
            kind: Kind::Mqtt,
            topic: topic.into(),
            command_topic: commands.into(),
            ..Target::default()
        };
        let own = target("site/{{ dev_eui }}/{{event}}", "site/{{dev_eui}}/set");
        assert_eq!(check(&own), Ok(()));
        let filter = command_filter(&own, Id::default()).unwrap();
        assert_eq!(
            device_in(&filter, "site/0102030405060708/set"),
            "0102030405060708".parse().ok()
        );
        for (topic, commands) in [
            ("{{device}}", ""),
            ("a/#", ""),
            ("", "set"),
            ("", "x{{dev_eui}}"),
            ("{{dev_eui}}", "{{dev_eui}}"),
        ] {
            assert!(check(&target(topic, commands)).is_err(), "{topic} {commands}");
        }
    }
}
