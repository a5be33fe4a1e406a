//! Tests that calls leave their records in the audit log, and what the records say.

use serde_json::{Value, json};

use super::access::{filled, operation};
use super::*;
use crate::http::HttpMethod;

/// Routes that only compute, or whose example is a dry run.
const HARMLESS: [&str; 8] = [
    "/api/v1/codecs/try",
    "/api/v1/devices/move-many",
    "/api/v1/devices/delete-many",
    "/api/devices/{devEui}/get-random-dev-addr",
    "/api/v1/devices/import-many",
    "/api/v1/devices/preview-file",
    "/api/v1/devices/import-file",
    "/api/v1/objects/import",
];

fn records(world: &mut Fixture, caller: &Credentials, object: &str) -> Vec<Value> {
    let call = ops::ListAuditRecords { object: object.to_owned(), ..Default::default() };
    json(world.call(caller, call))["records"].as_array().unwrap().clone()
}

fn count(world: &Fixture) -> usize {
    world.state.audit_record_count() + world.node.unstored_notes().len()
}

#[test]
fn every_operation_that_changes_something_leaves_a_record() {
    let (mut silent, mut done) = (Vec::new(), 0);
    for route in ops::routes().iter().filter(|route| route.verb != HttpMethod::Get) {
        let (mut world, ids) = filled();
        let before = count(&world);
        let mut call = world.api.call(Credentials::Local, operation(route, &ids));
        if world.response(&mut call).is_some_and(|result| result.is_ok()) {
            done += 1;
            silent.extend((count(&world) == before).then_some(route.path));
        }
    }
    assert_eq!(silent, HARMLESS);
    assert!(done > 50, "only {done} calls have succeeded");
}

#[test]
fn a_record_outlives_its_device_and_its_user_and_has_no_secret() {
    const EUI: &str = "0000000000000001";
    let mut world = Fixture::new();
    world.network();
    world.device(EUI, "otaa");
    let rights = wire::UserTenant { is_device_admin: true, ..Default::default() };
    let anna = world.user("anna", rights).via(Channel::Grpc, [192, 0, 2, 7].into());
    let mut device = world.ok(ops::GetDevice(EUI.into()))["device"].clone();
    device["variables"] = json!({"token": "hush"});
    let call = |path: &str, verb, body: Value| {
        let route = ops::routes().into_iter().find(|it| it.path == path && it.verb == verb);
        let (path, body) =
            ([("devEui".to_owned(), EUI.to_owned())].into(), body.as_object().unwrap().clone());
        (route.unwrap().build)(&http::Params { path, body, ..Default::default() }).unwrap()
    };
    world
        .call(&anna, call("/api/devices/{devEui}", HttpMethod::Put, json!({"device": device})))
        .unwrap();
    world.call(&anna, call("/api/devices/{devEui}", HttpMethod::Delete, json!({}))).unwrap();
    assert_eq!(world.error(&anna, ops::ListAuditRecords::default()).http_status(), 403);
    world.ok(ops::DeleteUser("anna".into()));

    let found = records(&mut world, &Credentials::Local, EUI);
    let of = |name: &str| found.iter().map(|one| one[name].clone()).collect::<Value>();
    assert_eq!(of("action"), json!(["delete_device", "update_device", "create_device"]));
    assert_eq!(of("actorName"), json!(["anna", "anna", ""]));
    assert_eq!((&found[0]["channel"], &found[0]["address"]), (&json!("grpc"), &json!("192.0.2.7")));
    assert_eq!(found[1]["fields"], json!(["variables"]));
    assert!(!json!(found).to_string().contains("hush"));
}

#[test]
fn the_administrator_of_a_tenant_sees_only_its_records() {
    let mut world = Fixture::new();
    world.network();
    world.ok(ops::CreateTenant(wire::Tenant { name: "other".into(), ..Default::default() }));
    let admin = world.user("anna", wire::UserTenant { is_admin: true, ..Default::default() });
    assert_eq!(records(&mut world, &admin, "app").len(), 1);
    assert_eq!(records(&mut world, &admin, "other").len(), 0);
    assert_eq!(records(&mut world, &Credentials::Local, "other").len(), 1);
}

#[test]
fn a_wrong_login_is_recorded_without_a_name_that_nobody_has() {
    let mut world = Fixture::new();
    for name in ["admin", "a password in the wrong field"] {
        world.login(name, "not this one").unwrap_err();
    }
    let found = records(&mut world, &Credentials::Local, "");
    let refused: Vec<_> = found.iter().filter(|one| one["outcome"] == "refused").collect();
    let mut names: Vec<_> = refused.iter().map(|one| one["actorName"].as_str().unwrap()).collect();
    names.sort_unstable();
    assert_eq!(names, ["", "admin"]);
}

#[test]
fn logins_without_a_quorum_are_recorded_and_listed_and_use_their_codes_up() {
    const SECRET: &[u8] = b"12345678901234567890";
    let mut world = Fixture::new();
    let anna = world.user("anna", wire::UserTenant::default());
    let code = |seconds| second_factor::totp(SECRET).unwrap().generate(seconds).to_string();
    let secret = "GEZDGNBVGY3TQOJQGEZDGNBVGY3TQOJQ".to_owned();
    let (first, next) = (code(world.seconds), code(world.seconds + 30));
    let activation =
        wire::SecondFactorActivation { secret, code: first, password: "long enough".into() };
    world.call(&anna, ops::ActivateSecondFactor(activation)).unwrap();
    let login = |password: &str| {
        let [password, code] = [password, &next].map(|text| Secret::new(text.to_owned()));
        Operation::from(ops::Login { email: "anna".into(), password, code })
    };

    world.input(Input::Quorum { available: false, disk_full: false, leader: None });
    for password in ["wrong", "wrong", "long enough"] {
        let result =
            world.call(&Credentials::Anonymous, Operation::Locally(Box::new(login(password))));
        assert_eq!(result.is_ok(), password != "wrong");
    }
    world.find_quorum();

    assert_eq!(world.ok(ops::ListLogins("anna".into()))["totalCount"], 2);
    let found = records(&mut world, &Credentials::Local, "anna");
    assert_eq!(found.iter().filter(|one| one["action"] == "log_in").count(), 4);
    assert_eq!(world.error(&Credentials::Anonymous, login("long enough")).http_status(), 401);
}
