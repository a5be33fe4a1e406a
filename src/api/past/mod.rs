//! Turns calls into reads and writes of the history, and their answers into responses.
//!
//! The history has a task of its own, which the node's loop never waits for. So a handler checks
//! the rights, and hands a [`HistoryStep`] to the I/O layer. Each step carries the function that
//! makes the next one from the store's answer, until the response stands.
//!
//! * `coverage`: which members were missing, in fields and in words.
//! * `graph`, `series`: sums as lines of a graph.
//! * `frames`, `frame`, `remedy`: the search for frames, and each in the form of a live one.
//! * `redecode`: new numbers for the uplinks of a codec that was mended.

mod coverage;
mod frame;
pub(crate) mod frames;
pub(crate) mod graph;
mod redecode;
mod remedy;
pub(crate) mod series;

use bytes::Bytes;
use eventual::{Answer, Key, Query, Receipt, Row, TableId};
use store::Feature;

pub(crate) use self::coverage::Gaps;
use crate::action::{Action, Task};
use crate::context::{RequestContext, unfinished_upgrade};
use crate::error::{ApiError, Unavailable};
use crate::ops::Outcome;

/// Makes the next step from the store's answer.
type Then<T> = Box<dyn FnOnce(T) -> HistoryStep + Send>;

/// What the I/O layer does next for a call. An error of the store ends the call.
pub enum HistoryStep {
    /// Read these rows.
    Read(Query, Then<Answer>),
    /// Write this value, or delete the row.
    Write((TableId, Key), Option<Bytes>, Then<Receipt>),
    /// Store these rows under their stamps.
    Put(TableId, Vec<Row>, Then<()>),
    /// Run this script. The answer comes with the time.
    Script(Box<codec::Job>, Then<(codec::Report, clock::Instant)>),
    /// Respond.
    Done(Result<Outcome, ApiError>),
}

impl core::fmt::Debug for HistoryStep {
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        match self {
            Self::Read(query, _) => f.debug_tuple("Read").field(query).finish(),
            Self::Write(at, ..) => f.debug_tuple("Write").field(at).finish(),
            Self::Put(_, rows, _) => f.debug_tuple("Put").field(&rows.len()).finish(),
            Self::Script(job, _) => f.debug_tuple("Script").field(&job.scope).finish(),
            Self::Done(result) => f.debug_tuple("Done").field(result).finish(),
        }
    }
}

impl HistoryStep {
    pub(crate) fn read(query: Query, then: impl FnOnce(Answer) -> Self + Send + 'static) -> Self {
        Self::Read(query, Box::new(then))
    }

    pub(crate) fn write(
        at: (TableId, Key),
        value: Option<Bytes>,
        then: impl FnOnce(Receipt) -> Self + Send + 'static,
    ) -> Self {
        Self::Write(at, value, Box::new(then))
    }

    pub(crate) fn respond(response: impl Into<Outcome>) -> Self {
        Self::Done(Ok(response.into()))
    }
}

impl RequestContext<'_> {
    /// Hands a call to the history. The caller's rights must have been checked.
    ///
    /// * Errors: the cluster has no history yet.
    pub(crate) fn history<T>(&self, step: HistoryStep) -> Result<Action<T>, ApiError> {
        let state = self.view.state;
        if state.cluster().is_none() {
            return Err(ApiError::Unavailable(Unavailable::Starting));
        }
        if !state.supports(Feature::History) {
            return Err(unfinished_upgrade());
        }
        Ok(Action::Defer(Task::History(Box::new(step))))
    }

    /// Returns the name under which the caller writes notes.
    pub(crate) fn author(&self) -> String {
        let state = self.view.state;
        let user = self.caller.user.and_then(|id| state.user(id)).map(|user| user.email.clone());
        let key = self.caller.key.and_then(|id| state.api_key(id));
        let key = key.map(|key| format!("API key {}", key.name));
        user.or(key).unwrap_or_else(|| "local".to_owned())
    }
}
