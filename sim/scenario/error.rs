//! The errors in a scenario file. Each error message gives the location in the file, and explains
//! what is wrong.

use crate::TEXT_LEN_MAX;

/// Maximum length of a quotation from the scenario file in an error message, in characters.
const QUOTE_MAX: usize = 60;

/// An error that prevents a scenario from being simulated. `cargo sim` exits with code 4 on such an
/// error.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ScenarioError {
    /// The scenario file cannot be read.
    #[error("{file}: {why}")]
    Read {
        /// Name of the scenario file.
        file: String,
        /// The operating system's error message.
        why: String,
    },
    /// The scenario file is longer than [`TEXT_LEN_MAX`].
    #[error("{file}: {len} bytes; a scenario has at most {TEXT_LEN_MAX}")]
    TooLarge {
        /// Name of the scenario file.
        file: String,
        /// Size of the scenario file in bytes.
        len: usize,
    },
    /// The scenario file contains an unknown key.
    #[error("{file}:{line}: there is no key `{key}` here; {hint}")]
    UnknownKey {
        /// Name of the scenario file.
        file: String,
        /// Line number of the error, counted from 1.
        line: usize,
        /// The unknown key in the scenario file.
        key: String,
        /// A hint that lists the valid keys. If the unknown key looks like a misspelling, the hint
        /// also suggests a correction.
        hint: String,
    },
    /// The scenario file cannot be parsed. It contains a TOML syntax error, a value of the wrong
    /// type or an invalid value.
    #[error("{file}:{line}: {why}")]
    Form {
        /// Name of the scenario file.
        file: String,
        /// Line number of the error, counted from 1.
        line: usize,
        /// Description of the error.
        why: String,
    },
    /// The scenario file was parsed successfully, but one of its values failed validation.
    #[error("{file}: {why}")]
    Value {
        /// Name of the scenario file.
        file: String,
        /// Description of the error, including the name of the TOML key.
        why: String,
    },
}

impl ScenarioError {
    pub(crate) fn from_toml(file: &str, text: &str, error: &toml::de::Error) -> Self {
        let line = error.span().map_or(1, |span| line_of(text, span.start));
        let (file, message) = (file.to_owned(), error.message());
        match unknown_key(message) {
            Some((key, known)) => {
                let hint = hint(&key, &known);
                Self::UnknownKey { file, line, key: quote(&key), hint }
            }
            None => {
                let first = message.lines().next().unwrap_or_default();
                Self::Form { file, line, why: one_line(first, 4 * QUOTE_MAX) }
            }
        }
    }
}

/// Returns the 1-based number of the line that contains the byte offset `at`.
pub(crate) fn line_of(text: &str, at: usize) -> usize {
    text.bytes().take(at).filter(|&byte| byte == b'\n').count() + 1
}

/// Sanitizes an excerpt of the scenario file so that an error message can quote it. The function
/// shortens the text and replaces control characters.
pub(crate) fn quote(text: &str) -> String {
    one_line(text, QUOTE_MAX)
}

/// Returns the first `chars` characters of a string, with control characters replaced. A key or
/// name in a TOML file can contain line breaks, and characters that move the cursor of a terminal.
pub(crate) fn one_line(text: &str, chars: usize) -> String {
    let plain = |c: char| if c.is_control() { char::REPLACEMENT_CHARACTER } else { c };
    text.chars().take(chars).map(plain).collect()
}

/// Extracts the unknown key and the known keys from a serde error message of the form "unknown
/// field `x`, expected one of `a`, `b`". The error message quotes the user's misspelled key, and
/// that key might contain the word "expected". The function therefore splits the message at the
/// last occurrence of that word.
fn unknown_key(message: &str) -> Option<(String, Vec<String>)> {
    let rest = message
        .strip_prefix("unknown field `")
        .or_else(|| message.strip_prefix("unknown variant `"))?;
    let (key, known) = rest.rsplit_once("`, expected ")?;
    Some((key.to_owned(), known.split('`').skip(1).step_by(2).map(str::to_owned).collect()))
}

/// Builds the part of an error message that lists the valid names. If one of the valid names is
/// similar to `key`, the text also suggests that name as a correction.
pub(crate) fn hint(key: &str, known: &[String]) -> String {
    // Truncate the user's input, because computing the edit distance of a very long string would be
    // slow.
    let key: String = key.chars().take(QUOTE_MAX).collect();
    let all = known.join(", ");
    let distance = |candidate: &String| strsim::damerau_levenshtein(&key, candidate);
    match known.iter().min_by_key(|candidate| distance(candidate)) {
        Some(nearest) if distance(nearest) <= key.len().div_ceil(3) => {
            format!("did you mean `{nearest}`? (known: {all})")
        }
        Some(_) | None => format!("known: {all}"),
    }
}
