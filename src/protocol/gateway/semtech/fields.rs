//! Reads the fields of a JSON object from a packet forwarder, even if the fields do not follow the
//! protocol.
//!
//! A field that cannot be decoded is `None`, and all other fields are still decoded. Some real
//! gateways have sent numbers as JSON strings (things4u/ESP-1ch-Gateway, `src/_txRx.ino`). Some
//! gateways have sent `tmst` timestamps wider than 32 bits (issue 33 of
//! chirpstack/chirpstack-gateway-bridge). Some gateways have sent a date in a counter field, and
//! some have left out the quotes around strings.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::fmt;

use serde::de::{Deserialize, Deserializer, MapAccess, SeqAccess, Visitor};
use serde_json::value::RawValue;

use super::radio::rounded;

/// Largest accepted absolute value of a number. Up to this value, an `f64` represents every whole
/// number exactly.
const REAL_MAX: f64 = 9_007_199_254_740_992.0;

/// The fields of a JSON object, each with its name and its JSON text.
#[derive(Debug)]
pub(crate) struct Fields<'a>(Vec<(Cow<'a, str>, &'a RawValue)>);

impl<'a> Fields<'a> {
    /// Decodes a JSON object.
    pub(crate) fn parse(json: &'a str) -> serde_json::Result<Self> {
        let shape: Shape<'a> = serde_json::from_str(json)?;
        shape.into_object().ok_or_else(|| serde::de::Error::custom("expected an object"))
    }

    fn occurrences(&self, name: &str) -> impl Iterator<Item = &'a str> {
        self.0.iter().filter(move |(key, _)| key == name).map(|(_, value)| value.get())
    }

    /// The JSON text of a field; `None` if the field is missing, null or ambiguous.
    pub(crate) fn json(&self, name: &str) -> Option<&'a str> {
        let mut all = self.occurrences(name);
        all.next().filter(|first| *first != "null" && all.all(|other| other == *first))
    }

    /// Whether the object contains the field `name` twice, with different values.
    pub(crate) fn is_ambiguous(&self, name: &str) -> bool {
        let mut all = self.occurrences(name);
        all.next().is_some_and(|first| all.any(|other| other != first))
    }

    /// Returns a field as text. For a JSON number, the result is the number's exact text from the
    /// datagram. Returns `None` if the field is a JSON array or object.
    pub(crate) fn text(&self, name: &str) -> Option<Cow<'a, str>> {
        let json = self.json(name)?;
        match json.as_bytes().first() {
            Some(b'"') => serde_json::from_str(json).ok().map(|Text(text)| text),
            Some(b'[' | b'{') | None => None,
            Some(_) => Some(Cow::Borrowed(json)),
        }
    }

    /// Returns a field as a number, even if the gateway has written it as text.
    pub(crate) fn real(&self, name: &str) -> Option<f64> {
        let value: f64 = self.text(name)?.trim().parse().ok()?;
        (value.abs() <= REAL_MAX).then_some(value)
    }

    /// Returns a field as the nearest whole number; `None` if it is outside of the range of `T`.
    pub(crate) fn whole<T: TryFrom<i128>>(&self, name: &str) -> Option<T> {
        let digits: Option<i128> = self.text(name)?.trim().parse().ok();
        let value = match digits {
            Some(value) => value,
            None => rounded(self.real(name)?, -REAL_MAX, REAL_MAX)?.into(),
        };
        T::try_from(value).ok()
    }

    /// Reads an integer field, and returns its lower 32 bits. Some gateways use a counter of more
    /// than 32 bits, or write the counter as a signed number.
    pub(crate) fn counter(&self, name: &str) -> Option<u32> {
        let value: i128 = self.whole(name)?;
        u32::try_from(value & i128::from(u32::MAX)).ok()
    }

    /// Returns the pairs of an object whose values are texts, like the `meta` that ChirpStack's
    /// programs read.
    pub(crate) fn pairs(&self, name: &str) -> BTreeMap<String, String> {
        self.json(name).and_then(|json| serde_json::from_str(json).ok()).unwrap_or_default()
    }

    /// Returns the objects in a field that is an array, or a single object.
    pub(crate) fn objects(&self, name: &str) -> impl Iterator<Item = Self> {
        let values = self.json(name).map(|json| match serde_json::from_str::<Vec<_>>(json) {
            Ok(elements) => elements.into_iter().map(RawValue::get).collect(),
            Err(_) => vec![json],
        });
        values.into_iter().flatten().filter_map(|json| Self::parse(json).ok())
    }
}

