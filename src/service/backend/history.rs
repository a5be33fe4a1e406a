//! The reads and writes of the history. They need no quorum.

use bytes::Bytes;
use eventual_store::{Answer, Key, Query, Receipt, Row, TableId};

use crate::Pending;

/// This node's way to the history.
pub trait History: Send + Sync {
    /// Reads rows from the members that have them.
    fn read(&self, query: Query) -> Pending<'_, Answer>;

    /// Writes a value, or deletes it with `None`.
    fn write(&self, table: TableId, key: Key, value: Option<Bytes>) -> Pending<'_, Receipt>;

    /// Stores rows under the stamps that they have.
    fn put(&self, table: TableId, rows: Vec<Row>) -> Pending<'_, ()>;
}
