//! Extracts the descriptions of API fields from the doc comments on the API types. The descriptions
//! come directly from the source files in `src/service/api/wire` and `src/core/reports`, so the
//! manual always matches the code.

use std::collections::BTreeMap;

use api::http::camel_name;

/// A field of a JSON object.
#[derive(Clone, Debug)]
pub(super) struct Field {
    /// The name of the field in JSON.
    pub(super) name: String,
    pub(super) meaning: String,
    /// The type of the field in the Rust source, like `Option<u8>`.
    pub(super) rust: String,
    /// Whether the field is omitted from the JSON when it is empty.
    may_lack: bool,
    /// Whether serde flattens the field, so that its inner fields appear directly in the parent
    /// JSON object.
    is_flat: bool,
}

/// All API types: the structs with their fields, and the enums with their variants.
#[derive(Debug, Default)]
pub(super) struct Types {
    objects: BTreeMap<String, Vec<Field>>,
    /// The variants of each enum, with their doc comments.
    enums: BTreeMap<String, Vec<(String, String)>>,
}

impl Types {
    /// Parses the source files that define the API types.
    pub(super) fn read() -> Self {
        let mut types = Self::default();
        for folder in ["service/api/wire", "core/reports"] {
            let folder = format!("{}/../../{folder}", env!("CARGO_MANIFEST_DIR"));
            for file in std::fs::read_dir(folder).expect("the types of the API") {
                let path = file.expect("a file").path();
                if path.extension().is_some_and(|extension| extension == "rs") {
                    types.add(&std::fs::read_to_string(path).expect("a source file"));
                }
            }
        }
        // The history's structs have the names of others.
        let mut stored = Self::default();
        stored.add(include_str!("../../../core/history/frame.rs"));
        types.enums.extend(stored.enums.extract_if(.., |name, _| name.starts_with("Frame")));
        types.unfold();
        assert!(types.objects.len() > 40 && types.enums.len() > 4);
        types
    }

    fn add(&mut self, source: &str) {
        let (mut comment, mut attributes) = (String::new(), String::new());
        let (mut object, mut values, mut spelling) = (None, None, String::new());
        for line in source.lines() {
            let begun = |kind: &str| {
                let name = line.strip_prefix(kind)?.strip_suffix(" {")?;
                Some(name.split('<').next().unwrap_or(name).to_owned())
            };
            let inner = line.strip_prefix("    ");
            if let Some(text) = line.trim_start().strip_prefix("///") {
                comment.push_str(text);
                continue;
            } else if line.trim_start().starts_with("#[") {
                attributes.push_str(line);
                continue;
            } else if let Some(name) = begun("pub struct ") {
                object = Some(name);
            } else if let Some(name) = begun("pub enum ") {
                (values, spelling) = (Some(name), attributes.clone());
            } else if line == "}" {
                (object, values) = (None, None);
            } else if let (Some(object), Some(field)) =
                (&object, inner.and_then(|line| line.strip_prefix("pub ")))
                && !attributes.contains("serde(skip)")
            {
                let (name, rust) = field.split_once(": ").expect("a field has a type");
                self.objects.entry(object.clone()).or_default().push(Field {
                    name: camel_name(name),
                    meaning: comment.trim().to_owned(),
                    rust: rust.trim_end_matches(',').to_owned(),
                    may_lack: attributes.contains("skip_serializing_if"),
                    is_flat: attributes.contains("flatten"),
                });
            } else if let (Some(values), Some(value)) =
                (&values, inner.and_then(|line| line.strip_suffix(',')))
            {
                let value = (spelled(value, &spelling), comment.trim().to_owned());
                self.enums.entry(values.clone()).or_default().push(value);
            }
            comment.clear();
            attributes.clear();
        }
    }

