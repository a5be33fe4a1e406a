//! Caches the state machine's replies, so that a retried request receives the same reply as the
//! first attempt.
//!
//! Each device has its own cache for replies that concern its radio frames (uplinks, join-requests
//! and downlinks). Replies that do not concern a radio frame are cached in a single list of limited
//! length. Of a refusal, only the code is kept. The proposer has its words from the first attempt,
//! unless it has skipped that entry by a snapshot.

use std::sync::Arc;

use mac::RequestId;

use crate::limits::REPLIES_MAX;
use crate::{Feature, Reply, State};

impl State {
    /// Returns the cached reply to `request`, unless it has been evicted. This method does not find
    /// replies to uplink, join or downlink commands, because those replies are stored in the
    /// device's own cache.
    pub fn recorded_reply(&self, request: RequestId) -> Option<&Reply> {
        let number = self.index.replies.get(&request)?;
        self.replies.get(number).map(|(_, reply)| reply.as_ref())
    }

    pub(crate) fn record_reply(&mut self, request: RequestId, reply: &Reply) {
        let mut reply = reply.clone();
        if let Reply::Refused(refusal) = &mut reply
            && self.supports(Feature::Codes)
        {
            *refusal = refusal.without_words();
        }
        self.core.last_reply += 1;
        let number = self.core.last_reply;
        self.replies.insert(number, (request, Arc::new(reply)));
        self.index.replies.insert(request, number);
        while self.replies.len() > REPLIES_MAX {
            let Some((number, (request, _))) = self.replies.get_min().cloned() else { return };
            self.replies.remove(&number);
            self.index.replies.remove(&request);
        }
    }
}
