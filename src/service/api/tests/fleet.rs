//! Tests the summary, the states of devices, batches of devices, and `ifUpdatedAt`.

use serde_json::{Value, json};
use store::Command;

use super::*;
use crate::http::{HttpMethod, Params};

const KEY: &str = "000102030405060708090a0b0c0d0e0f";
const DAY_S: u64 = 24 * 3_600;

fn eui(number: u8) -> String {
    format!("{number:016x}")
}

/// Builds the operation of a route, as the HTTP server does.
fn request(verb: HttpMethod, path: &str, query: &str, body: &Value) -> Result<Operation, ApiError> {
    let (path, id) = path.split_once(' ').unwrap_or((path, ""));
    let routes = ops::routes();
    let route = routes.iter().find(|one| (one.verb, one.path) == (verb, path)).unwrap();
    let mut params =
        Params { body: body.as_object().cloned().unwrap_or_default(), ..Params::default() };
    for name in ["id", "devEui", "gatewayId", "name"] {
        params.path.insert(name.to_owned(), id.to_owned());
    }
    let pairs = query.split('&').filter_map(|pair| pair.split_once('='));
    params.set_query(pairs.map(|(name, value)| (name.to_owned(), value.to_owned())).collect())?;
    (route.build)(&params)
}

fn get(path: &str, query: &str) -> Operation {
    request(HttpMethod::Get, path, query, &Value::Null).unwrap()
}

fn post(path: &str, body: &Value) -> Operation {
    request(HttpMethod::Post, path, "", body).unwrap()
}

impl Fixture {
    fn commit(&mut self, command: Command) {
        let request = RequestId(u128::from(self.index).to_be_bytes());
        self.apply(Proposal::new(request, command));
    }

    pub(super) fn activated(&mut self, number: u8) {
        self.device(&eui(number), "abp");
        self.ok(ops::ActivateDevice(wire::DeviceActivation {
            dev_eui: eui(number),
            dev_addr: format!("0a0b0c{number:02x}"),
            nwk_s_enc_key: KEY.into(),
            app_s_key: KEY.into(),
            ..wire::DeviceActivation::default()
        }));
    }

    /// Commits an uplink that reports a battery level.
    pub(super) fn uplink(&mut self, number: u8, battery: u8) {
        let dev_eui = eui(number).parse().unwrap();
        let session_epoch = self.state.device(dev_eui).unwrap().sessions.last_epoch();
        self.commit(Command::AcceptUplink(Box::new(mac::AcceptUplink {
            dev_eui,
            session_epoch,
            f_cnt: 7,
            digest: mac::Digest([number; 16]),
            owner: NodeId(1),
            next_f_cnt: None,
            confirmed: false,
            adr: false,
            adr_ack_req: false,
            ack: false,
            class_b: false,
            f_port: Some(1),
            data: vec![1].into(),
            mac_commands: vec![0x06, battery, 10].into(),
            dr: 5,
            frequency_hz: 868_100_000,
            modulation: lorawan::Modulation::Lora {
                spreading_factor: 7,
                bandwidth_hz: 125_000,
                code_rate: lorawan::CodeRate::Cr45,
            },
            receptions: Vec::new(),
            received_at: self.now().wall,
            received_by: None,
            f_cnt_reset: false,
            late: false,
            repeats: None,
            decoded: None,
            awaits_codec: false,
            acked_item: None,
            dev_addr: None,
            join_server: None,
        })));
    }

    /// Returns the last bytes of the DevEUIs that a query finds.
    fn found(&mut self, query: &str) -> Vec<u8> {
        let list = self.ok(get("/api/v1/devices", &format!("limit=100&{query}")));
        let number = |row: &Value| u8::from_str_radix(row["devEui"].as_str().unwrap(), 16).unwrap();
        list["result"].as_array().unwrap().iter().map(number).collect()
    }

