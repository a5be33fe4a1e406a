//! Keeps the text of users and clients from controlling a terminal or reordering what it shows.
//!
//! Text is escaped where it leaves the process: in `cli::print::Printer` for standard output, and
//! here for standard error and the log. The escapes are those of JSON (`\u001b`), so JSON output
//! keeps its meaning. Source of the direction characters: Unicode Standard Annex #9, §2.

use std::borrow::Cow;
use std::fmt::{self, Write};

use tracing_subscriber::field::RecordFields;
use tracing_subscriber::fmt::FormatFields;
use tracing_subscriber::fmt::format::{DefaultFields, Writer};

/// Takes the place of `std::eprint` in a crate that says `#[macro_use] extern crate user_text`, so
/// that no message can skip the escaping.
#[macro_export]
macro_rules! eprint {
    ($($text:tt)*) => {
        std::eprint!("{}", $crate::terminal::escape_lines(&format!($($text)*)))
    };
}

/// Takes the place of `std::eprintln`, like [`eprint!`].
#[macro_export]
macro_rules! eprintln {
    () => {
        std::eprintln!()
    };
    ($($text:tt)*) => {
        std::eprintln!("{}", $crate::terminal::escape_lines(&format!($($text)*)))
    };
}

/// Returns whether a terminal acts on a character instead of showing it.
const fn is_active(letter: char) -> bool {
    matches!(
        letter,
        '\0'..='\u{1F}'
            | '\u{7F}'..='\u{9F}'
            | '\u{061C}'
            | '\u{200E}'
            | '\u{200F}'
            | '\u{2028}'..='\u{202E}'
            | '\u{2066}'..='\u{2069}'
    )
}

/// Escapes a value that must stay within its line.
pub fn escape(text: &str) -> Cow<'_, str> {
    escape_if(text, is_active)
}

/// Escapes a whole message, which keeps its line feeds and tabs.
pub fn escape_lines(text: &str) -> Cow<'_, str> {
    escape_if(text, |letter| is_active(letter) && !matches!(letter, '\n' | '\t'))
}

fn escape_if(text: &str, wanted: fn(char) -> bool) -> Cow<'_, str> {
    if !text.contains(wanted) {
        return Cow::Borrowed(text);
    }
    let mut escaped = String::with_capacity(text.len());
    for letter in text.chars() {
        if wanted(letter) {
            escaped += &format!("\\u{:04x}", u32::from(letter));
        } else {
            escaped.push(letter);
        }
    }
    Cow::Owned(escaped)
}

/// Formats the message and the fields of a log entry as one escaped line.
pub struct LogFields;

impl<'writer> FormatFields<'writer> for LogFields {
    fn format_fields<R: RecordFields>(
        &self,
        mut writer: Writer<'writer>,
        fields: R,
    ) -> fmt::Result {
        let mut plain = String::new();
        DefaultFields::new().format_fields(Writer::new(&mut plain), fields)?;
        Write::write_str(&mut writer, &escape(&plain))
    }
}

#[cfg(test)]
mod tests {
    use std::io::{Read, pipe};
    use std::sync::Arc;

    use serde_json::{Value, json};

    use super::*;

    const TEXT: &str = "a\u{1b}[2J\r\n\u{7f}\u{9b}\u{202e}\u{2066}Büro 東京 שלום";
    const ESCAPED: &str = r"a\u001b[2J\u000d\u000a\u007f\u009b\u202e\u2066Büro 東京 שלום";

    #[test]
    fn escaped_text_shows_every_character_and_json_keeps_its_meaning() {
        assert_eq!(escape(TEXT), ESCAPED);
        assert_eq!(escape_lines(TEXT), ESCAPED.replace(r"\u000a", "\n"));
        let value = json!({TEXT: format!("\\{TEXT}\\\u{202e}")});
        let line = escape_lines(&value.to_string()).into_owned();
        assert!(!line.contains(is_active), "{line:?}");
        assert_eq!(serde_json::from_str::<Value>(&line).unwrap(), value);
    }

    #[test]
    fn a_log_entry_is_one_escaped_line() {
        let (mut reader, writer) = pipe().unwrap();
        let log = tracing_subscriber::fmt().fmt_fields(LogFields).with_ansi(false);
        let log = log.with_writer(Arc::new(writer)).finish();
        tracing::subscriber::with_default(log, || tracing::warn!(client = %TEXT, "from {TEXT}"));
        let mut bytes = [0; 1_000];
        let length = reader.read(&mut bytes).unwrap();
        let line = str::from_utf8(&bytes[..length]).unwrap().strip_suffix('\n').unwrap();
        assert!(
            line.ends_with(&format!("client={ESCAPED}")) && !line.contains(is_active),
            "{line}"
        );
    }
}
