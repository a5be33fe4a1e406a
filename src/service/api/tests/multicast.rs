//! Multicast groups, and the class B settings of profiles.

use serde_json::{Value, json};

use super::*;

const EUI: &str = "0000000000000001";
const OTHER: &str = "0000000000000002";

fn group(changes: Value) -> wire::MulticastGroup {
    let base = json!({"id": "lamps", "name": "lamps", "applicationId": "app", "mcAddr": "01ffff01",
        "mcNwkSKey": "11".repeat(16), "mcAppSKey": "22".repeat(16)});
    merged(base, changes)
}

fn with_group() -> Fixture {
    let mut world = Fixture::new();
    world.network();
    world.ok(ops::CreateMulticastGroup(group(json!({"fCnt": 7}))));
    world
}

fn stored(world: &mut Fixture) -> Value {
    world.ok(ops::GetMulticastGroup("lamps".into()))["multicastGroup"].take()
}

fn enqueue(data: &str) -> ops::EnqueueMulticast {
    ops::EnqueueMulticast(merged(
        json!({"multicastGroupId": "lamps", "fPort": 2}),
        json!({"data": data}),
    ))
}

#[test]
fn the_counter_rises_through_updates_and_deletion() {
    let mut world = with_group();
    assert_eq!(world.ok(enqueue("AQ=="))["fCnt"], 7);
    world.ok(ops::UpdateMulticastGroup(group(json!({"mcNwkSKey": "", "mcAppSKey": ""})), None));
    assert_eq!(stored(&mut world)["mcAppSKey"], "22".repeat(16));
    world.refuses(enqueue(&"AAAA".repeat(18)), "at most 51");
    assert_eq!(world.ok(enqueue("Ag=="))["fCnt"], 8);
    assert_eq!(world.ok(ops::GetMulticastQueue("lamps".into()))["items"][1]["data"], "Ag==");
    world.refuses(
        ops::UpdateMulticastGroup(group(json!({})), Some(WallTime::UNIX_EPOCH)),
        "read it again",
    );
    world.ok(ops::DeleteMulticastGroup("lamps".into()));
    world.ok(ops::CreateMulticastGroup(group(json!({}))));
    assert_eq!(world.ok(enqueue(""))["fCnt"], 9);
}

#[test]
fn an_import_raises_the_counter_of_a_group_that_it_keeps() {
    let mut world = with_group();
    for (changes, action, f_cnt) in [
        (json!({"fCnt": 3}), "UNCHANGED", 7),
        (json!({"fCnt": 9}), "CHANGED", 9),
        (json!({"fCnt": 20, "name": "old"}), "KEPT", 20),
    ] {
        let import = wire::ObjectImport {
            multicast_group: Some(merged(stored(&mut world), changes)),
            updated_at: Some(WallTime::UNIX_EPOCH),
            ..Default::default()
        };
        assert_eq!(world.ok(ops::ImportObject(Box::new(import)))["action"], action);
        assert_eq!(stored(&mut world)["fCnt"], f_cnt);
    }
}

#[test]
fn members_are_of_one_region_and_filter_the_lists() {
    let mut world = with_group();
    world.ok(ops::CreateDeviceProfile(merged(json!({"name": "us"}), json!({"region": "US915"}))));
    world.device(EUI, "otaa");
    world.device(OTHER, "us");
    let add = |devices| ops::AddMulticastDevices { group: "lamps".into(), devices };
    let members = ops::ListDevices(ListQuery { multicast_group_id: "lamps".into(), ..all() });
    world.refuses(add(vec![EUI.into(), OTHER.into()]), "US915");
    world.refuses(add(vec![EUI.into(); 1_001]), "at most 1000");
    assert_eq!(world.ok(members.clone())["totalCount"], 0);
    world.ok(add(vec![EUI.into()]));
    assert_eq!(world.ok(members)["totalCount"], 1);
    for (device, count) in [(EUI, 1), (OTHER, 0)] {
        assert_eq!(world.ok(ops::ListMulticastGroups(all(), device.into()))["totalCount"], count);
    }
    assert_eq!(world.ok(ops::GetMulticastStatus("lamps".into()))["uncovered"], json!([EUI]));
}

