//! Parses the downlink commands that applications publish on the MQTT topic
//! `application/{id}/device/{dev_eui}/command/down`.
//!
//! The payload of a downlink command is JSON. The JSON object has the fields of `DownlinkCommand`
//! from ChirpStack's `integration.proto`, encoded with protobuf's JSON mapping.

use bytes::Bytes;
use clock::WallTime;
use lorawan::DevEui;
use serde_json::Value;
use store::Id;
use user_text::strict_json::{self, JsonError};
use user_text::tolerant_json;

/// Maximum size of a downlink command's MQTT payload, in bytes. A normal downlink command is far
/// smaller than 16 KiB, even with the maximum of 242 data bytes in base64.
pub const COMMAND_BYTES_MAX: usize = 16 * 1024;
/// Maximum nesting depth of the JSON in a downlink command.
const DEPTH_MAX: usize = 16;
/// Maximum length of a downlink's application payload, in bytes. This limit is called `N` in the
/// LoRaWAN Regional Parameters. N never exceeds 242 bytes, in any region or at any data rate.
const DATA_BYTES_MAX: usize = 242;

/// A downlink that an application has published over MQTT.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DownCommand {
    /// The DevEUI from the MQTT topic.
    pub dev_eui: DevEui,
    /// Identifier of the downlink; `None` if the application has not chosen one.
    pub id: Option<Id>,
    /// Whether the device must acknowledge the downlink.
    pub confirmed: bool,
    /// What is to be sent.
    pub payload: Payload,
    /// The time after which the downlink expires and is no longer sent.
    pub expires_at: Option<WallTime>,
}

/// The content of a downlink command.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Payload {
    /// Bytes.
    Data {
        /// FPort of the downlink, 1..=223.
        f_port: u8,
        /// The application payload, in plaintext.
        data: Bytes,
    },
    /// A command for the device's payload codec. It wins over `data`.
    Object {
        /// FPort of the downlink, unless the codec chooses one.
        f_port: Option<u8>,
        /// The command.
        object: codec::Object,
    },
}

/// The reason why a downlink command was rejected.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum DownCommandError {
    /// The MQTT payload is too long, is nested too deeply, or is not valid JSON.
    #[error(transparent)]
    Json(#[from] JsonError),
    /// The MQTT payload is valid JSON, but is not a JSON object.
    #[error("a JSON object is needed")]
    NotAnObject,
    /// The DevEUI in the payload differs from the DevEUI in the topic.
    #[error("devEui `{named}` is not the device {topic} of the topic: leave it out or correct it")]
    OtherDevice {
        /// The `devEui` string from the payload, truncated to 32 characters.
        named: String,
        /// The DevEUI from the topic.
        topic: DevEui,
    },
    /// A field in the payload has an invalid value.
    #[error("{field}: {why}")]
    Field {
        /// Name of the invalid field.
        field: &'static str,
        /// Explains what is wrong with the value.
        why: String,
    },
}

impl DownCommandError {
    /// Returns a short name for the error.
    pub const fn reason(&self) -> &'static str {
        match self {
            Self::Json(error) => error.reason(),
            Self::NotAnObject => "not_an_object",
            Self::OtherDevice { .. } => "other_device",
            Self::Field { .. } => "field",
        }
    }
}

/// Parses the application ID and the DevEUI from a `command/down` topic. Both identifiers can be
/// written in any format that the API accepts.
///
/// * Returns `None` if the topic is not a `command/down` topic.
pub fn parse_topic(topic: &str) -> Option<(Id, DevEui)> {
    let mut parts = topic.split('/');
    let mut named = |name: &str| parts.next().filter(|part| *part == name).and(parts.next());
    let application = named("application")?;
    let device = named("device")?;
    let verb = named("command")?;
    if verb != "down" || parts.next().is_some() {
        return None;
    }
    Some((application.parse().ok()?, device.parse().ok()?))
}

