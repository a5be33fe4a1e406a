//! Tests operations on devices and gateways: lookup by name, keys, activation, downlink queues and
//! imports.

use serde_json::json;

use super::*;

const EUI: &str = "70b3d57ed0001234";
const KEY: &str = "000102030405060708090a0b0c0d0e0f";

fn activation(n_f_cnt_down: u32) -> Operation {
    ops::ActivateDevice(wire::DeviceActivation {
        dev_eui: EUI.into(),
        dev_addr: "01020304".into(),
        nwk_s_enc_key: KEY.into(),
        app_s_key: KEY.into(),
        f_cnt_up: 8,
        n_f_cnt_down,
        ..wire::DeviceActivation::default()
    })
    .into()
}

fn item(f_port: u32, data: &str) -> wire::QueueItem {
    wire::QueueItem { dev_eui: EUI.into(), f_port, data: data.into(), ..wire::QueueItem::default() }
}

#[test]
fn a_device_is_found_by_eui_in_any_form_and_by_name() {
    let mut world = Fixture::new();
    world.network();
    world.device(EUI, "otaa");
    for form in
        [EUI, "70-B3-D5-7E-D0-00-12-34", "70:b3:d5:7e:d0:00:12:34", "device 70b3d57ed0001234"]
    {
        let seen = world.ok(ops::GetDevice(form.into()));
        assert_eq!(seen["device"]["devEui"], EUI, "{form}");
        assert_eq!(seen["classEnabled"], "CLASS_A");
    }
    let mut named = world.ok(ops::GetDevice(EUI.into()))["device"].clone();
    named["name"] = json!("2026.12.18_00000001");
    world.ok(ops::UpdateDevice(serde_json::from_value(named).unwrap(), None));
    let seen = world.ok(ops::GetDevice("2026.12.18_00000001".into()));
    assert_eq!(seen["device"]["devEui"], EUI, "a name with the digits of an EUI");
    let missing = world.error(&Credentials::Local, ops::GetDevice("nothing".into()));
    assert_eq!(missing, ApiError::NotFound("there is no device `nothing`".into()));
}

#[test]
fn what_stands_in_every_event_is_bounded() {
    let mut world = Fixture::new();
    world.network();
    let device = |description: usize, tags: usize| {
        let tag = |number| (format!("tag {number}"), "x".repeat(100));
        ops::CreateDevice(wire::Device {
            dev_eui: EUI.into(),
            application_id: "app".into(),
            device_profile_id: "otaa".into(),
            description: "d".repeat(description),
            tags: (0..tags).map(tag).collect(),
            ..wire::Device::default()
        })
    };
    for wrong in [device(4_097, 0), device(0, 65), device(0, 80)] {
        assert_eq!(world.error(&Credentials::Local, wrong).http_status(), 400);
    }
    world.ok(device(4_096, 64));
}

#[test]
fn root_keys_come_back_to_whom_may_change_the_device() {
    let mut world = Fixture::new();
    world.network();
    world.device(EUI, "otaa");
    let keys = |nwk: &str, app: &str| wire::DeviceKeys {
        dev_eui: EUI.into(),
        nwk_key: nwk.into(),
        app_key: app.into(),
        ..Default::default()
    };
    let wrong = ops::CreateDeviceKeys(keys("", KEY));
    let error = world.error(&Credentials::Local, wrong);
    assert!(error.to_string().contains("the AppKey goes here"), "{error}");
    let short = world.error(&Credentials::Local, ops::CreateDeviceKeys(keys("0102", "")));
    assert_eq!(short.http_status(), 400);
    world.ok(ops::CreateDeviceKeys(keys("00-01-02-03-04-05-06-07-08-09-0A-0B-0C-0D-0E-0F", "")));
    let seen = world.ok(ops::GetDeviceKeys(EUI.into()));
    assert_eq!(
        seen["deviceKeys"],
        json!({"devEui": EUI, "nwkKey": KEY, "appKey": "", "genAppKey": ""})
    );
    let twice = world.error(&Credentials::Local, ops::CreateDeviceKeys(keys(KEY, "")));
    assert_eq!(twice.http_status(), 409);
    let reader = world.user("reader@home", wire::UserTenant::default());
    let refused = world.error(&reader, ops::GetDeviceKeys(EUI.into()));
    assert_eq!(refused.http_status(), 403);
    let stored = format!("{:?}", world.state.device(EUI.parse().unwrap()));
    assert!(!stored.contains(KEY));
}

