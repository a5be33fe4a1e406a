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
        ("headers", json!({"A": "s3cret\r\nB: c"})),
        ("headers", json!({"Host": "s3cret"})),
        ("signingSecret", json!("s3cret")),
        ("events", json!(["uplink"])),
    ] {
        let wrong = ops::CreateIntegration(hook(&json!({field: value})));
        let error = world.error(&Credentials::Local, wrong).to_string();
        assert!(error.contains(field) && !error.contains("s3cret"), "{error}");
    }
}

#[test]
fn chirpstacks_paths_manage_the_integration_named_http() {
    let mut world = Fixture::new();
    world.network();
    let set = |url: &str, is_new| {
        let fields = json!({"applicationId": "app", "eventEndpointUrl": url, "encoding": 0});
        ops::SetHttpIntegration { integration: serde_json::from_value(fields).unwrap(), is_new }
    };
    assert_eq!(world.error(&Credentials::Local, set("http://a", false)).http_status(), 404);
    world.ok(set("http://a", true));
    assert_eq!(world.error(&Credentials::Local, set("http://a", true)).http_status(), 409);
    world.ok(set("http://b", false));
    let read = world.ok(ops::GetHttpIntegration("app".into()));
    assert_eq!(read["integration"]["eventEndpointUrl"], "http://b");
    assert_eq!(world.ok(ops::ListIntegrationKinds("app".into()))["result"][0]["kind"], "HTTP");
    world.ok(ops::DeleteHttpIntegration("app".into()));
    assert_eq!(world.ok(ops::ListIntegrationKinds("app".into()))["totalCount"], 1);
}
