//! Parses a configuration file into names and values. A file has one of three forms:
//!
//! * TOML. A file that is valid TOML is always read as TOML.
//! * `name = value` lines without sections, in which quotes are optional, as in EMQX's `emq.conf`.
//! * EliasDB's `eliasdb.config.json` and `cluster.config.json`; see the module `eliasdb`.
//!
//! A TOML file with a mistake must not pass as lines. A value without quotes is therefore refused
//! if it could be the remains of something else: a lost quote, a lost line break, a comment.
//! No error quotes the file, because any line may hold the cookie.
//!
//! Source: `src/conf_parse.peg` in the basho/cuttlefish repository. That parser also takes spaces
//! in a value, ends a value at any `#`, and takes a name twice.

use std::collections::BTreeMap;

use toml::Value;

use super::eliasdb;

/// Maximum size of a configuration file, in bytes.
pub const FILE_BYTES_MAX: usize = 1 << 20;

/// The reason why a text is not a configuration file.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum SyntaxError {
    /// The text is longer than [`FILE_BYTES_MAX`].
    #[error("this is longer than 1 MiB, so it is no configuration: name another file")]
    TooLong,
    /// The text has the form of TOML, with a mistake.
    #[error("line {line} is not TOML: {what}. A text needs quotes, as in a = \"b\"")]
    Toml {
        /// Number of the line, from 1.
        line: usize,
        /// The parser's description of the mistake.
        what: String,
    },
    /// The text consists of `name = value` lines, with a mistake.
    #[error("line {line}: {why}")]
    Line {
        /// Number of the line, from 1.
        line: usize,
        /// The mistake.
        why: LineError,
    },
    /// The text is JSON, but not EliasDB's.
    #[error("line {line}: {}", eliasdb::EXPECTED)]
    Json {
        /// Number of the line, from 1.
        line: usize,
    },
}

/// The reason why a line is not `name = value`.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum LineError {
    /// The line has no `=`, or no dotted name before it.
    #[error("this is neither `name = value` nor a comment, which begins with #")]
    NoSetting,
    /// The line names the node as Erlang's `vm.args` does.
    #[error("this is a flag of Erlang: write `node.name = NAME`, or pass the flags with --erl")]
    ErlangFlag,
    /// Nothing follows the `=`.
    #[error("the value is missing; an empty one is written as \"\"")]
    NoValue,
    /// The value begins like a TOML text, list or table, but is none.
    #[error("a quote or bracket must be closed on its line, and only a # comment may follow it")]
    Unclosed,
    /// The value has no quotes, and it is unclear where it ends.
    #[error("a value with {0} needs quotes, as in a = \"b\"; a comment begins with a space and #")]
    NeedsQuotes(&'static str),
    /// An earlier line, whose number is given, has the same name.
    #[error("line {0} sets this name, too: remove one of the two")]
    Twice(usize),
}

/// Returns the dotted name and the value of each setting in `text`. Commas separate the items of a
/// TOML list. Whether the names exist is not checked.
///
/// * Errors: [`SyntaxError`].
pub fn parse(text: &str) -> Result<Vec<(String, String)>, SyntaxError> {
    if text.len() > FILE_BYTES_MAX {
        return Err(SyntaxError::TooLong);
    }
    let error = match text.parse::<toml::Table>() {
        Ok(table) => return Ok(flatten("", Value::Table(table))),
        Err(error) => error,
    };
    if eliasdb::is_json(text) {
        return eliasdb::parse(text).map_err(|line| SyntaxError::Json { line });
    }
    let before = text.get(..error.span().map_or(0, |span| span.start)).unwrap_or_default();
    let toml_line = before.matches('\n').count() + 1;
    let has_sections = text.split(['\n', '\r']).any(|line| line.trim_start().starts_with('['));
    // Only TOML lets a list or a text go on in the next line.
    let goes_on = |line, why: &LineError| *why == LineError::Unclosed && line < toml_line;
    match parse_lines(text) {
        Ok(settings) => Ok(settings),
        Err((line, why)) if !has_sections && !goes_on(line, &why) => {
            Err(SyntaxError::Line { line, why })
        }
        Err(_) => Err(SyntaxError::Toml { line: toml_line, what: error.message().to_owned() }),
    }
}

