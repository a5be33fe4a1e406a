//! Checks that `cargo test -p X` builds each library as `make test` does.

use std::collections::BTreeSet;
use std::process::Command;

use super::root;

/// The packages that `make test` builds.
const TESTED: [&str; 3] = ["--workspace", "--exclude", "benches"];

/// Returns each package that `cargo test` would build with these arguments, with its features.
fn packages(arguments: &[&str]) -> BTreeSet<String> {
    let output = Command::new(env!("CARGO"))
        .args(["tree", "--locked", "--prefix", "none", "--format", "{p} [{f}]"])
        .args(arguments)
        .current_dir(root())
        .output()
        .expect("cargo tree runs");
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    let tree = String::from_utf8_lossy(&output.stdout);
    let lines = tree.lines().filter(|line| !line.is_empty());
    lines.map(|line| line.trim_end_matches(" (*)").to_owned()).collect()
}

#[test]
fn every_crate_is_tested_with_the_features_of_the_whole_workspace() {
    let is_own = |package: &String| package.contains(&format!("({}/", root().display()));
    let (own, libraries): (BTreeSet<_>, BTreeSet<_>) =
        packages(&TESTED).into_iter().partition(is_own);
    assert!(own.len() > 10 && libraries.len() > 100, "the tree is read");
    // A crate of macros has no tests of its own.
    for package in own.iter().filter(|package| !package.contains("(proc-macro)")) {
        let name = package.split(' ').next().expect("a name");
        let mut other = packages(&["-p", name]);
        other.retain(|package| !is_own(package) && !libraries.contains(package));
        assert!(
            other.is_empty(),
            "{name} needs the dev-dependency workspace-hack, or tests/workspace-hack/Cargo.toml \
             lacks a library or a feature. Compiled twice: {other:#?}"
        );
    }
}
