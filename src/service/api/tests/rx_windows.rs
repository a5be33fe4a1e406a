//! Tests the receive windows that profiles, activations and imports give a session.

use mac::DeviceSession;
use serde_json::{Value, json};

use super::*;

const EUI: &str = "70b3d57ed0001234";
const KEY: &str = "000102030405060708090a0b0c0d0e0f";

fn merged(mut base: Value, fields: &Value) -> Value {
    base.as_object_mut().unwrap().extend(fields.as_object().unwrap().clone());
    base
}

fn profile(fields: &Value) -> Operation {
    let profile = merged(json!({"name": "p", "tenantId": "home"}), fields);
    ops::CreateDeviceProfile(Box::new(serde_json::from_value(profile).unwrap())).into()
}

fn import(fields: &Value) -> Operation {
    let session = merged(json!({"devAddr": "01020304", "nwkSEncKey": KEY}), fields);
    let body = json!({"applicationId": "app", "deviceProfileId": "p",
        "devices": [{"device": {"devEui": EUI}, "session": session}]});
    ops::ImportDevices(serde_json::from_value(body).unwrap()).into()
}

fn world(fields: &Value) -> Fixture {
    let mut world = Fixture::new();
    world.network();
    world.ok(profile(fields));
    world
}

fn session(world: &Fixture) -> &DeviceSession {
    world.state.device(EUI.parse().unwrap()).unwrap().sessions.current().unwrap()
}

#[test]
fn an_imported_session_takes_what_it_lacks_from_the_profile() {
    let otaa = json!({"supportsOtaa": true, "rx1Delay": 5});
    let abp = json!({"rx1Delay": 5, "abpRx1Delay": 2, "abpRx2Dr": 3});
    // The RX1 delay, the RX2 data rate, the RX1 delay after a restart, and the number of notes.
    for (profile, given, expected) in [
        (&otaa, json!({"fCntUp": 18, "abp": false}), (5, 0, None, 1)),
        (&otaa, json!({"fCntUp": 18, "abp": false, "rx1Delay": 1, "rx2Dr": 3}), (1, 3, None, 0)),
        (&abp, json!({"fCntUp": 18}), (5, 3, Some(2), 1)),
        (&abp, json!({}), (2, 3, None, 0)),
    ] {
        let mut world = world(profile);
        let report = world.ok(import(&given));
        let notes = report["devices"][0]["notes"].to_string().matches("receive windows").count();
        let session = session(&world);
        let boot = session.boot_windows.map(|boot| boot.rx1_delay_s);
        assert_eq!((session.rx1_delay_s, session.rx2_dr, boot, notes), expected, "{given}");
    }
}

#[test]
fn an_abp_device_is_first_answered_after_the_delay_with_which_it_starts() {
    let mut world = world(&json!({"rx1Delay": 5, "abpRx1Delay": 1}));
    world.device(EUI, "p");
    let activation = json!({"devEui": EUI, "devAddr": "01020304", "nwkSEncKey": KEY});
    world.ok(ops::ActivateDevice(serde_json::from_value(activation).unwrap()));
    assert_eq!(session(&world).rx1_delay_s, 1);
    let seen = &world.ok(ops::GetDeviceProfile("p".into()))["deviceProfile"];
    assert_eq!((&seen["rx1Delay"], &seen["abpRx1Delay"]), (&json!(5), &json!(1)));
}

#[test]
fn windows_that_the_region_does_not_allow_are_refused() {
    let mut world = world(&json!({}));
    for (operation, field) in [
        (profile(&json!({"abpRx2Freq": 923_300_000})), "abpRx2Freq"),
        (profile(&json!({"abpRx2Dr": 8})), "abpRx2Dr"),
        (profile(&json!({"region": "US915", "abpRx1DrOffset": 4})), "abpRx1DrOffset"),
        (profile(&json!({"extraChannels": [870_000_000]})), "extraChannels"),
        (import(&json!({"rx2Frequency": 923_300_000})), "session.rx2Frequency"),
        (import(&json!({"rx2Dr": 12})), "session.rx2Dr"),
        (import(&json!({"rx1Delay": 16})), "session.rx1Delay"),
    ] {
        let error = world.error(&Credentials::Local, operation).to_string();
        assert!(error.contains(field), "{field}: {error}");
    }
    world.ok(profile(&json!({"name": "us", "region": "US915", "abpRx2Freq": 923_300_000})));
}
