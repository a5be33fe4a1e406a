//! Tests the frames of stations, class B over connections, and connections that stall.

use clock::{Duration, GpsTime, Instant, Now, WallTime};
use lorawan::{Downlink, DownlinkTiming, EU868, GatewayEui, Region, TxAck, TxStatus};
use serde_json::{Value, json};

use super::{Admission, Connections, Failure, Proof, RadioPlan, Registry};
use crate::mqtt::{Encoding, Event, forwarder};
use crate::station::{Line, Request};
use crate::{GatewaySettings, Output, SendError};

const GATEWAY: GatewayEui = GatewayEui::from_be_bytes([1; 8]);
/// The GPS time at `Instant::ZERO`, which is that of a beacon, in milliseconds.
const BEACON_MS: u64 = 1_280_000_000_000;

struct UsesClassB(bool);

impl Registry for UsesClassB {
    fn revision(&self, _: GatewayEui) -> Option<[Option<WallTime>; 2]> {
        Some([None; 2])
    }

    fn admit(&self, _: GatewayEui, _: &Proof) -> Result<Admission, Failure> {
        Ok(Admission::Open)
    }

    fn radio_plan(&self, _: GatewayEui) -> Result<RadioPlan, String> {
        let uplink_hz = vec![868_100_000];
        Ok(RadioPlan { region: &EU868, uplink_hz, max_eirp_dbm: None, station_region: None })
    }

    fn uses_class_b(&self, _: &Region) -> bool {
        self.0
    }

    fn trust(&self) -> Option<Vec<u8>> {
        None
    }

    fn next_identity(&self, _: GatewayEui) -> Option<Vec<u8>> {
        None
    }
}

fn gps(millis: u64) -> GpsTime {
    GpsTime::from_micros((BEACON_MS + millis) * 1_000)
}

fn at(millis: u64) -> Now {
    Now { instant: Instant::from_millis(millis), wall: gps(millis).to_wall() }
}

fn say(all: &mut Connections, millis: u64, message: &Value) {
    all.handle_bytes(at(millis), 1, &Line::encode(&message.to_string()), &UsesClassB(true));
}

fn message(output: Output) -> Option<Value> {
    let Output::Write { bytes, .. } = output else { return None };
    let Line::Message(json) = Line::parse(&bytes) else { return None };
    serde_json::from_slice(json).ok()
}

fn written(all: &mut Connections) -> Vec<Value> {
    all.outputs.drain(..).filter_map(message).collect()
}

