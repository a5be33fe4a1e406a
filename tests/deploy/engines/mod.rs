//! Runs the manual's commands for Docker and Kubernetes against the real programs. The scripts in
//! this folder do the work, and can also be run alone.

use std::process::Command;

use super::{BINARY, output_of, root};

fn run(script: &str) {
    let binary = std::env::var("TERN_RELEASE").unwrap_or_else(|_| BINARY.to_owned());
    output_of(Command::new(root().join("tests/deploy/engines").join(script)).arg(binary));
}

#[test]
#[ignore = "second tier: needs root, Docker and Compose"]
fn the_manuals_commands_for_docker_run_one_node_and_three() {
    run("docker.sh");
}

#[test]
#[ignore = "second tier: needs root, containerd and Kubernetes"]
fn the_manuals_commands_for_kubernetes_deploy_and_replace_pods() {
    run("kubernetes.sh");
}
