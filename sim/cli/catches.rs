//! Reads and writes sim/planted/catches.txt, which says where and by whom each planted bug is
//! caught. It is read at run time, so that a change to it compiles nothing.

use std::fs;
use std::path::PathBuf;

use planted_bugs::Bug;

use super::load;

const FILE: &str = "sim/planted/catches.txt";
const HEAD: &str = "# A planted bug, the scenario and a seed that expose it, and the checkers that \
                    must each catch it.";

/// One line of the file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Catch {
    pub(super) bug: Bug,
    /// The name of a file in scenarios/, without its extension.
    pub(super) scenario: String,
    /// The seed that is tried first.
    pub(super) seed: u64,
    pub(super) checkers: Vec<String>,
}

impl Catch {
    /// Errors: those of [`read`].
    pub(super) fn of(bug: Bug) -> Result<Self, String> {
        find(&read()?, bug)
    }

    pub(super) fn path(&self) -> PathBuf {
        format!("scenarios/{}.toml", self.scenario).into()
    }

    fn parse(line: &str) -> Option<Self> {
        let mut words = line.split_whitespace();
        let catch = Self {
            bug: load::bug(words.next()?)?,
            scenario: words.next()?.to_owned(),
            seed: words.next()?.parse().ok()?,
            checkers: words.map(str::to_owned).collect(),
        };
        (!catch.checkers.is_empty()).then_some(catch)
    }

    fn line(&self) -> String {
        format!("{} {} {} {}", self.bug.name(), self.scenario, self.seed, self.checkers.join(" "))
    }
}

/// Returns the lines in the order of [`Bug::ALL`].
///
/// Errors: the file cannot be read, has a line that is not understood, or lacks a bug.
pub(super) fn read() -> Result<Vec<Catch>, String> {
    parse(&fs::read_to_string(FILE).map_err(|error| format!("{FILE}: {error}"))?)
}

fn parse(text: &str) -> Result<Vec<Catch>, String> {
    let lines = text.lines().filter(|line| !line.starts_with('#'));
    let parsed = |line| Catch::parse(line).ok_or_else(|| format!("{FILE}: cannot use `{line}`"));
    let catches = lines.map(parsed).collect::<Result<Vec<_>, _>>()?;
    Bug::ALL.iter().map(|bug| find(&catches, *bug)).collect()
}

fn find(catches: &[Catch], bug: Bug) -> Result<Catch, String> {
    let found = catches.iter().find(|catch| catch.bug == bug);
    found.cloned().ok_or_else(|| format!("{FILE} has no line for {}", bug.name()))
}

/// Errors: the file cannot be written.
pub(super) fn write(catches: &[Catch]) -> Result<(), String> {
    let mut lines: Vec<String> = catches.iter().map(Catch::line).collect();
    lines.sort();
    let text = format!("{HEAD}\n{}\n", lines.join("\n"));
    fs::write(FILE, text).map_err(|error| format!("{FILE}: {error}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    const TEXT: &str = include_str!("../planted/catches.txt");

    #[test]
    fn a_line_is_written_as_it_was_read() {
        assert_eq!(TEXT.lines().next(), Some(HEAD));
        for catch in parse(TEXT).unwrap() {
            assert!(TEXT.lines().any(|line| line == catch.line()), "{catch:?}");
        }
    }

    #[test]
    fn a_bug_without_a_line_or_without_a_checker_is_named() {
        let without = TEXT.replace("\ndedup-off ", "\n# ");
        assert!(parse(&without).unwrap_err().ends_with("has no line for dedup-off"));
        assert!(parse("dedup-off first_light 0").unwrap_err().contains("cannot use `dedup-off"));
    }
}
