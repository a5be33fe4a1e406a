//! Checks that the files in the repository follow the project's conventions. For example, source
//! files and scenarios must begin with a header comment, and source files must not be too long.
//! Each safety invariant must say where its requirement comes from. The links and names in the
//! manual must be valid. Further tests check the dependencies between modules and between crates.
//! Other tests check that release builds contain none of the deliberate bugs that are used to test
//! the simulator.

mod features;
mod links;

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

const LINES_MAX: usize = 600;
const COLUMNS_MAX: usize = 100;
/// The crates that must not depend on an async runtime or on sockets. The list covers every crate
/// up to and including `host` in the crate hierarchy (see docs/architecture.md).
const RUNTIME_FREE: [&str; 20] = [
    "clock",
    "sabotage",
    "lorawan",
    "mqtt",
    "gateway",
    "mac",
    "store",
    "emulator",
    "cluster",
    "eventual",
    "history",
    "lenient",
    "codec",
    "secrets",
    "authority",
    "integration",
    "broker",
    "api",
    "node",
    "host",
];
/// The crates that must not depend on a source of randomness. The list contains the `node` crate
/// and all the lower-level server crates (see docs/architecture.md).
const RANDOM_FREE: [&str; 19] = [
    "clock",
    "sabotage",
    "lorawan",
    "mqtt",
    "gateway",
    "mac",
    "store",
    "emulator",
    "cluster",
    "eventual",
    "history",
    "lenient",
    "codec",
    "secrets",
    "authority",
    "integration",
    "broker",
    "api",
    "node",
];
/// The maximum number of places in the code where one deliberate bug can be planted with
/// `sabotage::planted`. A planted bug normally appears in exactly one place in the code. The test
/// permits a single exception to this rule.
const PLACES_MAX: usize = 2;

fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).parent().expect("the tests stand in the root").to_owned()
}

fn tracked(pattern: &str) -> Vec<PathBuf> {
    let output = Command::new("git")
        // Without this option, Git refuses to read a checkout that another user owns, such as a
        // mounted checkout.
        .args(["-c", "safe.directory=*"])
        .args(["ls-files", "--cached", "--others", "--exclude-standard", pattern])
        .current_dir(root())
        .output()
        .expect("git lists the tree");
    let text = String::from_utf8(output.stdout).expect("paths are UTF-8");
    let files: Vec<_> = text.lines().map(|line| root().join(line)).filter(|p| p.exists()).collect();
    assert!(!files.is_empty(), "no file matches {pattern}: this check would prove nothing");
    files
}

fn check(pattern: &str, mut rule: impl FnMut(&str, &str) -> Result<(), String>) {
    let mut broken = Vec::new();
    for path in tracked(pattern) {
        let Ok(text) = fs::read_to_string(&path) else { continue };
        let name = path.strip_prefix(root()).expect("listed below the root").display().to_string();
        if let Err(why) = rule(&name, &text) {
            broken.push(format!("{name}: {why}"));
        }
    }
    assert!(broken.is_empty(), "\n{}\n", broken.join("\n"));
}

#[test]
fn every_source_file_opens_with_its_purpose() {
    check("*.rs", |_, text| {
        if text.starts_with("//!") { Ok(()) } else { Err("does not begin with //!".into()) }
    });
}

#[test]
fn source_files_stay_small() {
    check("*.rs", |_, text| {
        if let Some(line) = text.lines().position(|line| line.chars().count() > COLUMNS_MAX) {
            return Err(format!("line {} is longer than {COLUMNS_MAX} columns", line + 1));
        }
        match text.lines().count() {
            count if count > LINES_MAX => Err(format!("{count} lines, at most {LINES_MAX}")),
            _ => Ok(()),
        }
    });
}

#[test]
fn files_of_the_web_page_open_with_their_purpose_and_stay_small() {
    for pattern in ["web/*.ts", "web/*.tsx", "web/*.mjs"] {
        check(pattern, |_, text| match text.lines().count() {
            _ if !text.starts_with("// ") => Err("does not begin with a comment".into()),
            count if count > LINES_MAX => Err(format!("{count} lines, at most {LINES_MAX}")),
            _ => Ok(()),
        });
    }
}