#[test]
fn an_activation_shows_next_uplink_and_reported_downlink_counter() {
    let mut world = Fixture::new();
    world.network();
    world.device(EUI, "abp");
    let none = world.ok(ops::GetActivation(EUI.into()));
    assert_eq!(none, json!({"deviceActivation": null}));
    world.ok(activation(5));
    let seen = world.ok(ops::GetActivation(EUI.into()));
    let seen = &seen["deviceActivation"];
    assert_eq!((&seen["fCntUp"], &seen["nFCntDown"]), (&json!(8), &json!(5)));
    assert_eq!((&seen["sNwkSIntKey"], &seen["appSKey"]), (&json!(KEY), &json!(KEY)));
    let reader = world.user("reader@home", wire::UserTenant::default());
    let seen = world.call(&reader, ops::GetActivation(EUI.into())).unwrap();
    let seen = serde_json::to_value(seen).unwrap();
    assert_eq!(seen["deviceActivation"]["appSKey"], "", "keys are for device administrators");
    world.ok(ops::DeactivateDevice(EUI.into()));
    assert_eq!(world.ok(ops::GetActivation(EUI.into())), json!({"deviceActivation": null}));
}

/// Builds the command that a node proposes after verifying a join-request.
fn join_request(world: &Fixture, join_eui: &str) -> store::Command {
    let device = world.state.device(EUI.parse().unwrap()).unwrap();
    store::Command::AcceptJoin(Box::new(mac::AcceptJoin {
        dev_eui: device.dev_eui,
        join_eui: join_eui.parse().unwrap(),
        dev_nonce: lorawan::DevNonce(7),
        expected_join_nonce: device.keys.as_ref().unwrap().next_join_nonce,
        dev_addr: "01a2b3c4".parse().unwrap(),
        mac_version: mac::MacVersion::V1_0_3,
        keys: world.vault.seal(b"", [0; 24], b""),
        rx1_delay_s: 1,
        rx1_dr_offset: 0,
        rx2_dr: 0,
        rejoin: None,
        extra_channels_hz: vec![],
        owner: NodeId(1),
        dr: 5,
        frequency_hz: 868_100_000,
        modulation: lorawan::EU868.modulation(5).unwrap(),
        receptions: vec![],
        received_at: WallTime::from_unix_secs(1_000),
        outside: None,
    }))
}

#[test]
fn a_join_is_seen_before_the_first_uplink() {
    let mut world = Fixture::new();
    world.network();
    world.device(EUI, "otaa");
    let keys = wire::DeviceKeys { dev_eui: EUI.into(), nwk_key: KEY.into(), ..Default::default() };
    world.ok(ops::CreateDeviceKeys(keys));
    let join_eui = "70b3d57ed0fffff1";
    let command = join_request(&world, join_eui);
    world.apply(Proposal::new(RequestId([5; 16]), command));
    let seen = world.ok(ops::GetActivation(EUI.into()));
    assert_eq!(seen["deviceActivation"]["devAddr"], "01a2b3c4");
    assert_eq!(seen["deviceActivation"]["fCntUp"], 0);
    let seen = world.ok(ops::GetDevice(EUI.into()));
    assert_eq!(seen["device"]["joinEui"], join_eui);

    let back = serde_json::from_value(seen["device"].clone()).unwrap();
    world.ok(ops::UpdateDevice(back, None));
    let bound_to = world.state.device(EUI.parse().unwrap()).unwrap().join_eui;
    assert_eq!(bound_to, None, "it may name any join server as before");
}

#[test]
fn activating_anew_with_the_same_keys_never_lowers_the_downlink_counter() {
    let mut world = Fixture::new();
    world.network();
    world.device(EUI, "abp");
    world.ok(activation(500));
    world.ok(activation(0));
    let session = world.state.device(EUI.parse().unwrap()).unwrap().sessions.current().unwrap();
    assert_eq!(session.n_f_cnt_down.next, 500);
}

#[test]
fn a_downlink_with_a_duration_outlasts_a_clock_step() {
    let mut world = Fixture::new();
    world.network();
    world.device(EUI, "abp");
    world.ok(activation(0));
    let item = wire::QueueItem { expires_in_seconds: Some(60), ..item(1, "") };
    world.ok(ops::Enqueue { item, flush: false });
    let to = "2026-11-20T12:00:00Z".parse().unwrap();
    let step = store::ClockStep { from: world.now().wall, to, led_micros: 1 };
    world.apply(Proposal::new(RequestId([77; 16]), store::Command::SetTimeForward(step)));
    let queue = world.ok(ops::GetQueue { device: EUI.into(), count_only: false });
    assert_eq!(queue["result"][0]["expiresAt"], "2026-11-20T12:01:00Z");
}