fn flatten(name: &str, value: Value) -> Vec<(String, String)> {
    let plain = |value: &Value| value.as_str().map_or_else(|| value.to_string(), str::to_owned);
    let text = match value {
        Value::Table(table) => {
            let dot = if name.is_empty() { "" } else { "." };
            let inner = |(key, value)| flatten(&format!("{name}{dot}{key}"), value);
            return table.into_iter().flat_map(inner).collect();
        }
        Value::Array(items) => items.iter().map(plain).collect::<Vec<_>>().join(","),
        Value::String(_)
        | Value::Integer(_)
        | Value::Float(_)
        | Value::Boolean(_)
        | Value::Datetime(_) => plain(&value),
    };
    vec![(name.to_owned(), text)]
}

/// * Errors: the number of the first wrong line, and its mistake.
fn parse_lines(text: &str) -> Result<Vec<(String, String)>, (usize, LineError)> {
    let (mut settings, mut set_at) = (Vec::new(), BTreeMap::new());
    // A lone carriage return ends a line, too, or a comment would hide the settings behind it.
    for (number, line) in (1..).zip(text.lines().flat_map(|line| line.split('\r'))) {
        for (name, value) in parse_line(line.trim()).map_err(|why| (number, why))? {
            if let Some(first) = set_at.insert(name.clone(), number) {
                return Err((number, LineError::Twice(first)));
            }
            settings.push((name, value));
        }
    }
    Ok(settings)
}

fn parse_line(line: &str) -> Result<Vec<(String, String)>, LineError> {
    if line.is_empty() || line.starts_with('#') {
        return Ok(Vec::new());
    }
    if matches!(line.split_whitespace().next(), Some("-sname" | "-name")) {
        return Err(LineError::ErlangFlag);
    }
    let pair = erlang_tuple(line).or_else(|| line.split_once('='));
    let (name, rest) = pair.ok_or(LineError::NoSetting)?;
    let (name, rest) = (name.trim(), rest.trim());
    let is_word = |word: &str| {
        !word.is_empty() && word.chars().all(|c| c.is_ascii_alphanumeric() || "_-".contains(c))
    };
    if !name.split('.').all(is_word) {
        return Err(LineError::NoSetting);
    }
    if rest.starts_with(['"', '\'', '[', '{'])
        && let Ok(mut table) = format!("value = {rest}").parse::<toml::Table>()
        && let Some(value) = table.remove("value")
    {
        return Ok(flatten(name, value));
    }
    let value = without_comment(rest);
    // EMQX writes `{{ platform_etc_dir }}` into this path.
    if name != "node.ssl_dist_optfile" {
        check_unquoted(value)?;
    }
    Ok(vec![(name.to_owned(), value.to_owned())])
}

/// Splits a line of Erlang's `sys.config`, like `{db_master, lorawan@host},`.
fn erlang_tuple(line: &str) -> Option<(&str, &str)> {
    line.trim_end_matches([',', '.']).strip_prefix('{')?.strip_suffix('}')?.split_once(',')
}

fn without_comment(rest: &str) -> &str {
    let mut marks = rest.match_indices('#').map(|(at, _)| &rest[..at]);
    let before = marks.find(|before| before.is_empty() || before.ends_with(char::is_whitespace));
    before.unwrap_or(rest).trim_end()
}

