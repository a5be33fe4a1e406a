//! The interface through which a node's tasks use the disk. To write, a task submits a batch and
//! waits until the batch is durable. Reads are possible at any time.
//!
//! The crate `runtime` implements the disk with one thread, which writes all waiting batches in one
//! transaction (group commit). The simulator's disk adds a random latency and can tear writes. The
//! server and the simulator both call [`Database::commit`](crate::storage::Database::commit), which
//! also handles failures. After a failed fsync, nothing more is written. A full disk is only a
//! temporary failure: writes succeed again as soon as space is freed.

use clock::Duration;
use futures_util::future::BoxFuture;

use crate::storage::{Batch, Database, StorageError};

/// Disk space that a node keeps in reserve, in bytes. When the free disk space drops to this
/// amount, the node rejects changes requested by clients. With the reserved space, a node whose
/// disk is nearly full can still store Raft votes and snapshots, and purge its log.
pub const RESERVE_BYTES: u64 = 64 * 1024 * 1024;

/// Resolves when a submitted batch is durable or has been rejected.
pub type Commit = BoxFuture<'static, Result<(), StorageError>>;

/// Writes batches durably and in order, and gives access to the stored data.
pub trait Disk: Send + Sync + 'static {
    /// Submits a batch of writes. Batches are written in the order of the calls, not in the order
    /// in which the futures are polled.
    ///
    /// * Batches become durable in the order in which they were submitted. Each batch is written
    ///   completely or not at all.
    /// * Several queued batches of writes can share one fsync. The batch is written even if the
    ///   caller drops the returned future.
    /// * Errors: [`StorageError::Full`] and [`StorageError::LogGap`] are recoverable, so later
    ///   batches can succeed. All errors except those two are permanent, and make every later batch
    ///   fail.
    fn commit(&self, batch: Batch) -> Commit;

    /// Asks for the lazy batches to become durable soon. It is only a hint.
    fn hasten_lazy(&self) {}

    /// Returns for how long the disk has been at its present commit; zero if it is idle.
    fn busy_for(&self) -> Duration {
        Duration::ZERO
    }

    /// Returns the database from which the node's tasks read. Reads see every batch that has been
    /// written to the database, even if the batch's fsync has not completed yet.
    fn database(&self) -> &Database;

    /// Returns the disk space available for new data, in bytes, not counting the space that the
    /// node keeps in reserve. Returns `None` if the free space is unknown.
    ///
    /// Implementations measure the free space only now and then, so this function is cheap to call.
    fn free_bytes(&self) -> Option<u64>;
}