#[test]
fn a_queue_holds_what_was_asked_and_refuses_what_no_frame_carries() {
    let mut world = Fixture::new();
    world.network();
    world.device(EUI, "abp");
    world.ok(activation(0));
    let long = base64::Engine::encode(&base64::engine::general_purpose::STANDARD, [0; 243]);
    for wrong in [item(0, ""), item(224, ""), item(1, "%"), item(1, &long)] {
        let enqueue = ops::Enqueue { item: wrong, flush: false };
        assert_eq!(world.error(&Credentials::Local, enqueue).http_status(), 400);
    }
    let with_object = wire::QueueItem { object: Some(json!({"led": 1})), ..item(1, "") };
    let enqueue = ops::Enqueue { item: with_object, flush: false };
    assert_eq!(world.error(&Credentials::Local, enqueue).http_status(), 400);
    let empty_object = wire::QueueItem { object: Some(json!({})), ..item(10, "AQI=") };
    let first = world.ok(ops::Enqueue { item: empty_object, flush: false });
    let queue = world.ok(ops::GetQueue { device: EUI.into(), count_only: false });
    assert_eq!(queue["totalCount"], 1);
    assert_eq!(first, json!({"id": queue["result"][0]["id"]}));
    assert_eq!(queue["result"][0]["data"], "AQI=");
    world.ok(ops::Enqueue { item: item(11, ""), flush: true });
    let queue = world.ok(ops::GetQueue { device: EUI.into(), count_only: false });
    assert_eq!((&queue["totalCount"], &queue["result"][0]["fPort"]), (&json!(1), &json!(11)));
    let id = queue["result"][0]["id"].as_str().unwrap().to_owned();
    world.ok(ops::CancelItem { device: EUI.into(), item: id.clone() });
    let gone = ops::CancelItem { device: EUI.into(), item: id };
    assert_eq!(world.error(&Credentials::Local, gone).http_status(), 404);
}

#[test]
fn an_import_brings_the_session_in_as_the_other_server_left_it() {
    let mut world = Fixture::new();
    world.network();
    let import: wire::DeviceImport = serde_json::from_value(json!({
        "device": {"devEui": EUI, "applicationId": "app", "deviceProfileId": "otaa",
            "isDisabled": true, "skipFcntCheck": true},
        "session": {"devAddr": "01020304", "nwkSEncKey": KEY, "appSKey": KEY, "fCntUp": 8,
            "nFCntDown": 5, "rx1Delay": 3, "channels": "0-2", "abp": false,
            "statusRequestedAt": "2026-11-20T12:00:00Z"},
        "queue": [
            {"fPort": 10, "data": "AQI=", "confirmed": true, "isPending": true, "fCntDown": 4},
            {"fPort": 11, "data": "AQ=="},
        ],
    }))
    .unwrap();
    world.ok(ops::ImportDevice(Box::new(import.clone())));
    let device = world.state.device(EUI.parse().unwrap()).unwrap();
    assert!(device.is_disabled && device.skip_f_cnt_check);
    let session = device.sessions.current().unwrap();
    assert_eq!(session.uplink.last, Some(7));
    assert_eq!((session.n_f_cnt_down.next, session.rx1_delay_s, session.abp), (5, 3, false));
    assert!(session.status_requested_at.is_some());
    let queue = world.ok(ops::GetQueue { device: EUI.into(), count_only: false });
    assert_eq!(queue["result"][0]["isPending"], true);
    assert_eq!(queue["result"][0]["fCntDown"], 4);
    assert_eq!(queue["result"][1]["isPending"], false);
    let rights = wire::UserTenant { is_admin: true, ..wire::UserTenant::default() };
    let tenant_admin = world.user("boss@home", rights);
    let refused = world.error(&tenant_admin, ops::ImportDevice(Box::new(import)));
    assert_eq!(refused.http_status(), 403, "only a global administrator moves sessions in");
    let unknown = serde_json::from_value::<wire::DeviceImport>(json!({"sesion": {}}));
    assert!(unknown.is_err(), "a misspelt name in a migration file must not be ignored");
}

