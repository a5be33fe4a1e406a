//! Checks every API response and event that a simulated client receives. The checker enforces three
//! consistency rules:
//!
//! * *No phantoms*: every value that a client sees must already have been written or sent by
//!   someone. A client never sees the value of a rejected write.
//! * *Monotonic reads*: after a client has seen one value of an object, the client never sees an
//!   older value. Within one connection to an event feed, a client receives the events in feed
//!   order.
//! * *Read your writes*: after the server acknowledges a write, the client that made it always
//!   reads that value or a newer one.
//!
//! Every write uses a unique value, so a value that is read identifies the write that produced it.
//! Write A is considered older than write B only if A provably took effect before B was requested.
//! Two things prove that a write has taken effect: the server acknowledges the write, or a client
//! reads the written value. If two writes might have overlapped in time, the checker accepts either
//! order. The checker never guesses the order of two writes, so it reports no false positives. The
//! module [`super::linear`] checks linearizability: whether *all* responses are consistent with a
//! single order of operations.
//!
//! Source: Terry et al., "Session guarantees for weakly consistent replicated data", 1994.

mod queues;
mod registers;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::time::Duration;

use queues::Queues;
use registers::Registers;

use super::{ApiRequest, ApiResponse, CallEvent, CallId};

/// An action or observation by a simulated client, such as sending an API request or receiving an
/// uplink. A client's actions and observations must be passed to the checker in chronological
/// order.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ClientFact {
    /// A simulated client sends an API request or receives the response.
    Call(CallEvent),
    /// A device has sent an uplink, or a client has published an MQTT message. The checker reports
    /// an error if a client receives an uplink or message that has not been sent yet.
    Sent {
        /// The device that sent the uplink, or the topic of the MQTT message.
        key: String,
        /// The payload of the uplink or MQTT message. A retransmitted uplink or message has the
        /// same payload as the original.
        value: String,
    },
    /// A client connects to an event feed, which is a stream of uplinks or MQTT messages from the
    /// server. If the client reconnects to the same event stream, the new connection replaces the
    /// old one.
    FeedOpened {
        /// Name of the simulated client.
        client: String,
        /// Name of the event feed.
        feed: String,
        /// If the client is resuming the event stream, it asks only for events after this position.
        after: Option<u64>,
    },
    /// A client receives an uplink or an MQTT message from one of the server's event streams
    /// (feeds).
    Shown {
        /// Name of the simulated client.
        client: String,
        /// Name of the event feed.
        feed: String,
        /// The position of the event in the stream, or `None` if the stream does not number its
        /// events. A stream that does not number its events is allowed to deliver the same event
        /// more than once.
        cursor: Option<u64>,
        /// The device that sent the uplink, or the topic of the MQTT message.
        key: String,
        /// The payload of the uplink or MQTT message.
        value: String,
    },
}

/// A write that a client requested through the API. The checker tracks the earliest and latest time
/// at which the write could have taken effect.
#[derive(Clone, Debug)]
struct Write {
    client: String,
    /// The earliest time at which the write could have taken effect.
    call: Duration,
    /// The latest time at which the write could have taken effect, or `None` if there is no
    /// evidence yet that it took effect.
    by: Option<Duration>,
    /// Whether the server rejected the write.
    refused: bool,
    /// The name of the first client that saw the written value.
    shown_to: Option<String>,
}

impl Write {
    fn of(call: &Call) -> Self {
        let (client, call) = (call.client.clone(), call.at);
        Self { client, call, by: None, refused: false, shown_to: None }
    }

    fn took_effect_by(&mut self, at: Duration) {
        self.by = Some(self.by.map_or(at, |by| by.min(at)));
    }

    /// Returns whether the write is known to have taken effect before the time `at`.
    fn is_before(&self, at: Duration) -> bool {
        self.by.is_some_and(|by| by < at)
    }

    /// Records that a client has read the value stored by this write. Returns an error message if
    /// the client has read a value that the server refused to write.
    fn shown(&mut self, client: &str) -> Option<&'static str> {
        self.shown_to.get_or_insert_with(|| client.to_owned());
        self.refused.then_some("which was refused")
    }

    /// Records that the server rejected this write. Returns the name of a client that has already
    /// seen the written value, if any.
    fn refuse(&mut self) -> Option<&str> {
        self.refused = true;
        self.shown_to.as_deref()
    }
}

/// An API call that is still waiting for its response.
#[derive(Clone, Debug)]
struct Call {
    id: CallId,
    client: String,
    key: String,
    at: Duration,
    /// The position of this request in the global sequence of all requests and responses. The
    /// checker uses this number to work out which responses reached the client before this request
    /// was sent.
    turn: u64,
    request: ApiRequest,
}