    /// Returns a read-only key of a new tenant `other`, which has the application `theirs`.
    fn other_tenant(&mut self) -> Credentials {
        self.ok(post("/api/tenants", &json!({"tenant": {"name": "other"}})));
        let application = json!({"application": {"name": "theirs", "tenantId": "other"}});
        self.ok(post("/api/applications", &application));
        let key = json!({"apiKey": {"name": "k", "tenantId": "other", "isReadOnly": true}});
        let created = self.ok(post("/api/internal/api-keys", &key));
        Credentials::Bearer(Secret::new(created["token"].as_str().unwrap().to_owned()))
    }
}

/// Device 1 is silent with a low battery, 2 is active, 3 is active on external power, 4 was never
/// seen, 5 has no keys, 6 is disabled, and 7 has to join again.
fn fleet() -> Fixture {
    let mut world = Fixture::new();
    world.network();
    for number in [1, 2] {
        let gateway = json!({"gateway": {"gatewayId": eui(number), "name": "roof"}});
        world.ok(post("/api/gateways", &gateway));
    }
    for number in [1, 2, 3, 4, 7] {
        world.activated(number);
    }
    world.device(&eui(5), "otaa");
    let disabled = json!({"device": {"devEui": eui(6), "name": "device 6", "isDisabled": true,
        "applicationId": "app", "deviceProfileId": "otaa"}});
    world.ok(post("/api/devices", &disabled));
    world.hear_gateway(&eui(1));
    world.uplink(1, 50);
    world.seconds += 2 * DAY_S;
    for (number, battery) in [(2, 51), (3, 0), (7, 255)] {
        world.uplink(number, battery);
    }
    let keys = wire::DeviceKeys { dev_eui: eui(7), nwk_key: KEY.into(), ..Default::default() };
    world.ok(ops::CreateDeviceKeys(keys));
    world.commit(Command::Deactivate(eui(7).parse().unwrap()));
    world.seconds += 60;
    world
}

#[test]
fn the_summary_counts_each_device_and_gateway_once() {
    let mut world = fleet();
    let summary = world.ok(get("/api/v1/summary", ""));
    let expected = json!({
        "time": summary["time"], "tenants": 1, "applications": 1, "deviceProfiles": 2,
        "devices": {"total": 7, "active": 2, "joining": 1, "silent": 1, "neverSeen": 1,
            "noKeys": 1, "disabled": 1},
        "battery": {"ok": 1, "low": 1, "external": 1, "unknown": 4},
        "silence": {"underHour": 3, "underDay": 0, "underWeek": 1, "longer": 0, "never": 3},
        "gateways": {"total": 2, "online": 0, "offline": 1, "neverSeen": 1},
    });
    assert_eq!(summary, expected);
}

#[test]
fn devices_are_found_by_state_battery_silence_and_address() {
    let mut world = fleet();
    for (query, expected) in [
        ("state=ACTIVE", &[2_u8, 3][..]),
        ("state=active&orderByDesc=true", &[3, 2]),
        ("state=ACTIVE&offset=1", &[3]),
        ("state=ACTIVE&battery=EXTERNAL", &[3]),
        ("state=SILENT", &[1]),
        ("state=never-seen", &[4]),
        ("state=NO_KEYS", &[5]),
        ("state=DISABLED", &[6]),
        ("state=JOINING", &[7]),
        ("battery=LOW", &[1]),
        ("silentFor=60", &[1, 2, 3, 7]),
        ("silentFor=61", &[1]),
        ("search=0A0B0C02", &[2]),
        ("orderBy=BATTERY&orderByDesc=true", &[7, 6, 5, 4, 3, 2, 1]),
    ] {
        assert_eq!(world.found(query), expected, "{query}");
    }
    assert_eq!(world.ok(get("/api/v1/devices", "state=ACTIVE"))["totalCount"], 2);
    let wrong = request(HttpMethod::Get, "/api/v1/devices", "state=asleep", &Value::Null);
    assert!(wrong.unwrap_err().to_string().contains("NEVER_SEEN"));
    let wrong = world.error(&Credentials::Local, get("/api/v1/devices", "orderBy=AGE"));
    assert_eq!(wrong.http_status(), 400);
}

