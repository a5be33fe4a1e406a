//! Tests imports of many devices: new devices, changes of existing ones, and refusals.

use serde_json::json;

use super::*;

const EUI: &str = "70b3d57ed0001234";
const KEY: &str = "000102030405060708090a0b0c0d0e0f";
const OTHER_KEY: &str = "ff0102030405060708090a0b0c0d0e0f";

fn import(body: serde_json::Value) -> Operation {
    ops::ImportDevices(serde_json::from_value(body).unwrap()).into()
}

fn network() -> Fixture {
    let mut world = Fixture::new();
    world.network();
    world.device(EUI, "otaa");
    world
}

#[test]
fn a_look_writes_nothing_and_names_each_change_and_each_reason() {
    let mut world = network();
    let before = world.index;
    let seen = world.ok(import(json!({"dryRun": true, "applicationId": "app",
        "deviceProfileId": "otaa", "devices": [
            {"device": {"devEui": "70b3d57ed0000001"}},
            {"device": {"devEui": EUI, "name": "room 5"}, "deviceKeys": {"nwkKey": KEY}},
            {"device": {"devEui": EUI, "description": ""}},
            {"device": {"devEui": "70b3d57ed0000002", "applicationId": "nowhere"}},
            {"device": {"devEui": "7.0B3D5E+15"}},
            {"device": {"devEui": "70b3d57ed0000003"}, "deviceKeys": {"nwkKey": "0102"}},
            {"device": {"devEui": "70b3d57ed0000001"}},
    ]})));
    assert_eq!(world.index, before, "nothing went into the log");
    let counts = ["created", "changed", "unchanged", "refused"].map(|name| seen[name].clone());
    assert_eq!(counts, [1, 1, 1, 4].map(|count| json!(count)));
    let devices = &seen["devices"];
    assert_eq!(
        devices[1]["changes"],
        json!([
            {"field": "name", "from": format!("device {EUI}"), "to": "room 5"},
            {"field": "keys", "from": "", "to": ""},
        ])
    );
    assert_eq!(devices[3]["error"], "there is no application `nowhere`");
    assert!(devices[5]["error"].as_str().unwrap().starts_with("nwkKey: "), "{devices}");
    assert_eq!(devices[6]["error"], "devEui: another device of this import has it");
}

#[test]
fn all_are_written_or_none_and_a_second_time_changes_nothing() {
    let mut world = network();
    let devices = |last: &str| {
        import(json!({"applicationId": "app", "deviceProfileId": "otaa", "devices": [
            {"device": {"devEui": "70b3d57ed0000001", "tags": {"floor": "2"}},
                "deviceKeys": {"nwkKey": KEY}},
            {"device": {"devEui": EUI, "name": "room 5"}, "deviceKeys": {"nwkKey": OTHER_KEY},
                "session": {"devAddr": "01020304", "nwkSEncKey": KEY, "appSKey": KEY, "fCntUp": 8}},
            {"device": {"devEui": "70b3d57ed0000002"}, "deviceKeys": {"nwkKey": last}},
        ]}))
    };
    let error = world.error(&Credentials::Local, devices("0102")).to_string();
    assert!(error.starts_with("devices[2]: nwkKey: "), "{error}");
    assert_eq!(world.state.devices().count(), 1);
    let before = world.index;
    let done = world.ok(devices(KEY));
    assert_eq!((&done["created"], &done["changed"]), (&json!(2), &json!(1)));
    assert_eq!(world.index, before + 1, "one entry of the Raft log");
    let keys = world.ok(ops::GetDeviceKeys("70b3d57ed0000002".into()));
    assert_eq!(keys["deviceKeys"]["nwkKey"], KEY);
    let epoch = world.state.device(EUI.parse().unwrap()).unwrap().sessions.last_epoch();
    let before = world.index;
    let again = world.ok(devices(KEY));
    assert_eq!(again["unchanged"], 3, "{again}");
    assert_eq!(world.index, before);
    assert_eq!(world.state.device(EUI.parse().unwrap()).unwrap().sessions.last_epoch(), epoch);
}

#[test]
fn what_is_not_given_stays_and_new_only_leaves_all() {
    let mut world = network();
    let renamed = json!({"device": {"devEui": EUI, "name": "room 5"}});
    let left = world.ok(import(json!({"newOnly": true, "devices": [renamed]})));
    assert_eq!(left["kept"], 1);
    let foreign = "e9a065a4-73a0-437e-9711-69de6db90f14";
    let given = json!({"devEui": EUI, "tags": {"floor": "2"}, "applicationId": foreign});
    let done = world.ok(import(json!({"devices": [{"device": given}]})));
    assert_eq!(done["devices"][0]["changes"][0]["field"], "tags");
    let note = format!("`{foreign}` is an id of another server: not used");
    assert_eq!(done["devices"][0]["notes"], json!([note]));
    let device = world.ok(ops::GetDevice(EUI.into()));
    assert_eq!(device["device"]["name"], format!("device {EUI}"));
    assert_eq!(device["device"]["tags"], json!({"floor": "2"}));
}