/// Connects a station that has GPS.
fn station(uses_class_b: bool) -> Connections {
    let mut all = Connections::default();
    all.set_taking_stations(true);
    all.handle_opened(Instant::ZERO, 1, ([127, 0, 0, 1], 1).into());
    let request = Request { path: format!("/gateway/{GATEWAY}"), ..Request::default() };
    let lines = [request.encode(), Line::encode(r#"{"msgtype":"version"}"#)].concat();
    all.handle_bytes(at(0), 1, &lines, &UsesClassB(uses_class_b));
    say(&mut all, 0, &json!({"msgtype": "timesync", "txtime": 1}));
    assert_eq!(written(&mut all)[0].get("bcning").is_some(), uses_class_b);
    all
}

/// Sends a frame of 370 ms at DR3.
fn send(all: &mut Connections, millis: u64, slot_ms: Option<u64>) -> Result<Output, SendError> {
    let downlink = Downlink {
        downlink_id: 7,
        gateway: GATEWAY,
        phy_payload: vec![0x60; 60].into(),
        timing: slot_ms.map(gps).map_or(DownlinkTiming::Immediately, DownlinkTiming::Gps),
        frequency_hz: 869_525_000,
        modulation: EU868.modulation(3).unwrap(),
        eirp_dbm: 14,
        rf_chain: 0,
        antenna: 0,
        dev_addr: None,
        context: bytes::Bytes::new(),
        uplink_at: None,
        duty_cycle: None,
        second_window: None,
    };
    assert!(all.carries(&downlink));
    all.send(at(millis).instant, &downlink, GatewaySettings::default())
}

#[test]
fn a_connected_station_begins_and_ends_its_beacons() {
    let mut all = station(false);
    all.handle_timeout(at(20_000), &UsesClassB(true));
    let bcning = json!({"DR": 3, "layout": [2, 8, 17], "freqs": [869_525_000]});
    assert_eq!(written(&mut all)[0]["bcning"], bcning);
    all.handle_timeout(at(40_000), &UsesClassB(true));
    assert!(written(&mut all).is_empty(), "the radio is restarted once");
    all.handle_timeout(at(60_000), &UsesClassB(false));
    assert!(all.outputs.contains(&Output::Shutdown { stream: 1 }));
}

fn uplink() -> Value {
    json!({
        "msgtype": "updf", "MHdr": 64, "DevAddr": 1, "FCtrl": 0, "FCnt": 1, "FOpts": "",
        "FPort": 1, "FRMPayload": "01", "MIC": 1, "DR": 5, "Freq": 868_100_000,
        "upinfo": {"rctx": 0, "xtime": 1_u64 << 48, "gpstime": 0, "rssi": -60, "snr": 9},
    })
}

fn uplinks(all: &mut Connections) -> Vec<lorawan::Uplink> {
    let uplink = |output| if let Output::Uplink(uplink) = output { Some(uplink) } else { None };
    all.outputs.drain(..).filter_map(uplink).collect()
}

#[test]
fn a_figure_of_a_station_that_is_no_number_costs_the_figure_alone() {
    let mut all = station(false);
    let message = uplink().to_string().replace(r#""snr":9"#, r#""snr":nan"#);
    all.handle_bytes(at(0), 1, &Line::encode(&message), &UsesClassB(false));
    let [heard] = &uplinks(&mut all)[..] else { panic!("one uplink") };
    assert_eq!((heard.rssi_dbm, heard.snr_ddb), (Some(-60), None));
}

#[test]
#[ignore = "known fault: without its counter, a frame that has waited gets the time of its arrival"]
fn known_fault_a_frame_from_before_the_restart_of_a_radio_keeps_its_counter() {
    let mut all = station(false);
    say(&mut all, 10_000, &uplink());
    all.handle_timeout(at(20_000), &UsesClassB(true));
    say(&mut all, 20_000, &uplink());
    let counters: Vec<_> = uplinks(&mut all).iter().map(|heard| heard.tmst).collect();
    assert_eq!(counters, [Some(0), Some(0)]);
}

struct Revoked;

impl Registry for Revoked {
    fn revision(&self, _: GatewayEui) -> Option<[Option<WallTime>; 2]> {
        Some([None; 2])
    }

    fn admit(&self, _: GatewayEui, _: &Proof) -> Result<Admission, Failure> {
        Err(Failure::Revoked)
    }

    fn radio_plan(&self, gateway: GatewayEui) -> Result<RadioPlan, String> {
        UsesClassB(false).radio_plan(gateway)
    }

    fn uses_class_b(&self, _: &Region) -> bool {
        false
    }

    fn trust(&self) -> Option<Vec<u8>> {
        None
    }

    fn next_identity(&self, _: GatewayEui) -> Option<Vec<u8>> {
        None
    }
}

#[test]
fn a_station_that_is_revoked_while_it_closes_is_read_no_more() {
    let mut all = station(false);
    all.close_stations(at(31_000).instant, true);
    all.handle_bytes(at(31_020), 1, &Line::encode(&uplink().to_string()), &Revoked);
    assert!(!all.outputs.iter().any(|output| matches!(output, Output::Uplink(_))));
    assert!(all.outputs.contains(&Output::Close { stream: 1 }));
}

#[test]
fn a_station_whose_path_ends_is_read_until_it_closes() {
    let ends: [fn(&mut Connections, Now); 4] = [
        |all, now| all.close_stations(now.instant, false),
        |all, now| all.close_stations(now.instant, true),
        |all, now| all.handle_connected_elsewhere(now.instant, GATEWAY, Duration::ZERO),
        |all, now| all.review(now, GATEWAY, &UsesClassB(false)),
    ];
    for end in ends {
        let mut all = station(true);
        end(&mut all, at(31_000));
        assert!(all.outputs.contains(&Output::Shutdown { stream: 1 }));
        assert_eq!(all.stream_of(GATEWAY), None, "a downlink would be written in vain");
        say(&mut all, 31_020, &uplink());
        assert!(all.outputs.iter().any(|output| matches!(output, Output::Uplink(_))));
        all.handle_timeout(at(32_999), &UsesClassB(true));
        assert!(all.has_stations());
        all.handle_timeout(at(33_000), &UsesClassB(true));
        assert!(!all.has_stations() && all.outputs.contains(&Output::Close { stream: 1 }));
    }
}

#[test]
fn a_station_acknowledges_a_ping_slot_three_seconds_ahead() {
    let mut all = station(true);
    let dnmsg = message(send(&mut all, 9_860, Some(12_860)).unwrap()).unwrap();
    let fields = ["dC", "DR", "Freq", "gpstime"].map(|name| dnmsg[name].as_u64().unwrap());
    assert_eq!(fields, [1, 3, 869_525_000, 1_280_000_012_860_000]);
    let until = all.blocked(Instant::ZERO, GATEWAY)[0].until;
    assert!(until.since(at(12_860).instant) > Duration::from_millis(3_600));
    all.handle_timeout(at(13_500), &UsesClassB(true));
    say(&mut all, 13_500, &json!({"msgtype": "dntxed", "diid": dnmsg["diid"], "xtime": 1}));
    let ack = TxAck { gateway: GATEWAY, downlink_id: 7, status: TxStatus::Ok };
    assert_eq!(all.outputs.back(), Some(&Output::TxAck(ack)));
}

#[test]
fn a_station_gets_nothing_that_it_would_drop_or_that_would_cost_its_beacon() {
    for (millis, slot_ms, refusal) in [
        (9_000, Some(8_990), Some(TxStatus::TooLate)),
        (122_000, Some(124_000), None),
        (122_000, Some(124_500), Some(TxStatus::CollisionBeacon)),
        (124_500, None, None),
        (128_500, None, Some(TxStatus::CollisionBeacon)),
        (128_500, Some(130_120), None),
    ] {
        let sent = send(&mut station(true), millis, slot_ms);
        assert_eq!(sent.err(), refusal.map(SendError::Dropped), "{millis} {slot_ms:?}");
    }
    assert!(send(&mut station(false), 128_500, None).is_ok());
}

#[test]
fn an_mqtt_forwarder_gets_the_time_since_the_gps_epoch() {
    // Field 6 of `DownlinkTxInfo`, 3 of `Timing`, 1 of `GPSEpochTimingInfo`.
    let protobuf = hex::decode("32101a0e0a0c088c80ade20410809e8a9a03").unwrap();
    let json = br#""timing":{"gpsEpoch":{"timeSinceGpsEpoch":"1280000012.860000000s"}}"#;
    for (encoding, wanted) in [(Encoding::Protobuf, &protobuf[..]), (Encoding::Json, json)] {
        let mut all = Connections::default();
        let event = Event {
            stream: 1,
            from: ([127, 0, 0, 1], 1).into(),
            gateway: GATEWAY,
            kind: "conn",
            command_topic: "down",
            is_subscribed: true,
            payload: &forwarder::encode_state(GATEWAY, true, encoding),
        };
        all.handle_event(Instant::ZERO, &event, true);
        let sent = send(&mut all, 10_000, Some(12_860));
        let Ok(Output::Publish { payload, .. }) = sent else { panic!("{sent:?}") };
        assert!(payload.windows(wanted.len()).any(|it| it == wanted), "{payload:x?}");
    }
}

#[test]
fn a_station_gets_no_downlink_while_the_ping_behind_one_is_overdue() {
    let (mut all, registry) = (station(false), UsesClassB(false));
    all.handle_timeout(at(5_000), &registry);
    all.handle_bytes(at(5_050), 1, Line::PING, &registry);
    let Ok(Output::Write { bytes, .. }) = send(&mut all, 10_000, None) else { panic!("refused") };
    assert!(bytes.ends_with(b"}\n\n"), "{bytes:?}");
    assert_eq!(send(&mut all, 20_000, None), Err(SendError::Dropped(TxStatus::QueueFull)));
    // Its uplinks may still come, so the connection stays.
    all.handle_timeout(at(35_000), &registry);
    all.handle_bytes(at(36_000), 1, Line::PING, &registry);
    assert!(send(&mut all, 37_000, None).is_ok());
    for (millis, is_closed) in [(65_000, false), (95_000, true)] {
        all.handle_timeout(at(millis), &registry);
        assert_eq!(all.outputs.contains(&Output::Close { stream: 1 }), is_closed);
    }
}
