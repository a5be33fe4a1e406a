//! The single values of a decoded object by their paths, for graphs and lists.

use std::collections::BTreeSet;

use serde_json::Value;

/// Maximum number of values that the history keeps of one uplink.
pub const NUMBERS_MAX: usize = 32;
/// Maximum length of a path in bytes.
pub const PATH_BYTES_MAX: usize = 64;
/// A longer text is cut.
const TEXT_CHARS_MAX: usize = 64;

/// One value. `true` is the number 1, and a text like `"21.50"` is a number, because scripts call
/// `toFixed`.
#[derive(Clone, Debug, PartialEq)]
pub struct Scalar {
    /// Its number, which is finite.
    pub number: Option<f64>,
    /// Its text, unless it is a JSON number.
    pub text: Option<String>,
}

/// Returns the values of a JSON object by their path, whose parts are joined by `_` as in
/// ChirpStack.
#[must_use]
pub fn values(json: &str) -> Vec<(String, Scalar)> {
    let mut found = Vec::new();
    collect(&serde_json::from_str(json).unwrap_or_default(), "", &mut found);
    found
}

/// Returns the first numbers among the [`values`], those with a `preferred` path before all others.
/// If `a.b` and `a_b` both exist, only the first counts.
#[must_use]
pub fn numbers(json: &str, preferred: &[String]) -> Vec<(String, f64)> {
    let mut seen = BTreeSet::new();
    let all = values(json).into_iter().filter(|(path, _)| seen.insert(path.clone()));
    let mut all: Vec<_> = all.filter_map(|(path, one)| Some((path, one.number?))).collect();
    if all.len() > NUMBERS_MAX {
        all.sort_by_cached_key(|(path, _)| !preferred.contains(path));
        all.truncate(NUMBERS_MAX);
    }
    all
}

fn collect(value: &Value, path: &str, found: &mut Vec<(String, Scalar)>) {
    if path.len() > PATH_BYTES_MAX {
        return;
    }
    let mut enter = |name: &str, inner| match path {
        "" => collect(inner, name, found),
        _ => collect(inner, &format!("{path}_{name}"), found),
    };
    let (number, text) = match value {
        Value::Object(fields) => return fields.iter().for_each(|(name, one)| enter(name, one)),
        Value::Array(items) => {
            return items.iter().enumerate().for_each(|(at, one)| enter(&at.to_string(), one));
        }
        Value::Number(number) => (number.as_f64(), None),
        Value::Bool(is_on) => (Some(f64::from(*is_on)), Some(is_on.to_string())),
        Value::String(text) => (number_in(text), Some(cut(text))),
        Value::Null => return,
    };
    if !path.is_empty() {
        found.push((path.to_owned(), Scalar { number, text }));
    }
}

fn number_in(text: &str) -> Option<f64> {
    if text.contains('.') {
        return text.parse().ok().filter(|number: &f64| number.is_finite());
    }
    // With leading zeros or many digits, it is an identifier.
    text.parse::<i32>().ok().filter(|whole| whole.to_string() == text).map(f64::from)
}

fn cut(text: &str) -> String {
    match text.char_indices().nth(TEXT_CHARS_MAX) {
        Some((end, _)) => format!("{}…", &text[..end]),
        None => text.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_switches_and_decimal_texts_are_found_by_their_path() {
        let json = r#"{"a": {"b": [1, null, -2.5]}, "id": "0012", "on": true, "t": "21.50"}"#;
        let expected = [("a_b_0", 1.0), ("a_b_2", -2.5), ("on", 1.0), ("t", 21.5)];
        assert_eq!(numbers(json, &[]), expected.map(|(path, number)| (path.to_owned(), number)));
    }

    #[test]
    fn a_text_counts_also_when_its_number_happens_to_be_whole() {
        assert_eq!(
            numbers(r#"{"imei": "356938035643809", "t": "-2"}"#, &[]),
            [("t".to_owned(), -2.0)]
        );
    }

    #[test]
    fn long_paths_and_further_numbers_are_left_out() {
        let json = serde_json::json!({"a".repeat(65): 1, "b": vec![0; 100]}).to_string();
        let found = numbers(&json, &[]);
        assert_eq!((found.len(), found[0].0.as_str()), (NUMBERS_MAX, "b_0"));
        assert_eq!(numbers(&json, &["b_99".to_owned()])[0].0, "b_99");
        assert_eq!(numbers(r#"{"a": {"b": 1}, "a_b": 2}"#, &[]), [("a_b".to_owned(), 1.0)]);
    }
}
