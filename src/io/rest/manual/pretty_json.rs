//! Pretty-prints JSON for the manual. The printer preserves the order of fields, and keeps a value
//! on one line if it fits.

use serde_json::Value;

/// Maximum line length of a formatted example, in characters.
const COLUMNS: usize = 96;

/// A JSON array or object, split into its opening bracket, its items and its closing bracket. Each
/// item has a prefix, which holds the field name in an object and is empty in an array.
type Parts<'t> = (char, Vec<(String, &'t Tree)>, char);

/// A JSON value that preserves the order of its fields.
#[derive(Clone, Debug, PartialEq)]
pub(super) enum Tree {
    /// The JSON text of a scalar value.
    Leaf(String),
    List(Vec<Self>),
    Object(Vec<(String, Self)>),
}

impl Tree {
    /// Parses compact JSON without whitespace, in the form that serde writes.
    pub(super) fn of_text(text: &str) -> Self {
        let mut rest = text;
        let tree = Self::read(&mut rest);
        assert!(rest.is_empty(), "behind the value: {rest}");
        tree
    }

    /// Converts a `serde_json` value into a `Tree`. The `order` callback sorts the fields of each
    /// object.
    pub(super) fn of_value(value: &Value, order: &impl Fn(&mut Vec<(String, Self)>)) -> Self {
        match value {
            Value::Array(items) => {
                Self::List(items.iter().map(|item| Self::of_value(item, order)).collect())
            }
            Value::Object(fields) => {
                let fields = fields.iter();
                let mut fields: Vec<_> = fields
                    .map(|(name, value)| (name.clone(), Self::of_value(value, order)))
                    .collect();
                order(&mut fields);
                Self::Object(fields)
            }
            leaf @ (Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_)) => {
                Self::Leaf(leaf.to_string())
            }
        }
    }

    fn read(rest: &mut &str) -> Self {
        let mut take = |begin: &str| match rest.strip_prefix(begin) {
            Some(behind) => {
                *rest = behind;
                true
            }
            None => false,
        };
        if take("[") {
            let mut items = Vec::new();
            while !next_is(rest, "]") {
                items.push(Self::read(rest));
            }
            return Self::List(items);
        }
        if take("{") {
            let mut fields = Vec::new();
            while !next_is(rest, "}") {
                let name = leaf(rest);
                *rest = rest.strip_prefix(':').expect("a colon behind a name");
                fields.push((name.trim_matches('"').to_owned(), Self::read(rest)));
            }
            return Self::Object(fields);
        }
        Self::Leaf(leaf(rest))
    }

    /// Formats the value on a single line.
    fn line(&self) -> String {
        let joined = |parts: Vec<String>| parts.join(", ");
        match self {
            Self::Leaf(text) => text.clone(),
            Self::List(items) => format!("[{}]", joined(items.iter().map(Self::line).collect())),
            Self::Object(fields) => {
                let field =
                    |(name, value): &(String, Self)| format!("\"{name}\": {}", value.line());
                format!("{{{}}}", joined(fields.iter().map(field).collect()))
            }
        }
    }

    /// Formats the value as text, on one line if it fits.
    pub(super) fn text(&self) -> String {
        let mut text = String::new();
        self.write(&mut text, 0);
        text
    }

    /// Returns the elements of a list or the fields of an object; `None` for any other value.
    fn parts(&self) -> Option<Parts<'_>> {
        match self {
            Self::Leaf(_) => None,
            Self::List(items) => {
                Some(('[', items.iter().map(|item| (String::new(), item)).collect(), ']'))
            }
            Self::Object(fields) => {
                let field = |(name, value)| (format!("\"{name}\": "), value);
                let fields = fields.iter().map(|(name, value)| field((name, value)));
                Some(('{', fields.collect(), '}'))
            }
        }
    }

    /// Appends the formatted value to `text`. Each line holds as many array elements or object
    /// fields as will fit.
    fn write(&self, text: &mut String, depth: usize) {
        let column = |text: &String| text.chars().rev().take_while(|one| *one != '\n').count();
        let line = self.line();
        let parts = self.parts().filter(|_| column(text) + line.chars().count() >= COLUMNS);
        let Some((begin, parts, end)) = parts else { return text.push_str(&line) };
        text.push(begin);
        let (last, first) = parts.split_last().expect("what is empty fits on a line");
        let heads: Vec<_> =
            first.iter().map(|(name, value)| name.clone() + &value.line()).collect();
        let head = heads.join(", ");
        // If the last value is an array or object, put its opening bracket on the current line, as
        // in `{"total": 1, "result": [`. This avoids one level of indentation. This compact layout
        // is used only if the enclosing array or object has at most two elements. If there are two
        // elements, the first must end in the left half of the line.
        if first.len() < 2 && last.1.parts().is_some() && column(text) + head.len() < COLUMNS / 2 {
            let comma = if first.is_empty() { "" } else { ", " };
            text.push_str(&format!("{head}{comma}{}", last.0));
            last.1.write(text, depth);
            return text.push(end);
        }
        let indent = format!("\n{}", "  ".repeat(depth + 1));
        let mut is_line_done = true;
        for (number, (name, value)) in parts.iter().enumerate() {
            let fits = column(text) + name.len() + value.line().chars().count() + 3 <= COLUMNS;
            text.push_str(if number == 0 { "" } else { "," });
            text.push_str(if fits && !is_line_done { " " } else { &indent });
            text.push_str(name);
            let lines = text.lines().count();
            value.write(text, depth + 1);
            is_line_done = text.lines().count() > lines;
        }
        text.push_str(&format!("\n{}{end}", "  ".repeat(depth)));
    }
}

