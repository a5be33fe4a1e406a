//! Checks each answer and each event that a simulated client gets. The checker knows three rules:
//!
//! * *No phantoms*: a client sees only values that were written or sent before, and that the server
//!   has not refused.
//! * *Monotonic reads*: after a client has seen a newer value of an object, it never sees an older
//!   one. On each connection, a client gets the events in the order of their positions in the event
//!   feed.
//! * *Its own writes*: after the server has acknowledged a write, the writing client sees this
//!   write or a later one.
//!
//! Each write has a unique value, so each value shows from which write it comes. Write A counts as
//! older than write B only if A had certainly taken effect before the call of B. A write has
//! certainly taken effect when the server acknowledges it, or when a client reads its value. If two
//! writes may have overlapped in time, the checker accepts both orders. Each reported error is
//! therefore a real error. The module [`super::linear`] checks whether *all* answers fit one order.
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

use super::{Answer, CallId, HistoryEvent, Question};

/// An action or observation of a simulated client. The facts of a client must be reported in the
/// order in which they happened.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ClientFact {
    /// A simulated client calls the API, or gets its answer.
    Call(HistoryEvent),
    /// A device has sent an uplink, or a client has published an MQTT message. A client can receive
    /// the uplink or message only after this fact.
    Sent {
        /// The device that has sent the uplink, or the topic of the message.
        key: String,
        /// Content of the uplink or message. A repeated uplink or message has the same content.
        value: String,
    },
    /// A client connects to an event feed. This connection replaces the client's previous
    /// connection to the same feed.
    FeedOpened {
        /// Name of the simulated client.
        client: String,
        /// Name of the event feed.
        feed: String,
        /// The position after which the event feed must continue, if the client has requested one.
        after: Option<u64>,
    },
    /// A client gets an uplink or a message from an event feed.
    Shown {
        /// Name of the simulated client.
        client: String,
        /// Name of the event feed.
        feed: String,
        /// Position of the event in the event feed. `None` if the event feed has no positions, and
        /// can therefore repeat events.
        cursor: Option<u64>,
        /// The device that has sent the uplink, or the topic of the message.
        key: String,
        /// Content of the uplink or message.
        value: String,
    },
}

/// A write to an object, with the earliest and the latest time at which it may have taken effect.
#[derive(Clone, Debug)]
struct Write {
    client: String,
    /// Earliest time at which the write may have taken effect.
    call: Duration,
    /// Latest time at which the write may have taken effect. `None` if nothing shows that the write
    /// has taken effect.
    by: Option<Duration>,
    /// Whether the server has refused the write.
    refused: bool,
    /// Name of the first client that has seen the written value.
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

    /// Returns whether the write has certainly taken effect before the time `at`.
    fn is_before(&self, at: Duration) -> bool {
        self.by.is_some_and(|by| by < at)
    }

    /// Records that a client has seen the written value. Returns an error text if the server had
    /// refused the write.
    fn shown(&mut self, client: &str) -> Option<&'static str> {
        self.shown_to.get_or_insert_with(|| client.to_owned());
        self.refused.then_some("which was refused")
    }

    /// Records that the server has refused this write. Returns the name of a client that has
    /// already seen the written value, if any.
    fn refuse(&mut self) -> Option<&str> {
        self.refused = true;
        self.shown_to.as_deref()
    }
}

/// An API call without an answer so far.
#[derive(Clone, Debug)]
struct Call {
    id: CallId,
    client: String,
    key: String,
    at: Duration,
    /// Number of the call in the sequence of all calls and answers. A client that calls the API
    /// knows only the answers with lower numbers.
    turn: u64,
    question: Question,
}

/// How a client has learnt something about an object. If a later answer contradicts this knowledge,
/// the variant shows which rule is broken.
#[derive(Clone, Debug, PartialEq, Eq)]
enum How {
    /// The client has seen this in an answer.
    Saw(String),
    /// The client has made this change, and the server has acknowledged it.
    Wrote(String),
}

impl fmt::Display for How {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Saw(what) => write!(f, "after it saw {what}: monotonic reads"),
            Self::Wrote(what) => write!(f, "after it {what} itself: its own writes"),
        }
    }
}

/// Checks each answer and each event as soon as a simulated client gets it.
#[derive(Clone, Debug)]
pub struct ClientOracle {
    calls: BTreeMap<CallId, Call>,
    registers: Registers,
    queues: Queues,
    sent: BTreeMap<String, BTreeSet<String>>,
    /// For each client and event feed: the last position that the client has seen.
    cursors: BTreeMap<(String, String), u64>,
    turn: u64,
}

impl ClientOracle {
    /// Creates the checker at the start of a run.
    ///
    /// * `hands_out`: whether the server takes downlinks out of the queues to send them to devices.
    pub fn new(hands_out: bool) -> Self {
        Self {
            calls: BTreeMap::new(),
            registers: Registers::default(),
            queues: Queues::new(hands_out),
            sent: BTreeMap::new(),
            cursors: BTreeMap::new(),
            turn: 0,
        }
    }

    /// Records the next fact about a client. Returns an error text for each contradiction with
    /// earlier facts.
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
                        "phantom: {feed} shows {client} {value} of {key}, which no client sent"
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

    fn call(&mut self, event: &HistoryEvent) -> Vec<String> {
        match event {
            HistoryEvent::Called { call, client, key, at, question } => {
                let (client, key, question) = (client.clone(), key.clone(), question.clone());
                let call = Call { id: *call, client, key, at: *at, turn: self.turn, question };
                let wrong = match &call.question {
                    Question::Register(input) => self.registers.called(&call, input),
                    Question::Queue(input) => self.queues.called(&call, input),
                };
                self.calls.insert(call.id, call);
                wrong.into_iter().collect()
            }
            HistoryEvent::Returned { call, at, answer } => {
                let Some(call) = self.calls.remove(call) else { return Vec::new() };
                let Some(answer) = answer else { return Vec::new() };
                match (&call.question, answer) {
                    (Question::Register(input), Answer::Register(output)) => {
                        self.registers.returned(&call, input, (*at, self.turn), output)
                    }
                    (Question::Queue(input), Answer::Queue(output)) => {
                        self.queues.returned(&call, input, (*at, self.turn), output)
                    }
                    (Question::Register(_), Answer::Queue(_))
                    | (Question::Queue(_), Answer::Register(_)) => {
                        panic!("an answer to another question: {answer:?}")
                    }
                }
            }
        }
    }
}
