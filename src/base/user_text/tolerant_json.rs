//! Reads JSON values in every form that protobuf's JSON mapping allows. For example, an integer
//! field accepts `"7"` or `7.0`, and a boolean field accepts the string `"true"`. A JSON `null`
//! means that the field is not set. A text field accepts only a JSON string.
//!
//! The caller first parses the text of the message to a JSON value. This module reads the JSON
//! value into any type that derives `Deserialize`.

use core::fmt::Display;

use serde::de::{
    DeserializeOwned, DeserializeSeed, Deserializer, Error as _, IntoDeserializer, MapAccess,
    Visitor, value::SeqDeserializer,
};
use serde_json::{Error, Map, Value, map};

use crate::scalar::{whole, whole_of_float, yes_or_no};

/// Reads a value of the type `T` from a JSON value.
///
/// * Errors: a value has the wrong form. The error names the field, its value and the expected
///   form.
pub fn read<T: DeserializeOwned>(value: &Value) -> Result<T, Error> {
    T::deserialize(Tolerant(value))
}

#[derive(Clone, Copy)]
struct Tolerant<'de>(&'de Value);

impl Tolerant<'_> {
    fn whole(self) -> Option<i128> {
        match self.0 {
            Value::Number(number) => match (number.as_u64(), number.as_i64()) {
                (Some(number), _) => Some(number.into()),
                (_, Some(number)) => Some(number.into()),
                (None, None) => whole_of_float(number.as_f64()?),
            },
            Value::String(text) => whole(text),
            Value::Null | Value::Bool(_) | Value::Array(_) | Value::Object(_) => None,
        }
    }

    fn needs(self, what: impl Display) -> Error {
        const SEEN_MAX: usize = 40;
        let seen: String = self.0.to_string().chars().take(SEEN_MAX).collect();
        Error::custom(format!("{what} is needed, not {seen}"))
    }
}

macro_rules! whole_numbers {
    ($($deserialize:ident $visit:ident $number:ty,)*) => {$(
        fn $deserialize<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
            let number = self.whole().and_then(|number| <$number>::try_from(number).ok());
            let (least, most) = (<$number>::MIN, <$number>::MAX);
            match number {
                Some(number) => visitor.$visit(number),
                None => Err(self.needs(format!("a whole number from {least} to {most}"))),
            }
        }
    )*};
}

impl<'de> Deserializer<'de> for Tolerant<'de> {
    type Error = Error;

    whole_numbers! {
        deserialize_i8 visit_i8 i8,
        deserialize_i16 visit_i16 i16,
        deserialize_i32 visit_i32 i32,
        deserialize_i64 visit_i64 i64,
        deserialize_u8 visit_u8 u8,
        deserialize_u16 visit_u16 u16,
        deserialize_u32 visit_u32 u32,
        deserialize_u64 visit_u64 u64,
    }

    fn deserialize_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        self.0.deserialize_any(visitor)
    }

    fn deserialize_bool<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        let flag = match self.0 {
            Value::Bool(flag) => Some(*flag),
            Value::String(text) => yes_or_no(text),
            Value::Number(number) => yes_or_no(&number.to_string()),
            Value::Null | Value::Array(_) | Value::Object(_) => None,
        };
        visitor.visit_bool(flag.ok_or_else(|| self.needs("true or false"))?)
    }

    fn deserialize_f32<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        self.deserialize_f64(visitor)
    }

    fn deserialize_f64<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        let number = match self.0 {
            Value::Number(number) => number.as_f64(),
            Value::String(text) => {
                text.trim().parse().ok().filter(|number: &f64| number.is_finite())
            }
            Value::Null | Value::Bool(_) | Value::Array(_) | Value::Object(_) => None,
        };
        visitor.visit_f64(number.ok_or_else(|| self.needs("a number"))?)
    }

    fn deserialize_str<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        let text = self.0.as_str().ok_or_else(|| self.needs("a text in quotes"))?;
        visitor.visit_borrowed_str(text)
    }

    fn deserialize_string<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        self.deserialize_str(visitor)
    }

    fn deserialize_option<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        if self.0.is_null() { visitor.visit_none() } else { visitor.visit_some(self) }
    }

    fn deserialize_newtype_struct<V: Visitor<'de>>(
        self,
        _: &'static str,
        visitor: V,
    ) -> Result<V::Value, Error> {
        visitor.visit_newtype_struct(self)
    }

    fn deserialize_seq<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        let items = self.0.as_array().ok_or_else(|| self.needs("a list"))?;
        visitor.visit_seq(SeqDeserializer::new(items.iter().map(Tolerant)))
    }

    fn deserialize_map<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        let fields = self.0.as_object().ok_or_else(|| self.needs("an object"))?;
        visitor.visit_map(Fields::of(fields))
    }

    fn deserialize_struct<V: Visitor<'de>>(
        self,
        _: &'static str,
        _: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, Error> {
        self.deserialize_map(visitor)
    }

    fn deserialize_enum<V: Visitor<'de>>(
        self,
        name: &'static str,
        variants: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, Error> {
        self.0.deserialize_enum(name, variants, visitor)
    }

    serde::forward_to_deserialize_any! {
        i128 u128 char bytes byte_buf unit unit_struct tuple tuple_struct identifier ignored_any
    }
}