    /// Replaces each flattened field with its inner fields, as serde does.
    fn unfold(&mut self) {
        while self.objects.values().flatten().any(|field| field.is_flat) {
            let inner = self.objects.clone();
            for fields in self.objects.values_mut() {
                let unfolded = fields.drain(..).flat_map(|field| match field.is_flat {
                    true => inner[field.rust.trim_start_matches("super::")].clone(),
                    false => vec![field],
                });
                *fields = unfolded.collect::<Vec<_>>();
            }
        }
    }

    /// Identifies the Rust struct behind a JSON object by comparing field names. Returns the
    /// documentation for the struct's fields.
    pub(super) fn of(&self, names: &[&str]) -> Option<&[Field]> {
        let fits = |fields: &&Vec<Field>| {
            let has = |name: &&str| fields.iter().any(|field| field.name == **name);
            let lacks = |field: &Field| !names.contains(&field.name.as_str());
            names.iter().all(has) && fields.iter().all(|field| field.may_lack || !lacks(field))
        };
        // An empty map would pass for a type whose fields may all be lacking.
        let found = self
            .objects
            .values()
            .filter(|_| !names.is_empty())
            .filter(fits)
            .min_by_key(|fields| fields.len());
        found.map(Vec::as_slice)
    }

    /// Replaces Rust field names in a doc comment with their JSON names: `is_admin` becomes
    /// `isAdmin`.
    pub(super) fn in_json(&self, comment: &str) -> String {
        let mut parts: Vec<_> = comment.split('`').map(str::to_owned).collect();
        for code in parts.iter_mut().skip(1).step_by(2) {
            let name = camel_name(code);
            if self.objects.values().flatten().any(|field| field.name == name) {
                *code = name;
            }
        }
        parts.join("`")
    }

    /// Describes a field's data type in plain words. For an enum, the second returned string lists
    /// the variants and their meanings. For any other type, the second string is empty.
    pub(super) fn kind(&self, rust: &str) -> (String, String) {
        let inner = |begin: &str| rust.strip_prefix(begin)?.strip_suffix('>');
        if let Some(inner) = inner("Option<") {
            let (kind, values) = self.kind(inner);
            return (format!("{} or null", kind.replace(" or ", ", ")), values);
        }
        if let Some(inner) = inner("Vec<") {
            let kind = self.kind(inner).0;
            let many = match kind.strip_prefix("list") {
                Some(rest) => format!("lists{rest}"),
                None => format!("{kind}s"),
            };
            return (format!("list of {many}"), String::new());
        }
        if let Some(values) = self.enums.get(rust) {
            let value = |(name, meaning): &(String, String)| format!("<br>`{name}`: {meaning}");
            return ("text".to_owned(), values.iter().map(value).collect());
        }
        let kind = match rust {
            "String" | "GatewayEui" | "DevEui" | "DevAddr" => "text",
            "bool" => "true or false",
            "WallTime" => "time",
            "f64" | "u8" | "i8" | "u16" | "u32" | "i32" | "u64" => "number",
            "(u64, u64)" => "two numbers",
            "Tags" | "super::Tags" | "BTreeMap<String, String>" => "object of texts",
            "BTreeMap<String, u64>" => "object of numbers",
            "serde_json::Value" => "any JSON",
            _ => "object",
        };
        (kind.to_owned(), String::new())
    }
}

/// Returns the name of an enum variant as serde serializes it.
fn spelled(name: &str, attributes: &str) -> String {
    let mut snake = String::new();
    for letter in name.chars() {
        if letter.is_uppercase() && !snake.is_empty() {
            snake.push('_');
        }
        snake.extend(letter.to_lowercase());
    }
    let rename = attributes.split_once("rename_all = \"").map_or("", |(_, rest)| rest);
    match rename.split('"').next().unwrap_or_default() {
        "lowercase" => name.to_lowercase(),
        "snake_case" => snake,
        "SCREAMING_SNAKE_CASE" => snake.to_uppercase(),
        _ => name.to_owned(),
    }
}
