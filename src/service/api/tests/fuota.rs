//! Firmware deployments, and the keys and profile settings that they need.

use serde_json::{Value, json};

use super::*;

const EUI: &str = "0000000000000001";

fn import(keys: Value) -> ops::ImportDevice {
    let keys: Value = merged(json!({"nwkKey": "11".repeat(16)}), keys);
    let base = json!({"device": {"devEui": EUI, "applicationId": "app", "deviceProfileId": "p"},
        "session": {"devAddr": "01020304", "nwkSEncKey": "33".repeat(16),
        "appSKey": "44".repeat(16)}});
    ops::ImportDevice(merged(base, json!({"deviceKeys": keys})))
}

fn profile(changes: Value) -> Box<wire::DeviceProfile> {
    merged(json!({"id": "p", "name": "p", "supportsOtaa": true, "uplinkInterval": 60}), changes)
}

fn with_device() -> Fixture {
    let mut world = Fixture::new();
    world.network();
    let packages = json!({"ts003Version": "TS003_V200", "ts004Version": 1, "ts005Version": 2});
    world.ok(ops::CreateDeviceProfile(profile(json!({"appLayerParams": packages}))));
    world.ok(import(json!({})));
    assert_eq!(world.ok(import(json!({"genAppKey": "22".repeat(16)})))["action"], "CHANGED");
    world
}

fn deployment(changes: Value) -> Box<wire::FuotaDeployment> {
    let base = json!({"id": "v2", "name": "v2", "applicationId": "app", "deviceProfileId": "p",
        "multicastDr": 5, "payload": "AQID".repeat(10_000)});
    merged(base, changes)
}

#[test]
fn clients_that_do_not_know_the_gen_app_key_or_the_packages_keep_them() {
    let mut world = with_device();
    assert_eq!(world.ok(import(json!({"genAppKey": "00".repeat(16)})))["action"], "UNCHANGED");
    assert_eq!(world.ok(import(json!({"genAppKey": "55".repeat(16)})))["keptFields"][0], "keys");
    for (given, kept) in [("", "22"), ("00", "")] {
        world.ok(ops::UpdateDeviceKeys(
            merged(
                json!({"devEui": EUI, "nwkKey": "66".repeat(16)}),
                json!({"genAppKey": given.repeat(16)}),
            ),
            None,
        ));
        assert_eq!(
            world.ok(ops::GetDeviceKeys(EUI.into()))["deviceKeys"]["genAppKey"],
            kept.repeat(16)
        );
    }
    world.ok(ops::UpdateDeviceProfile(profile(json!({})), None));
    let mut seen = world.ok(ops::GetDeviceProfile("p".into()))["deviceProfile"].take();
    assert_eq!(seen["appLayerParams"]["ts003Version"], "TS003_v200");
    seen["appLayerParams"]["ts003FPort"] = 200.into();
    world.refuses(ops::UpdateDeviceProfile(profile(seen), None), "FPort of its own");
}

#[test]
fn a_deployment_has_an_estimate_before_its_start_and_is_fixed_after_it() {
    let mut world = with_device();
    world.ok(ops::CreateFuotaDeployment(deployment(json!({}))));
    world.ok(ops::AddFuotaDevices { deployment: "v2".into(), devices: vec![EUI.into()] });
    let changes = json!({"payload": "", "fragmentationFragmentSize": 100,
        "fragmentationRedundancyPercentage": 20});
    let update = ops::UpdateFuotaDeployment(deployment(changes), None);
    world.ok(update.clone());
    let estimate = world.ok(ops::GetFuotaEstimate("v2".into()));
    assert_eq!([&estimate["fragments"], &estimate["parityFragments"]], [300, 60]);
    assert!(estimate["warnings"].to_string().contains(EUI), "{estimate}");
    world.ok(ops::DeleteDeviceKeys(EUI.into()));
    let warnings = world.ok(ops::GetFuotaEstimate("v2".into()))["warnings"].to_string();
    assert!(warnings.contains("without GenAppKey: 1"), "{warnings}");
    world.ok(import(json!({"genAppKey": "22".repeat(16)})));
    world.ok(ops::StartFuotaDeployment("v2".into()));
    assert_eq!(world.error(&Credentials::Local, update).http_status(), 409);
    assert_eq!(world.ok(ops::ListFuotaDevices("v2".into(), all()))["result"][0]["state"], "SETUP");

    let get = ops::GetFuotaDeployment { id: "v2".into(), without_payload: false };
    assert_eq!(world.ok(get.clone())["deployment"]["payload"], "AQID".repeat(10_000));
    let reader = world.user("reader", wire::UserTenant::default());
    let seen = json(world.call(&reader, get));
    assert_eq!([&seen["deployment"]["payload"], &seen["progress"]["state"]], ["", "RUNNING"]);
}

#[test]
fn a_deployment_that_cannot_work_is_refused() {
    let mut world = with_device();
    for (changes, text) in [
        (json!({"fragmentationFragmentSize": 1}), "16383"),
        (json!({"fragmentationDescriptor": "AQI="}), "four bytes"),
        (json!({"payload": "?"}), "base64"),
        (json!({"multicastDr": 261}), "multicastDr"),
        (json!({"deviceProfileId": "otaa"}), "TS004"),
    ] {
        world.refuses(ops::CreateFuotaDeployment(deployment(changes)), text);
    }
}

#[test]
fn a_deployment_in_a_fixed_channel_plan_is_on_one_of_its_downlink_channels() {
    let mut world = Fixture::new();
    world.network();
    let us = json!({"region": "US915", "appLayerParams": {"ts004Version": 1, "ts005Version": 1}});
    world.ok(ops::CreateDeviceProfile(profile(us)));
    let on = |hz: u32| deployment(json!({"multicastDr": 10, "multicastFrequency": hz}));
    world.refuses(ops::CreateFuotaDeployment(on(923_400_000)), "on 923400000 Hz");
    world.ok(ops::CreateFuotaDeployment(on(923_900_000)));
}

#[test]
fn keys_that_were_changed_since_they_were_read_stay() {
    let mut world = with_device();
    let mut read = world.ok(ops::GetDeviceKeys(EUI.into()));
    let version = serde_json::from_value(read["updatedAt"].take()).unwrap();
    let change = |field: &str| {
        ops::UpdateDeviceKeys(
            merged(read["deviceKeys"].clone(), json!({field: "77".repeat(16)})),
            version,
        )
    };
    world.ok(change("nwkKey"));
    assert_eq!(world.error(&Credentials::Local, change("genAppKey")).http_status(), 409);
    assert_eq!(world.ok(ops::GetDeviceKeys(EUI.into()))["deviceKeys"]["nwkKey"], "77".repeat(16));
}
