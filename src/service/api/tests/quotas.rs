//! Tests the quotas of tenants on calls and downlinks.

use serde_json::json;

use super::access::{filled, operation};
use super::*;
use crate::http::{HttpMethod, Params};

fn set_quotas(world: &mut Fixture, tenant: &str, quotas: &serde_json::Value) {
    let mut body = world.ok(ops::GetTenant(tenant.into()));
    body["tenant"]["quotas"] = quotas.clone();
    let (path, body) =
        ([("id".to_owned(), tenant.to_owned())].into(), body.as_object().unwrap().clone());
    let route = ops::routes()
        .into_iter()
        .find(|it| it.path == "/api/tenants/{id}" && it.verb == HttpMethod::Put);
    world.ok((route.unwrap().build)(&Params { path, body, ..Params::default() }).unwrap());
}

#[test]
fn calls_over_the_quota_are_told_how_long_to_wait() {
    let mut world = Fixture::new();
    set_quotas(&mut world, "home", &json!({"callsPerMinute": 3}));
    let user = world.user("anna", wire::UserTenant::default());
    let read = || ops::GetTenant("home".into());
    for _ in 0..3 {
        world.call(&user, read()).unwrap();
    }
    let ApiError::Throttled(_, wait) = world.error(&user, read()) else { panic!("no 429") };
    world.ok(read());
    world.seconds += u64::from(wait);
    world.call(&user, read()).unwrap();
}

#[test]
fn downlinks_over_the_quota_are_refused_until_the_next_hour() {
    let (mut world, ids) = filled();
    set_quotas(&mut world, "acme", &json!({"downlinksPerHour": 2}));
    let is_enqueue =
        |it: &http::Route| it.path.ends_with("{devEui}/queue") && it.verb == HttpMethod::Post;
    let enqueue = operation(&ops::routes().into_iter().find(is_enqueue).unwrap(), &ids);
    world.ok(enqueue.clone());
    world.ok(enqueue.clone());
    assert_eq!(world.error(&Credentials::Local, enqueue.clone()).http_status(), 429);
    world.seconds = 3_600;
    world.ok(enqueue);
}

#[test]
fn a_user_of_two_tenants_uses_up_the_calls_of_neither() {
    let mut world = Fixture::new();
    world.ok(ops::CreateTenant(wire::Tenant { name: "loud".into(), ..Default::default() }));
    set_quotas(&mut world, "home", &json!({"callsPerMinute": 3}));
    set_quotas(&mut world, "loud", &json!({"callsPerMinute": 1}));
    let [both, calm] = ["both", "calm"].map(|name| world.user(name, wire::UserTenant::default()));
    let (tenant_id, user_id) = ("loud".into(), "both".into());
    world.ok(ops::AddTenantUser(wire::TenantUser { tenant_id, user_id, ..Default::default() }));
    let answers = [(); 4].map(|()| world.call(&both, ops::GetTenant("loud".into())).is_ok());
    assert_eq!(answers, [true, true, true, false]);
    world.call(&calm, ops::GetTenant("home".into())).unwrap();
}
