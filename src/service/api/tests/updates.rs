//! Tests that an update does not undo another one.

use serde_json::{from_value, json};

use super::*;

#[test]
fn an_update_of_an_mqtt_account_does_not_write_back_old_rules() {
    let mut world = Fixture::new();
    world.ok(ops::CreateMqttUser(from_value(json!({"name": "m", "all": true})).unwrap()));
    let narrow = json!({"name": "m", "all": true, "rules": ["deny subscribe #"]});
    let publish = json!({"name": "m", "all": true, "canPublish": true});
    let update = |user| ops::UpdateMqttUser(from_value(user).unwrap(), None);
    world.race(update(narrow), update(publish));
}
