//! Tests of channel plans, and of how profiles and gateways follow them.

use serde_json::{Value, json};

use super::*;

fn add(world: &mut Fixture, mut profile: Value) -> Result<Value, ApiError> {
    profile["supportsOtaa"] = true.into();
    let name = profile["name"].as_str().unwrap().to_owned();
    let create = ops::CreateDeviceProfile(serde_json::from_value(profile).unwrap());
    world.call(&Credentials::Local, create)?;
    Ok(read(world, &name))
}

fn read(world: &mut Fixture, name: &str) -> Value {
    world.ok(ops::GetDeviceProfile(name.into()))["deviceProfile"].take()
}

/// Writes back a profile as it was read, but for the fields of `change`; null leaves one out.
fn change(world: &mut Fixture, name: &str, change: &Value) -> Value {
    let mut profile = read(world, name);
    change.as_object().unwrap().iter().for_each(|(field, value)| profile[field] = value.clone());
    world.ok(ops::UpdateDeviceProfile(serde_json::from_value(profile).unwrap(), None));
    read(world, name)
}

fn plan(fields: Value) -> Box<wire::ChannelPlan> {
    serde_json::from_value(fields).unwrap()
}

fn count(list: &Value) -> usize {
    list.as_array().unwrap().len()
}

#[test]
fn every_built_in_plan_is_valid_and_its_profile_can_be_written_back() {
    let mut world = Fixture::new();
    for one in mac::ChannelPlan::built_in() {
        let mut copy = world.ok(ops::GetChannelPlan(one.name.clone()))["channelPlan"].take();
        copy["name"] = format!("own-{}", one.name).into();
        world.ok(ops::CreateChannelPlan(plan(copy)));
        let made = add(&mut world, json!({"name": one.name, "channelPlan": one.name})).unwrap();
        assert_eq!(made["region"], one.region);
        assert_eq!(change(&mut world, &one.name, &json!({})), made);
    }
}

#[test]
fn a_new_profile_has_adr_and_eight_channels_and_keeps_them_for_a_chirpstack_client() {
    let mut world = Fixture::new();
    let made = add(&mut world, json!({"name": "p", "region": "EU868"})).unwrap();
    assert_eq!((&made["channelPlan"], &made["adr"]["enabled"]), (&json!("eu868"), &json!(true)));
    assert_eq!(count(&made["extraChannels"]), 5);
    let without = json!({"channelPlan": null, "adr": null, "extraChannels": null});
    assert_eq!(change(&mut world, "p", &without), made);
    let own = change(&mut world, "p", &json!({"rx1Delay": 5}));
    assert_eq!((&own["channelPlan"], &own["rx1Delay"]), (&json!(""), &json!(5)));
    assert_eq!(count(&change(&mut world, "p", &without)["extraChannels"]), 5);
}

#[test]
fn profiles_follow_their_plan_and_keep_it_from_being_deleted() {
    let mut world = Fixture::new();
    world.ok(ops::CreateChannelPlan(plan(json!({"name": "site", "region": "EU868"}))));
    add(&mut world, json!({"name": "p", "channelPlan": "SITE"})).unwrap();
    let wider = json!({"name": "site", "extraChannels": [867_100_000], "rx1Delay": 5});
    let read_at = world.ok(ops::GetChannelPlan("site".into()))["updatedAt"].take();
    let update = ops::UpdateChannelPlan(plan(wider), serde_json::from_value(read_at).unwrap());
    world.ok(update.clone());
    assert!(matches!(world.error(&Credentials::Local, update), ApiError::Conflict(_)));
    let profile = read(&mut world, "p");
    assert_eq!((count(&profile["extraChannels"]), &profile["rx1Delay"]), (1, &json!(5)));
    let in_use = world.error(&Credentials::Local, ops::DeleteChannelPlan("site".into()));
    assert!(in_use.to_string().contains("1 device profiles"), "{in_use}");
    let moved = change(&mut world, "p", &json!({"channelPlan": "eu868"}));
    assert_eq!((count(&moved["extraChannels"]), &moved["rx1Delay"]), (5, &json!(1)));
    world.ok(ops::DeleteChannelPlan("site".into()));
}

#[test]
fn a_contradiction_names_its_field() {
    let mut world = Fixture::new();
    for (fields, text) in [
        (json!({"region": "US915", "channelPlan": "eu868"}), "channelPlan"),
        (json!({"channelPlan": "us915_1", "channels": "0-7"}), "channels"),
        (json!({"region": "US915", "adr": {"maxDr": 5}}), "0 to 3"),
        (json!({"region": "KR920", "extraChannels": [868_100_000]}), "extraChannels"),
    ] {
        let mut profile = fields;
        profile["name"] = "p".into();
        let error = add(&mut world, profile).unwrap_err().to_string();
        assert!(error.contains(text), "{error}");
    }
    for (region, field, value) in [
        ("EU868", "downlinkDwellTime", json!(true)),
        ("EU868", "extraChannels", json!([868_100_000])),
        ("EU868", "rx1Channels", json!([{"channel": 3, "frequency": 869_100_000}])),
        ("AS923", "maxEirp", json!(17)),
        ("AS923", "rx2Dr", json!(0)),
        ("AU915", "channels", json!("72")),
        ("US915", "channels", json!("64-71")),
    ] {
        let wrong = plan(json!({"name": "own", "region": region, field: value}));
        let error = world.error(&Credentials::Local, ops::CreateChannelPlan(wrong)).to_string();
        assert!(error.contains(field), "{error}");
    }
}

#[test]
fn frequencies_find_the_smallest_plan_that_has_them() {
    let mut world = Fixture::new();
    for (heard, name) in [("868100000,867900000", "eu868"), ("904100000", "us915_1")] {
        let found = world.ok(ops::ListChannelPlans { query: all(), frequencies: heard.into() });
        assert_eq!(found["result"][0]["name"], name);
    }
    add(&mut world, json!({"name": "p", "region": "AU915"})).unwrap();
    let found = world.ok(ops::ListChannelPlans { query: all(), frequencies: "923200000".into() });
    assert_eq!(found["result"][0]["region"], "AU915");
}

#[test]
fn a_profile_that_changes_its_region_leaves_its_channels_behind() {
    let mut world = Fixture::new();
    add(&mut world, json!({"name": "p", "region": "EU868"})).unwrap();
    change(&mut world, "p", &json!({"channelPlan": ""}));
    assert_eq!(count(&change(&mut world, "p", &json!({"region": "KR920"}))["extraChannels"]), 0);
}