#[test]
fn a_profile_refuses_what_the_server_cannot_do_and_names_sub_bands() {
    let mut world = Fixture::new();
    let profile = |fields: serde_json::Value| -> Operation {
        let mut value = json!({"name": "p", "tenantId": "home", "supportsOtaa": true});
        value.as_object_mut().unwrap().extend(fields.as_object().unwrap().clone());
        ops::CreateDeviceProfile(Box::new(serde_json::from_value(value).unwrap())).into()
    };
    for wrong in [
        json!({"supportsClassC": true, "classCTimeout": 3601}),
        json!({"supportsClassB": true, "classBPingSlotPeriodicity": 8}),
        json!({"payloadCodecRuntime": "JS"}),
        json!({"region": "EU999"}),
        json!({"region": "EU868", "channels": "8-15+65"}),
        json!({"region": "US915", "channels": "70-80"}),
        json!({"region": "US915", "regionConfigId": "us915_8"}),
        json!({"region": "US915", "extraChannels": [867_100_000]}),
        json!({"extraChannels": [915_000_000]}),
        json!({"macVersion": "LORAWAN_2"}),
        json!({"regParamsRevision": "C"}),
        json!({"rx1Delay": 16}),
        json!({"name": " "}),
    ] {
        let status = world.error(&Credentials::Local, profile(wrong.clone())).http_status();
        assert_eq!(status, 400, "{wrong}");
    }
    world.ok(profile(json!({"region": "US915", "regionConfigId": "us915_1"})));
    let seen = world.ok(ops::GetDeviceProfile("p".into()));
    assert_eq!(seen["deviceProfile"]["channels"], "8-15+65");
    assert_eq!(seen["deviceProfile"]["macVersion"], "LORAWAN_1_0_3");
    let again: wire::DeviceProfile = serde_json::from_value(seen["deviceProfile"].clone()).unwrap();
    world.ok(ops::UpdateDeviceProfile(Box::new(again), None));
    assert_eq!(world.ok(ops::GetDeviceProfile("p".into()))["deviceProfile"], seen["deviceProfile"]);
}

#[test]
fn a_profile_comes_back_as_it_was_given_and_says_what_was_taken() {
    let mut world = Fixture::new();
    let mut put = |fields: serde_json::Value| {
        let mut value = json!({"name": "p", "tenantId": "home", "supportsOtaa": true});
        value.as_object_mut().unwrap().extend(fields.as_object().unwrap().clone());
        let profile: wire::DeviceProfile = user_text::tolerant_json::read(&value).unwrap();
        let operation = if profile.id.is_empty() {
            Operation::from(ops::CreateDeviceProfile(Box::new(profile)))
        } else {
            Operation::from(ops::UpdateDeviceProfile(Box::new(profile), None))
        };
        world.ok(operation);
        world.ok(ops::GetDeviceProfile("p".into()))["deviceProfile"].clone()
    };
    let given = json!({
        "uplinkInterval": 3_600, "regionConfigId": "us915_1", "autoDetectMeasurements": true,
        "allowRoaming": true, "payloadCodecScript": "function decodeUplink(input) {}",
        "measurements": {"temperature_1": {"name": "Temperature", "kind": "GAUGE"}},
        "region": "US915", "macVersion": "LORAWAN_1_0_2", "regParamsRevision": "B",
    });
    let seen = put(given.clone());
    for (field, value) in given.as_object().unwrap() {
        assert_eq!(&seen[field], value, "{field}");
    }
    // An API client can change a profile's uplink channels by editing either the `channels` field
    // or the `regionConfigId` field.
    let mut other = seen.clone();
    other["regionConfigId"] = json!("us915_0");
    let seen = put(other);
    assert_eq!((&seen["channels"], &seen["regionConfigId"]), (&json!("0-7+64"), &json!("us915_0")));
    // A client is allowed to omit either `channels` or `regionConfigId` when it saves a profile.
    // The profile must keep its uplink channels in both cases.
    for left_out in ["channels", "regionConfigId"] {
        let mut same = seen.clone();
        same.as_object_mut().unwrap().remove(left_out);
        for _ in 0..2 {
            assert_eq!(put(same.clone())["channels"], "0-7+64", "without {left_out}");
        }
    }
    let id = seen["id"].clone();
    let seen = put(json!({"id": id, "region": 0, "macVersion": "LoRaWAN 1.0.4"}));
    assert_eq!((&seen["region"], &seen["macVersion"]), (&json!("EU868"), &json!("LORAWAN_1_0_4")));
    let seen = put(json!({ "id": id }));
    assert_eq!((&seen["region"], &seen["macVersion"]), (&json!("EU868"), &json!("LORAWAN_1_0_3")));
}

