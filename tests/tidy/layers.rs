//! Checks which crates and which modules may depend on each other.

use std::collections::{BTreeMap, BTreeSet};
use std::process::Command;

use super::{check, root};

/// The crates that must not depend on an async runtime or on sockets. The list covers every crate
/// up to and including `host` in the crate hierarchy (see docs/architecture.md).
const RUNTIME_FREE: [&str; 22] = [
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
    "reports",
    "node",
    "backend",
    "api",
    "host",
];
/// The crates that must not depend on a source of randomness. The list contains the `node` crate
/// and all the lower-level server crates (see docs/architecture.md).
const RANDOM_FREE: [&str; 21] = [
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
    "reports",
    "node",
    "backend",
    "api",
];

/// Returns the module of `src/service/host` to which a path such as `env::net::Stream` belongs. The files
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

/// Returns a map from each module in `src/service/host` to the other modules that it imports. Imports in
/// test code are ignored.
fn imports_within_the_host() -> BTreeMap<String, BTreeSet<String>> {
    let mut imports: BTreeMap<String, BTreeSet<String>> = BTreeMap::new();
    check("src/service/host/*.rs", |file, text| {
        let module = host_module(&file.trim_start_matches("src/service/host/").replace('/', "::"));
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

/// Returns the names of the packages on which the `crates` depend, directly or transitively.
fn dependencies(crates: &[&str]) -> BTreeSet<String> {
    let output = Command::new(env!("CARGO"))
        .args(["tree", "--locked", "-e", "normal"])
        .args(crates.iter().flat_map(|name| ["-p", name]))
        .args(["--prefix", "none", "--format", "{p}"])
        .current_dir(root())
        .output()
        .expect("cargo tree runs");
    let tree = String::from_utf8_lossy(&output.stdout);
    let names = tree.lines().filter_map(|line| line.split(' ').next());
    let names: BTreeSet<_> = names.map(str::to_owned).collect();
    let has_all = crates.iter().all(|name| names.contains(*name));
    assert!(has_all, "cargo tree: {}", String::from_utf8_lossy(&output.stderr));
    names
}

#[test]
fn the_floors_below_the_server_reach_no_runtime() {
    let reached = dependencies(&RUNTIME_FREE);
    for package in ["tokio", "mio", "socket2", "madsim"] {
        // The crate `host` uses openraft, but without openraft's tokio runtime.
        assert!(!reached.contains(package), "see `cargo tree -e normal -i {package}`");
    }
}

#[test]
fn neither_the_node_nor_its_host_reaches_the_api() {
    let reached = dependencies(&["node", "host"]);
    assert!(reached.contains("backend"), "the check must be able to see a dependency");
    assert!(!reached.contains("api"), "see `cargo tree -e normal -i api`");
}

#[test]
fn the_api_does_not_reach_the_host() {
    assert!(!dependencies(&["api"]).contains("host"), "see `cargo tree -e normal -i host`");
}

#[test]
fn only_the_runtime_and_its_connectors_import_the_host() {
    check("src/*/Cargo.toml", |file, text| {
        let normal = text.split("[dev-dependencies]").next().unwrap_or_default();
        // `connectors` implements two traits of `host`, and uses nothing generic.
        match (
            normal.contains("\nhost."),
            ["src/io/runtime/Cargo.toml", "src/io/connectors/Cargo.toml"].contains(&file),
        ) {
            (true, false) => Err("imports `host`, whose generic code it would compile".into()),
            (false, true) => Err("the check itself must be able to see an import".into()),
            _ => Ok(()),
        }
    });
}

#[test]
fn the_floors_below_the_host_reach_no_randomness() {
    let reached = dependencies(&RANDOM_FREE);
    assert!(!reached.contains("getrandom"), "see `cargo tree -e normal -i getrandom`");
    assert!(
        dependencies(&["tern"]).contains("getrandom"),
        "the check must be able to see a dependency"
    );
}
