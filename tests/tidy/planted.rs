//! Checks that each planted bug has its place in the code, and that no release contains one.

use std::collections::BTreeMap;
use std::fs;
use std::process::Command;

use super::{check, root};

/// The maximum number of places in the code where one deliberate bug can be planted with
/// `planted_bugs::planted`. A planted bug normally appears in exactly one place in the code. The
/// test permits a single exception to this rule.
const PLACES_MAX: usize = 2;

/// Returns the enum variant and the name of each planted bug, read from the table in
/// `src/base/planted_bugs`.
pub(super) fn bugs() -> BTreeMap<String, String> {
    let table = fs::read_to_string(root().join("src/base/planted_bugs/lib.rs")).expect("the table");
    let row = |line: &str| {
        let (variant, rest) = line.trim().split_once(": \"")?;
        Some((variant.to_owned(), rest.strip_suffix("\";")?.to_owned()))
    };
    let bugs: BTreeMap<_, _> = table.lines().filter_map(row).collect();
    assert!(bugs.len() > 20, "the table is read: {bugs:?}");
    bugs
}

/// Returns whether Cargo would enable the `plant` feature when building with the given
/// `arguments`. That feature compiles in deliberate bugs for testing the simulator.
fn builds_bugs(arguments: &[&str]) -> bool {
    let output = Command::new(env!("CARGO"))
        .args(["tree", "--locked", "-e", "features,no-dev"])
        .args(arguments)
        .current_dir(root())
        .output()
        .expect("cargo tree runs");
    let tree = String::from_utf8_lossy(&output.stdout);
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    tree.contains("planted_bugs feature \"plant\"")
}

#[test]
fn no_release_is_built_with_a_planted_bug() {
    assert!(!builds_bugs(&[]), "all default members together, whose features cargo unites");
    assert!(!builds_bugs(&["-p", "tern"]), "the program alone");
    assert!(builds_bugs(&["-p", "sim"]), "the check itself must be able to see them");
}

#[test]
fn each_planted_bug_has_its_place_in_plain_code() {
    let bugs = bugs();
    let mut places: BTreeMap<&str, usize> = BTreeMap::new();
    check("*.rs", |file, text| {
        if ["src/base/planted_bugs/", "sim/planted/", "tests/"]
            .iter()
            .any(|dir| file.starts_with(dir))
        {
            return Ok(());
        }
        let code = text.split("#[cfg(test)]\nmod tests {").next().unwrap_or_default();
        let is_test = file.contains("test");
        for (number, line) in text.lines().enumerate() {
            let Some((before, rest)) = line.split_once("planted_bugs::planted(Bug::") else {
                continue;
            };
            let variant = rest.split(')').next().unwrap_or_default();
            let in_code = !is_test && number < code.lines().count();
            match bugs.get_key_value(variant) {
                Some((variant, _)) if in_code && !before.contains("//") => {
                    *places.entry(variant).or_default() += 1;
                }
                Some(_) => return Err(format!("line {}: not in plain code", number + 1)),
                None => return Err(format!("line {}: {variant} is not in the table", number + 1)),
            }
        }
        Ok(())
    });
    for variant in bugs.keys() {
        let found = places.get(variant.as_str()).copied().unwrap_or(0);
        assert!((1..=PLACES_MAX).contains(&found), "{variant} is planted in {found} places");
    }
    let twice = places.values().filter(|count| **count > 1).count();
    assert!(twice <= 1, "{twice} bugs have more than one place: {places:?}");
}
