//! Says why a node has no cluster yet: which nodes it waits for, and what to do about each.

use std::convert::Infallible;
use std::time::Duration;

use cluster::bootstrap::BootstrapMode;
use host::health::readiness;
use host::membership::discovery::DiscoveryHandle;
use reports::{DiscoveryAttempt, NodeState};

/// The pause before the first log line. Nodes that start together meet sooner. Each further pause
/// is twice as long.
const LOG_AFTER: Duration = Duration::from_secs(3);
/// Maximum number of addresses in one message; discovery can return 64.
const NAMED_MAX: usize = 9;

/// Returns why the node waits, or `None` if it has not tried any address yet.
pub(crate) fn why_waiting(mode: &BootstrapMode, board: &DiscoveryHandle) -> Option<String> {
    let attempts = board.info().attempts;
    let general = board.why_waiting().or_else(|| {
        let usual = match mode {
            BootstrapMode::Seeds(_) => {
                "it waits for a majority of cluster.static.seeds, or for a cluster"
            }
            BootstrapMode::Alone | BootstrapMode::Join(_) | BootstrapMode::Discover { .. } => {
                "it waits until the cluster that it shall join admits it"
            }
        };
        (!attempts.is_empty()).then(|| usual.to_owned())
    })?;
    let named: String = attempts.iter().filter_map(advice).take(NAMED_MAX).collect();
    Some(format!("this node has no cluster yet: {general}{named}"))
}

/// Returns why a node that has not tried any address is not ready.
pub(crate) fn why_starting(mode: &BootstrapMode) -> &'static str {
    match mode {
        BootstrapMode::Alone => "this node is starting: it opens its data folder",
        BootstrapMode::Seeds(_) | BootstrapMode::Join(_) | BootstrapMode::Discover { .. } => {
            readiness::reason(NodeState::Forming)
        }
    }
}

/// Returns a sentence about an address that keeps the node waiting.
fn advice(DiscoveryAttempt { address, live, result, .. }: &DiscoveryAttempt) -> Option<String> {
    let advice = match result.as_str() {
        "this node" => return None,
        "member of a cluster" => {
            "if this lasts, `tern cluster status` on that node shows whether it has a majority"
        }
        "has left its cluster" => "name another node",
        "no cluster yet" => "the log of that node says what it waits for",
        _ if *live => return None,
        why if why.contains("secret mismatch") => {
            "give both nodes the same cluster.name and cookie; `tern cluster cookie` shows its file"
        }
        why if why.contains("certificate") => "`tern doctor` checks the certificate of each node",
        why if why.contains("lookup") || why.contains("host") && !why.contains("route") => {
            "correct the name, or enter it into the DNS or into /etc/hosts"
        }
        _ => "start that node, check its listen.peers, and open this TCP port in the firewall",
    };
    Some(format!(". {address}: {result}: {advice}"))
}

/// Logs from time to time why the node waits.
pub(crate) async fn log_waiting(mode: &BootstrapMode, board: &DiscoveryHandle) -> Infallible {
    let mut pause = LOG_AFTER;
    loop {
        tokio::time::sleep(pause).await;
        if let Some(reason) = why_waiting(mode, board) {
            tracing::warn!(reason, "not ready yet");
        }
        pause = pause.saturating_mul(2);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_single_server_does_not_say_that_it_waits_for_other_nodes() {
        assert!(!why_starting(&BootstrapMode::Alone).contains("cluster.join"));
        assert!(why_starting(&BootstrapMode::Join(Vec::new())).contains("cluster.join"));
    }
}