#[test]
fn work_left_open_has_an_owner() {
    // This test searches for to-do markers. The marker strings are split in two here, because the
    // test would otherwise find them in its own source code.
    let words = [["TO", "DO"].concat(), ["FIX", "ME"].concat(), ["XX", "X"].concat()];
    check("*.rs", |_, text| {
        for (number, line) in text.lines().enumerate() {
            for word in &words {
                if line.contains(&format!("{word}:")) || line.contains(&format!("{word} ")) {
                    return Err(format!("line {}: {word} without (owner)", number + 1));
                }
            }
        }
        Ok(())
    });
}

#[test]
fn no_line_names_the_machine_it_was_written_on() {
    let places = [["/wo", "rk/"].concat(), ["/ro", "ot/"].concat()];
    for pattern in ["*.rs", "*.md", "*.toml", "*.sh", "web/*", "Makefile", ".ci/run"] {
        check(pattern, |_, text| match places.iter().find(|place| text.contains(*place)) {
            Some(place) => Err(format!("names {place}")),
            None => Ok(()),
        });
    }
}

#[test]
fn every_scenario_tells_its_story() {
    check("scenarios/*.toml", |_, text| {
        let header = text.lines().take_while(|line| line.starts_with('#'));
        let header = header.filter(|line| line.len() > 2).count();
        if header >= 2 { Ok(()) } else { Err("needs a story of two comment lines or more".into()) }
    });
}

#[test]
fn every_invariant_names_its_source() {
    check(":(glob)sim/invariants/s*.rs", |_, text| {
        let has = |word: &str| text.lines().any(|l| l.starts_with("//!") && l.contains(word));
        let tested = text.contains("#[test]") || text.contains("mod tests;");
        match (has("Source:"), tested) {
            (true, true) => Ok(()),
            (false, _) => Err("has no `Source:` in its header".into()),
            (_, false) => Err("has no test that it can fail".into()),
        }
    });
}

/// Reads a file, given its path relative to the repository root.
fn text_of(name: &str) -> String {
    fs::read_to_string(root().join(name)).unwrap_or_else(|error| panic!("{name}: {error}"))
}

#[test]
fn every_folder_has_its_line_in_the_architecture() {
    let page = text_of("docs/architecture.md");
    let mut folders = BTreeSet::new();
    for path in tracked("*") {
        let name = path.strip_prefix(root()).expect("listed below the root");
        let parts: Vec<_> = name.iter().filter_map(|part| part.to_str()).collect();
        let folder = match parts.as_slice() {
            ["src" | "sim", inner, _, ..] => format!("{inner}/"),
            [top, _, ..] if !top.starts_with('.') => format!("{top}/"),
            _ => continue,
        };
        folders.insert(folder);
    }
    let lacks_line =
        |folder: &&String| !page.lines().any(|line| line.trim_start().starts_with(folder.as_str()));
    let missing: Vec<_> = folders.iter().filter(lacks_line).collect();
    assert!(missing.is_empty(), "docs/architecture.md has no line for {missing:?}");
}

/// Returns a line with its leading comment markers removed.
fn uncommented(line: &str) -> &str {
    line.trim().trim_start_matches(['/', '!', '#', '*', '>']).trim()
}

/// Returns a word without the punctuation around it.
fn bare(word: &str) -> &str {
    word.trim_matches(|c: char| !c.is_alphanumeric())
}

/// Returns whether a word looks like an item label from a design document, such as `A8`, `G2` or
/// `A.3.3`.
fn is_label(word: &str) -> bool {
    let rest = bare(word).strip_prefix(|c: char| c.is_ascii_uppercase());
    rest.is_some_and(|rest| {
        rest.starts_with(|c: char| c.is_ascii_digit() || c == '.')
            && rest.chars().all(|c| c.is_ascii_digit() || c == '.')
    })
}

/// Detects a reference to a design document outside the repository. Returns `true` if the reference
/// begins at `words[place]`.
///
/// * `words`: the current line and the next line, split into words. The next line is included
///   because the name of a document might be wrapped onto it.
fn cites_a_paper(file: &str, words: &[&str], place: usize) -> bool {
    let word = |at: usize| words.get(at).copied().unwrap_or_default();
    let (this, next) = (word(place), word(place + 1));
    let is_own_page = this.contains("docs/dangers.md") || file.starts_with("docs/");
    match bare(this) {
        "DESIGN" | "DESIGN.md" | "requirements.md" => true,
        "danger" | "dangers" => is_label(next),
        "requirements" if words[..place].ends_with(&["in", "the"]) => next != "of",
        "requirements" => {
            is_label(next) || matches!(next, "part" | "section") && bare(word(place + 2)).len() == 1
        }
        // Detect references to an external design document named "facts", whose items are labelled
        // with letters. Such references look like `facts (g)` or `(facts c)`.
        "facts" => next.contains(')') && bare(next).len() == 1,
        _ => this.contains("lorawan-facts") || this.contains("dangers.md") && !is_own_page,
    }
}

