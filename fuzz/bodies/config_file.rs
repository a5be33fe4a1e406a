//! Fuzzes the parsers of configuration files and of Erlang's flags. They must never panic, and an
//! error must name a line. A line without quotes must mean what it means with quotes.

use settings::file::{SyntaxError, parse};
use settings::{RawSettings, erlang_terms};

/// Runs the fuzz target on one input.
pub fn run(bytes: &[u8]) {
    let Ok(text) = user_text::text(bytes) else { return };
    prints_back::<mac::DevAddrPrefix>(&text);
    prints_back::<store::join_servers::JoinEuiPrefix>(&text);
    prints_back::<store::ForeignSource>(&text);
    let _ = RawSettings::defaults().add_erl_flags(&text);
    if let Err(error) = erlang_terms::parse(&text) {
        assert!((1..=text.matches('\n').count() + 1).contains(&error.line), "{error}");
    }
    match parse(&text) {
        Ok(settings) => settings.iter().for_each(|(_, value)| reads_back(value)),
        Err(SyntaxError::TooLong) => {}
        Err(
            SyntaxError::Toml { line, .. }
            | SyntaxError::Line { line, .. }
            | SyntaxError::Json { line },
        ) => assert!((1..=text.matches(['\n', '\r']).count() + 1).contains(&line), "line {line}"),
    }
}

/// The value of a setting of the cluster must be refused, or be printed as the same value.
fn prints_back<T: core::str::FromStr + core::fmt::Display + PartialEq>(text: &str) {
    if let Ok(value) = text.parse::<T>() {
        assert!(value.to_string().parse::<T>().is_ok_and(|again| again == value), "{value}");
    }
}

/// Writes a value without quotes. It must be refused, or come back unchanged.
fn reads_back(value: &str) {
    let is_syntax = value.starts_with(['"', '\'', '[', '{']) || value.contains(['#', '\n', '\r']);
    if is_syntax || value.trim() != value {
        return;
    }
    if let Ok(settings) = parse(&format!("first = not@toml\nsecond = {value}\n")) {
        assert_eq!(settings[1..], [("second".to_owned(), value.to_owned())]);
    }
}
