//! Checks which crates and which modules may depend on each other.

use std::collections::{BTreeMap, BTreeSet};
use std::process::Command;

use super::{check, root, tracked};

/// The folders of `src`, from the lowest layer to the highest (see docs/internals/architecture.md).
const LAYERS: [&str; 7] = ["base", "protocol", "core", "service", "io", "tools", "server"];

/// Returns the names of the packages in the folders of these layers.
fn crates_in(layers: &[&str]) -> Vec<String> {
    let mut names = Vec::new();
    for layer in layers {
        check(&format!("src/{layer}/*Cargo.toml"), |_, manifest| {
            let name = manifest.lines().find_map(|line| line.strip_prefix("name = "));
            names.push(name.ok_or("names no package")?.trim_matches('"').to_owned());
            Ok(())
        });
    }
    names
}

/// Returns the crates that the simulator runs: the layers below `io`, and the emulated devices.
fn simulated_crates() -> Vec<String> {
    let below_io: Vec<_> = LAYERS.into_iter().take_while(|layer| *layer != "io").collect();
    let mut names = crates_in(&below_io);
    names.push("emulator".to_owned());
    names
}

/// Returns the module of `host` to which a path such as `env::net::Stream` belongs. The files that
/// implement `Peers`, `Consensus` or `Database` together count as one module with their folder.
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

/// Returns a map from each module in `host` to the other modules that it imports. Imports in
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
fn dependencies(crates: &[impl AsRef<str>]) -> BTreeSet<String> {
    let output = Command::new(env!("CARGO"))
        .args(["tree", "--locked", "-e", "normal"])
        .args(crates.iter().flat_map(|name| ["-p", name.as_ref()]))
        .args(["--prefix", "none", "--format", "{p}"])
        .current_dir(root())
        .output()
        .expect("cargo tree runs");
    let tree = String::from_utf8_lossy(&output.stdout);
    let names = tree.lines().filter_map(|line| line.split(' ').next());
    let names: BTreeSet<_> = names.map(str::to_owned).collect();
    let has_all = crates.iter().all(|name| names.contains(name.as_ref()));
    assert!(has_all, "cargo tree: {}", String::from_utf8_lossy(&output.stderr));
    names
}

#[test]
fn every_crate_lies_in_a_layer() {
    let manifests = tracked("src/*Cargo.toml");
    assert_eq!(crates_in(&LAYERS).len(), manifests.len(), "not all in {LAYERS:?}: {manifests:#?}");
}

#[test]
fn a_crate_imports_only_its_own_layer_and_lower_ones() {
    for (height, layer) in LAYERS.iter().enumerate() {
        let reached = dependencies(&crates_in(&[layer]));
        for higher in crates_in(&LAYERS[height + 1..]) {
            assert!(
                !reached.contains(&higher),
                "src/{layer} imports a higher layer: see `cargo tree -e normal -i {higher}`"
            );
        }
    }
}

#[test]
fn the_layers_below_io_reach_no_runtime() {
    let reached = dependencies(&simulated_crates());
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
fn a_change_in_a_handler_does_not_recompile_the_runtime() {
    let reached = dependencies(&["runtime"]);
    assert!(reached.contains("settings"), "the check must be able to see a dependency");
    assert!(!reached.contains("api"), "see `cargo tree -e normal -i api`");
}

#[test]
fn the_settings_do_not_reach_the_host() {
    assert!(!dependencies(&["settings"]).contains("host"), "see `cargo tree -e normal -i host`");
}

#[test]
fn the_api_does_not_reach_the_host() {
    assert!(!dependencies(&["api"]).contains("host"), "see `cargo tree -e normal -i host`");
}

#[test]
fn only_the_runtime_the_connectors_and_the_doctor_import_the_host() {
    check("src/*/Cargo.toml", |file, text| {
        let normal = text.split("[dev-dependencies]").next().unwrap_or_default();
        // `connectors` implements two traits of `host`, and `doctor` makes its handshake.
        match (
            normal.contains("\nhost."),
            [
                "src/io/runtime/Cargo.toml",
                "src/io/connectors/Cargo.toml",
                "src/tools/doctor/Cargo.toml",
            ]
            .contains(&file),
        ) {
            (true, false) => Err("imports `host`: call the node through `api`".into()),
            (false, true) => Err("the check itself must be able to see an import".into()),
            _ => Ok(()),
        }
    });
}

#[test]
fn below_io_only_the_host_reaches_randomness() {
    let mut crates = simulated_crates();
    crates.retain(|name| name != "host");
    let reached = dependencies(&crates);
    assert!(!reached.contains("getrandom"), "see `cargo tree -e normal -i getrandom`");
    assert!(
        dependencies(&["tern"]).contains("getrandom"),
        "the check must be able to see a dependency"
    );
}
