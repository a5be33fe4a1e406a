//! Generates the example API requests and responses for the manual. Each example is followed by a
//! table that explains its fields.

use std::collections::BTreeSet;
use std::fmt::Write as _;
use std::sync::LazyLock;

use api::http::{Params, Route};
use api::ops::routes;
use schemars::SchemaGenerator;
use serde_json::{Map, Value, json};

use super::super::openapi_tests::OpenApiDocument;
use super::events;
use super::examples::{FIELDS, RESPONSES};
use super::fields::Types;
use super::pretty_json::Tree;
use super::title;

/// The manual explains these common fields once, and omits them from the table below each example.
const EXPLAINED: [&str; 3] = ["createdAt", "updatedAt", "totalCount"];
/// The manual's field tables omit these JSON fields, because each one merely wraps an object or a
/// list of objects.
static WRAPPERS: LazyLock<BTreeSet<String>> = LazyLock::new(|| {
    let mut names = BTreeSet::from(["devices", "events", "lines", "result"].map(str::to_owned));
    for request in routes().iter().filter_map(|route| route.request) {
        let schema = request(&mut SchemaGenerator::default()).to_value();
        let fields = schema["properties"].as_object().into_iter().flatten();
        let objects = fields.filter(|(_, field)| field.get("$ref").is_some());
        names.extend(objects.map(|(name, _)| name.clone()));
    }
    names
});

/// Returns whether a field only wraps its value. `devices` wraps lists; as an object it has counts.
fn is_wrapper(name: &str, value: &Value) -> bool {
    WRAPPERS.contains(name) && (value.is_array() || (value.is_object() && name != "devices"))
}

/// An example is shown inline if it is at most this many characters long. Longer examples get a
/// code block.
const SHORT: usize = 64;

/// An example JSON body, together with the routes that use it.
struct Body {
    titles: Vec<String>,
    verb: &'static str,
    example: String,
    fields: String,
}

/// The example request and response bodies for one group of routes.
pub(super) struct Bodies<'t> {
    types: &'t Types,
    described: &'t OpenApiDocument,
    all: Vec<Body>,
    /// Names and descriptions of the fields that have already been explained in this section of the
    /// manual.
    known: BTreeSet<(String, String)>,
}

impl<'t> Bodies<'t> {
    pub(super) fn new(types: &'t Types, described: &'t OpenApiDocument) -> Self {
        Self { types, described, all: Vec::new(), known: BTreeSet::new() }
    }

    /// Adds an example request body for an HTTP route.
    pub(super) fn add_request(&mut self, route: &Route) {
        let Some(schema) = self.described.request(route) else { return };
        let sample = self.described.sample(schema);
        if sample == json!({}) {
            return;
        }
        let title = title(route);
        let text = route.body_example().unwrap_or_else(|| panic!("{title} needs an example"));
        let value = read(&title, text);
        assert_eq!(self.described.misfit(schema, &value), None, "{title}");
        let body = value.as_object().cloned().unwrap_or_default();
        let path = [("devEui", "70b3d57ed0001234"), ("id", "office"), ("name", "dashboard")];
        let path = path.map(|(name, value)| (name.to_owned(), value.to_owned())).into();
        let params = Params { path, body, ..Params::default() };
        (route.build)(&params).unwrap_or_else(|error| panic!("{title}: {error}"));
        self.add(title, "takes", Tree::of_text(&compact(text)), &sample);
    }

    /// Adds an example response body for an HTTP route.
    pub(super) fn add_response(&mut self, route: &Route) {
        let schema = self.described.response(route);
        let sample = self.described.sample(schema);
        if sample == json!({}) {
            return;
        }
        let mut value = sample.clone();
        fill(&mut value, super::tag(route.path));
        assert_eq!(self.described.misfit(schema, &value), None, "{}", title(route));
        let tree = Tree::of_value(&value, &|fields| self.sort(fields));
        self.add(title(route), "answers", tree, &sample);
    }

    fn sort(&self, fields: &mut [(String, Tree)]) {
        let names: Vec<_> = fields.iter().map(|(name, _)| name.clone()).collect();
        let names: Vec<_> = names.iter().map(String::as_str).collect();
        let Some(order) = self.types.of(&names) else { return };
        fields.sort_by_key(|(name, _)| order.iter().position(|field| field.name == *name));
    }

    fn add(&mut self, title: String, verb: &'static str, example: Tree, sample: &Value) {
        let example = example.text();
        let same = self.all.iter_mut().find(|body| body.example == example && body.verb == verb);
        if let Some(same) = same {
            return same.titles.push(title);
        }
        let mut fields = String::new();
        self.explain(sample, "", &mut fields);
        self.all.push(Body { titles: vec![title], verb, example, fields });
    }