#[test]
fn a_filtered_list_has_the_order_of_the_whole_list() {
    let mut world = Fixture::new();
    world.network();
    for (number, name) in [(1, "c"), (2, "a"), (3, "b"), (4, "a")] {
        let device = json!({"device": {"devEui": eui(number), "name": name,
            "applicationId": "app", "deviceProfileId": "otaa"}});
        world.ok(post("/api/devices", &device));
    }
    for filter in ["search=", "state=NO_KEYS", "deviceProfileId=otaa"] {
        assert_eq!(world.found(filter), [2, 4, 3, 1], "{filter}");
        assert_eq!(world.found(&format!("{filter}&orderByDesc=true&offset=1")), [3, 4, 2]);
        assert_eq!(world.found(&format!("{filter}&orderBy=DEV_EUI")), [1, 2, 3, 4]);
    }
    assert_eq!(world.found("state=ACTIVE&orderBy=DEV_EUI").len(), 0);
}

#[test]
fn a_device_is_silent_after_three_intervals_of_its_profile() {
    let mut world = fleet();
    let mut profile = world.ok(ops::GetDeviceProfile("abp".into()))["deviceProfile"].take();
    profile["uplinkInterval"] = json!(20);
    world.ok(ops::UpdateDeviceProfile(serde_json::from_value(profile).unwrap(), None));
    assert_eq!(world.found("state=SILENT"), [1]);
    world.seconds += 1;
    assert_eq!(world.found("state=SILENT"), [1, 2, 3, 7]);
}

#[test]
fn a_reader_sees_the_mac_state_and_no_key_and_another_tenant_nothing() {
    let mut world = fleet();
    let reader = world.user("reader", wire::UserTenant::default());
    let seen = json(world.call(&reader, ops::GetDeviceState(eui(2))));
    let session = &seen["session"];
    assert_eq!([&session["fCntUp"], &session["dr"]], [&json!(8), &json!(5)]);
    assert_eq!(session["enabledChannels"], json!([0, 1, 2]));
    assert_eq!([&seen["device"]["state"], &seen["canChange"]], [&json!("ACTIVE"), &json!(false)]);
    assert!(!seen.to_string().contains(KEY));

    let stranger = world.other_tenant();
    assert_eq!(world.error(&stranger, ops::GetDeviceState(eui(2))).http_status(), 404);
    assert_eq!(world.error(&stranger, get("/api/v1/summary", "tenantId=home")).http_status(), 404);
    let summary = json(world.call(&stranger, get("/api/v1/summary", "")));
    assert_eq!([&summary["devices"]["total"], &summary["applications"]], [&json!(0), &json!(1)]);
    for query in ["", "state=ACTIVE", "search=0a0b0c02"] {
        assert_eq!(json(world.call(&stranger, get("/api/v1/devices", query)))["totalCount"], 0);
    }
}

#[test]
fn a_move_reports_each_device_and_its_dry_run_reports_the_same() {
    let mut world = fleet();
    world.ok(post("/api/applications", &json!({"application": {"name": "hall"}})));
    let moving = |dry_run: bool| {
        let body = json!({"devEuis": [eui(2), eui(5), eui(2), "nobody"], "applicationId": "hall",
            "dryRun": dry_run});
        post("/api/v1/devices/move-many", &body)
    };
    for (dry_run, in_hall) in [(true, &[0_u8; 0][..]), (false, &[2, 5])] {
        let expected = json!({"dryRun": dry_run, "changed": 2, "unchanged": 1, "activated": 1,
            "queued": 0, "warnings": [],
            "refused": [{"devEui": "nobody", "reason": "there is no device `nobody`"}]});
        assert_eq!(world.ok(moving(dry_run)), expected);
        assert_eq!(world.found("applicationId=hall"), in_hall);
    }
    let applied = world.index;
    assert_eq!(world.ok(moving(false))["unchanged"], 3);
    assert_eq!(world.index, applied, "nothing is proposed");
}

