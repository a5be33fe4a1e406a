//! Checks invariant S9, "one consistent API". The responses that clients receive must be consistent
//! with a single sequential order of all API calls. After the server has acknowledged a change,
//! every later response must reflect that change.
//!
//! * A [`CallLog`] stores the API calls for each device, gateway, application and
//!   downlink queue. At the end of a run, [`CallLog`] checks that the recorded calls are
//!   linearizable (see [`linear`]).
//! * [`ClientOracle`] checks each response and event as soon as a client receives it. A client must
//!   never see data that was never written, must never see older data after newer data, and must
//!   see its own writes.
//! * [`Register`] and [`Queue`] are reference models that define the correct responses. The
//!   server's actual responses are compared against these models.
//!
//! The simulated clients report every API request and response to this module. This module uses
//! neither a clock nor an async runtime.

mod client;
pub mod linear;
mod model;
mod queue;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::time::Duration;

pub use client::{ClientFact, ClientOracle};
pub use linear::{Explanation, Limit, Operation, Return, Verdict};
pub use model::{Model, Register, RegisterInput, RegisterOutput};
pub use queue::{Item, Queue, QueueInput, QueueOutput, QueueState};

/// The maximum number of objects (devices, gateways, applications and downlink queues) for which a
/// [`CallLog`] records API calls. If clients use more objects than this, the API calls on the
/// excess objects are neither recorded nor checked.
const KEYS_MAX: usize = 1_000;
/// The maximum number of API calls recorded per object. To limit its work, the linearizability
/// checker examines only the first `OPERATIONS_MAX` calls on an object. An unchecked call might
/// overtake a checked call that is still in flight, and change its response. The checker therefore
/// ignores all responses that arrive after the first unchecked call has started. That call is
/// recorded too, so that the checker knows its start time.
const RECORDED_MAX: usize = linear::OPERATIONS_MAX + 1;

/// Identifies an API call. Each ID passed to [`CallLog::observe`] must refer to only one API call
/// in the run.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct CallId(pub u64);

/// An API request made by a simulated client.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ApiRequest {
    /// A request that targets a device, gateway or application.
    Register(RegisterInput),
    /// A request that targets a device's downlink queue.
    Queue(QueueInput),
}

/// The response to an API call.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ApiResponse {
    /// The response to a request that targets a device, gateway or application.
    Register(RegisterOutput),
    /// The response to a request that targets a device's downlink queue.
    Queue(QueueOutput),
}

/// An event that marks the invocation or the completion of an API call. These events must be
/// reported in chronological order.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum CallEvent {
    /// A simulated client calls the API.
    Called {
        /// Identifies the API call.
        call: CallId,
        /// Name of the simulated client.
        client: String,
        /// The object that the request targets, for example "gateway 5e1f000000020001". All
        /// requests for the same object must use the same variant, either [`ApiRequest::Register`]
        /// or [`ApiRequest::Queue`].
        key: String,
        /// The simulated time at which the client sends the request.
        at: Duration,
        /// The client's request.
        request: ApiRequest,
    },
    /// An API call has finished, with or without a response.
    Returned {
        /// Identifies the API call that finished.
        call: CallId,
        /// The simulated time at which the API call finished.
        at: Duration,
        /// The server's response. `None` if the client gave up waiting. In that case, the outcome
        /// of the call is unknown.
        response: Option<ApiResponse>,
    },
}

type Registers = Vec<Operation<RegisterInput, RegisterOutput>>;
type Queues = Vec<Operation<QueueInput, QueueOutput>>;

/// The recorded API calls on one object.
#[derive(Clone, Debug)]
enum ObjectHistory {
    Register(Registers),
    Queue(Queues),
}

impl ObjectHistory {
    fn add(
        &mut self,
        client: &str,
        key: &str,
        at: Duration,
        request: &ApiRequest,
    ) -> Option<usize> {
        match (self, request) {
            (Self::Register(all), ApiRequest::Register(input)) => {
                begin(all, client, key, at, input)
            }
            (Self::Queue(all), ApiRequest::Queue(input)) => begin(all, client, key, at, input),
            (Self::Register(_), ApiRequest::Queue(_))
            | (Self::Queue(_), ApiRequest::Register(_)) => {
                panic!("{key} is asked as what it is not: {request:?}")
            }
        }
    }

