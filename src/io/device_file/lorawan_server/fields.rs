//! Reads the fields of a record. One without a value is left out or null. An error names the field
//! and not its value, which may be a key.

use api::wire::Tags;
use serde_json::Value;

pub(super) fn text<'a>(record: &'a Value, field: &str) -> &'a str {
    record[field].as_str().unwrap_or_default()
}

/// Reads an EUI, an address or a key, in lower case.
pub(super) fn digits(record: &Value, field: &str, count: usize) -> Result<String, String> {
    let given = text(record, field);
    if given.len() != count || !given.bytes().all(|byte| byte.is_ascii_hexdigit()) {
        return Err(format!("`{field}` needs {count} hexadecimal digits"));
    }
    Ok(given.to_ascii_lowercase())
}

pub(super) fn number<T: TryFrom<u64>>(record: &Value, field: &str) -> Result<Option<T>, String> {
    if record[field].is_null() {
        return Ok(None);
    }
    let number = record[field].as_u64().and_then(|number| T::try_from(number).ok());
    number.map(Some).ok_or_else(|| format!("`{field}` is no whole number in its range"))
}

/// Reads megahertz.
pub(super) fn hertz(record: &Value, field: &str) -> Result<Option<u32>, String> {
    if record[field].is_null() {
        return Ok(None);
    }
    let hz = record[field].as_f64().and_then(|mhz| format!("{:.0}", mhz * 1e6).parse().ok());
    hz.map(Some).ok_or_else(|| format!("`{field}` is no frequency in MHz"))
}

/// Turns `8-15, 65` into `8-15+65`.
pub(super) fn channels(record: &Value, field: &str) -> Option<String> {
    Some(text(record, field).replace(' ', "").replace(',', "+")).filter(|all| !all.is_empty())
}

/// Returns those of the fields that have a value.
pub(super) fn tags(record: &Value, fields: &[&str]) -> Tags {
    let tag = |field: &&str| {
        let value = record.get(*field).filter(|value| !value.is_null() && **value != "")?;
        Some(((*field).to_owned(), value.as_str().map_or_else(|| value.to_string(), str::to_owned)))
    };
    fields.iter().filter_map(tag).collect()
}