/// Returns the 1-based numbers of all lines that refer to a design document outside the repository.
fn citations(file: &str, text: &str) -> Vec<usize> {
    let lines: Vec<Vec<&str>> =
        text.lines().map(|line| uncommented(line).split_whitespace().collect()).collect();
    let cites = |number: &usize| {
        let own = lines[*number].len();
        let next = lines.get(number + 1).map_or(&[][..], Vec::as_slice);
        let words = [&lines[*number][..], next].concat();
        (0..own).any(|place| cites_a_paper(file, &words, place))
    };
    (0..lines.len()).filter(cites).map(|number| number + 1).collect()
}

#[test]
fn no_file_cites_what_is_not_in_the_tree() {
    // The fuzz corpus is skipped, because its files are not text.
    check(":(exclude)fuzz/corpus", |file, text| {
        let cited = citations(file, text);
        // Skip `tests/tidy.rs`, because its test data deliberately refers to documents outside the
        // repository.
        if cited.is_empty() || file == "tests/tidy.rs" {
            return Ok(());
        }
        Err(format!("lines {cited:?} cite a paper that is not in the tree: give the reason itself"))
    });
}

#[test]
fn citations_are_told_from_ordinary_words() {
    for cited in [
        "//! Source: DESIGN 4.4, LoRaWAN 1.0.4 §4.3.1.5",
        "(DESIGN.md 8)",
        "/// reset keeps its numbers (dangers A7).",
        "// use may be forgotten (dangers\n    /// A9), and",
        "see danger B17.",
        "see dangers.md",
        "//! Source: requirements, part G, S10",
        "fields: requirements L6 and L15",
        "replaces (requirements A.3.3).",
        "Its name in the requirements: \"S1\".",
        "duplicates: facts (g).",
        "again and again (facts c), and",
        "lorawan-facts.md",
    ] {
        assert_eq!(citations("src/a.rs", cited), [1], "{cited}");
    }
    for ordinary in [
        "the design of a device, a danger to others",
        "[dangers](docs/dangers.md), and docs/dangers.md",
        "hardware requirements: 1 GiB, as in the requirements of RP002",
        "The requirements A device must meet",
        "the facts (all of them) and a few more",
    ] {
        assert!(citations("src/a.rs", ordinary).is_empty(), "{ordinary}");
    }
    assert!(citations("docs/cluster.md", "[dangers](dangers.md)").is_empty());
}

/// Returns the names of all test functions in the repository.
fn tests() -> BTreeSet<String> {
    let mut names = BTreeSet::new();
    check("*.rs", |_, text| {
        let mut is_test = false;
        for line in text.lines().map(str::trim) {
            is_test |= line.starts_with("#[test]") || line.starts_with("#[tokio::test");
            if let (true, Some((_, rest))) = (is_test, line.split_once("fn ")) {
                names.extend(rest.split('(').next().map(str::to_owned));
                is_test = false;
            }
        }
        Ok(())
    });
    names
}

#[test]
fn every_danger_is_shown_by_something_in_the_tree() {
    let (page, tests) = (text_of("docs/dangers.md"), tests());
    let bugs: BTreeSet<String> = bugs().into_values().collect();
    let mut wrong = Vec::new();
    for entry in page.split("\n### ").skip(1) {
        let title = entry.lines().next().unwrap_or_default();
        let shown = entry.split_once("\nShown by: ").map_or("", |(_, rest)| rest);
        let shown = shown.split("\n\n").next().unwrap_or_default().replace('\n', " ");
        if !shown.contains('`') {
            wrong.push(format!("{title}: no line `Shown by:`"));
        }
        for part in shown.split("; ") {
            let mut pieces = part.split('`');
            let kind = pieces.next().unwrap_or_default().trim().trim_end_matches('s');
            for name in pieces.step_by(2) {
                let is_there = match kind {
                    "scenario" => root().join(format!("scenarios/{name}.toml")).exists(),
                    "planted bug" => bugs.contains(name),
                    "test" => tests.contains(name),
                    _ => false,
                };
                if !is_there {
                    wrong.push(format!("{title}: there is no {kind} `{name}`"));
                }
            }
        }
    }
    assert!(wrong.is_empty(), "docs/dangers.md\n{}\n", wrong.join("\n"));
}

