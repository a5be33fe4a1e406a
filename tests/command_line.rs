//! Runs commands as they are typed, if no argument has a space in it.

use serde_json::Value;
use tests::Tern;

fn words(line: &str) -> Vec<&str> {
    line.split_whitespace().collect()
}

#[track_caller]
pub(crate) fn ok(tern: &Tern, line: &str) -> String {
    tern.ok(&words(line))
}

pub(crate) fn json(tern: &Tern, line: &str) -> Value {
    tern.json(&words(line))
}

/// Returns the error text of a command that must fail.
#[track_caller]
pub(crate) fn refused(tern: &Tern, line: &str) -> String {
    let output = tern.run(&words(line));
    assert!(!output.status.success(), "`{line}` has succeeded");
    String::from_utf8_lossy(&output.stderr).into_owned()
}
