//! Checks that no test is left out in silence. A test that cannot run fails, and a test that
//! `make test` does not run says why.

use std::collections::BTreeSet;

use super::check;

/// The beginnings of the reasons of `#[ignore]`. The first is run by `make test-full`. The second
/// is run by `make soak` or by hand, and needs a line in `.config/nextest.toml`. The third is run
/// by `make known-faults`.
const REASONS: [&str; 3] = ["second tier: ", "measurement: ", "known fault: "];

#[test]
fn an_ignored_test_names_its_tier_and_its_reason() {
    check("*.rs", |_, text| {
        let is_known = |rest: &str| {
            rest.strip_prefix(" = \"").is_some_and(|why| REASONS.iter().any(|r| why.starts_with(r)))
        };
        let mut ignored = text.lines().filter_map(|line| line.trim().strip_prefix("#[ignore"));
        match ignored.find(|rest| !is_known(rest)) {
            Some(rest) => Err(format!("#[ignore{rest} must begin with one of {REASONS:?}")),
            None => Ok(()),
        }
    });
}

/// Nextest chooses tests by their names, and cannot see the reason of an `#[ignore]`.
#[test]
fn the_test_of_a_known_fault_has_a_name_of_its_own_that_says_so() {
    let mut names = BTreeSet::new();
    check("*.rs", |_, text| {
        let mut is_marked = false;
        for line in text.lines().map(str::trim) {
            is_marked |= line.starts_with("#[ignore = \"known fault: ");
            let Some(rest) = line.trim_start_matches("async ").strip_prefix("fn ") else {
                continue;
            };
            let name = rest.split('(').next().unwrap_or_default();
            match (std::mem::take(&mut is_marked), name.starts_with("known_fault_")) {
                (true, false) => return Err(format!("{name} must begin with known_fault_")),
                (false, true) => return Err(format!("{name} is not ignored as a known fault")),
                (true, true) if !names.insert(name.to_owned()) => {
                    return Err(format!("another test is called {name}"));
                }
                (true, true) | (false, false) => {}
            }
        }
        Ok(())
    });
}

#[test]
fn no_test_says_that_it_was_skipped_and_passes() {
    check("*.rs", |file, text| {
        let is_test = file.contains("test") && file != "tests/tidy/skips.rs";
        let says_so = |line: &str| line.contains("\"SKIPPED") || line.contains("println!(\"skip");
        match text.lines().position(says_so).filter(|_| is_test) {
            Some(line) => Err(format!("line {}: fail with the reason instead", line + 1)),
            None => Ok(()),
        }
    });
}
