//! Tests that the server interprets downlinks, EUIs and settings consistently across all input
//! formats and interfaces. The tests supply input through REST, MQTT, the settings file,
//! environment variables and the command line.

use api::http::Params;
use api::wire::{DeviceKeys, QueueItem};
use integration::command_down;
use lorawan::DevEui;
use serde_json::json;
use settings::RawSettings;

use super::json::parse_body;

const EUI: &str = "70b3d57ed0001234";

/// Returns `text` in the encodings that editors and shells commonly use: UTF-8 and UTF-16LE, each
/// with and without a byte order mark.
fn encodings(text: &str) -> Vec<Vec<u8>> {
    let wide: Vec<u8> = text.encode_utf16().flat_map(u16::to_le_bytes).collect();
    vec![
        text.as_bytes().to_vec(),
        [b"\xEF\xBB\xBF", text.as_bytes()].concat(),
        [b"\xFF\xFE", &wide[..]].concat(),
        wide,
    ]
}

fn params(body: &[u8]) -> Params {
    Params { body: parse_body(body, 10_000).unwrap(), ..Params::default() }
}

#[test]
fn a_downlink_is_the_same_over_rest_and_mqtt() {
    for fields in [
        r#""fPort": 7, "data": "-_8=", "confirmed": true, "expiresAt": "2026-11-20T12:00:00Z""#,
        concat!(
            r#""fPort": "7", "data": "+/8=", "confirmed": "true", "#,
            r#""expires_at": "2026-11-20 13:00:00+01:00""#
        ),
        r#""f_port": 7.0, "data": "+/8", "confirmed": 1, "expires_at": null"#,
        r#""f_port": "7.0", "data": "-_8\n", "confirmed": "True", "id": "", "object": null"#,
    ] {
        let item = format!("{{\"devEui\": \"{EUI}\", {fields}}}");
        let request = format!("{{\"queue_item\": {item}}}");
        for (mqtt, rest) in encodings(&item).into_iter().zip(encodings(&request)) {
            let down = command_down::parse(EUI.parse().unwrap(), &mqtt).unwrap();
            let item: QueueItem = params(&rest).needed("queueItem").unwrap();
            let data = user_text::base64(&item.data).unwrap();
            assert_eq!((item.f_port, item.confirmed, &data[..]), (7, true, &[0xFB, 0xFF][..]));
            assert_eq!(item.expires_at, down.expires_at);
            let payload = command_down::Payload::Data { f_port: 7, data: data.into() };
            assert_eq!((down.confirmed, down.payload), (true, payload));
        }
    }
}

#[test]
fn an_eui_is_the_same_in_a_path_a_body_a_payload_and_a_topic() {
    let wanted: DevEui = EUI.parse().unwrap();
    let application = "539f1aac-e912-41c5-b46c-46c5ea04ce46";
    for form in [
        EUI,
        "70B3D57ED0001234",
        "70-b3-d5-7e-d0-00-12-34",
        "70:B3:D5:7E:D0:00:12:34",
        "0x70B3D57ED0001234",
        "{ 0x70, 0xB3, 0xD5, 0x7E, 0xD0, 0x00, 0x12, 0x34 }",
    ] {
        let path: DevEui = form.parse().unwrap();
        let body = json!({"deviceKeys": {"devEui": form}}).to_string();
        let keys: DeviceKeys = params(body.as_bytes()).needed("deviceKeys").unwrap();
        let payload = json!({"devEui": form, "fPort": 1}).to_string();
        let down = command_down::parse(wanted, payload.as_bytes()).unwrap();
        let topic = format!("application/{application}/device/{form}/command/down");
        let topic = command_down::parse_topic(&topic).unwrap().1;
        let all = [path, keys.dev_eui.parse().unwrap(), down.dev_eui, topic];
        assert_eq!(all, [wanted; 4], "{form}");
    }
}

#[test]
fn a_setting_is_the_same_in_file_environment_and_command_line() {
    let path = std::env::temp_dir().join(format!("tern-doors-{}.toml", std::process::id()));
    for (name, forms, wanted) in [
        ("net_id", &["000013", "0x000013", "00-00-13", "{ 0x00, 0x00, 0x13 }"][..], "000013"),
        ("port_offset", &["100", "100.0", " 100 "], "100"),
        ("downlink.wait", &["5s", "5 s", "5S", "5000ms"], "5s"),
        ("storage.reserve", &["64MiB", "64 MiB", "64mib", "67108864"], "67108864"),
    ] {
        for form in forms {
            let mut file = RawSettings::defaults();
            let text = format!("{name} = \"{form}\"\r\nregion = \"EU868\"\r\n");
            for bytes in encodings(&text) {
                std::fs::write(&path, bytes).unwrap();
                file.add_file(&path).unwrap();
            }
            let variable = format!("TERN_{}", name.to_uppercase().replace('.', "__"));
            let mut environment = RawSettings::defaults();
            let pairs =
                [(variable, format!("\"{form}\"")), ("TERN_REGION".into(), "'eu868'".into())];
            environment.add_environment(pairs.into_iter()).unwrap();
            let mut command_line = RawSettings::defaults();
            command_line.add("--set", name, (*form).to_owned()).unwrap();
            command_line.add("--region", "region", "EU868".into()).unwrap();
            for source in [file, environment, command_line] {
                let serve = source.finish().unwrap().serve;
                let seen = match name {
                    "net_id" => serve.net_id.to_string(),
                    "port_offset" => (serve.http.port() - 8080).to_string(),
                    "downlink.wait" => format!("{}s", serve.downlink_wait.as_secs()),
                    _ => serve.reserve_bytes.to_string(),
                };
                assert_eq!(seen, wanted, "{name} = {form}");
            }
        }
    }
    std::fs::remove_file(&path).unwrap();
}