#[test]
fn a_device_leaves_neither_its_tenant_nor_the_region_of_its_session() {
    let mut world = fleet();
    let profile = json!({"deviceProfile": {"name": "us", "region": "US915", "tenantId": "home"}});
    world.ok(post("/api/device-profiles", &profile));
    world.other_tenant();
    for (field, value, changed, reason) in [
        ("applicationId", "theirs", 0, "another tenant"),
        ("deviceProfileId", "us", 1, "activated in EU868"),
    ] {
        let body = json!({"devEuis": [eui(2), eui(5)], field: value});
        let report = world.ok(post("/api/v1/devices/move-many", &body));
        assert_eq!(report["changed"], changed);
        assert!(report["refused"][0]["reason"].as_str().unwrap().contains(reason), "{report}");
    }
    let nowhere = post("/api/v1/devices/move-many", &json!({"devEuis": [eui(2)]}));
    assert_eq!(world.error(&Credentials::Local, nowhere).http_status(), 400);
}

#[test]
fn a_deletion_is_bounded_needs_the_right_and_says_what_goes() {
    let mut world = fleet();
    let item = json!({"queueItem": {"fPort": 1}});
    world.ok(post(&format!("/api/devices/{{devEui}}/queue {}", eui(2)), &item));
    let delete = |all: Vec<String>| post("/api/v1/devices/delete-many", &json!({"devEuis": all}));
    for count in [0, 257] {
        let error = world.error(&Credentials::Local, delete(vec![eui(2); count]));
        assert_eq!(error.http_status(), 400);
    }
    let reader = world.user("reader", wire::UserTenant::default());
    assert_eq!(world.error(&reader, delete(vec![eui(2)])).http_status(), 403);
    let report = world.ok(delete(vec![eui(2), eui(5)]));
    let counts = ["changed", "activated", "queued"].map(|name| report[name].as_u64().unwrap());
    assert_eq!(counts, [2, 1, 1]);
    assert_eq!(world.found("orderBy=DEV_EUI"), [1, 3, 4, 6, 7]);
}

#[test]
fn each_put_refuses_a_version_that_is_out_of_date() {
    let mut world = fleet();
    world.ok(post("/api/v1/mqtt-users", &json!({"mqttUser": {"name": "m", "all": true}})));
    for (path, wrapper) in [
        ("/api/tenants/{id} home", "tenant"),
        ("/api/users/{id} admin", "user"),
        ("/api/applications/{id} app", "application"),
        ("/api/device-profiles/{id} abp", "deviceProfile"),
        ("/api/devices/{devEui} 0000000000000002", "device"),
        ("/api/gateways/{gatewayId} 0000000000000001", "gateway"),
        ("/api/v1/mqtt-users/{name} m", "mqttUser"),
    ] {
        // The clock stands still, so the second round tests two changes at the same time.
        for _ in 0..2 {
            let read = world.ok(get(path, ""));
            let body = json!({wrapper: read.get(wrapper).unwrap_or(&read)});
            let query = format!("ifUpdatedAt={}", read["updatedAt"].as_str().unwrap());
            let put = request(HttpMethod::Put, path, &query, &body).unwrap();
            world.ok(put.clone());
            let error = world.error(&Credentials::Local, put);
            assert!(matches!(error, ApiError::Conflict(_)), "{path}: {error}");
            for wrong in ["ifUpdatedAt=", "ifUpdatedAt=yesterday"] {
                assert!(request(HttpMethod::Put, path, wrong, &body).is_err(), "{path}");
            }
        }
    }
}

#[test]
fn of_two_calls_that_both_pass_the_check_of_the_api_only_one_is_applied() {
    let mut world = fleet();
    let mut read = world.ok(ops::GetDevice(eui(2)));
    let version = read["updatedAt"].as_str().unwrap().parse().ok();
    let device: wire::Device = serde_json::from_value(read["device"].take()).unwrap();
    let rename = |name: &str| {
        ops::UpdateDevice(wire::Device { name: name.into(), ..device.clone() }, version)
    };
    world.race(rename("first"), rename("second"));
    assert_eq!(world.ok(ops::GetDevice(eui(2)))["device"]["name"], "first");
}
