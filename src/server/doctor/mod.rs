//! The checks of `tern doctor`: what goes wrong in practice on the machine of a node, and between
//! it and the other nodes.
//!
//! The checks change nothing, and work with or without a running node. They contact only the
//! addresses that the settings or the running node name.

mod files;
mod machine;
mod node;
mod peers;
mod visit;

use serde::Serialize;

use self::node::Node;
use crate::config::Config;

/// The result of one check, from good to bad.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Verdict {
    Ok,
    /// The check was not possible.
    Skipped,
    /// The node works, but may suffer.
    Warning,
    /// The node does not start, or does not work rightly with the others.
    Failure,
}

/// One line of the report.
#[derive(Clone, Debug, Serialize)]
pub(crate) struct Finding {
    /// The kind of check, as docs/doctor.md lists them.
    pub(crate) check: &'static str,
    pub(crate) verdict: Verdict,
    /// What the check has seen.
    pub(crate) text: String,
    /// What to do; `None` if all is well.
    pub(crate) advice: Option<String>,
}

impl Verdict {
    /// Returns a failure if the problem stops the node now, and a warning otherwise.
    const fn failure_if(stops: bool) -> Self {
        if stops { Self::Failure } else { Self::Warning }
    }

    /// Makes a finding with this verdict.
    pub(crate) fn of(
        self,
        check: &'static str,
        text: String,
        advice: impl Into<String>,
    ) -> Finding {
        Finding { check, verdict: self, text, advice: Some(advice.into()) }
    }
}

const fn ok(check: &'static str, text: String) -> Finding {
    Finding { check, verdict: Verdict::Ok, text, advice: None }
}

/// Runs all checks.
///
/// * `no_region`: the error of `tern serve` if the settings name no region. `config` then contains
///   any region.
/// * Errors: the process cannot create a runtime.
pub(crate) fn examine(config: &Config, no_region: Option<String>) -> std::io::Result<Vec<Finding>> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    let (node, state) = Node::find(&runtime, &config.serve.data);
    if node.is_none() && state.verdict == Verdict::Failure {
        // The other checks would take the ports of an unseen node for those of a stranger.
        return Ok(vec![state]);
    }
    let node = node.as_ref();
    let differs = node.is_some_and(|node| node.has_other_settings(config));
    let mut findings = vec![settings(node.is_some(), differs, no_region), state];
    let remark =
        |text: &&str| Verdict::Warning.of("settings", (*text).into(), "check these settings");
    findings.extend(config.remarks.iter().map(remark));
    findings.extend(node.map(Node::discovery).unwrap_or_default());
    if node.is_none() && config.serve.cluster.discovery.provider.is_some() {
        let text = "not checked, and neither are the nodes that it would find".to_owned();
        findings.push(Verdict::Skipped.of("discovery", text, "start the node, and run this again"));
    }
    findings.extend(config.secrets_file.as_deref().and_then(files::open_settings));
    findings.extend(files::rights(config, node.is_some()));
    findings.extend(files::disk(config));
    findings.extend(config.tls.iter().flat_map(|tls| files::certificates(tls.files())));
    findings.push(machine::open_files(config, node));
    findings.push(machine::udp_buffer());
    let (ports, peer_port) = match differs {
        true => (vec![Verdict::Skipped.of("port", "not checked".to_owned(), SAME_SETTINGS)], None),
        false => machine::ports(config, node),
    };
    findings.extend(ports);
    findings.extend(runtime.block_on(peers::examine(config, node, peer_port)));
    // A name server that does not answer blocks a thread for a long time.
    runtime.shutdown_background();
    Ok(findings)
}

const SAME_SETTINGS: &str = "give this command the options and variables of `tern serve`";

fn settings(runs: bool, differs: bool, no_region: Option<String>) -> Finding {
    match no_region {
        _ if differs => Verdict::Warning.of(
            "settings",
            "the running node has other ports or another cluster.name than these settings".into(),
            format!("{SAME_SETTINGS}; changed settings need a restart of the node"),
        ),
        // A running node has got its region in another way, such as `--region`.
        Some(error) if !runs => Verdict::Failure.of("settings", "no region is set".into(), error),
        Some(_) | None => ok("settings", "all values can be used".to_owned()),
    }
}
