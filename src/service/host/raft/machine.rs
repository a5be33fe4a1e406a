//! The interface between Raft and its state machine. This module also provides the channel through
//! which Raft calls the node's event loop.
//!
//! Each node has a single event loop, which owns the replicated state. [`link`] creates a
//! [`Machine`] that forwards each call to the node's event loop and waits for the response. The
//! event loop receives the calls in order, one at a time.

use bytes::Bytes;
use futures_util::future::BoxFuture;
use openraft_rt::{MpscSender, OneshotSender};

use crate::env::runtime::{OnceTx, Rx, Tx, once, queue};
use crate::event_loop::message::Entry;
use crate::storage::{Batch, StorageError};

/// The result of applying log entries.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Outcome {
    /// One reply for each log entry, in order. The reply is empty for an entry without a command.
    pub replies: Vec<Bytes>,
    /// The changes to the event log that must be written to disk. Changes to the event log
    /// do not need their own fsync, because the node can recreate them by replaying the Raft log. A
    /// Raft log entry is not purged until its changes to the event log are durable.
    pub batch: Batch,
    /// Work that the size of the entries does not show, as the bytes of a log that takes as long to
    /// apply. It brings the next snapshot nearer, because a start would have to repeat it.
    pub extra_bytes: u64,
}

/// The reason why a state machine cannot continue. When this error occurs, Raft stops on this node
/// and reports the error message.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("state machine: {text}")]
pub struct MachineError {
    /// The error message for operators.
    pub text: String,
}

/// An immutable view of the replicated state, which later log entries do not affect. A snapshot is
/// encoded from this frozen state one chunk at a time, while the node continues to modify the live
/// state.
pub trait Chunks: Send + Sync + 'static {
    /// Returns the next chunk of the snapshot (at most a few hundred KiB), or `None` after the last
    /// chunk. Each call encodes one chunk.
    fn next_chunk(&mut self) -> Option<Bytes>;
}

/// An iterator that reads the chunks of a stored snapshot one by one.
pub type StoredChunks = Box<dyn Iterator<Item = Result<Bytes, StorageError>> + Send>;

/// A state machine that applies the entries of the log.
///
/// Raft calls the methods of a [`Machine`] one at a time and in order. Each method returns only
/// after its effect is complete.
pub trait Machine: Send + Sync + 'static {
    /// Applies log entries in order.
    ///
    /// Errors: if this version of Tern does not understand an entry ("upgrade this node"), or if
    /// the node's event loop has exited.
    fn apply(&self, entries: Vec<Entry>) -> BoxFuture<'_, Result<Outcome, MachineError>>;

    /// Creates an immutable view of the replicated state as of the last applied log entry. This
    /// call is cheap, because the state is not encoded until the snapshot's chunks are read.
    fn snapshot(&self) -> BoxFuture<'_, Result<Box<dyn Chunks>, MachineError>>;

    /// Replaces the replicated state with the contents of a stored snapshot.
    ///
    /// Errors: if this version of Tern cannot read a chunk of the snapshot.
    fn restore(&self, chunks: StoredChunks) -> BoxFuture<'_, Result<(), MachineError>>;
}

/// A request that the Raft task sends to the node's event loop, which owns the replicated state.
/// The event loop must process the requests one at a time, responding to each request before taking
/// the next.
pub enum Call {
    /// A request to apply log entries: see [`Machine::apply`].
    Apply {
        /// The log entries to apply.
        entries: Vec<Entry>,
        /// Channel for the result.
        response: OnceTx<Result<Outcome, MachineError>>,
    },
    /// A request for an immutable view of the replicated state: see [`Machine::snapshot`].
    Snapshot {
        /// Channel for the result.
        response: OnceTx<Result<Box<dyn Chunks>, MachineError>>,
    },
    /// A request to restore the replicated state from a snapshot: see [`Machine::restore`].
    Restore {
        /// The chunks of the snapshot, in order.
        chunks: StoredChunks,
        /// Channel for the result.
        response: OnceTx<Result<(), MachineError>>,
    },
}

impl core::fmt::Debug for Call {
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        match self {
            Self::Apply { entries, .. } => write!(f, "Apply({} entries)", entries.len()),
            Self::Snapshot { .. } => f.write_str("Snapshot"),
            Self::Restore { .. } => f.write_str("Restore"),
        }
    }
}

/// Sends a response on a one-shot channel. If the receiver has stopped waiting, the response is
/// silently discarded.
pub fn respond<T: Send>(to: OnceTx<T>, value: T) {
    to.send(value).ok();
}

/// A [`Machine`] that forwards each call through a channel to the event loop that owns the
/// replicated state.
pub struct Link {
    calls: Tx<Call>,
}

/// Connects Raft to the event loop that owns the replicated state. Returns the two ends of a
/// channel: a proxy [`Machine`] to give to Raft, and a receiver to give to the event loop.
///
/// When the event loop drops the returned receiver, Raft stops on this node.
pub fn link() -> (Link, Rx<Call>) {
    // Each openraft instance sends one request at a time. When openraft restarts, a request from
    // before the restart might still be in this queue. The queue therefore holds two requests: one
    // from the old openraft instance and one from the new instance.
    let (calls, requests) = queue(2);
    (Link { calls }, requests)
}

impl Link {
    async fn call<T: Send>(
        &self,
        request: impl FnOnce(OnceTx<Result<T, MachineError>>) -> Call + Send,
    ) -> Result<T, MachineError> {
        let ended = || MachineError { text: "its loop has ended".to_string() };
        let (response, outcome) = once();
        self.calls.send(request(response)).await.map_err(|_| ended())?;
        outcome.await.map_err(|_| ended())?
    }
}

impl Machine for Link {
    fn apply(&self, entries: Vec<Entry>) -> BoxFuture<'_, Result<Outcome, MachineError>> {
        Box::pin(async move { self.call(|response| Call::Apply { entries, response }).await })
    }

    fn snapshot(&self) -> BoxFuture<'_, Result<Box<dyn Chunks>, MachineError>> {
        Box::pin(async move { self.call(|response| Call::Snapshot { response }).await })
    }

    fn restore(&self, chunks: StoredChunks) -> BoxFuture<'_, Result<(), MachineError>> {
        Box::pin(async move { self.call(|response| Call::Restore { chunks, response }).await })
    }
}