impl<'de> IntoDeserializer<'de, Error> for Tolerant<'de> {
    type Deserializer = Self;

    fn into_deserializer(self) -> Self {
        self
    }
}

/// The fields of a JSON object, without the fields that are null.
struct Fields<'de> {
    rest: map::Iter<'de>,
    now: Option<(&'de String, &'de Value)>,
}

impl<'de> Fields<'de> {
    fn of(fields: &'de Map<String, Value>) -> Self {
        Self { rest: fields.iter(), now: None }
    }
}

impl<'de> MapAccess<'de> for Fields<'de> {
    type Error = Error;

    fn next_key_seed<K: DeserializeSeed<'de>>(
        &mut self,
        seed: K,
    ) -> Result<Option<K::Value>, Error> {
        self.now = self.rest.find(|(_, value)| !value.is_null());
        let Some((key, _)) = self.now else { return Ok(None) };
        seed.deserialize(key.as_str().into_deserializer()).map(Some)
    }

    fn next_value_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<S::Value, Error> {
        let (key, value) = self.now.take().ok_or_else(|| Error::custom("a value without a key"))?;
        seed.deserialize(Tolerant(value)).map_err(|error| Error::custom(format!("{key}: {error}")))
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use serde::Deserialize;
    use serde_json::json;

    use super::*;

    #[derive(Debug, Default, PartialEq, Deserialize)]
    #[serde(rename_all = "camelCase", default)]
    struct Sample {
        port: u8,
        margin: i32,
        gain: f64,
        confirmed: bool,
        name: String,
        limit: Option<u32>,
        list: Vec<u32>,
        tags: BTreeMap<String, String>,
        object: Option<Value>,
        inner: Option<Box<Self>>,
    }

    #[test]
    fn every_spelling_of_a_value_is_that_value() {
        let wanted = Sample {
            port: 7,
            margin: -5,
            gain: 2.5,
            confirmed: true,
            limit: Some(9),
            list: vec![1, 2],
            tags: BTreeMap::from([("a".into(), "b".into())]),
            object: Some(json!({"led": "1", "x": null})),
            ..Sample::default()
        };
        let object = json!({"led": "1", "x": null});
        for fields in [
            json!({"port": 7, "margin": -5, "gain": 2.5, "confirmed": true, "limit": 9,
                "list": [1, 2], "tags": {"a": "b"}, "object": object}),
            json!({"port": "7", "margin": "-5", "gain": "2.5", "confirmed": "true", "limit": "9",
                "list": ["1", 2.0], "tags": {"a": "b"}, "object": object}),
            json!({"port": 7.0, "margin": "-5.0", "gain": " 2.5", "confirmed": 1, "limit": 9.0,
                "list": ["1.0", 2], "tags": {"a": "b"}, "object": object, "name": null}),
        ] {
            assert_eq!(read::<Sample>(&fields).unwrap(), wanted, "{fields}");
            let inner = read::<Sample>(&json!({ "inner": fields })).unwrap().inner;
            assert_eq!(inner.as_deref(), Some(&wanted));
        }
    }

    #[test]
    fn what_cannot_be_meant_says_its_place() {
        for (fields, error) in [
            (json!({"port": 256}), "port: a whole number from 0 to 255 is needed, not 256"),
            (json!({"port": "x"}), "port: a whole number from 0 to 255 is needed, not \"x\""),
            (json!({"port": 7.5}), "port: a whole number from 0 to 255 is needed, not 7.5"),
            (json!({"name": 7}), "name: a text in quotes is needed, not 7"),
            (json!({"confirmed": "yes"}), "confirmed: true or false is needed, not \"yes\""),
            (json!({"inner": {"gain": "2,5"}}), "inner: gain: a number is needed, not \"2,5\""),
            (json!({"list": 1}), "list: a list is needed, not 1"),
            (json!([]), "an object is needed, not []"),
        ] {
            assert_eq!(read::<Sample>(&fields).unwrap_err().to_string(), error);
        }
    }
}