    /// Appends a Markdown table row to `rows` for each field in the JSON `value`. Skips fields that
    /// are already explained earlier in the same section of the manual.
    fn explain(&mut self, value: &Value, before: &str, rows: &mut String) {
        let object = match value {
            Value::Array(items) => {
                return items.iter().for_each(|item| self.explain(item, before, rows));
            }
            Value::Object(object) => object,
            Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => return,
        };
        let mut forms = Vec::new();
        for (name, kind, meaning) in self.meanings(object) {
            let inner = object.get(&name).unwrap_or(&Value::Null);
            let wraps = is_wrapper(&name, inner);
            let place = format!("{before}{name}");
            if !wraps && !EXPLAINED.contains(&&*name) && self.is_news(&place, &meaning) {
                writeln!(rows, "| `{place}` | {kind} | {meaning} |").unwrap();
            }
            let before = if wraps { before.to_owned() } else { format!("{before}{name}.") };
            // Of several objects of one form, only the first is explained.
            if !(inner.is_object() && forms.contains(&inner)) {
                self.explain(inner, &before, rows);
            }
            forms.push(inner);
        }
    }

    /// Returns whether a field should be explained in the table below the current example. A field
    /// that was explained earlier is normally skipped. The manual explains a field again only if
    /// the field has a new description. A new description of only a few words is not enough to
    /// justify listing the field again.
    fn is_news(&mut self, place: &str, meaning: &str) -> bool {
        const FEW_WORDS: usize = 26;
        let is_known = self.known.iter().any(|(known, _)| known == place);
        let is_new = self.known.insert((place.to_owned(), meaning.to_owned()));
        is_new && !(is_known && meaning.len() < FEW_WORDS)
    }

    /// Returns the name, data type and description of each field.
    fn meanings(&self, object: &Map<String, Value>) -> Vec<(String, String, String)> {
        let names: Vec<_> = object.keys().map(String::as_str).collect();
        if let Some(fields) = self.types.of(&names) {
            let fields = fields.iter().map(|field| {
                let (kind, values) = self.types.kind(&field.rust);
                let meaning = self.types.in_json(&field.meaning).replace("..=", " to ");
                (field.name.clone(), kind, format!("{meaning}{values}"))
            });
            return fields.collect();
        }
        let field = |name: &&str| {
            let known = FIELDS.iter().find(|(known, ..)| known == name);
            let known = known.or(WRAPPERS.contains(*name).then_some(&("", "", "")));
            let (_, kind, meaning) = known.unwrap_or_else(|| panic!("FIELDS lacks {name}"));
            ((*name).to_owned(), (*kind).to_owned(), (*meaning).to_owned())
        };
        names.iter().map(field).collect()
    }

    pub(super) fn text(&self) -> String {
        let mut text = String::new();
        for Body { titles, verb, example, fields } in &self.all {
            let verb = match (titles.len(), *verb) {
                (1, verb) => verb,
                (_, "takes") => "take",
                (_, _) => "answer",
            };
            let is_long = titles.iter().map(String::len).sum::<usize>() > SHORT;
            let titles = titles.join(if is_long { ",\n" } else { ", " });
            match example.contains('\n') || example.len() > SHORT {
                false => writeln!(text, "\n{titles} {verb} `{example}`"),
                true => writeln!(text, "\n{titles} {verb}\n\n```json\n{example}\n```"),
            }
            .unwrap();
            if !fields.is_empty() {
                writeln!(text, "\n| Field | Kind | Meaning |\n|---|---|---|\n{fields}").unwrap();
            }
        }
        text.replace("\n\n\n", "\n\n")
    }
}

/// Removes all whitespace outside of JSON strings.
fn compact(text: &str) -> String {
    let mut inside = false;
    let kept = text.chars().filter(|letter| {
        inside ^= *letter == '"';
        inside || !letter.is_whitespace()
    });
    kept.collect()
}

/// Replaces the placeholders in a generated response body with realistic values.
///
/// * `of`: a name for the object in `value`. Each field is looked up in `RESPONSES` first as
///   `{of}.{field}`, and then by the plain field name. A nested object is named after the JSON
///   field that contains it, unless that field is one of the `WRAPPERS`. The top-level object of a
///   response is named after the route's OpenAPI tag. For example, the `name` field of an object
///   called `devices` is looked up as `"devices.name"` and then as `"name"`.
fn fill(value: &mut Value, of: &str) {
    match value {
        Value::Object(fields) if fields.contains_key("topic") && fields.contains_key("body") => {
            *value = events::item();
        }
        Value::Object(fields) => {
            for (name, value) in fields {
                let exact = RESPONSES.iter().find(|(known, _)| *known == format!("{of}.{name}"));
                let found = exact.or_else(|| RESPONSES.iter().find(|(known, _)| known == name));
                let inner = if is_wrapper(name, value) { of } else { name };
                match found {
                    Some((_, text)) => *value = read(name, text),
                    None => fill(value, inner),
                }
            }
        }
        Value::Array(items) => items.iter_mut().for_each(|item| fill(item, of)),
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => {}
    }
}

fn read(of: &str, text: &str) -> Value {
    serde_json::from_str(text).unwrap_or_else(|error| panic!("{of}: {error}"))
}
