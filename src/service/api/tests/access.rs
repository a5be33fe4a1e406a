//! Calls every route as a caller who lacks the rights. A new operation is covered by its
//! declaration alone: the test builds the call, and the objects that it names, from the examples.

use std::collections::BTreeMap;

use super::*;
use crate::http::{HttpMethod, Params, Route};

/// The IDs of the objects that the examples have created, by the last segment of their collection.
pub(super) type Ids = BTreeMap<&'static str, String>;

const MODEL: &str = "00000000-0000-4000-8000-000000000001";

pub(super) fn operation(route: &Route, ids: &Ids) -> Operation {
    let collection = route.path.split("/{id}").next().and_then(|path| path.rsplit('/').next());
    let path = [
        ("id", collection.and_then(|name| ids.get(name)).map_or("", String::as_str)),
        ("userId", "anna"),
        ("email", "ben@example.org"),
        ("loginId", MODEL),
        ("devEui", "70b3d57ed0001234"),
        ("gatewayId", "0016c001ff10a235"),
        ("deviceDevEui", "70b3d57ed0001234"),
        ("tenantId", "acme"),
        ("relayId", "aabbccdd"),
        ("name", "dashboard"),
        ("sname", "n2@10.0.0.12"),
    ];
    let mut params = Params {
        path: path.map(|(name, value)| (name.to_owned(), value.to_owned())).into(),
        body: serde_json::from_str(route.body_example().unwrap_or("{}")).unwrap(),
        ..Params::default()
    };
    if route.path == "/api/internal/api-keys" {
        params.query.insert("tenantId".to_owned(), "acme".to_owned());
    }
    // The example is a global profile, which all tenants can see.
    if let Some(profile) = params.body.get_mut("deviceProfile") {
        profile["tenantId"] = "acme".into();
        profile["uplinkInterval"] = 600.into();
        profile["appLayerParams"] = serde_json::json!({"ts004Version": 1, "ts005Version": 1});
        profile["deviceId"] = MODEL.into();
        profile["model"] = serde_json::json!({"name": "a", "vendor": {"id": MODEL, "name": "b"}});
    }
    (route.build)(&params).unwrap_or_else(|error| panic!("{route:?}: {error}"))
}

/// Returns a node with one object in each collection. The objects belong to the tenant `acme`.
pub(super) fn filled() -> (Fixture, Ids) {
    let (mut world, mut ids) = (Fixture::new(), Ids::new());
    let routes = ops::routes();
    for route in routes.iter().filter(|route| route.verb == HttpMethod::Post) {
        let creates = format!("{:?}", operation(route, &ids)).starts_with("Create");
        let is_of_application = route.path.starts_with("/api/applications/{id}/integrations/");
        if creates || is_of_application || route.path.ends_with("{devEui}/queue") {
            let created = world.ok(operation(route, &ids));
            let id = created["id"].as_str().unwrap_or_default();
            ids.insert(route.path.rsplit('/').next().unwrap(), id.to_owned());
        }
    }
    let adds = |route: &&Route| route.verb == HttpMethod::Put && route.path.ends_with("{relayId}");
    world.ok(operation(routes.iter().find(adds).unwrap(), &ids));
    ids.extend(["vendors", "devices"].map(|name| (name, MODEL.to_owned())));
    (world, ids)
}

fn read_only_key(world: &mut Fixture, is_admin: bool) -> Credentials {
    let (name, tenant_id) = ("reader".into(), "acme".into());
    let key = wire::ApiKey { name, tenant_id, is_admin, is_read_only: true, ..Default::default() };
    let created = world.ok(ops::CreateApiKey(key));
    Credentials::Bearer(Secret::new(created["token"].as_str().unwrap().to_owned()))
}

fn changes(world: &Fixture) -> usize {
    let records = world.state.audit_records(0);
    let is_change = |one: &store::audit::Record| {
        one.outcome == store::audit::Outcome::Done && !one.action.starts_with("read_")
    };
    records.filter(|(_, one)| is_change(one)).count()
}

#[test]
fn a_read_only_key_changes_nothing() {
    let (mut world, ids) = filled();
    let keys = [true, false].map(|is_admin| read_only_key(&mut world, is_admin));
    let before = changes(&world);
    for route in ops::routes().iter().filter(|route| route.verb != HttpMethod::Get) {
        let operation = operation(route, &ids);
        let needs_rights = !matches!(operation.access(), Access::Public | Access::Authenticated);
        if !needs_rights || operation.kind() == Kind::FreshRead {
            continue;
        }
        for key in &keys {
            match world.call(key, operation.clone()) {
                // The example of an import is a dry run, which reports its refusals.
                Ok(Outcome::Imported(report)) => assert_eq!(report.refused, 1),
                Ok(outcome) => panic!("{route:?}: {outcome:?}"),
                // A 400 would mean that the call has not reached the check of rights.
                Err(error) => assert!(matches!(error.http_status(), 403 | 404 | 409), "{route:?}"),
            }
        }
    }
    assert_eq!(changes(&world), before);
}

#[test]
fn a_member_of_another_tenant_reads_no_object() {
    let (mut world, ids) = filled();
    let rights = wire::UserTenant { is_admin: true, ..wire::UserTenant::default() };
    let outsider = world.user("outsider", rights);
    for route in ops::routes().iter().filter(|route| route.verb == HttpMethod::Get) {
        let operation = operation(route, &ids);
        let is_for_admins = matches!(operation.access(), Access::AdminRead | Access::ClusterRead);
        // Channel plans belong to no tenant.
        let is_of_tenant = route.path.contains('{') && !route.path.contains("/channel-plans/");
        if is_for_admins || is_of_tenant {
            let status = world.error(&outsider, operation).http_status();
            assert!(matches!(status, 403 | 404), "{route:?}: {status}");
        }
    }
}