#[test]
fn profiles_of_a_tenant_and_those_of_none_are_told_apart() {
    let mut world = Fixture::new();
    world.network();
    world.ok(ops::CreateDeviceProfile(Box::new(wire::DeviceProfile {
        name: "shared".into(),
        supports_otaa: true,
        ..wire::DeviceProfile::default()
    })));
    let mut names = |global_only: bool, tenant_only: bool| -> Vec<String> {
        let query = ListQuery { global_only, tenant_only, tenant_id: "home".into(), ..all() };
        let seen = world.ok(ops::ListDeviceProfiles(query, String::new()));
        let items = seen["result"].as_array().unwrap();
        assert_eq!(seen["totalCount"], items.len());
        items.iter().map(|one| one["name"].as_str().unwrap().to_owned()).collect()
    };
    assert_eq!(names(false, false), ["abp", "otaa", "shared"]);
    assert_eq!(names(true, false), ["shared"]);
    assert_eq!(names(false, true), ["abp", "otaa"]);
    assert!(names(true, true).is_empty());
}

#[test]
fn a_gateway_says_whether_it_is_there() {
    let mut world = Fixture::new();
    for id in ["0000000000000001", "0000000000000002"] {
        world.ok(ops::CreateGateway(wire::Gateway {
            gateway_id: id.into(),
            name: format!("gw {id}"),
            antenna_gain: 2.15,
            ..wire::Gateway::default()
        }));
    }
    world.hear_gateway("0000000000000001");
    world.seconds += 61;
    let seen = world.ok(ops::GetGateway("00-00-00-00-00-00-00-01".into()));
    assert_eq!(seen["state"], "OFFLINE", "61 s is more than twice 30 s");
    assert_eq!(seen["pullAge"], 61.0);
    assert_eq!(seen["gateway"]["antennaGain"], 2.2, "kept in tenths of a dBi");
    let list = world.ok(ops::ListGateways(all()));
    assert_eq!(list["result"][1]["state"], "NEVER_SEEN");
    let nan = wire::Location { latitude: f64::NAN, ..wire::Location::default() };
    let wrong = wire::Gateway {
        gateway_id: "0000000000000003".into(),
        name: "x".into(),
        location: nan,
        ..wire::Gateway::default()
    };
    let refused = world.error(&Credentials::Local, ops::CreateGateway(wrong));
    assert_eq!(refused.http_status(), 400);
}

#[test]
fn a_location_that_is_given_is_locked_unless_the_request_says_otherwise() {
    let mut world = Fixture::new();
    let id = "0000000000000001";
    let gateway = |latitude, is_location_locked| wire::Gateway {
        gateway_id: id.into(),
        name: "roof".into(),
        location: wire::Location { latitude, ..wire::Location::default() },
        is_location_locked,
        ..wire::Gateway::default()
    };
    world.ok(ops::CreateGateway(gateway(0.0, None)));
    let steps = [
        (0.0, None, false),
        (52.5, None, true),
        (52.5, None, true),
        (52.5, Some(false), false),
        (52.5, None, false),
        (48.1, Some(false), false),
        (52.5, None, true),
        (0.0, None, false),
    ];
    for (step, (latitude, said, is_locked)) in steps.into_iter().enumerate() {
        world.ok(ops::UpdateGateway(gateway(latitude, said), None));
        let read = world.ok(ops::GetGateway(id.into()));
        assert_eq!(read["gateway"]["isLocationLocked"], is_locked, "step {step}");
    }
}

