//! Checks the ways to install and deploy Tern: the Debian package, the container image, the
//! manifests for Kubernetes, and the recipes for keepalived and nginx. Only `engines` runs Docker
//! and Kubernetes. The other tests read the files in `deploy/`, and start processes as these files
//! describe them. `deploy/installed.sh` and `make dist-test` check release builds.

mod api_server;
mod balancers;
mod compose;
mod engines;
mod ewallet_env;
mod forwarder;
mod image;
mod k8s_dns;
mod k8s_endpoints;
mod kubernetes;
mod manifests;
mod monitoring;
mod package;
mod pod;
mod rollout;
mod unit_file;

use std::process::Command;

use tests::root;

/// Path of the `tern` executable that is built for the tests. The tests deploy this executable
/// instead of a release build.
const BINARY: &str = env!("CARGO_BIN_EXE_tern");

/// Reads a file by its path from the root of the repository.
fn text_of(name: &str) -> String {
    std::fs::read_to_string(root().join(name)).unwrap_or_else(|error| panic!("{name}: {error}"))
}

/// Runs a command that must succeed, and returns its standard output.
fn output_of(command: &mut Command) -> String {
    let output = command.output().unwrap_or_else(|error| panic!("{command:?}: {error}"));
    let (out, err) = (&output.stdout, String::from_utf8_lossy(&output.stderr));
    let out = String::from_utf8_lossy(out).into_owned();
    assert!(output.status.success(), "{command:?}: {}\n{out}\n{err}", output.status);
    out
}

/// Three pods without any data start at the same time, and must form exactly one cluster.
/// `TERN_ROUNDS` sets how many times the test is repeated.
#[test]
#[ignore = "second tier: needs root and dnsmasq, to run pods"]
fn k8s_first_starts() {
    let rounds = std::env::var("TERN_ROUNDS").map_or(5, |rounds| rounds.parse().unwrap());
    let round = || {
        kubernetes::run(manifests::Manifests::shipped("api.yaml"), |kubernetes| {
            kubernetes.until_one_cluster();
        });
    };
    // A round of the test spends most of its time waiting, so run two rounds in parallel.
    std::thread::scope(|scope| {
        scope.spawn(|| (0..rounds / 2).for_each(|_| round()));
        (rounds / 2..rounds).for_each(|_| round());
    });
}
