//! JSON schemas that cannot be derived from the types of the API. Only the web layer uses the
//! schemas, to describe the API in OpenAPI.

use std::borrow::Cow;

use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde_json::{Map, Value, json};

/// A JSON object with any fields.
pub type Object = Map<String, Value>;

/// Represents [`clock::WallTime`] in JSON schemas, as an RFC 3339 string.
pub enum Time {}

impl JsonSchema for Time {
    fn inline_schema() -> bool {
        true
    }

    fn schema_name() -> Cow<'static, str> {
        "Time".into()
    }

    fn json_schema(_: &mut SchemaGenerator) -> Schema {
        json_schema!({"type": "string", "format": "date-time"})
    }
}

/// Marks `field` as required in a schema, because the server rejects requests that omit the field.
/// This is needed only for request schemas. In a response schema, `field` is marked as required
/// automatically.
pub fn needs(field: &'static str) -> impl FnMut(&mut Schema) {
    move |schema| {
        let required = schema.ensure_object().entry("required").or_insert_with(|| json!([]));
        if let Value::Array(names) = required
            && !names.iter().any(|name| name == field)
        {
            names.push(field.into());
        }
    }
}
