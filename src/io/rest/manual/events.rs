//! Generates example events for the manual. The events contain made-up data, and are formatted by
//! the same code as real events.

use std::sync::Arc;

use api::wire::{EventItem, Tags};
use bytes::Bytes;
use clock::WallTime;
use integration::{command_down, event_json};
use lorawan::{CodeRate, DevAddr, DevEui, Modulation};
use mac::Reception;
use serde_json::{Value, json};
use store::model::Location;
use store::{DeviceInfo, Event, EventRecord, Id, LogCode, LogLevel, TxAckEvent, UpEvent};

use super::pretty_json::Tree;

const LORA: Modulation =
    Modulation::Lora { spreading_factor: 7, bandwidth_hz: 125_000, code_rate: CodeRate::Cr45 };

/// The MQTT payload with which an application queues a downlink.
const COMMAND: &str = concat!(
    r#"{"devEui":"70b3d57ed0001234","confirmed":true,"fPort":10,"data":"AQI=","#,
    r#""expiresAt":"2026-11-20T13:00:00Z"}"#
);

fn id(text: &str) -> Id {
    text.parse().unwrap()
}

fn device() -> DeviceInfo {
    DeviceInfo {
        tenant_id: id("52f14cd4-c6f1-4fbd-8f87-4025e1d49242"),
        tenant_name: "tern".into(),
        application_id: id("3a6e1bb2-8c1f-4b0a-9d53-0c2a7a1f5e10"),
        application_name: "office".into(),
        device_profile_id: id("7e0c4f5d-2b96-4b7e-8a58-6f1f0d6b7c21"),
        device_profile_name: "room-sensor".into(),
        device_name: "room-5".into(),
        dev_eui: "70b3d57ed0001234".parse().unwrap(),
        tags: Tags::from([("floor".to_owned(), "2".to_owned())]),
        region: "eu868".into(),
        is_class_c: None,
        is_class_b: None,
    }
}

fn up() -> Event {
    let received = WallTime::from_unix_micros(1_795_176_000_050_000);
    Event::Up(Box::new(UpEvent {
        dev_addr: DevAddr::from_be_bytes([1, 2, 3, 4]),
        adr: true,
        dr: 5,
        f_cnt: 10,
        f_port: Some(2),
        confirmed: false,
        data: Bytes::from_static(&[1, 2, 3]),
        receptions: vec![Reception {
            gateway: "0016c001ff10a235".parse().unwrap(),
            uplink_id: 7,
            ns_time: received,
            gw_time: Some(WallTime::from_unix_secs(1_795_176_000)),
            gps_micros: None,
            rssi_dbm: -55,
            snr_ddb: 72,
            channel: 1,
            rf_chain: 1,
            antenna: 0,
            tmst: 1_000_000,
            crc_ok: true,
            missing: None,
            extras: None,
        }],
        frequency_hz: 868_300_000,
        modulation: LORA,
        late: false,
        locations: Some(vec![Some(Location { latitude: 52.5, longitude: 13.4, altitude: 40.0 })]),
        object: None,
        join_server: None,
    }))
}

fn row(kind: &str) -> EventRecord {
    let queue_item_id = id("539f1aac-e912-41c5-b46c-46c5ea04ce46");
    let event = match kind {
        "up" => up(),
        "join" => Event::Join {
            dev_addr: DevAddr::from_be_bytes([1, 2, 3, 4]),
            join_server: None,
            relayed: None,
        },
        "status" => Event::Status { margin_db: 10, battery: 254 },
        "ack" => Event::Ack { queue_item_id, acknowledged: true, f_cnt_down: 12 },
        "txack" => Event::TxAck(TxAckEvent {
            downlink_id: 99,
            queue_item_id: Some(queue_item_id),
            f_cnt_down: 12,
            gateway: "0016c001ff10a235".parse().unwrap(),
            frequency_hz: 868_300_000,
            eirp_dbm: 14,
            modulation: LORA,
            delay_s: 1,
            ping_slot: None,
        }),
        "log" => Event::Log {
            level: LogLevel::Error,
            code: LogCode::Expired,
            description: "the downlink has expired".into(),
            context: Tags::from([("queue_item_id".to_owned(), queue_item_id.to_string())]),
        },
        _ => panic!("no event is called {kind}"),
    };
    EventRecord {
        sequence: 4711,
        id: id("0b5fd1f0-4b6a-4f6e-a3a4-5d0e9b1c2d33"),
        time: WallTime::from_unix_micros(1_795_176_000_250_000),
        device: Arc::new(device()),
        event,
        history: None,
    }
}

/// Returns the JSON payload of an example event.
pub(super) fn example(kind: &str) -> String {
    let (topic, payload) = event_json::topic_and_json(&row(kind));
    assert!(topic.ends_with(&format!("/event/{kind}")));
    let payload = Tree::of_text(core::str::from_utf8(&payload).unwrap());
    format!("```json\n{}\n```", payload.text())
}

/// Returns an example entry of the event log.
pub(super) fn item() -> Value {
    let row = row("join");
    json!(EventItem {
        sequence: row.sequence,
        event: event_json::kind(&row.event).to_owned(),
        topic: event_json::topic(&row),
        body: event_json::body(&row),
    })
}

/// Returns the example payload with which an application queues a downlink.
pub(super) fn command() -> String {
    let dev_eui: DevEui = "70b3d57ed0001234".parse().unwrap();
    let command = command_down::parse(dev_eui, COMMAND.as_bytes()).unwrap();
    assert!(
        command.confirmed
            && matches!(command.payload, command_down::Payload::Data { f_port: 10, .. })
    );
    format!("```json\n{}\n```", Tree::of_text(COMMAND).text())
}