#[test]
fn a_device_administrator_brings_in_keys_but_no_sessions() {
    let mut world = network();
    let rights = wire::UserTenant { is_device_admin: true, ..wire::UserTenant::default() };
    let boss = world.user("boss@home", rights);
    let reader = world.user("reader@home", wire::UserTenant::default());
    let device = json!({"devEui": "70b3d57ed0000001", "applicationId": "app",
        "deviceProfileId": "otaa"});
    let keys = json!({"devices": [{"device": device, "deviceKeys": {"nwkKey": KEY}}]});
    assert_eq!(world.error(&reader, import(keys.clone())).http_status(), 400);
    world.call(&boss, import(keys)).unwrap();
    let session = json!({"devAddr": "01020304", "nwkSEncKey": KEY});
    let session = json!({"devices": [{"device": device, "session": session}]});
    let refused = world.error(&boss, import(session)).to_string();
    assert!(refused.contains("a global administrator"), "{refused}");
    let theirs = json!({"devices": [{"device": {"devEui": EUI, "name": "mine"}}]});
    assert!(world.call(&reader, import(theirs)).is_err());
}

fn session(dev_addr: &str, f_cnt_up: u32) -> serde_json::Value {
    json!({"devAddr": dev_addr, "nwkSEncKey": KEY, "appSKey": KEY, "fCntUp": f_cnt_up})
}

/// Imports the device `EUI` with the given fields and options, and returns its result.
fn again(
    world: &mut Fixture,
    mut fields: serde_json::Value,
    mut options: serde_json::Value,
) -> serde_json::Value {
    fields["device"]["devEui"] = json!(EUI);
    options["devices"] = json!([fields]);
    world.ok(import(options))["devices"][0].take()
}

fn activation(world: &mut Fixture) -> (serde_json::Value, serde_json::Value) {
    let mut seen = world.ok(ops::GetActivation(EUI.into()))["deviceActivation"].take();
    (seen["devAddr"].take(), seen["fCntUp"].take())
}

#[test]
fn session_keys_and_queue_of_an_activated_device_are_replaced_only_on_request() {
    let mut world = network();
    let live = json!({"deviceKeys": {"nwkKey": KEY}, "session": session("01020304", 8)});
    again(&mut world, live, json!({}));
    let sheet = json!({"device": {"defaultName": "SN 1"}, "deviceKeys": {"nwkKey": OTHER_KEY},
        "session": session("0a0b0c0d", 0), "queue": [{"fPort": 10}]});
    let before = world.index;
    let seen = again(&mut world, sheet.clone(), json!({}));
    assert_eq!(seen["keptFields"], json!(["keys", "session", "queue"]));
    let mut single = sheet.clone();
    single["device"]["devEui"] = json!(EUI);
    let single = ops::ImportDevice(serde_json::from_value(single).unwrap());
    assert_eq!(world.ok(single), seen);
    assert_eq!(world.index, before, "nothing went into the log");

    let seen = again(&mut world, sheet.clone(), json!({"replaceSession": true}));
    assert_eq!(seen["keptFields"], json!(["keys"]));
    assert_eq!(activation(&mut world), (json!("0a0b0c0d"), json!(0)));
    again(&mut world, sheet, json!({"replaceKeys": true}));
    assert_eq!(world.ok(ops::GetDeviceKeys(EUI.into()))["deviceKeys"]["nwkKey"], OTHER_KEY);
}

#[test]
fn counters_of_the_same_session_move_forward_on_request_and_never_back() {
    let mut world = network();
    let at = |f_cnt_up| json!({"session": session("01020304", f_cnt_up)});
    again(&mut world, at(8), json!({}));
    assert_eq!(again(&mut world, at(20), json!({}))["keptFields"], json!(["counters"]));
    for (given, wanted) in [(3, 8), (20, 20)] {
        again(&mut world, at(given), json!({"replaceSession": true}));
        assert_eq!(activation(&mut world).1, wanted);
    }
}

#[test]
fn an_activation_that_overtakes_an_import_stays() {
    let mut world = network();
    let one = json!({"device": {"devEui": EUI}, "session": session("0a0b0c0d", 0)});
    let (call, proposal) = world.begin_write(import(json!({"devices": [one]})));
    again(&mut world, json!({"session": session("01020304", 8)}), json!({}));
    assert_eq!(world.end_write(call, proposal).unwrap_err().http_status(), 409);
    assert_eq!(activation(&mut world), (json!("01020304"), json!(8)));
}

