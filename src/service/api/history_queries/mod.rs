//! Turns calls into reads and writes of the history, and their answers into responses.
//!
//! * `coverage`: which members were missing, in fields and in words.
//! * `graph`, `series`: sums as lines of a graph.
//! * `frames`, `frame`, `remedy`: the search for frames, and each in the form of a live one.
//! * `redecode`: new numbers for the uplinks of a codec that was mended.

mod coverage;
mod frame;
pub(crate) mod frames;
pub(crate) mod graph;
pub(crate) mod measurements;
mod redecode;
mod remedy;
pub(crate) mod series;

use backend::History;

pub(crate) use self::coverage::Gaps;
use crate::context::RequestContext;
use crate::{ApiError, Unavailable};

impl RequestContext {
    /// Returns the way to the history. The caller's rights must have been checked.
    ///
    /// * Errors: the cluster has no history yet.
    pub(crate) fn history(&self) -> Result<&dyn History, ApiError> {
        if self.state.cluster().is_none() {
            return Err(ApiError::Unavailable(Unavailable::Starting));
        }
        self.backend.history()
    }

    /// Returns the name under which the caller writes notes.
    pub(crate) fn author(&self) -> String {
        let state = &self.state;
        let user = self.caller.user.and_then(|id| state.user(id)).map(|user| user.email.clone());
        let key = self.caller.key.and_then(|id| state.api_key(id));
        let key = key.map(|key| format!("API key {}", key.name));
        user.or(key).unwrap_or_else(|| "local".to_owned())
    }
}
