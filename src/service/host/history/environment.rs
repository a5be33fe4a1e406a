//! What the history's task needs from its node. The task takes it as a trait object, so that its
//! code is compiled once, and not for each [`World`](crate::env::world::World).

use std::io;

use bytes::Bytes;
use clock::{Instant, Now};
use futures_util::future::BoxFuture;
use store::EventRecord;

use crate::env::world::HistoryStep;
use crate::storage::StorageError;

pub(crate) trait Environment: Send + Sync {
    fn now(&self) -> Now;

    fn sleep_until(&self, at: Instant) -> BoxFuture<'_, ()>;

    /// Returns a new random number.
    fn incarnation(&self) -> u64;

    /// Returns how busy the node's loop is in percent, and the memory of the process in bytes.
    fn usage(&self) -> BoxFuture<'_, (u32, Option<u64>)>;

    /// Returns false if the message was dropped.
    fn send(&self, to: u64, bytes: Bytes) -> bool;

    /// Returns the ranges of events that the node has yet to fetch from other members.
    fn missing_events(&self) -> Vec<(u64, u64)>;

    /// Reads at most `limit` events of the event log, from the sequence number `from` on.
    fn events(&self, from: u64, limit: usize) -> Result<Vec<EventRecord>, StorageError>;

    /// See [`crate::env::disk::Disk::free_bytes`].
    fn free_bytes(&self) -> Option<u64>;

    /// Waits until the commits so far are durable.
    fn synced(&self) -> BoxFuture<'_, io::Result<()>>;

    fn stepped(&self, step: HistoryStep<'_>);
}