/// Says how a client learned the state of an object: by reading it, or by writing it. This
/// distinction determines which consistency rule a stale API response violates. A response that is
/// older than the client's previous read violates "monotonic reads". A response that is older than
/// the client's own write violates "read your writes". The error message reports which rule was
/// violated.
#[derive(Clone, Debug, PartialEq, Eq)]
enum Access {
    /// The client saw the object's state in an API response.
    Saw(String),
    /// The client made a change to the object, and the server acknowledged the change.
    Wrote(String),
}

impl fmt::Display for Access {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Saw(what) => write!(f, "after it saw {what}: monotonic reads"),
            Self::Wrote(what) => write!(f, "after it {what} itself: its own writes"),
        }
    }
}

/// Checks each API response and event as soon as a simulated client receives it.
#[derive(Clone, Debug)]
pub struct ClientOracle {
    calls: BTreeMap<CallId, Call>,
    registers: Registers,
    queues: Queues,
    sent: BTreeMap<String, BTreeSet<String>>,
    /// The position of the last event that each client received, keyed by client and event stream.
    cursors: BTreeMap<(String, String), u64>,
    turn: u64,
}

impl ClientOracle {
    /// Creates the checker at the start of a run.
    ///
    /// * `transmits`: true if the server will transmit queued downlinks in this run. If the server
    ///   transmits downlinks, items can disappear from a queue even though no client deleted them.
    pub fn new(transmits: bool) -> Self {
        Self {
            calls: BTreeMap::new(),
            registers: Registers::default(),
            queues: Queues::new(transmits),
            sent: BTreeMap::new(),
            cursors: BTreeMap::new(),
            turn: 0,
        }
    }

    /// Adds one event to the history, such as an API call that a client has just made. Returns one
    /// error message for each inconsistency with the history recorded so far.
    pub fn observe(&mut self, fact: &ClientFact) -> Vec<String> {
        self.turn += 1;
        match fact {
            ClientFact::Call(event) => self.call(event),
            ClientFact::Sent { key, value } => {
                self.sent.entry(key.clone()).or_default().insert(value.clone());
                Vec::new()
            }
            ClientFact::FeedOpened { client, feed, after } => {
                let place = (client.clone(), feed.clone());
                match after {
                    Some(after) => self.cursors.insert(place, *after),
                    None => self.cursors.remove(&place),
                };
                Vec::new()
            }
            ClientFact::Shown { client, feed, cursor, key, value } => {
                let mut wrong = Vec::new();
                let sent = self.sent.get(key).is_some_and(|values| values.contains(value));
                if !sent {
                    wrong.push(format!(
                        "phantom: {feed} shows {client} {value} of {key}, which was never sent"
                    ));
                }
                wrong.extend(cursor.and_then(|cursor| self.advance(client, feed, cursor)));
                wrong
            }
        }
    }

    fn advance(&mut self, client: &str, feed: &str, cursor: u64) -> Option<String> {
        let last = self.cursors.insert((client.to_owned(), feed.to_owned()), cursor)?;
        (cursor <= last).then(|| format!("{feed} shows {client} {cursor} after {last}"))
    }

    fn call(&mut self, event: &CallEvent) -> Vec<String> {
        match event {
            CallEvent::Called { call, client, key, at, request } => {
                let (client, key, request) = (client.clone(), key.clone(), request.clone());
                let call = Call { id: *call, client, key, at: *at, turn: self.turn, request };
                let wrong = match &call.request {
                    ApiRequest::Register(input) => self.registers.called(&call, input),
                    ApiRequest::Queue(input) => self.queues.called(&call, input),
                };
                self.calls.insert(call.id, call);
                wrong.into_iter().collect()
            }
            CallEvent::Returned { call, at, response } => {
                let Some(call) = self.calls.remove(call) else { return Vec::new() };
                let Some(response) = response else { return Vec::new() };
                match (&call.request, response) {
                    (ApiRequest::Register(input), ApiResponse::Register(output)) => {
                        self.registers.returned(&call, input, (*at, self.turn), output)
                    }
                    (ApiRequest::Queue(input), ApiResponse::Queue(output)) => {
                        self.queues.returned(&call, input, (*at, self.turn), output)
                    }
                    (ApiRequest::Register(_), ApiResponse::Queue(_))
                    | (ApiRequest::Queue(_), ApiResponse::Register(_)) => {
                        panic!("an answer to another question: {response:?}")
                    }
                }
            }
        }
    }
}
