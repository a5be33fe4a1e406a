//! What a node tells the task that keeps its history.

use core::ops::Range;

use clock::WallTime;
use eventual_store::{Counts, Layout};
use history::{Logged, Owner, Record};
use store::HistoryRegistry;

/// One input of the history's task. They must be handled in their order.
///
/// For one log entry or snapshot that order is `Layout`, `Registry`, `Deleted` or `Restored`, and
/// `Applied`. None comes before the state has a layout.
#[derive(Clone, Debug)]
pub enum HistoryInput {
    /// The first layout since the node's start, or one that has changed.
    Layout(Layout),
    /// The first registry since the node's start, or one that has changed.
    Registry(HistoryRegistry),
    /// These devices and gateways were deleted, so their rows must be swept.
    Deleted(Vec<Owner>),
    /// A snapshot has replaced the state. Anything may have been deleted, and events were skipped.
    Restored,
    /// A log entry or a snapshot was applied. Of entries that bring nothing else, at most one a
    /// second is reported.
    Applied {
        /// The entry's index.
        index: u64,
        /// The cluster's replicated time.
        time: WallTime,
        /// The sequence numbers of the entry's events. The end is that of the event log.
        events: Range<u64>,
        /// Those of them that say something for the history.
        logged: Vec<Logged>,
    },
    /// What this node has seen of a frame, for [`history::put_record`].
    Record(Record),
    /// What this node has counted in the minute that contains this time, for [`history::count`].
    Counts(WallTime, Vec<(Owner, Counts)>),
    /// Whether a member is connected and not suspected. At the start none is.
    Link {
        /// Its raft id.
        member: u64,
        /// Whether it can be reached.
        is_up: bool,
    },
}