/// Any JSON value, read in one pass down to the fields of its objects.
#[derive(Debug)]
pub(crate) enum Shape<'a> {
    Object(Fields<'a>),
    Array(Vec<Self>),
    Scalar,
}

impl<'a> Shape<'a> {
    pub(crate) fn into_object(self) -> Option<Fields<'a>> {
        let Self::Object(fields) = self else { return None };
        Some(fields)
    }

    /// Returns the elements of an array. An object counts as an array with one element.
    pub(crate) fn into_list(self) -> Option<Vec<Self>> {
        match self {
            Self::Object(_) => Some(vec![self]),
            Self::Array(elements) => Some(elements),
            Self::Scalar => None,
        }
    }
}

impl<'de: 'a, 'a> Deserialize<'de> for Shape<'a> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(ShapeVisitor)
    }
}

struct ShapeVisitor;

impl<'de> Visitor<'de> for ShapeVisitor {
    type Value = Shape<'de>;

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("a JSON value")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Self::Value, A::Error> {
        let mut fields = Vec::new();
        while let Some((Text(name), value)) = map.next_entry()? {
            fields.push((name, value));
        }
        Ok(Shape::Object(Fields(fields)))
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut array: A) -> Result<Self::Value, A::Error> {
        let elements = core::iter::from_fn(|| array.next_element().transpose());
        elements.collect::<Result<_, _>>().map(Shape::Array)
    }

    fn visit_str<E>(self, _: &str) -> Result<Self::Value, E> {
        Ok(Shape::Scalar)
    }

    fn visit_u64<E>(self, _: u64) -> Result<Self::Value, E> {
        Ok(Shape::Scalar)
    }

    fn visit_i64<E>(self, _: i64) -> Result<Self::Value, E> {
        Ok(Shape::Scalar)
    }

    fn visit_f64<E>(self, _: f64) -> Result<Self::Value, E> {
        Ok(Shape::Scalar)
    }

    fn visit_bool<E>(self, _: bool) -> Result<Self::Value, E> {
        Ok(Shape::Scalar)
    }

    fn visit_unit<E>(self) -> Result<Self::Value, E> {
        Ok(Shape::Scalar)
    }
}

/// A string that is borrowed from the input if possible. A string with escape sequences must be
/// decoded, so it cannot be borrowed.
#[derive(serde::Deserialize)]
pub(crate) struct Text<'a>(#[serde(borrow)] pub(crate) Cow<'a, str>);

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_are_read_however_they_are_written() {
        let fields = Fields::parse(
            r#"{"a":"-7.4","b":1.3974404E7,"c":473387129083000,"d":-1,"e":" 12 ","f":"2014-01-12",
                "g":null,"h":[1],"i":"nan","j":1e300,"k":true,"l":1,"l":2,"m":3,"m":3,"\u006e":4}"#,
        )
        .unwrap();
        assert_eq!((fields.real("a"), fields.whole("a")), (Some(-7.4), Some(-7)));
        assert_eq!((fields.counter("b"), fields.counter("d")), (Some(13_974_404), Some(u32::MAX)));
        assert_eq!(
            fields.counter("c"),
            Some(u32::try_from(473_387_129_083_000_u64 & 0xFFFF_FFFF).unwrap())
        );
        assert_eq!((fields.whole::<u8>("e"), fields.whole::<u8>("c")), (Some(12), None));
        for name in ["f", "g", "h", "i", "j", "k", "l", "none"] {
            assert_eq!((fields.real(name), fields.whole::<i64>(name)), (None, None), "{name}");
        }
        assert_eq!((fields.whole("m"), fields.whole("n")), (Some(3), Some(4)));
        assert_eq!(fields.objects("h").count(), 0);
        let lists = Fields::parse(r#"{"a":{},"b":[1e999,{},{}]}"#).unwrap();
        assert_eq!((lists.objects("a").count(), lists.objects("b").count()), (1, 2));
        assert!(Fields::parse("[]").unwrap_err().is_data());
    }
}
