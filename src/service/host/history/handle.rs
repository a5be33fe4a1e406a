//! How the API and other tasks read and write the history. A call sees all that the node had
//! applied before it, unless the task is catching up.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use bytes::Bytes;
use clock::Now;
use eventual_store::{Answer, EventualStore, Key, Query, Receipt, Row, Status, TableId};

use crate::history::mailbox::{Call, Health, Mailbox};
use crate::history::reply::{HistoryError, reply};

/// A handle to a node's history. The default is that of a node which keeps none.
#[derive(Clone, Default)]
pub struct HistoryHandle(pub(crate) Option<Arc<Mailbox>>);

impl core::fmt::Debug for HistoryHandle {
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        f.debug_struct("HistoryHandle").field("is_on", &self.is_on()).finish()
    }
}

impl HistoryHandle {
    /// Returns whether this node keeps a history, and its cluster has the feature.
    pub fn is_on(&self) -> bool {
        self.0.as_ref().is_some_and(|mailbox| mailbox.has_begun())
    }

    /// Reads from all members in reach. It waits at most two seconds for them.
    pub async fn read(&self, query: Query) -> Result<Answer, HistoryError> {
        let (to, answer) = reply();
        self.call(Call::Read(query, to))?;
        answer.await
    }

    /// Says whether the rows of a backup are still being put. Until then the answers of all
    /// members are incomplete.
    pub fn set_restoring(&self, is_restoring: bool) {
        self.0.iter().for_each(|it| it.is_restoring.store(is_restoring, Ordering::Relaxed));
    }

    /// Writes a value, or deletes it with `None`. Returns when the row is on this node's disk, and
    /// the members in reach have answered.
    pub async fn write(
        &self,
        table: TableId,
        key: Key,
        value: Option<Bytes>,
    ) -> Result<Receipt, HistoryError> {
        let (to, receipt) = reply();
        self.call(Call::Write((table, key), value, to))?;
        receipt.await
    }

    /// Stores rows under the stamps that they have, like those of a backup. Returns when they are
    /// on this node's disk. Rows that are too old or of a deleted owner are left out. The call can
    /// be repeated.
    pub async fn put(&self, table: TableId, rows: Vec<Row>) -> Result<(), HistoryError> {
        let (to, done) = reply();
        self.call(Call::Put(table, rows, to))?;
        done.await
    }

    /// Lets the task call `look` with this member's store.
    pub async fn inspect<T: Send + 'static>(
        &self,
        look: impl FnOnce(&mut EventualStore, Now) -> T + Send + 'static,
    ) -> Result<T, HistoryError> {
        let (to, seen) = reply();
        self.call(Call::Inspect(Box::new(move |store, now| to.ok(look(store, now)))))?;
        seen.await
    }

    /// Returns the state of the store, at most about a second old, or `None` while it is not open.
    pub fn status(&self) -> Option<Status> {
        self.0.as_ref()?.status()
    }

    /// Returns how the task is doing, at most about a second old.
    pub fn health(&self) -> Health {
        self.0.as_ref().map(|mailbox| mailbox.health()).unwrap_or_default()
    }

    /// Returns whether the task runs, also if the cluster has no history yet.
    pub(crate) const fn has_task(&self) -> bool {
        self.0.is_some()
    }

    /// Takes a message of another member's store.
    pub(crate) fn handle_message(&self, from: u64, bytes: Vec<u8>) {
        if let Some(mailbox) = &self.0 {
            mailbox.add_message(from, bytes.into());
        }
    }

    /// Waits until the task has ended and closed its file. It ends with the node's loop.
    pub(crate) async fn ended(&self) {
        let Some(mailbox) = &self.0 else { return };
        let (watcher, ended) = reply();
        mailbox.keep_until_end(watcher);
        // The task answers by dropping the channel.
        let _ = ended.await;
    }

    fn call(&self, call: Call) -> Result<(), HistoryError> {
        self.0.as_ref().ok_or(HistoryError::Off)?.add_call(call)
    }
}
