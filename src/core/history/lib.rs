//! What Tern remembers for people, as tables of the [`eventual_store`]: frames, sums for graphs,
//! notes, acknowledgements of alerts, and the audit log.
//!
//! Nothing here adds to a stored number. A frame is a row whose key follows from its event, so any
//! member may write it any number of times. The sum of an hour is computed from the rows of that
//! hour, and its version is the sum of their versions: a sum that lacks a row loses against one
//! that has it. Days follow from hours, and months from days, in the same way.
//!
//! * [`Recorder`] turns the event log into rows.
//! * [`RollUps`] computes hours, days and months when they are over.
//! * [`Graph`] and [`FrameQuery`] read.

pub mod audit;
mod codec;
pub mod field;
mod frame;
mod frame_query;
mod graph;
mod note;
mod note_versions;
mod owner;
mod recorder;
mod resolution;
mod roll_ups;
pub mod tables;
#[cfg(test)]
mod tests;

pub use frame::{
    Answer, Attempt, Channel, Entry, Frame, FrameKind, FrameResult, Measurement, Reception, Record,
    Trace, with_numbers,
};
pub use frame_query::{FrameFilter, FrameQuery, HistoryRules, Place, Registry};
pub use graph::{Graph, GraphError, POINTS_MAX, Series};
pub use note::{NOTE_BYTES_MAX, Note, NoteError};
pub use note_versions::NoteVersions;
pub use owner::Owner;
pub use recorder::{Logged, Recorder, count, put_record};
pub use resolution::Resolution;
pub use roll_ups::RollUps;
