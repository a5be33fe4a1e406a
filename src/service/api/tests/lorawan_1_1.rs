//! Sessions, rejoins and frames of LoRaWAN 1.1.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use lorawan::{DataMessage, Direction, FCtrl, MicContext};
use serde_json::{Value, json};

use super::*;

const EUI: &str = "0000000000000001";

fn activate(changes: Value) -> ops::ActivateDevice {
    let base = json!({"devEui": EUI, "devAddr": "01020304", "nFCntDown": 5, "aFCntDown": 9,
        "fNwkSIntKey": "11".repeat(16), "sNwkSIntKey": "22".repeat(16),
        "nwkSEncKey": "33".repeat(16), "appSKey": "44".repeat(16)});
    ops::ActivateDevice(merged(base, changes))
}

fn with_device() -> Fixture {
    let mut world = Fixture::new();
    world.network();
    world.ok(ops::CreateDeviceProfile(merged(
        json!({"name": "p", "supportsOtaa": true}),
        json!({"macVersion": "LORAWAN_1_1_0"}),
    )));
    world.device(EUI, "p");
    world
}

fn session(world: &mut Fixture) -> Value {
    world.ok(ops::GetDeviceState(EUI.into()))["session"].take()
}

fn rejoin(request: Value) -> ops::ForceRejoin {
    ops::ForceRejoin { device: EUI.into(), request: merged(json!({}), request) }
}

#[test]
fn one_network_key_makes_a_session_of_1_0_and_two_are_refused() {
    let mut world = with_device();
    world.refuses(activate(json!({"sNwkSIntKey": ""})), "sNwkSIntKey");
    world.ok(activate(json!({"sNwkSIntKey": "", "fNwkSIntKey": ""})));
    assert_eq!(session(&mut world)["macVersion"], "LORAWAN_1_0_3");
    world.refuses(rejoin(json!({})), "no session of LoRaWAN 1.1");
}

#[test]
fn an_exported_session_has_its_keys_and_both_counters_and_can_rejoin() {
    let (mut old, mut new) = (with_device(), with_device());
    old.ok(activate(json!({})));
    let export =
        old.ok(ops::ExportDevices(wire::ExportQuery { sessions: true, ..Default::default() }));
    new.ok(ops::ImportDevices(merged(json!({}), json!({"devices": export["devices"]}))));
    assert_eq!(
        new.ok(ops::GetActivation(EUI.into()))["deviceActivation"],
        json!(activate(json!({})).0)
    );
    let keys = json!({"nwkKey": "55".repeat(16), "appKey": "66".repeat(16)});
    new.ok(ops::CreateDeviceKeys(merged(json!({"devEui": EUI}), keys)));
    for (field, value) in [("rejoinType", 1), ("dr", 15), ("period", 8), ("maxRetries", 8)] {
        new.refuses(rejoin(json!({field: value})), &format!("{field}: "));
    }
    new.ok(rejoin(json!({"rejoinType": 2})));
    assert_eq!(session(&mut new)["rejoinStatus"], "Asked for a rejoin-request of type 2");
    let keys = json!({"nwkKey": "55".repeat(16), "appKey": "00".repeat(16)});
    new.ok(ops::UpdateDeviceKeys(merged(json!({"devEui": EUI}), keys), None));
    new.refuses(rejoin(json!({})), "needs the AppKey");
}

#[test]
fn the_f_opts_of_an_answer_are_decrypted_only_with_the_keys_of_its_session() {
    let mut world = with_device();
    let keys = [[0x11; 16], [0x22; 16], [0x33; 16], [0x44; 16]];
    let ciphers =
        mac::SessionKeys::from_bytes(keys.as_flattened()).unwrap().ciphers(mac::MacVersion::V1_1_0);
    let message = DataMessage {
        direction: Direction::Down,
        confirmed: false,
        dev_addr: "01020304".parse().unwrap(),
        fctrl: FCtrl { ack: true, ..FCtrl::default() },
        fcnt: 5,
        f_opts: &[0x06],
        f_port: None,
        payload: &[],
    };
    let bytes = ciphers.seal(&message, MicContext { conf_fcnt: 3, tx_dr: 0, tx_ch: 0 }).unwrap();
    let answer = json!({"answer": {"phyPayload": STANDARD.encode(bytes), "fCntDown": 5}});
    let frame: wire::Frame = merged(json!({"devEui": EUI, "fCnt": 0x1_0003}), answer);
    for (key, text) in [("22", "DevStatusReq"), ("77", "encrypted: ")] {
        world.ok(activate(json!({"sNwkSIntKey": key.repeat(16)})));
        let shown = node::decrypt_f_opts(&world.state, &world.vault, frame.clone());
        let commands = shown.answer.unwrap().fields.unwrap().mac_commands;
        assert!(commands[0].starts_with(text), "{commands:?}");
    }
}