/// Returns the module of `src/host` to which a path such as `env::net::Stream` belongs. The files
/// that implement `Peers`, `Consensus` or `Database` together count as one module with their
/// folder.
fn host_module(path: &str) -> String {
    let mut names = path.split("::").map(|rest| {
        rest.split(|c: char| !c.is_alphanumeric() && c != '_').next().unwrap_or_default()
    });
    let (first, second) = (names.next().unwrap_or_default(), names.next().unwrap_or_default());
    let separate: &[&str] = match first {
        "peer" => &["address_gossip", "cookie_key", "log_limit", "message", "outages", "rpc"],
        "raft" => &["codec", "early_election", "proposer", "quorum", "types", "wire"],
        "storage" => &["backfill", "inspect", "log_state"],
        "lib" | "password" | "service" => &[],
        _ => &[second],
    };
    if separate.contains(&second) { format!("{first}::{second}") } else { first.to_owned() }
}

/// Returns a map from each module in `src/host` to the other modules that it imports. Imports in
/// test code are ignored.
fn imports_within_the_host() -> BTreeMap<String, BTreeSet<String>> {
    let mut imports: BTreeMap<String, BTreeSet<String>> = BTreeMap::new();
    check("src/host/*.rs", |file, text| {
        let module = host_module(&file.trim_start_matches("src/host/").replace('/', "::"));
        if module == "lib" || file.contains("/tests") {
            return Ok(());
        }
        let code = text.split("#[cfg(test)]\nmod tests {").next().unwrap_or_default();
        let code = code.lines().filter_map(|line| line.split("//").next());
        let imported = code.flat_map(|line| line.split("crate::").skip(1)).map(host_module);
        let others = imported.filter(|other| *other != module);
        imports.entry(module.clone()).or_default().extend(others);
        Ok(())
    });
    imports
}

#[test]
fn the_modules_of_the_host_form_no_ring() {
    let mut imports = imports_within_the_host();
    let sees_imports = imports["event_loop::scheduler"].contains("event_loop::driver");
    assert!(sees_imports, "the check itself must be able to see imports");
    // Look for import cycles by repeatedly removing the leaves (modules with no remaining imports)
    // from the import graph. If there are no import cycles, the loop eventually removes every
    // module. A module that cannot be removed is either part of an import cycle or depends on one.
    loop {
        let left: BTreeSet<String> = imports.keys().cloned().collect();
        imports.retain(|_, imported| !imported.is_disjoint(&left));
        if imports.len() == left.len() {
            break;
        }
    }
    assert!(imports.is_empty(), "modules in a ring, and modules that import them: {imports:#?}");
}

/// Returns the names of the packages on which the crate `of` depends, directly or transitively.
fn dependencies(of: &str) -> BTreeSet<String> {
    let output = Command::new(env!("CARGO"))
        .args(["tree", "--locked", "--offline", "-p", of, "-e", "normal"])
        .args(["--prefix", "none", "--format", "{p}"])
        .current_dir(root())
        .output()
        .expect("cargo tree runs");
    let tree = String::from_utf8_lossy(&output.stdout);
    let names = tree.lines().filter_map(|line| line.split(' ').next());
    let names: BTreeSet<_> = names.map(str::to_owned).collect();
    assert!(names.contains(of), "cargo tree -p {of}: {}", String::from_utf8_lossy(&output.stderr));
    names
}

#[test]
fn the_floors_below_the_server_reach_no_runtime() {
    for floor in RUNTIME_FREE {
        let reached = dependencies(floor);
        for package in ["tokio", "mio", "socket2", "madsim"] {
            // The crate `host` uses openraft, but without openraft's tokio runtime.
            assert!(!reached.contains(package), "{floor} reaches {package}");
        }
    }
}

