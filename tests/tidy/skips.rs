//! Checks that no test is left out in silence. A test that cannot run fails, and a test that
//! `make test` does not run says why.

use super::check;

/// The beginnings of the reasons of `#[ignore]`. The first is run by `make test-full`. The second
/// is run by `make soak` or by hand, and needs a line in `.config/nextest.toml`.
const REASONS: [&str; 2] = ["second tier: ", "measurement: "];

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