/// Parses a downlink command.
///
/// * `dev_eui`: the DevEUI from the MQTT topic. If the payload also contains a DevEUI, it must be
///   equal to `dev_eui`.
/// * Errors: [`DownCommandError`].
pub fn parse(dev_eui: DevEui, payload: &[u8]) -> Result<DownCommand, DownCommandError> {
    let value = strict_json::parse(payload, COMMAND_BYTES_MAX, DEPTH_MAX)?;
    let Value::Object(fields) = value else {
        return Err(DownCommandError::NotAnObject);
    };
    // Field names can be in camelCase or snake_case, and `null` means that a field is unset.
    // Protobuf's JSON mapping requires parsers to accept both naming styles, and to accept `null`.
    let get = |camel: &str, snake: &str| {
        let value = fields.get(camel).or_else(|| fields.get(snake));
        value.filter(|value| !value.is_null())
    };
    let named = text("devEui", get("devEui", "dev_eui"))?.unwrap_or("");
    if !named.is_empty() && named.parse::<DevEui>() != Ok(dev_eui) {
        let named = named.chars().take(32).collect();
        return Err(DownCommandError::OtherDevice { named, topic: dev_eui });
    }
    let port = get("fPort", "f_port");
    let payload = match get("object", "object") {
        Some(Value::Object(object)) if !object.is_empty() => {
            let is_named = port.is_some_and(|port| *port != 0);
            Payload::Object {
                f_port: is_named.then(|| f_port(port)).transpose()?,
                object: object.clone(),
            }
        }
        Some(Value::Object(_)) | None => Payload::Data {
            f_port: f_port(port)?,
            data: data(text("data", get("data", "data"))?.unwrap_or(""))?,
        },
        Some(_) => return Err(field("object", "a JSON object is needed")),
    };
    Ok(DownCommand {
        dev_eui,
        id: id(text("id", get("id", "id"))?)?,
        confirmed: match get("confirmed", "confirmed") {
            None => false,
            Some(value) => tolerant_json::read(value)
                .map_err(|error| field("confirmed", &error.to_string()))?,
        },
        payload,
        expires_at: match text("expiresAt", get("expiresAt", "expires_at"))? {
            None => None,
            Some(time) => Some(time.parse().map_err(|error: clock::ParseTimeError| {
                DownCommandError::Field { field: "expiresAt", why: error.to_string() }
            })?),
        },
    })
}

/// Returns the `id` of a command that [`parse`] refuses, if it has one.
pub fn id_of(payload: &[u8]) -> Option<Id> {
    serde_json::from_slice::<Value>(payload).ok()?.get("id")?.as_str()?.parse().ok()
}

fn field(field: &'static str, why: &str) -> DownCommandError {
    DownCommandError::Field { field, why: why.to_owned() }
}

fn text<'v>(
    name: &'static str,
    value: Option<&'v Value>,
) -> Result<Option<&'v str>, DownCommandError> {
    match value {
        None => Ok(None),
        Some(value) => value.as_str().map(Some).ok_or_else(|| field(name, "a text is needed")),
    }
}

fn id(text: Option<&str>) -> Result<Option<Id>, DownCommandError> {
    match text.filter(|text| !text.is_empty()) {
        None => Ok(None),
        Some(text) => {
            let id: Result<Id, store::ParseIdError> = text.parse();
            let why = |error: store::ParseIdError| error.to_string();
            id.map(Some).map_err(|error| DownCommandError::Field { field: "id", why: why(error) })
        }
    }
}

fn f_port(value: Option<&Value>) -> Result<u8, DownCommandError> {
    let port = value.and_then(|value| tolerant_json::read(value).ok());
    let port = port.filter(|port| (1..=223).contains(port));
    port.ok_or_else(|| field("fPort", "a port from 1 to 223 is needed"))
}

/// Decodes the application payload from base64. Hexadecimal payloads are not supported, because a
/// hexadecimal string can also be valid base64 and would be ambiguous.
fn data(text: &str) -> Result<Bytes, DownCommandError> {
    let bytes = user_text::base64(text).ok_or_else(|| field("data", "this is not base64"))?;
    if bytes.len() > DATA_BYTES_MAX {
        let why = format!("{} bytes, a frame carries at most {DATA_BYTES_MAX}", bytes.len());
        return Err(DownCommandError::Field { field: "data", why });
    }
    Ok(Bytes::from(bytes))
}

#[cfg(test)]
mod tests {
    use base64::Engine as _;
    use base64::engine::general_purpose::STANDARD;

    use super::*;

    const EUI: &str = "0102030405060708";

    fn eui() -> DevEui {
        EUI.parse().unwrap()
    }

    fn with(fields: &str) -> Result<DownCommand, DownCommandError> {
        parse(eui(), format!("{{\"devEui\":\"{EUI}\",{fields}}}").as_bytes())
    }