#[test]
fn only_the_runtime_and_its_connectors_import_the_host() {
    check("src/*/Cargo.toml", |file, text| {
        let normal = text.split("[dev-dependencies]").next().unwrap_or_default();
        // `connectors` implements two traits of `host`, and uses nothing generic.
        match (
            normal.contains("\nhost."),
            ["src/runtime/Cargo.toml", "src/connectors/Cargo.toml"].contains(&file),
        ) {
            (true, false) => Err("imports `host`, whose generic code it would compile".into()),
            (false, true) => Err("the check itself must be able to see an import".into()),
            _ => Ok(()),
        }
    });
}

#[test]
fn the_floors_below_the_host_reach_no_randomness() {
    for floor in RANDOM_FREE {
        assert!(!dependencies(floor).contains("getrandom"), "{floor} reaches getrandom");
    }
    assert!(dependencies("tern").contains("tokio"), "the check must be able to see a dependency");
}

/// Returns the enum variant and the name of each planted bug, read from the table in
/// `src/sabotage`.
fn bugs() -> BTreeMap<String, String> {
    let table = fs::read_to_string(root().join("src/sabotage/lib.rs")).expect("the table");
    let row = |line: &str| {
        let (variant, rest) = line.trim().split_once(": \"")?;
        let (name, rest) = rest.split_once("\", [")?;
        rest.ends_with(';').then(|| (variant.to_owned(), name.to_owned()))
    };
    let bugs: BTreeMap<_, _> = table.lines().filter_map(row).collect();
    assert!(bugs.len() > 20, "the table is read: {bugs:?}");
    bugs
}

/// Returns whether Cargo would enable the `sabotage` feature when building with the given
/// `arguments`. That feature compiles in deliberate bugs for testing the simulator.
fn builds_bugs(arguments: &[&str]) -> bool {
    let output = Command::new(env!("CARGO"))
        .args(["tree", "--locked", "--offline", "-e", "features"])
        .args(arguments)
        .current_dir(root())
        .output()
        .expect("cargo tree runs");
    let tree = String::from_utf8_lossy(&output.stdout);
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    tree.contains("sabotage feature \"sabotage\"")
}

#[test]
fn no_release_is_built_with_a_planted_bug() {
    assert!(!builds_bugs(&[]), "all default members together, whose features cargo unites");
    let manifest = fs::read_to_string(root().join("Cargo.toml")).expect("the manifest");
    let (_, members) = manifest.split_once("default-members = [").expect("default members");
    let (members, _) = members.split_once(']').expect("the end of a list");
    for path in members.split('"').filter(|part| part.starts_with(char::is_alphabetic)) {
        let manifest = fs::read_to_string(root().join(path).join("Cargo.toml")).expect("a crate");
        let name = manifest.lines().find_map(|line| line.strip_prefix("name = "));
        let package = name.expect("a name").trim_matches('"');
        assert!(!builds_bugs(&["-p", package]), "{package}");
    }
    let simulated = ["-p", "sim", "--config", "build.rustflags=['--cfg=madsim']"];
    assert!(builds_bugs(&simulated), "the check itself must be able to see them");
}

#[test]
fn the_binary_knows_no_bug_by_name() {
    let holds = |text: &str| {
        let arguments = ["-qaF", text, env!("CARGO_BIN_EXE_tern-under-test")];
        Command::new("grep").args(arguments).env("LC_ALL", "C").status().expect("grep").success()
    };
    assert!(holds("fcnt-down:"), "the check itself must be able to find a text");
    // The binary contains either every bug name or none, because the names are stored in one table.
    // Checking three names is therefore enough.
    for name in bugs().values().filter(|name| name.len() > 12).take(3) {
        assert!(!holds(name), "{name}");
    }
}

#[test]
fn each_planted_bug_has_its_place_in_plain_code() {
    let bugs = bugs();
    let mut places: BTreeMap<&str, usize> = BTreeMap::new();
    check("*.rs", |file, text| {
        if ["src/sabotage/", "sim/planted/", "tests/"].iter().any(|dir| file.starts_with(dir)) {
            return Ok(());
        }
        let code = text.split("#[cfg(test)]\nmod tests {").next().unwrap_or_default();
        let is_test = file.contains("test");
        for (number, line) in text.lines().enumerate() {
            let Some((before, rest)) = line.split_once("sabotage::planted(Bug::") else { continue };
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