#[test]
fn lists_page_search_and_order() {
    let mut world = Fixture::new();
    world.network();
    for number in 0..25 {
        world.device(&format!("70b3d57ed00012{number:02x}"), "otaa");
    }
    let query = ListQuery { limit: 10, offset: 20, application_id: "app".into(), ..all() };
    let page = world.ok(ops::ListDevices(query));
    assert_eq!(page["totalCount"], 25);
    assert_eq!(page["result"].as_array().map(Vec::len), Some(5));
    let count = world.ok(ops::ListDevices(ListQuery { limit: 0, ..all() }));
    assert_eq!(
        (&count["totalCount"], count["result"].as_array().map(Vec::len)),
        (&json!(25), Some(0))
    );
    let found = ListQuery { search: "D000120A".into(), ..all() };
    assert_eq!(world.ok(ops::ListDevices(found))["totalCount"], 1);
    // All devices in this test have the same profile, and none has sent a frame. When sorted by
    // profile name or last-seen time, all devices therefore compare equal, and the DevEUI decides
    // the order. Each device is named after its DevEUI, so sorting by name gives DevEUI order too.
    for order_by in ["", "DEV_EUI", "LAST_SEEN_AT", "DEVICE_PROFILE_NAME"] {
        let order_by = order_by.to_owned();
        let query = ListQuery { limit: 2, offset: 3, order_by, ..ListQuery::default() };
        let found = |world: &mut Fixture, query: ListQuery| {
            let list = world.ok(ops::ListDevices(query));
            assert_eq!(list["totalCount"], 25);
            let found = list["result"].as_array().unwrap().iter();
            found.map(|one| one["devEui"].as_str().unwrap()[14..].to_owned()).collect::<Vec<_>>()
        };
        assert_eq!(found(&mut world, query.clone()), ["03", "04"], "{query:?}");
        let backwards = ListQuery { order_by_desc: true, ..query };
        assert_eq!(found(&mut world, backwards), ["15", "14"]);
    }
}

#[test]
fn a_list_shows_things_as_they_were_when_it_was_asked() {
    let mut world = Fixture::new();
    world.network();
    world.device(EUI, "otaa");
    let mut list = world.api.call(Credentials::Local, ops::ListDevices(all()).into());
    let deletion = store::Command::DeleteDevice(EUI.parse().unwrap());
    let mut deletion = Some(Proposal::new(RequestId([5; 16]), deletion));
    let response = Arc::clone(&world.backend).drive(&mut list, |job| {
        let now = world.now();
        job(&mut world.node, now);
        deletion.take().into_iter().for_each(|proposal| world.apply(proposal));
    });
    assert_eq!(json(response.unwrap())["totalCount"], 1);
    assert_eq!(world.ok(ops::ListDevices(all()))["totalCount"], 0);
}

#[test]
fn random_addresses_belong_to_the_network() {
    let mut world = Fixture::new();
    world.network();
    world.device(EUI, "abp");
    let drawn = world.ok(ops::GetRandomDevAddr(EUI.into()));
    let drawn = drawn["devAddr"].as_str().unwrap();
    assert!(drawn.starts_with("00") || drawn.starts_with("01"), "{drawn}");
}

#[test]
fn an_application_with_many_devices_goes_in_parts() {
    let mut world = Fixture::new();
    world.network();
    for number in 0..260 {
        world.device(&format!("70b3d57ed0012{number:03x}"), "otaa");
    }
    let before = world.index;
    world.ok(ops::DeleteApplication("app".into()));
    assert_eq!(world.index - before, 3, "250 devices, 10 devices, the application");
    assert_eq!((world.state.device_count(), world.state.applications().count()), (0, 0));
}

#[test]
fn lists_of_devices_and_gateways_know_tags() {
    let mut world = Fixture::new();
    world.network();
    let tags = |floor: &str| -> wire::Tags {
        [("floor", floor), ("kind", "door")].map(|(a, b)| (a.to_owned(), b.to_owned())).into()
    };
    for (number, floor) in ["1", "2", "2"].into_iter().enumerate() {
        world.ok(ops::CreateDevice(wire::Device {
            dev_eui: format!("70b3d57ed000000{number}"),
            application_id: "app".into(),
            device_profile_id: "otaa".into(),
            tags: tags(floor),
            ..wire::Device::default()
        }));
        world.ok(ops::CreateGateway(wire::Gateway {
            gateway_id: format!("000000000000000{number}"),
            name: format!("gw {number}"),
            tags: tags(floor),
            ..wire::Gateway::default()
        }));
    }
    let mut window = tags("2");
    window.insert("kind".into(), "window".into());
    for (tags, count) in [(tags("2"), 2), (tags("3"), 0), (window, 0), (wire::Tags::new(), 3)] {
        let query = ListQuery { tags, ..all() };
        assert_eq!(world.ok(ops::ListDevices(query.clone()))["totalCount"], count);
        assert_eq!(world.ok(ops::ListGateways(query))["totalCount"], count);
    }
}