/// Returns whether `rest` starts with the closing bracket of the current array or object. This
/// function consumes the closing bracket, or the comma before the next element.
fn next_is(rest: &mut &str, end: &str) -> bool {
    if let Some(behind) = rest.strip_prefix(end) {
        *rest = behind;
        return true;
    }
    *rest = rest.strip_prefix(',').unwrap_or(rest);
    false
}

/// Parses a JSON string, a number, or one of the literals `true`, `false` and `null`.
fn leaf(rest: &mut &str) -> String {
    let mut escaped = false;
    let ends_text = |(at, letter): &(usize, char)| {
        let ends = *at > 0 && *letter == '"' && !escaped;
        escaped = *letter == '\\' && !escaped;
        ends
    };
    let end = match rest.starts_with('"') {
        true => rest.char_indices().find(ends_text).map(|(at, _)| at + 1),
        false => rest.find([',', ':', ']', '}']),
    };
    let (leaf, behind) = rest.split_at(end.unwrap_or(rest.len()));
    *rest = behind;
    leaf.to_owned()
}

#[test]
fn a_text_becomes_a_tree_and_the_same_text_again() {
    let text = r#"{"b":"a \"}, ]\\","a":[1,-2.5,null,[],{}],"c":{"z":true,"y":"é"}}"#;
    let tree = Tree::of_text(text);
    let line = r#"{"b": "a \"}, ]\\", "a": [1, -2.5, null, [], {}], "c": {"z": true, "y": "é"}}"#;
    assert_eq!(tree.text(), line);
    let value: Value = serde_json::from_str(text).unwrap();
    let named = |name: &str| (name.to_owned(), tree.clone());
    let long =
        Tree::Object(vec![named("1"), named("2"), ("3".into(), Tree::List(vec![tree.clone()]))]);
    let long = Tree::List(vec![long.clone(), long]).text();
    assert!(long.lines().count() > 6 && long.lines().all(|line| line.chars().count() <= COLUMNS));
    let read: Value = serde_json::from_str(&long).unwrap();
    assert_eq!((&read[0]["1"], &read[1]["3"][0]), (&value, &value));
    let sorted = Tree::of_value(&value, &|fields| fields.reverse());
    assert!(sorted.text().starts_with(r#"{"c": "#));
}