fn check_unquoted(value: &str) -> Result<(), LineError> {
    if value.is_empty() {
        return Err(LineError::NoValue);
    }
    let count = |bracket| value.matches(bracket).count();
    if value.starts_with(['"', '\'', '{']) || count('[') != count(']') {
        return Err(LineError::Unclosed);
    }
    let is_amount = value.starts_with(|c: char| c.is_ascii_digit())
        && value.chars().all(|c| c.is_ascii_alphanumeric() || c == ' ');
    let has_space = |item: &str| item.trim_matches(['[', ']']).trim().contains(char::is_whitespace);
    let flaws = [
        (value.contains(['"', '\'', '`', '“', '”', '„', '‘', '’', '«', '»']), "a quotation mark"),
        (value.contains('#'), "a #"),
        (value.contains(|c: char| c.is_control() && c != '\t'), "a control character"),
        (!is_amount && value.split(',').any(has_space), "a space"),
        (value.starts_with('='), "= at its start"),
        (value.ends_with([',', ';', '\\']), "a comma, semicolon or backslash at its end"),
    ];
    flaws
        .iter()
        .find(|(found, _)| *found)
        .map_or(Ok(()), |(_, what)| Err(LineError::NeedsQuotes(what)))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn value_of(line: &str) -> String {
        // The first line keeps the text from being TOML.
        let mut settings = parse(&format!("first = a@b\n{line}\n")).unwrap();
        assert_eq!(settings.len(), 2, "{line}");
        settings.remove(1).1
    }

    #[test]
    fn a_line_needs_no_quotes_and_may_have_them() {
        for (line, value) in [
            ("  node.name\t=  n1@10.0.0.1  ", "n1@10.0.0.1"),
            ("a=5m ## why", "5m"),
            ("a = 1h 30m", "1h 30m"),
            ("net_id = 000013", "000013"),
            ("net_id = 6e0001", "6e0001"),
            ("a = info,host=debug", "info,host=debug"),
            ("a = aWm4+/Qz==", "aWm4+/Qz=="),
            ("a = [::]:8080", "[::]:8080"),
            ("a = [ n@a, n@b ] # seeds", "[ n@a, n@b ]"),
            ("a = ['n@a', \"n@b\"]", "n@a,n@b"),
            ("a = \"x # y\" # z", "x # y"),
            ("a = ''", ""),
            ("{db_master, lorawan@first},", "lorawan@first"),
            ("{db_master, 'lorawan@first.example'}", "lorawan@first.example"),
            ("node.ssl_dist_optfile = {{ etc }}/ssl.conf", "{{ etc }}/ssl.conf"),
        ] {
            assert_eq!(value_of(line), value, "{line}");
        }
    }

    #[test]
    fn every_kind_of_line_end_gives_the_same_settings() {
        let wanted = [("a".to_owned(), "x".to_owned()), ("b".to_owned(), "y".to_owned())];
        for end in ["\n", "\r\n", "\r"] {
            assert_eq!(
                parse(&["## one", "a = x", "", "# two", "b = y"].join(end)).unwrap(),
                wanted
            );
        }
    }

    #[test]
    fn broken_toml_is_refused_by_its_line_and_never_quoted() {
        for (text, line) in [
            ("a = 'x'\nb = \"Qz81", 2),
            ("a = 'x'\nb = Qz81\"", 2),
            ("b = \"Qz81\" c = 1", 1),
            ("b = Qz81 c = 1", 1),
            ("b = “Qz81”", 1),
            ("b = Qz81#more", 1),
            ("b = Qz81 ; comment", 1),
            ("b = Qz81 // comment", 1),
            ("b = Qz81;", 1),
            ("b = Qz81,\n  c", 1),
            ("b == Qz81", 1),
            ("b: Qz81", 1),
            ("b =\nQz81", 1),
            ("b = # Qz81", 1),
            ("a = n@h\nb =\nc = Qz81@h:1, n@h", 2),
            ("b = ['Qz81'", 1),
            ("b = ['Qz81' 'c']", 1),
            ("b = { c = Qz81 }", 1),
            ("b = \"Qz81\\d\"", 1),
            ("b = \"\"\"\nc = Qz81", 2),
            ("b = 'Qz81'\n\nb = 'x'", 3),
            ("b = [\n'x',\n]\nc = Qz81", 4),
            ("a = 'x'\n[cluster]\ncookie = Qz81", 3),
            ("a = 'x'\n[cluster\ncookie = 'Qz81'", 2),
            ("a = 'x'\ncluster]\ncookie = 'Qz81'", 2),
            ("{\n\"ClusterSecret\": [\"Qz81\"]}", 2),
        ] {
            let error = parse(text).unwrap_err().to_string();
            assert!(error.starts_with(&format!("line {line}")), "{text:?}: {error}");
            assert!(!error.contains("Qz81"), "{error}");
        }
        assert_eq!(parse(&"#".repeat(FILE_BYTES_MAX + 1)), Err(SyntaxError::TooLong));
    }
}
