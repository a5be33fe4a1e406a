//! Implements the checks of `tern doctor`. The checks detect common problems on a node's machine
//! and in the node's connections to its peers.
//!
//! The checks do not modify anything, and they work whether or not a node is running. The checks
//! contact only addresses that appear in the settings or are reported by the running node.

mod files;
mod history;
mod machine;
mod node;
mod peers;
mod probe;

use api::wire::{DoctorCheck as Finding, DoctorVerdict as Verdict};
use settings::Config;

use self::node::Node;

/// Returns `Failure` for a problem that keeps the node from working, and else `Warning`.
const fn failure_if(stops: bool) -> Verdict {
    if stops { Verdict::Failure } else { Verdict::Warning }
}

fn ok(check: &str, text: String) -> Finding {
    Finding { check: check.to_owned(), verdict: Verdict::Ok, text, advice: None }
}

/// Runs all checks.
///
/// * Errors: the tokio runtime cannot be created.
pub fn examine(config: &Config) -> std::io::Result<Vec<Finding>> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    let (node, state) = Node::find(&runtime, &config.serve.data);
    if node.is_none() && state.verdict == Verdict::Failure {
        // The user who runs `tern doctor` cannot open the data folder, so there is no way to tell
        // whether a node is running. Skip the remaining checks. The port check could mistake a
        // running node for another program that occupies the node's ports.
        return Ok(vec![state]);
    }
    let node = node.as_ref();
    let differs = node.is_some_and(|node| node.has_other_settings(config));
    let mut findings = vec![settings(differs), state];
    let remark =
        |text: &&str| Verdict::Warning.of("settings", (*text).into(), "check these settings");
    findings.extend(config.warnings.iter().map(remark));
    findings.extend(node.map(Node::alerts).unwrap_or_default());
    findings.extend(node.map(Node::dropped).unwrap_or_default());
    findings.extend(node.and_then(|node| history::examine(node.tables.as_ref()?)));
    findings.extend(node.map(Node::discovery).unwrap_or_default());
    if node.is_none() && config.serve.cluster.discovery.provider.is_some() {
        let text = "not checked, and neither are the nodes that it would find".to_owned();
        findings.push(Verdict::Skipped.of("discovery", text, "start the node, and run this again"));
    }
    findings.extend(config.secrets_file.as_deref().and_then(files::open_settings));
    findings.extend(files::rights(config, node.is_some()));
    findings.extend(files::disk(config));
    findings.extend(config.serve.tls.iter().flat_map(|tls| files::certificates(tls.files())));
    findings.extend(files::peer_certificate(config));
    findings.push(machine::open_files(config, node));
    findings.push(machine::udp_buffer());
    let (ports, peer_port) = match differs {
        true => (vec![Verdict::Skipped.of("port", "not checked".to_owned(), SAME_SETTINGS)], None),
        false => machine::ports(config, node),
    };
    findings.extend(ports);
    findings.extend(runtime.block_on(peers::examine(config, node, peer_port)));
    // Do not wait for the runtime's threads, because a lookup on an unresponsive name server can
    // block a thread for a long time.
    runtime.shutdown_background();
    Ok(findings)
}

const SAME_SETTINGS: &str = "give this command the options and variables of `tern serve`";

fn settings(differs: bool) -> Finding {
    match differs {
        true => Verdict::Warning.of(
            "settings",
            "the running node has other ports or another cluster.name than these settings".into(),
            format!("{SAME_SETTINGS}; changed settings need a restart of the node"),
        ),
        false => ok("settings", "all values can be used".to_owned()),
    }
}
