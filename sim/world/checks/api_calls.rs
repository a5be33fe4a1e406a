//! Checks that the API gives consistent responses to the simulated API clients (invariant S9).
//!
//! The API calls on each object, such as a device or a queue, must be linearizable. [`CallLog`]
//! checks linearizability. [`ClientOracle`] checks that a client never reads a value that no client
//! has written, and never reads an older value after a newer one. A client must also be able to
//! read its own writes.

use crate::linearizability::{CallEvent, CallLog, ClientFact, ClientOracle, Verdict};

/// Checks the responses that the simulated API clients receive.
#[derive(Debug)]
pub(crate) struct ApiCalls {
    log: CallLog,
    oracle: ClientOracle,
}

impl Default for ApiCalls {
    fn default() -> Self {
        // The devices in these API tests never send an uplink, so they never open a receive window.
        // Queued downlinks are therefore never sent, and stay in the queue.
        Self { log: CallLog::new(false), oracle: ClientOracle::new(false) }
    }
}

impl ApiCalls {
    /// Records that an API call has started or returned. If a response contradicts the API calls
    /// recorded so far, this method returns a message for each contradiction.
    pub(crate) fn observe(&mut self, event: CallEvent) -> Vec<String> {
        self.log.observe(&event);
        self.oracle.observe(&ClientFact::Call(event))
    }

    /// Checks the recorded API calls on each device, gateway, application and queue for
    /// linearizability. Returns two lists of error messages. The first list has one message for
    /// each object whose API calls are not linearizable. The second list reports the objects for
    /// which the check was inconclusive. A linearizability check is inconclusive if the checker
    /// hits its search limit before reaching a result.
    pub(crate) fn judge(&self) -> (Vec<String>, Vec<String>) {
        let (mut wrong, mut undecided) = (Vec::new(), Vec::new());
        for (key, verdict) in self.log.judge() {
            let text = format!("{key}: {verdict}");
            match verdict {
                Verdict::Linearizable { .. } => {}
                Verdict::Undecided { .. } => undecided.push(text),
                Verdict::Broken(_) => wrong.push(text),
            }
        }
        (wrong, undecided)
    }
}
