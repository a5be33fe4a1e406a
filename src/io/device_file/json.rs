//! Parses devices from JSON. The input can be a single object, an array of objects, a list response
//! from an API, or several concatenated objects.

use std::collections::BTreeSet;

use api::http::camel_object;
use api::wire::DeviceToImport;
use serde_json::{Map, Value};
use user_text::{strict_json, tolerant_json};

use super::columns::Column;
use super::csv::VALUES_MAX;
use super::file::{FileError, ParsedFile, Record, Row};
use super::names::{Field, fold};
use super::values::{CellType, digits_of, eui, looks_like_key};

/// Maximum size of the JSON object for one device or one device list, in bytes.
const OBJECT_BYTES_MAX: usize = 1 << 20;
/// Maximum nesting depth of a JSON object.
const DEPTH_MAX: usize = 32;
/// How many times longer than an object the paths of all its values may be. Each path repeats the
/// names above it, so a small object could otherwise take gigabytes.
const PATHS_FACTOR_MAX: usize = 16;
/// Number of objects whose fields a preview lists.
const OUTLINED_MAX: usize = 100;
/// The import ignores these fields, because they are read-only and the server sets them itself.
const READ_ONLY: [&str; 5] =
    ["createdAt", "updatedAt", "lastSeenAt", "deviceStatus", "classEnabled"];
/// Names of the fields inside the object `device`.
const REGISTRATION: [&str; 11] = [
    "devEui",
    "name",
    "defaultName",
    "description",
    "applicationId",
    "deviceProfileId",
    "skipFcntCheck",
    "isDisabled",
    "variables",
    "tags",
    "joinEui",
];

/// Parses every JSON object in the text, and appends each device to the import's list of rows.
pub(super) fn read<R: Record>(text: &str, reading: &mut ParsedFile<R>) -> Result<(), FileError> {
    // Counting takes no memory, unlike a million devices that are then refused.
    let (mut count, rows_max) = (0, reading.options.limits.rows);
    each_object(text, R::LISTS, |_, _| {
        count += 1;
        if count > rows_max { Err(FileError::ManyRows { rows_max }) } else { Ok(()) }
    })?;
    if let Some(total) = total_count(text).filter(|total| *total > count) {
        reading
            .note(format!("the file has only {count} of {total}: list again with ?limit={total}"));
    }
    each_object(text, R::LISTS, |line, object| add(line, object, reading))
}

/// Returns the length of the whole list, if the text begins with one page of it.
fn total_count(text: &str) -> Option<usize> {
    let head = text.trim_start().strip_prefix('{')?.split(['[', '{']).next()?;
    let (_, value) = head.split_once("\"totalCount\"")?;
    value.split(|letter: char| !letter.is_ascii_digit()).find(|run| !run.is_empty())?.parse().ok()
}

fn each_object(
    text: &str,
    lists: &[&str],
    mut visit: impl FnMut(usize, &str) -> Result<(), FileError>,
) -> Result<(), FileError> {
    let mut objects = Objects::new(text);
    while let Some((line, object)) = objects.next()? {
        let list = lists.iter().find_map(|name| list_in(object, name));
        if let Some((above, list)) = list {
            let mut items = Objects { line: line + above, is_inner: true, ..Objects::new(list) };
            while let Some((line, object)) = items.next()? {
                visit(line, object)?;
            }
        } else {
            visit(line, object)?;
        }
    }
    Ok(())
}

/// Looks for an array of devices in the given field of an API response object. Returns the number
/// of lines before the array, and the remaining text starting at the array's `[`.
fn list_in<'a>(object: &'a str, name: &str) -> Option<(usize, &'a str)> {
    let quoted = format!("\"{name}\"");
    // The key must belong to the top-level object. Accept the field name only if no nested object
    // or array comes before it in the text. A key that appears after a nested `{` or `[` might
    // belong to an inner object.
    let at = object.find(&quoted).filter(|at| !object[1..*at].contains(['{', '[']))?;
    let rest = object[at + quoted.len()..].trim_start().strip_prefix(':')?.trim_start();
    let begin = object.len() - rest.len();
    rest.starts_with('[').then(|| (object[..begin].matches('\n').count(), &object[begin..]))
}

