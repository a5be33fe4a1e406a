//! Holds back forwarded messages, so that they do not overtake those that go through the Raft log.

use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;

use clock::Instant;
use store::RequestId;

use crate::delivery::deliver::Source;
use crate::message::Message;

/// Maximum number of forwarded MQTT messages that this node buffers while it catches up on the Raft
/// log.
const DEFERRED_MAX: usize = 1_000;
/// Maximum number of request IDs in `retained_by`. That list identifies the most recent Raft
/// proposals that stored a retained message.
const RETAINED_BY_MAX: usize = 256;

/// An MQTT message that was forwarded by another node and has not been delivered yet.
#[derive(Debug)]
pub(crate) struct Deferred {
    /// The deadline for delivering the message.
    pub(crate) until: Instant,
    pub(crate) after: u64,
    pub(crate) behind: Option<RequestId>,
    pub(crate) source: Source,
    pub(crate) member: Option<(String, String)>,
    pub(crate) message: Arc<Message>,
}

/// The forwarded messages that are not delivered yet, oldest first.
#[derive(Debug, Default)]
pub(crate) struct DeferredMessages {
    queue: VecDeque<Deferred>,
    /// The IDs of the most recent proposals that stored a retained message, newest first.
    retained_by: VecDeque<RequestId>,
}

impl DeferredMessages {
    pub(crate) fn poll_timeout(&self) -> Option<Instant> {
        self.queue.front().map(|deferred| deferred.until)
    }

    pub(crate) fn push(&mut self, mut deferred: Deferred) {
        deferred.behind.take_if(|request| self.retained_by.contains(request));
        self.queue.push_back(deferred);
    }

    /// Ends the wait for the proposal of a retained message.
    pub(crate) fn retained_committed(&mut self, request: RequestId) {
        self.retained_by.truncate(RETAINED_BY_MAX - 1);
        self.retained_by.push_front(request);
        for deferred in &mut self.queue {
            deferred.behind.take_if(|behind| *behind == request);
        }
    }

    /// Removes and returns the messages that need not wait any longer.
    pub(crate) fn take_ready(&mut self, now: Instant, applied: u64, quorum: bool) -> Vec<Deferred> {
        let mut ready = Vec::new();
        let mut blocked = BTreeSet::new();
        for left in (0..self.queue.len()).rev() {
            let Some(deferred) = self.queue.pop_front() else { break };
            let hurries = left >= DEFERRED_MAX || !quorum || deferred.until <= now;
            let waits = !hurries && (deferred.after > applied || deferred.behind.is_some());
            if waits || blocked.contains(&deferred.message.topic) {
                blocked.insert(deferred.message.topic.clone());
                self.queue.push_back(deferred);
                continue;
            }
            ready.push(deferred);
        }
        ready
    }
}