    fn end(&mut self, place: usize, at: Duration, response: &ApiResponse) {
        match (self, response) {
            (Self::Register(all), ApiResponse::Register(output)) => end(all, place, at, output),
            (Self::Queue(all), ApiResponse::Queue(output)) => end(all, place, at, output),
            (Self::Register(_), ApiResponse::Queue(_))
            | (Self::Queue(_), ApiResponse::Register(_)) => {
                panic!("an answer to another question: {response:?}")
            }
        }
    }
}

fn begin<I: Clone, O>(
    all: &mut Vec<Operation<I, O>>,
    client: &str,
    key: &str,
    call: Duration,
    input: &I,
) -> Option<usize> {
    if all.len() >= RECORDED_MAX {
        return None;
    }
    let (client, key, input) = (client.to_owned(), key.to_owned(), input.clone());
    all.push(Operation { client, key, call, ret: None, input });
    Some(all.len() - 1)
}

fn end<I, O: Clone>(all: &mut [Operation<I, O>], place: usize, at: Duration, output: &O) {
    if let Some(operation) = all.get_mut(place) {
        operation.ret = Some(Return { at, output: output.clone() });
    }
}

/// All recorded API calls of a run, grouped by object.
#[derive(Clone, Debug)]
pub struct CallLog {
    transmits: bool,
    pages: BTreeMap<String, ObjectHistory>,
    /// The API calls that are still waiting for a response. Each entry says where the call is
    /// recorded: a key into `pages`, and an index into that page's list of calls.
    calls: BTreeMap<CallId, (String, usize)>,
    /// The number of API calls that were not recorded because the limit on tracked objects
    /// (`KEYS_MAX`) had been reached.
    left_out: usize,
}

impl CallLog {
    /// Creates an empty history of API calls.
    ///
    /// * `transmits`: true if the server will transmit queued downlinks in this run. If the server
    ///   transmits downlinks, items can disappear from a queue even though no client deleted them.
    pub fn new(transmits: bool) -> Self {
        Self { transmits, pages: BTreeMap::new(), calls: BTreeMap::new(), left_out: 0 }
    }

    /// Records the invocation or the completion of an API call.
    pub fn observe(&mut self, event: &CallEvent) {
        match event {
            CallEvent::Called { call, client, key, at, request } => {
                if self.pages.len() >= KEYS_MAX && !self.pages.contains_key(key) {
                    self.left_out += 1;
                    return;
                }
                let page = self.pages.entry(key.clone()).or_insert_with(|| match request {
                    ApiRequest::Register(_) => ObjectHistory::Register(Vec::new()),
                    ApiRequest::Queue(_) => ObjectHistory::Queue(Vec::new()),
                });
                if let Some(place) = page.add(client, key, *at, request) {
                    self.calls.insert(*call, (key.clone(), place));
                }
            }
            CallEvent::Returned { call, at, response } => {
                let Some((key, place)) = self.calls.remove(call) else { return };
                if let (Some(page), Some(response)) = (self.pages.get_mut(&key), response) {
                    page.end(place, *at, response);
                }
            }
        }
    }

    /// Runs the linearizability check separately for each device, gateway, application and downlink
    /// queue. Returns each object's name with the result of its check, sorted by name.
    pub fn judge(&self) -> Vec<(String, Verdict)> {
        let judged = self.pages.iter().map(|(key, page)| {
            let verdict = match page {
                ObjectHistory::Register(all) => linear::check::<Register>(&None, all),
                ObjectHistory::Queue(all) => {
                    linear::check::<Queue>(&QueueState::empty(self.transmits), all)
                }
            };
            (key.clone(), verdict)
        });
        let undecided = Verdict::Undecided { limit: Limit::Keys(self.left_out), so_far: None };
        let beyond = (self.left_out > 0).then(|| ("further keys".to_owned(), undecided));
        judged.chain(beyond).collect()
    }

    /// Returns the number of recorded API calls, and the number of those calls that received a
    /// response.
    pub fn counts(&self) -> (usize, usize) {
        let mut counts = (0, 0);
        for page in self.pages.values() {
            let (all, completed) = match page {
                ObjectHistory::Register(all) => {
                    (all.len(), all.iter().filter(|o| o.ret.is_some()).count())
                }
                ObjectHistory::Queue(all) => {
                    (all.len(), all.iter().filter(|o| o.ret.is_some()).count())
                }
            };
            counts = (counts.0 + all, counts.1 + completed);
        }
        counts
    }
}
