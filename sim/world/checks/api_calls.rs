//! Checks that the API gives consistent responses to the simulated API clients (invariant S9).
//!
//! The API calls on each object, such as a device or a queue, must be linearizable. [`CallLog`]
//! checks linearizability. [`ClientOracle`] checks that a client never reads a value that no client
//! has written, and never reads an older value after a newer one. A client must also be able to
//! read its own writes. If more than half of the nodes lose data from their disks, even a correct
//! server can lose acknowledged writes. Only the calls before that are checked then.

use crate::linearizability::{CallEvent, CallLog, ClientFact, ClientOracle, Verdict};

/// Checks the responses that the simulated API clients receive.
#[derive(Debug)]
pub(crate) struct ApiCalls {
    log: CallLog,
    oracle: ClientOracle,
    void: bool,
}

impl Default for ApiCalls {
    fn default() -> Self {
        // The devices in these API tests never send an uplink, so they never open a receive window.
        // Queued downlinks are therefore never sent, and stay in the queue.
        Self { log: CallLog::new(false), oracle: ClientOracle::new(false), void: false }
    }
}

impl ApiCalls {
    /// Records that an API call has started or returned. If a response contradicts the API calls
    /// recorded so far, this method returns a message for each contradiction.
    pub(crate) fn observe(&mut self, event: CallEvent) -> Vec<String> {
        if self.void {
            return Vec::new();
        }
        self.log.observe(&event);
        self.oracle.observe(&ClientFact::Call(event))
    }

    /// Ends the log of calls. Call this when the nodes' disks have lost data.
    pub(crate) fn forget(&mut self) {
        self.void = true;
    }

    pub(crate) const fn is_void(&self) -> bool {
        self.void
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
