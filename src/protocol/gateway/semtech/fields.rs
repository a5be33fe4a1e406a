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

use planted_bugs::Bug;
use serde::de::{Deserialize, Deserializer, IgnoredAny, MapAccess, Visitor};
use serde_json::value::RawValue;

use super::datagram::{DatagramError, NESTING_MAX, nesting};
use super::radio::rounded;

/// Largest accepted absolute value of a number. Up to this value, an `f64` represents every whole
/// number exactly.
const REAL_MAX: f64 = 9_007_199_254_740_992.0;

/// The fields of a JSON object. The map's keys are the names of the fields, and its values are
/// their JSON texts. If a field occurs twice in the object with different values, the map contains
/// `None` for this field.
#[derive(Debug)]
pub(crate) struct Fields<'a>(BTreeMap<Cow<'a, str>, Option<&'a RawValue>>);

impl<'a> Fields<'a> {
    /// Decodes a JSON object.
    pub(crate) fn parse(json: &'a str) -> serde_json::Result<Self> {
        serde_json::from_str(json)
    }

    /// The JSON text of a field; `None` if the field is missing or null.
    pub(crate) fn json(&self, name: &str) -> Option<&'a str> {
        let json = self.0.get(name).copied().flatten()?.get();
        (json != "null").then_some(json)
    }

    /// Whether the object contains the field `name` twice, with different values.
    pub(crate) fn is_ambiguous(&self, name: &str) -> bool {
        matches!(self.0.get(name), Some(None))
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

    /// Returns the elements of a field that is an array. If the field holds a single JSON object,
    /// it is treated as an array with one element.
    ///
    /// * Errors: the field is neither an array nor an object.
    pub(crate) fn list(&self, name: &str) -> serde_json::Result<Vec<&'a RawValue>> {
        match self.json(name) {
            None => Ok(Vec::new()),
            Some(json) if json.starts_with('{') => Ok(vec![serde_json::from_str(json)?]),
            Some(json) => serde_json::from_str(json),
        }
    }
}

impl<'de: 'a, 'a> Deserialize<'de> for Fields<'a> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_map(ObjectVisitor)
    }
}

struct ObjectVisitor;

impl<'de> Visitor<'de> for ObjectVisitor {
    type Value = Fields<'de>;

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("an object")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Fields<'de>, A::Error> {
        let mut fields: BTreeMap<Cow<'de, str>, Option<&'de RawValue>> = BTreeMap::new();
        while let Some((Text(name), value)) = map.next_entry::<Text<'de>, &'de RawValue>()? {
            let known = fields.entry(name).or_insert(Some(value));
            if known.map(RawValue::get) != Some(value.get()) {
                *known = None;
            }
        }
        Ok(Fields(fields))
    }
}

/// A string that is borrowed from the input if possible. A string with escape sequences must be
/// decoded, so it cannot be borrowed.
#[derive(serde::Deserialize)]
struct Text<'a>(#[serde(borrow)] Cow<'a, str>);

/// Converts the body of a gateway's datagram to a string, and fixes common mistakes that would make
/// JSON parsing fail.
///
/// The text ends at the first zero byte, because some forwarders also send the terminator of a C
/// string. The function replaces bytes that are not valid UTF-8. The function also puts quotes
/// around words that are invalid in JSON, such as `nan`.
///
/// * Errors: [`DatagramError::Nesting`].
pub(crate) fn received_text(body: &[u8]) -> Result<Cow<'_, str>, DatagramError> {
    if planted_bugs::planted(Bug::PanicOnInput) {
        return Ok(Cow::Borrowed(core::str::from_utf8(body).expect("JSON is UTF-8")));
    }
    let body = body.split(|byte| *byte == 0).next().unwrap_or_default();
    let body = body.strip_prefix("\u{FEFF}".as_bytes()).unwrap_or(body);
    let text = String::from_utf8_lossy(body);
    if nesting(&text) > NESTING_MAX {
        return Err(DatagramError::Nesting);
    }
    let is_json = serde_json::from_str::<IgnoredAny>(&text).is_ok();
    Ok(if is_json { text } else { Cow::Owned(quote_bare_words(&text)) })
}

/// Puts quotes around words that are invalid in JSON, such as `nan`, `NONE` and `+5`. The contents
/// of JSON strings are left unchanged.
fn quote_bare_words(text: &str) -> String {
    let mut quoted = String::with_capacity(text.len() + 16);
    let (mut word, mut in_string, mut escaped) = (String::new(), false, false);
    for letter in text.chars() {
        let is_part = letter.is_ascii_alphanumeric() || matches!(letter, '+' | '-' | '.' | '_');
        if !in_string && is_part {
            word.push(letter);
            continue;
        }
        push_word(&mut quoted, &mut word);
        quoted.push(letter);
        match letter {
            _ if escaped => escaped = false,
            '\\' if in_string => escaped = true,
            '"' => in_string = !in_string,
            _ => {}
        }
    }
    push_word(&mut quoted, &mut word);
    quoted
}

fn push_word(quoted: &mut String, word: &mut String) {
    let is_value = match word.as_bytes() {
        [] | b"true" | b"false" | b"null" => true,
        [b'0'..=b'9' | b'-', ..] => serde_json::from_str::<IgnoredAny>(word).is_ok(),
        _ => false,
    };
    let quote = if is_value { "" } else { "\"" };
    for part in [quote, word.as_str(), quote] {
        quoted.push_str(part);
    }
    word.clear();
}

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
        assert_eq!(fields.list("h").unwrap().len(), 1);
        assert!(Fields::parse("[]").unwrap_err().is_data());
    }

    #[test]
    fn bare_words_become_texts() {
        let text = r#"{"a":nan,"b":NONE,"c":+5,"d":-inf,"e":"x \" nan","f":[-1.5e3,true,null,.5]}"#;
        let quoted = concat!(
            r#"{"a":"nan","b":"NONE","c":"+5","d":"-inf","e":"x \" nan","#,
            r#""f":[-1.5e3,true,null,".5"]}"#
        );
        assert_eq!(quote_bare_words(text), quoted);
        assert_eq!(received_text(b"\xEF\xBB\xBF{\"a\":1}\0rest\xFF").unwrap(), r#"{"a":1}"#);
        assert_eq!(received_text(b"{\"a\":\"\xFC\"}").unwrap(), "{\"a\":\"\u{FFFD}\"}");
    }
}