fn add<R: Record>(line: usize, object: &str, reading: &mut ParsedFile<R>) -> Result<(), FileError> {
    match strict_json::parse(object.as_bytes(), OBJECT_BYTES_MAX, DEPTH_MAX) {
        Ok(Value::Object(fields)) => R::add_object(reading, line, fields, object.len()),
        Ok(_) => R::add_error(reading, line, "an object is needed, like {\"devEui\": ..}".into()),
        Err(error) => R::add_error(reading, line, format!("this is no JSON: {error}")),
    }
}

/// Parses a device in Tern's format or in that of another program.
pub(super) fn device(
    fields: Map<String, Value>,
    object_bytes: usize,
    reading: &mut ParsedFile,
) -> Result<DeviceToImport, String> {
    if fields.get("device").is_some_and(Value::is_object)
        && !fields.contains_key("deviceActivation")
    {
        own(fields, reading)
    } else {
        foreign(&fields, object_bytes, reading)
    }
}

/// Parses a device in the format of Tern's own API. Field names can be in camel case or snake case.
/// An unknown field outside the `device` object is an error. If a misspelt field were ignored, the
/// import could silently lose a value such as a frame counter.
fn own(fields: Map<String, Value>, reading: &mut ParsedFile) -> Result<DeviceToImport, String> {
    let mut fields = camel_object(fields).map_err(|error| error.to_string())?;
    for name in READ_ONLY {
        fields.remove(name);
    }
    let mut device = Map::new();
    if let Some(Value::Object(given)) = fields.remove("device") {
        for (name, value) in given {
            match REGISTRATION.iter().find(|known| fold(known) == fold(&name)) {
                Some(known) => {
                    if device.insert((*known).to_owned(), value).is_some() {
                        return Err(format!("device.{known} is given twice"));
                    }
                }
                None => {
                    reading.has_keys |= value.as_str().is_some_and(looks_like_key);
                    reading.left_out(&format!("device.{name}"));
                }
            }
        }
    }
    fields.insert("device".into(), Value::Object(device));
    let mut one: DeviceToImport =
        tolerant_json::read(&Value::Object(fields)).map_err(|error| error.to_string())?;
    let device = &mut one.device;
    let text = digits_of(&device.dev_eui).ok_or("no DevEUI is given")?;
    device.dev_eui = eui("DevEUI", text)?;
    if let Some(text) = device.join_eui.as_deref().and_then(digits_of) {
        device.join_eui = Some(eui("JoinEUI", text)?);
    }
    Ok(one)
}

/// Parses a device in a format that another network server or a script has exported.
fn foreign(
    fields: &Map<String, Value>,
    object_bytes: usize,
    reading: &mut ParsedFile,
) -> Result<DeviceToImport, String> {
    let mut columns: Vec<Column> = Vec::new();
    let mut values: Vec<(String, CellType)> = Vec::new();
    let mut seen = BTreeSet::new();
    for (path, text, kind) in leaves(fields, object_bytes)? {
        let mut column = Column::of::<Row>(&path, &reading.options.columns);
        match &column.field {
            None => reading.left_out(&path[..path.len().min(2)].join(".")),
            // Exports repeat values, such as the DevEUI in each of their parts.
            Some(field) if text.is_empty() || !seen.insert((field.clone(), fold(&text))) => {
                reading.has_keys |= field.is_key();
                column.field = Some(Field::Nothing);
            }
            Some(_) => {}
        }
        columns.push(column);
        values.push((text, kind));
    }
    let settled = reading.settle(&mut columns);
    if reading.rows.len() < OUTLINED_MAX {
        for (column, (text, _)) in columns.iter().zip(&values).take(VALUES_MAX) {
            reading.outline.add(column, core::iter::once(text.as_str()));
        }
    }
    settled.map_err(|two| two.to_string())?;
    let values = columns.iter().zip(&values);
    reading.device(values.map(|(column, (text, kind))| (column, text.as_str(), *kind)))
}

