//! Converts the field names of JSON objects according to protobuf's JSON mapping. Names can be in
//! camel case or snake case, and null means that a field is not set.

use serde_json::{Map, Value};

use super::params::camel_name;
use crate::ApiError;

/// Fields that contain a map. Users choose the keys of these maps, so the keys must not be
/// converted to camel case.
const MAPS: [&str; 9] = [
    "headers",
    "keks",
    "tags",
    "variables",
    "metadata",
    "properties",
    "object",
    "measurements",
    "onCompleteSetDeviceTags",
];

/// Converts the field names of an object to camel case.
pub fn camel_object(object: Map<String, Value>) -> Result<Map<String, Value>, ApiError> {
    let mut camel = Map::new();
    for (key, value) in object {
        if value.is_null() {
            continue;
        }
        let key = camel_name(&key);
        let value = if MAPS.contains(&key.as_str()) { value } else { camel_value(value)? };
        if camel.contains_key(&key) {
            return Err(ApiError::invalid(&key, "this is there twice, in two spellings"));
        }
        camel.insert(key, value);
    }
    Ok(camel)
}

fn camel_value(value: Value) -> Result<Value, ApiError> {
    Ok(match value {
        Value::Object(object) => Value::Object(camel_object(object)?),
        Value::Array(items) => {
            Value::Array(items.into_iter().map(camel_value).collect::<Result<_, _>>()?)
        }
        plain @ (Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_)) => plain,
    })
}
