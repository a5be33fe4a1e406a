//! Tests who sees the secrets of an integration, and who vouches for its address.

use serde_json::{Value, json};

use super::*;

fn hook(change: &Value) -> Box<wire::Integration> {
    let mut one = json!({"id": "hook", "name": "hook", "applicationId": "app",
        "url": "https://example.org/s3cret", "headers": {"Authorization": "s3cret"}});
    change.as_object().unwrap().iter().for_each(|(field, value)| one[field] = value.clone());
    serde_json::from_value(one).unwrap()
}

#[test]
fn a_reader_sees_no_secret_and_an_address_is_trusted_by_who_has_named_it() {
    let mut world = Fixture::new();
    world.network();
    let reader = world.user("reader", wire::UserTenant::default());
    let rights = wire::UserTenant { is_device_admin: true, ..Default::default() };
    let writer = world.user("writer", rights);
    world.call(&writer, ops::CreateIntegration(hook(&json!({})))).unwrap();
    let seen = [&reader, &writer].map(|caller| {
        let outcome = world.call(caller, ops::GetIntegration("hook".into())).unwrap();
        serde_json::to_string(&outcome).unwrap().matches("s3cret").count()
    });
    assert_eq!(seen, [0, 2]);
    let mut trusted_after = |caller: &Credentials, change: Value| {
        world.call(caller, ops::UpdateIntegration(hook(&change), None)).unwrap();
        world.state.integrations().all(|one| one.is_trusted)
    };
    assert!(!trusted_after(&Credentials::Local, json!({"isPaused": true})));
    assert!(trusted_after(&Credentials::Local, json!({"url": "http://inside"})));
    assert!(trusted_after(&writer, json!({"url": "http://inside", "isPaused": true})));
    assert!(!trusted_after(&writer, json!({"url": "http://inside/other"})));
}

#[test]
fn a_wrong_setting_names_its_field_and_quotes_no_secret() {
    let mut world = Fixture::new();
    world.network();
    for (field, value) in [
        ("url", json!("example.org/s3cret")),
        ("url", json!("http://a/s3cret,http://b")),
        ("topic", json!("s3cret")),
        ("encoding", json!("XML")),
        ("headers", json!({"A": "s3cret\r\nB: c"})),
        ("headers", json!({"Host": "s3cret"})),
        ("signingSecret", json!("s3cret")),
        ("events", json!(["uplink"])),
        ("site", json!("North Pole")),
    ] {
        let wrong = ops::CreateIntegration(hook(&json!({field: value})));
        let error = world.error(&Credentials::Local, wrong).to_string();
        assert!(error.contains(field) && !error.contains("s3cret"), "{error}");
    }
}

fn by_path(method: &str, kind: &str, integration: &Value) -> Operation {
    let mut params = http::Params::default();
    params.path.insert("id".into(), "app".into());
    params.body.insert("integration".into(), integration.clone());
    let path = format!("/api/applications/{{id}}/integrations/{kind}");
    let route = ops::routes().into_iter().find(|it| it.verb.name() == method && it.path == path);
    (route.unwrap().build)(&params).unwrap()
}

#[test]
fn chirpstacks_paths_give_each_url_an_integration_that_keeps_its_position() {
    let mut world = Fixture::new();
    world.network();
    let set = |method, url: &str| {
        by_path(method, "http", &json!({"eventEndpointUrl": url, "encoding": 1}))
    };
    assert_eq!(world.error(&Credentials::Local, set("put", "http://a")).http_status(), 404);
    world.ok(set("post", "http://a, http://b"));
    assert_eq!(world.error(&Credentials::Local, set("post", "http://a")).http_status(), 409);
    world.ok(set("put", "http://b"));
    assert_eq!(world.state.integrations().map(|one| &one.name).collect::<Vec<_>>(), ["http-2"]);
    world.ok(set("put", "http://b,http://c"));
    let read = world.ok(ops::GetHttpIntegration("app".into()))["integration"].take();
    assert_eq!([&read["eventEndpointUrl"], &read["encoding"]], ["http://c,http://b", "PROTOBUF"]);
    assert_eq!(world.ok(ops::ListIntegrationKinds("app".into()))["result"][0]["kind"], "HTTP");
    world.ok(by_path("delete", "http", &Value::Null));
    assert_eq!(world.ok(ops::ListIntegrationKinds("app".into()))["totalCount"], 1);
}

#[test]
fn the_settings_of_each_version_of_influxdb_read_back() {
    let mut world = Fixture::new();
    world.network();
    for mut given in [
        json!({"version": "INFLUXDB_1", "db": "a&b c", "username": "u", "password": "p:q"}),
        json!({"version": "INFLUXDB_2", "organization": "o", "bucket": "b/1", "token": "t"}),
        json!({"version": "INFLUXDB_3", "db": "d", "token": "t"}),
    ] {
        given["endpoint"] = "http://a/write".into();
        world.ok(by_path("post", "influxdb", &given));
        let read = world.ok(ops::GetInfluxDbIntegration("app".into()))["integration"].take();
        given.as_object().unwrap().iter().for_each(|(field, it)| assert_eq!(read[field], *it));
        world.ok(by_path("delete", "influxdb", &Value::Null));
    }
}

#[test]
fn an_update_without_the_site_keeps_it_and_an_empty_one_removes_it() {
    let mut world = Fixture::new();
    world.network();
    world.ok(ops::CreateIntegration(hook(&json!({"site": "north"}))));
    for (change, site) in [(json!({}), "north"), (json!({"site": ""}), "")] {
        world.ok(ops::UpdateIntegration(hook(&change), None));
        assert_eq!(world.ok(ops::GetIntegration("hook".into()))["integration"]["site"], site);
    }
}
