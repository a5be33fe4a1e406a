//! Determines whether this node can shut down without losing an uplink or a pending downlink, and
//! buffers its uplinks if it cannot wait for that.

use clock::{Duration, Instant, Now};

use super::Mac;
use super::flow::{AnyFlow, Stage};
use crate::{AcceptUplink, RECEPTIONS_MAX};

/// How long a node that is shutting down waits for a peer's downlink, so that it can pass the
/// downlink to a gateway. The peer normally needs `config.dedup + config.downlink_wait` to respond
/// to an uplink, and this timeout is added to that delay. This node might be the only one that can
/// reach the gateway chosen for the downlink.
const PEER_DOWNLINK_WAIT: Duration = Duration::from_millis(300);

impl Mac {
    /// Buffers on disk every uplink that is not committed yet. The node proposes these uplinks
    /// after its next start.
    pub fn buffer_uncommitted(&mut self, now: Now) {
        let uncommitted = |flow: &AnyFlow| {
            let body = flow.body.data().filter(|body| flow.stage.is_undecided() && !body.repeat)?;
            let receptions = flow.copies.iter().map(|copy| copy.reception.clone());
            let receptions = receptions.take(RECEPTIONS_MAX).collect();
            Some(AcceptUplink { receptions, ..body.accept.clone() })
        };
        for accept in self.flows.iter().filter_map(uncommitted).collect::<Vec<_>>() {
            self.keep_late(now, &accept);
        }
    }

    /// Returns true if the node has unfinished work. Unfinished work means an uncommitted uplink,
    /// an unsent response or an uncommitted TX_ACK report.
    #[must_use]
    pub fn is_busy(&self, now: Instant) -> bool {
        let responds_after = self.config.dedup + self.config.downlink_wait + PEER_DOWNLINK_WAIT;
        let is_open = |flow: &AnyFlow| {
            let has_answered = matches!(flow.stage, Stage::Standby { .. })
                && now >= flow.opened_at + responds_after;
            !has_answered && !matches!(flow.stage, Stage::Done { .. })
        };
        let proposes = self.buffer.quorum_since.is_some() && !self.buffer.is_empty();
        proposes || !self.records.is_empty() || self.flows.iter().any(is_open)
    }
}
