//! Determines whether this node can shut down without losing an uplink or a pending downlink.

use clock::{Duration, Instant};

use super::Mac;
use super::flow::{Flow, Stage};

/// How long a node that is shutting down waits for a peer's downlink, so that it can pass the
/// downlink to a gateway. The peer normally needs `config.dedup + config.downlink_wait` to respond
/// to an uplink, and this timeout is added to that delay. This node might be the only one that can
/// reach the gateway chosen for the downlink.
const OTHERS_ANSWER: Duration = Duration::from_millis(300);

impl Mac {
    /// Returns true if the node has unfinished work. Unfinished work means an uncommitted uplink,
    /// an unsent response or an uncommitted TX_ACK report.
    #[must_use]
    pub fn is_busy(&self, now: Instant) -> bool {
        let answers_after = self.config.dedup + self.config.downlink_wait + OTHERS_ANSWER;
        let is_open = |flow: &Flow| match flow.stage {
            Stage::Away { .. }
            | Stage::Collecting
            | Stage::Deciding { .. }
            | Stage::Keeping { .. }
            | Stage::Waiting
            | Stage::Planning { .. }
            | Stage::Sending => true,
            Stage::Watching { .. } => now < flow.opened_at + answers_after,
            Stage::Done => false,
        };
        let proposes = self.hold.deciding_since.is_some() && !self.hold.is_empty();
        proposes || !self.records.is_empty() || self.flows.iter().any(is_open)
    }
}
