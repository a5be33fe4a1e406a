//! Takes the audit log out of the replicated state.
//!
//! * `archive`: every node copies the records into the history, and the leader trims the state.
//! * `deliver`: the leader posts them to the log's target.

pub(crate) mod archive;
pub(crate) mod deliver;

/// How often both tasks look for new records.
const POLL_EVERY: clock::Duration = clock::Duration::from_secs(2);
