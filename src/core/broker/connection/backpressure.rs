//! Stops reading from clients that cause proposals faster than the cluster commits them.
//!
//! Retained messages at QoS 0 and SUBSCRIBE packets have no flow control in MQTT. Without this
//! pause, a burst of them would wait in front of the proposals for frames until both time out.

use crate::{Broker, StreamId};

/// From this many uncommitted proposals on, a client that adds another is not read any further.
pub(crate) const PROPOSALS_MAX: usize = 512;

impl Broker {
    /// A cluster that commits nothing is not congested: its clients are refused or sent away
    /// instead.
    fn is_congested(&self) -> bool {
        self.quorum && !self.proposals.is_retrying() && self.proposals.len() >= PROPOSALS_MAX
    }

    /// Pauses `stream` if its last bytes have raised the uncommitted proposals from `before` to too
    /// many.
    pub(crate) fn throttle(&mut self, stream: StreamId, before: usize) {
        if self.proposals.len() > before && self.is_congested() && self.throttled.insert(stream) {
            self.flush(stream);
        }
    }

    /// Reads from the paused clients again, if the log has caught up.
    pub(crate) fn end_throttling(&mut self) {
        if !self.throttled.is_empty() && !self.is_congested() {
            core::mem::take(&mut self.throttled).into_iter().for_each(|stream| self.flush(stream));
        }
    }
}
