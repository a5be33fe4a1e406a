//! Tests that an update does not undo another one.

use serde_json::{from_value, json};

use super::*;

#[test]
fn an_update_of_an_mqtt_account_does_not_write_back_old_rules() {
    let mut world = Fixture::new();
    world.ok(ops::CreateMqttUser(from_value(json!({"name": "m", "all": true})).unwrap()));
    let narrow = json!({"name": "m", "all": true, "rules": ["deny subscribe #"]});
    let publish = json!({"name": "m", "all": true, "canPublish": true});
    world.with(|api, view| {
        for (call, user) in [(CallId(901), narrow), (CallId(902), publish)] {
            let update = ops::UpdateMqttUser(from_value(user).unwrap(), None);
            api.handle_call(view, call, &Credentials::Local, update.into());
        }
    });
    world.response(CallId(901)).unwrap().unwrap();
    assert!(matches!(world.response(CallId(902)), Some(Err(ApiError::Conflict(_)))));
}