#[test]
fn an_export_has_secrets_only_for_who_asks_and_may_see_them() {
    let mut world = network();
    let live = json!({"deviceKeys": {"nwkKey": KEY}, "session": session("01020304", 8)});
    again(&mut world, live, json!({}));
    let export = |keys, sessions| {
        ops::ExportDevices(wire::ExportQuery { keys, sessions, ..Default::default() })
    };
    let reader = world.user("reader@home", wire::UserTenant::default());
    let plain = json(world.call(&reader, export(false, false))).to_string();
    assert!(plain.contains(EUI) && !plain.contains(KEY), "{plain}");
    assert_eq!(world.error(&reader, export(true, false)).http_status(), 403);
    assert_eq!(world.error(&reader, export(false, true)).http_status(), 403);
    let all = world.ok(export(true, true))["devices"].take();
    assert_eq!(all[0]["session"]["fCntUp"], 8);
    let seen = world.ok(import(json!({"devices": all})));
    assert_eq!((&seen["unchanged"], &seen["devices"][0]["keptFields"]), (&json!(1), &json!([])));
}

#[test]
fn an_edit_that_overtakes_an_import_stays() {
    let mut world = network();
    let rename = import(json!({"devices": [{"device": {"devEui": EUI, "name": "room 5"}}]}));
    let mut device = world.ok(ops::GetDevice(EUI.into()))["device"].take();
    device["isDisabled"] = json!(true);
    let disable = ops::UpdateDevice(serde_json::from_value(device).unwrap(), None);
    world.race(disable, rename.clone());
    world.ok(rename);
    let device = world.ok(ops::GetDevice(EUI.into()))["device"].take();
    assert_eq!([&device["name"], &device["isDisabled"]], [&json!("room 5"), &json!(true)]);
}

#[test]
fn a_repeated_import_with_replace_session_queues_nothing_again() {
    let mut world = network();
    let replace = || json!({"replaceSession": true});
    let file = |port: u8| json!({"session": session("01020304", 8), "queue": [{"fPort": port}]});
    again(&mut world, file(10), replace());
    assert_eq!(again(&mut world, file(10), replace())["action"], "UNCHANGED");
    assert_eq!(again(&mut world, file(11), replace())["changes"][0]["field"], "queue");
    // The device is one uplink ahead of the file, and its queue has changed.
    let later = json!({"session": session("01020304", 9), "queue": [{"fPort": 12}]});
    again(&mut world, later, replace());
    assert_eq!(again(&mut world, file(11), replace())["keptFields"], json!(["queue"]));
    assert_eq!(world.state.device(EUI.parse().unwrap()).unwrap().queue[0].f_port, 12);
}

#[test]
fn an_import_warns_if_a_device_takes_its_session_into_another_region() {
    let mut world = network();
    let profile = json!({"name": "us", "region": "US915", "tenantId": "home"});
    world.ok(ops::CreateDeviceProfile(serde_json::from_value(profile).unwrap()));
    again(&mut world, json!({"session": session("01020304", 8)}), json!({}));
    let moved = json!({"device": {"deviceProfileId": "us"}, "session": session("0a0b0c0d", 0)});
    let seen = again(&mut world, moved.clone(), json!({"dryRun": true}));
    assert!(seen["notes"][0].as_str().unwrap().contains("activated in EU868"), "{seen}");
    let seen = again(&mut world, moved, json!({"replaceSession": true}));
    assert_eq!([&seen["action"], &seen["notes"]], [&json!("CHANGED"), &json!([])]);
}

#[test]
fn a_batch_leaves_a_device_that_has_left_its_application() {
    let mut world = network();
    for name in ["hall", "yard"] {
        world.ok(ops::CreateApplication(serde_json::from_value(json!({"name": name})).unwrap()));
    }
    let moving = |to: &str| {
        let body = json!({"devEuis": [EUI], "fromApplicationId": "app", "applicationId": to});
        ops::MoveDevices(serde_json::from_value(body).unwrap())
    };
    let deleting = |from: &str| {
        let body = json!({"devEuis": [EUI], "fromApplicationId": from});
        ops::DeleteDevices(serde_json::from_value(body).unwrap())
    };
    assert_eq!(world.ok(moving("hall"))["changed"], 1);
    assert_eq!(world.ok(moving("hall"))["unchanged"], 1);
    assert_eq!(world.ok(moving("yard"))["refused"][0]["devEui"], EUI);
    assert_eq!(world.ok(deleting("app"))["refused"][0]["devEui"], EUI);
    assert_eq!(world.ok(deleting("hall"))["changed"], 1);
}

#[test]
fn the_import_of_a_deleted_session_warns_of_its_uplink_counter() {
    let mut world = network();
    let live = json!({"session": session("01020304", 8)});
    let place = json!({"applicationId": "app", "deviceProfileId": "otaa"});
    let seen = again(&mut world, live.clone(), place.clone());
    assert!(!seen["notes"].to_string().contains("deleted here"), "{seen}");
    world.ok(ops::DeleteDevice(EUI.into()));
    let seen = again(&mut world, live, place);
    assert!(seen["notes"].to_string().contains("deleted here"), "{seen}");
}
