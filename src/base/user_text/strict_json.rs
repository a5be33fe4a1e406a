//! Reads JSON from senders that are not trusted. The text can be UTF-8 or UTF-16. The length and
//! the nesting depth of the text are limited, and duplicate keys are an error.
//!
//! If a key occurs twice, some programs use the first value and others the last one.

use core::fmt;

use serde::de::{self, DeserializeSeed, Deserializer, MapAccess, SeqAccess, Visitor};
use serde_json::{Map, Value};

use crate::scalar;

/// The reason why a JSON text is refused.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum JsonError {
    /// The text is longer than the caller allows.
    #[error("{seen} bytes, at most {max} are taken")]
    TooLong {
        /// Length of the text in bytes.
        seen: usize,
        /// Maximum length in bytes that the caller allows.
        max: usize,
    },
    /// The text is not JSON, is nested too deeply, or contains a key twice.
    #[error("{0}")]
    Syntax(String),
}

impl JsonError {
    /// Returns a short name for the error.
    pub const fn reason(&self) -> &'static str {
        match self {
            Self::TooLong { .. } => "too_long",
            Self::Syntax(_) => "syntax",
        }
    }
}

/// Reads a JSON text from a sender that is not trusted.
///
/// * `bytes_max`: maximum length of the text in bytes.
/// * `depth_max`: maximum nesting depth of the text. A single number has depth 0, and `{}` has
///   depth 1.
/// * Errors: [`JsonError`].
pub fn parse(bytes: &[u8], bytes_max: usize, depth_max: usize) -> Result<Value, JsonError> {
    if bytes.len() > bytes_max {
        return Err(JsonError::TooLong { seen: bytes.len(), max: bytes_max });
    }
    let syntax = |error: serde_json::Error| JsonError::Syntax(error.to_string());
    let text = scalar::text(bytes).map_err(|error| JsonError::Syntax(error.to_string()))?;
    let mut reader = serde_json::Deserializer::from_str(&text);
    let value = Strict { depth_left: depth_max }.deserialize(&mut reader).map_err(syntax)?;
    reader.end().map_err(syntax)?;
    Ok(value)
}

#[derive(Clone, Copy)]
struct Strict {
    depth_left: usize,
}

impl Strict {
    fn deeper<E: de::Error>(self) -> Result<Self, E> {
        let depth_left = self.depth_left.checked_sub(1);
        let depth_left = depth_left.ok_or_else(|| E::custom("it nests too deep"))?;
        Ok(Self { depth_left })
    }
}

impl<'de> DeserializeSeed<'de> for Strict {
    type Value = Value;

    fn deserialize<D: Deserializer<'de>>(self, reader: D) -> Result<Value, D::Error> {
        reader.deserialize_any(self)
    }
}

impl<'de> Visitor<'de> for Strict {
    type Value = Value;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a JSON value")
    }

    fn visit_bool<E>(self, value: bool) -> Result<Value, E> {
        Ok(Value::Bool(value))
    }

    fn visit_i64<E>(self, value: i64) -> Result<Value, E> {
        Ok(value.into())
    }

    fn visit_u64<E>(self, value: u64) -> Result<Value, E> {
        Ok(value.into())
    }

    fn visit_f64<E>(self, value: f64) -> Result<Value, E> {
        Ok(value.into())
    }

    fn visit_str<E>(self, value: &str) -> Result<Value, E> {
        Ok(value.into())
    }

    fn visit_string<E>(self, value: String) -> Result<Value, E> {
        Ok(value.into())
    }

    fn visit_unit<E>(self) -> Result<Value, E> {
        Ok(Value::Null)
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut items: A) -> Result<Value, A::Error> {
        let inner = self.deeper()?;
        let mut values = Vec::new();
        while let Some(value) = items.next_element_seed(inner)? {
            values.push(value);
        }
        Ok(Value::Array(values))
    }

    fn visit_map<A: MapAccess<'de>>(self, mut fields: A) -> Result<Value, A::Error> {
        let inner = self.deeper()?;
        let mut object = Map::new();
        while let Some(key) = fields.next_key::<String>()? {
            if object.contains_key(&key) {
                let key: String = key.chars().take(40).collect();
                return Err(de::Error::custom(format!("the key `{key}` is there twice")));
            }
            object.insert(key, fields.next_value_seed(inner)?);
        }
        Ok(Value::Object(object))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_plain_text_reads_as_it_is() {
        let text = br#"{"a":[1,-2,3.5,"x\u00e9",null,true],"b":{"c":18446744073709551615}}"#;
        let value = parse(text, 100, 2).unwrap();
        assert_eq!(value, serde_json::from_slice::<Value>(text).unwrap());
        assert_eq!(parse(&[b"\xEF\xBB\xBF", &text[..]].concat(), 100, 2), Ok(value));
        assert_eq!(parse(b"{\0}\0", 100, 2), Ok(Value::Object(Map::new())));
    }

    #[test]
    fn hostile_texts_are_refused() {
        let deep = [vec![b'['; 100_000], vec![b']'; 100_000]].concat();
        for text in [
            &b""[..],
            b"{",
            b"\xFF\xFE{}",
            b"{\"a\":1,\"a\":2}",
            b"{\"a\":1,\"\\u0061\":2}",
            b"{\"x\":{\"a\":1,\"a\":2}}",
            b"NaN",
            b"{\"a\":NaN}",
            b"1e999",
            b"\"\xFF\"",
            b"\"\\ud800\"",
            b"{} x",
            b"[[[[[]]]]]",
            b"{'a':1}",
            &deep,
        ] {
            assert!(parse(text, 1 << 20, 4).is_err(), "{:?}", &text[..text.len().min(30)]);
        }
        let long = parse(b"[1,2,3]", 6, 4);
        assert_eq!(long, Err(JsonError::TooLong { seen: 7, max: 6 }));
        assert!(parse(b"[[[[]]]]", 10, 4).is_ok());
    }
}