    #[test]
    fn a_whole_command_reads_as_meant() {
        let command = with(
            r#""id":"539f1aac-e912-41c5-b46c-46c5ea04ce46","confirmed":true,"fPort":10,
            "data":"AQID","expiresAt":"2026-11-20T12:00:00Z","object":null"#,
        );
        assert_eq!(
            command,
            Ok(DownCommand {
                dev_eui: eui(),
                id: Some("539f1aac-e912-41c5-b46c-46c5ea04ce46".parse().unwrap()),
                confirmed: true,
                payload: Payload::Data { f_port: 10, data: Bytes::from_static(&[1, 2, 3]) },
                expires_at: Some(WallTime::from_unix_secs(1_795_176_000)),
            })
        );
    }

    #[test]
    fn what_protobuf_readers_take_is_taken() {
        for fields in [
            r#""f_port":7,"data":"-_8=""#,
            r#""fPort":"7","data":"+/8""#,
            r#""fPort":7.0,"data":"+/8=","id":"","object":{}"#,
        ] {
            let command = with(fields).unwrap_or_else(|error| panic!("{fields}: {error}"));
            let data = Bytes::from_static(&[0xFB, 0xFF]);
            assert_eq!(command.payload, Payload::Data { f_port: 7, data }, "{fields}");
        }
        let dashes = br#"{"dev_eui":"01-02-03-04-05-06-07-08","fPort":1}"#;
        assert_eq!(
            parse(eui(), dashes).unwrap().payload,
            Payload::Data { f_port: 1, data: Bytes::new() }
        );
    }

    #[test]
    fn what_cannot_be_meant_is_refused_with_its_reason() {
        let long = format!(r#""fPort":1,"data":"{}""#, STANDARD.encode([0; 243]));
        for (fields, reason) in [
            (r#""fPort":0"#, "field"),
            (r#""fPort":224"#, "field"),
            (r#""fPort":-1"#, "field"),
            (r#""fPort":1.5"#, "field"),
            (r#""fPort":1e300"#, "field"),
            (r#""fPort":[1]"#, "field"),
            (r#""data":"AQ==""#, "field"),
            (r#""fPort":1,"data":"%%""#, "field"),
            (r#""fPort":1,"data":7"#, "field"),
            (r#""fPort":1,"confirmed":"yes""#, "field"),
            (r#""fPort":1,"id":"x""#, "field"),
            (r#""fPort":1,"expiresAt":"tomorrow""#, "field"),
            (r#""fPort":224,"object":{"led":1}"#, "field"),
            (r#""fPort":1,"object":[]"#, "field"),
            (r#""fPort":1,"fPort":2"#, "syntax"),
            (r#""fPort":NaN"#, "syntax"),
            (&long, "field"),
        ] {
            let refused = with(fields).expect_err(fields);
            assert_eq!(refused.reason(), reason, "{fields}: {refused}");
        }
        let plain = parse(eui(), b"{\"fPort\":1}").expect("the topic names the device");
        assert_eq!(plain.dev_eui, eui());
        for (payload, reason) in [
            (&b"[]"[..], "not_an_object"),
            (b"{\"devEui\":\"0102030405060709\",\"fPort\":1}", "other_device"),
            (b"\xFF", "syntax"),
            (&[b' '; COMMAND_BYTES_MAX + 1], "too_long"),
        ] {
            assert_eq!(parse(eui(), payload).unwrap_err().reason(), reason);
        }
    }

    #[test]
    fn a_topic_names_its_device_in_any_spelling() {
        let id = "539f1aac-e912-41c5-b46c-46c5ea04ce46";
        let topic = format!("application/{id}/device/{EUI}/command/down");
        for same in [
            topic.clone(),
            format!("application/{}/device/{EUI}/command/down", id.to_uppercase()),
            format!("application/{id}/device/01-02-03-04-05-06-07-08/command/down"),
        ] {
            assert_eq!(parse_topic(&same), Some((id.parse().unwrap(), eui())), "{same}");
        }
        for other in [
            format!("{topic}/x"),
            format!("application/{id}/device/{EUI}/command/up"),
            format!("application/{id}/device/{EUI}/event/down"),
            format!("/application/{id}/device/{EUI}/command/down"),
            "application".to_owned(),
            String::new(),
        ] {
            assert_eq!(parse_topic(&other), None, "{other}");
        }
    }
}