#[test]
fn a_reader_sees_no_keys_and_no_group_of_another_tenant() {
    let mut world = with_group();
    world.ok(ops::CreateTenant(merged(json!({}), json!({"name": "acme"}))));
    world.ok(ops::CreateApplication(merged(json!({"name": "b"}), json!({"tenantId": "acme"}))));
    world.ok(ops::CreateMulticastGroup(group(json!({"applicationId": "b", "mcAddr": "01ffff02"}))));
    let reader = world.user("reader", wire::UserTenant::default());
    assert_eq!(
        json(world.call(&reader, ops::ListMulticastGroups(all(), String::new())))["totalCount"],
        1
    );
    let seen = &json(world.call(&reader, ops::GetMulticastGroup("lamps".into())))["multicastGroup"];
    assert_eq!([&seen["mcAddr"], &seen["mcNwkSKey"], &seen["mcAppSKey"]], ["01ffff01", "", ""]);
}

#[test]
fn a_wrong_value_of_a_group_names_its_field() {
    let mut world = with_group();
    for (field, value) in [
        ("mcAddr", json!("01")),
        ("mcAppSKey", json!("")),
        ("dr", json!(259)),
        ("dr", json!(9)),
        ("frequency", json!(923_300_000)),
        ("groupType", json!("CLASS_A")),
        ("classBPingSlotPeriodicity", json!(8)),
    ] {
        world.refuses(
            ops::CreateMulticastGroup(group(json!({field: value}))),
            &format!("{field}: "),
        );
    }
}

#[test]
fn groups_and_ping_slots_of_a_fixed_channel_plan_are_on_its_downlink_channels() {
    let mut world = Fixture::new();
    world.network();
    let group = |hz: u32| group(json!({"region": "US915", "dr": 8, "frequency": hz}));
    let class_b = json!({"name": "b", "region": "US915", "supportsClassB": true});
    let profile = |hz: u32| merged(class_b.clone(), json!({"classBPingSlotFreq": hz}));
    for hz in [903_000_000, 923_400_000] {
        world.refuses(ops::CreateMulticastGroup(group(hz)), "no downlink channel");
        world.refuses(ops::CreateDeviceProfile(profile(hz)), "no downlink channel");
    }
    world.ok(ops::CreateMulticastGroup(group(927_500_000)));
    world.ok(ops::CreateDeviceProfile(profile(923_900_000)));
}

#[test]
fn a_profile_with_class_b_gets_defaults_and_asks_for_beacons_in_its_region() {
    let mut world = Fixture::new();
    let profile = |changes| {
        ops::CreateDeviceProfile(merged(
            json!({"name": "b", "region": "US915", "supportsClassB": true}),
            changes,
        ))
    };
    world.refuses(profile(json!({"classBPingSlotFreq": 869_525_000})), "classBPingSlotFreq");
    world.ok(profile(json!({"classBTimeout": 30})));
    let seen = &world.ok(ops::GetDeviceProfile("b".into()))["deviceProfile"];
    assert_eq!([&seen["classBPingSlotDr"], &seen["classBTimeout"]], [8, 30]);
    for (id, plan, files) in [(EUI, "us915_1", 2), (OTHER, "eu868", 0)] {
        world.ok(ops::CreateGateway(merged(
            json!({"gatewayId": id, "name": id}),
            json!({"channelPlan": plan}),
        )));
        let config = world.ok(ops::GetGatewayConfig(id.into(), "localhost".into())).to_string();
        assert_eq!(config.matches("beacon_freq_hz").count(), files, "{config}");
    }
}