/// A value of a JSON object, with its path.
pub(super) type Leaf<'a> = (Vec<&'a str>, String, CellType);

/// Returns the values of an object at every depth.
pub(super) fn leaves(
    fields: &Map<String, Value>,
    object_bytes: usize,
) -> Result<Vec<Leaf<'_>>, String> {
    let mut leaves = Vec::new();
    for (name, value) in fields {
        collect(&mut vec![name.as_str()], value, &mut leaves);
    }
    let paths = leaves.iter().flat_map(|(path, ..)| path).map(|name| name.len());
    if paths.sum::<usize>() > PATHS_FACTOR_MAX * object_bytes {
        return Err("the names of its nested fields are too long".into());
    }
    Ok(leaves)
}

/// Recursively collects the leaf values of a JSON object, meaning every value that is neither an
/// object nor null. Each leaf value is stored together with its path of field names.
fn collect<'a>(path: &mut Vec<&'a str>, value: &'a Value, leaves: &mut Vec<Leaf<'a>>) {
    let text = match value {
        Value::Null => return,
        Value::Object(fields) => {
            for (name, value) in fields {
                path.push(name);
                collect(path, value, leaves);
                path.pop();
            }
            return;
        }
        Value::String(text) => text.clone(),
        other @ (Value::Bool(_) | Value::Number(_) | Value::Array(_)) => other.to_string(),
    };
    leaves.push((
        path.clone(),
        text,
        if value.is_number() { CellType::Number } else { CellType::Text },
    ));
}

/// Iterates over the top-level JSON objects in a text, yielding each object with its line number.
/// Skips brackets and commas between the objects.
struct Objects<'a> {
    text: &'a str,
    at: usize,
    line: usize,
    /// Whether this parser is iterating over the device array inside an API response, rather than
    /// over a whole file. Iteration over a nested array stops at its closing bracket.
    is_inner: bool,
    ended: bool,
    /// How many arrays have begun and not ended, and the line of the outermost.
    open_arrays: (usize, usize),
}

impl<'a> Objects<'a> {
    const fn new(text: &'a str) -> Self {
        Self { text, at: 0, line: 1, is_inner: false, ended: false, open_arrays: (0, 0) }
    }

    fn next(&mut self) -> Result<Option<(usize, &'a str)>, FileError> {
        let bytes = self.text.as_bytes();
        while let Some(byte) = bytes.get(self.at).filter(|_| !self.ended) {
            match byte {
                b'{' => return self.object().map(Some),
                b'\n' => self.line += 1,
                b',' => {}
                b'[' if self.open_arrays.0 == 0 => self.open_arrays = (1, self.line),
                b'[' => self.open_arrays.0 += 1,
                // A top-level array can be followed by another one, because a file can contain
                // several concatenated API responses.
                b']' => {
                    self.open_arrays.0 = self.open_arrays.0.saturating_sub(1);
                    self.ended = self.is_inner;
                }
                byte if byte.is_ascii_whitespace() => {}
                _ => return Err(FileError::NotJson { line: self.line }),
            }
            self.at += 1;
        }
        match self.open_arrays {
            (1.., line) if !self.ended => Err(FileError::OpenList { line }),
            _ => Ok(None),
        }
    }

    fn object(&mut self) -> Result<(usize, &'a str), FileError> {
        let (begin, line) = (self.at, self.line);
        let (mut depth, mut quoted, mut escaped) = (0_usize, false, false);
        for (length, byte) in self.text.as_bytes()[begin..].iter().enumerate() {
            self.line += usize::from(*byte == b'\n');
            match byte {
                _ if escaped => escaped = false,
                b'\\' if quoted => escaped = true,
                b'"' => quoted = !quoted,
                b'{' | b'[' if !quoted => depth += 1,
                b'}' | b']' if !quoted => depth -= 1,
                _ => {}
            }
            if depth == 0 {
                self.at = begin + length + 1;
                return Ok((line, &self.text[begin..self.at]));
            }
        }
        Err(FileError::OpenObject { line })
    }
}
