//! Reads and writes the kinds of values that several messages have.

use core::str::FromStr;

use serde_json::Value;

use crate::answer::bytes_of;

/// Size limit of a token, in bytes. ChirpStack's have about 150.
pub const TOKEN_BYTES_MAX: usize = 1_024;

/// The field of this name is missing, or has a value that cannot be used.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0} is missing or not valid")]
pub struct Malformed(pub &'static str);

/// Reads a field that must be there.
pub(super) fn needed<'a, T>(
    object: &'a Value,
    field: &'static str,
    read: impl FnOnce(&'a Value) -> Option<T>,
) -> Result<T, Malformed> {
    read(&object[field]).ok_or(Malformed(field))
}

pub(super) fn integer<T: TryFrom<u64>>(value: &Value) -> Option<T> {
    value.as_u64()?.try_into().ok()
}

pub(super) fn parsed<T: FromStr>(value: &Value) -> Option<T> {
    value.as_str()?.parse().ok()
}

/// Returns `None` for bytes that are too long or not hexadecimal. An absent field has none.
pub(super) fn token(value: &Value) -> Option<Vec<u8>> {
    bytes_of(value).filter(|bytes| bytes.len() <= TOKEN_BYTES_MAX)
}

pub(super) fn frame(value: &Value) -> Option<Vec<u8>> {
    bytes_of(value).filter(|bytes| (1..=usize::from(u8::MAX)).contains(&bytes.len()))
}

/// Returns a number times `factor`, rounded; `None` if that does not fit.
#[expect(clippy::cast_possible_truncation, reason = "it saturates, and the range is checked")]
pub(super) fn scaled<T: TryFrom<i64>>(value: &Value, factor: f64) -> Option<T> {
    ((value.as_f64()? * factor).round() as i64).try_into().ok()
}

/// Channels are multiples of 100 Hz, and some servers keep them in floats of 32 bits.
pub(super) fn hertz(megahertz: &Value) -> Option<u32> {
    scaled::<u32>(megahertz, 1e4)?.checked_mul(100).filter(|hz| *hz > 0)
}

/// ChirpStack truncates the product with a million, so that must not come out below `hz`.
pub(super) fn megahertz(hz: u32) -> f64 {
    let nearest = f64::from(hz) / 1e6;
    if nearest * 1e6 < f64::from(hz) { nearest.next_up() } else { nearest }
}

pub(super) fn hex_or_null(bytes: &[u8]) -> Value {
    if bytes.is_empty() { Value::Null } else { hex::encode(bytes).into() }
}

/// Leaves out the fields without a value. ChirpStack refuses `null` for bytes.
pub(super) fn remove_nulls(value: &mut Value) {
    if let Some(object) = value.as_object_mut() {
        object.retain(|_, field| !field.is_null());
        object.values_mut().for_each(remove_nulls);
    } else if let Some(items) = value.as_array_mut() {
        items.iter_mut().for_each(remove_nulls);
    }
}
