//! The keys under which things lie in the storage, and the checksum of each entry.

use bytes::Bytes;

use crate::row::Key;
use crate::storage::{Entry, StorageError, Update};
use crate::table::{Shard, TableId};

/// The member's own record.
pub(super) const MEMBER: [u8; 1] = [0];
/// The first byte of all entries of a table. The table's id follows.
const TABLE: u8 = 2;

/// Is present while the file's entries of a table are not to be trusted.
pub(super) fn stale_mark(table: TableId) -> Vec<u8> {
    vec![1, table]
}

/// The table's own record, which is the first of its entries.
pub(super) fn table_start(table: TableId) -> Vec<u8> {
    vec![TABLE, table]
}

pub(super) const fn table_end(table: TableId) -> [u8; 3] {
    [TABLE, table, u8::MAX]
}

pub(super) const fn table_of(key: &[u8]) -> Option<TableId> {
    if let [TABLE, table, ..] = key { Some(*table) } else { None }
}

/// Leaves lie apart from the pages, so that a start reads them in few blocks.
pub(super) fn leaf(shard: Shard, start: u32) -> Vec<u8> {
    [&[TABLE, shard.table, 1, shard.partition][..], &start.to_be_bytes()].concat()
}

pub(super) fn leaf_start(key: &[u8]) -> Option<u32> {
    key.last_chunk().copied().map(u32::from_be_bytes)
}

/// A page is named by its last row.
pub(super) fn page(shard: Shard, last: Key) -> Vec<u8> {
    let mut key = Vec::with_capacity(32);
    key.extend_from_slice(&[TABLE, shard.table, 2, shard.partition]);
    key.extend_from_slice(&last.time.to_be_bytes());
    for word in [last.subject.0, last.subject.1, last.detail] {
        key.extend_from_slice(&word.to_be_bytes());
    }
    key
}

/// Returns the lowest key above `key`.
pub(super) fn after(key: &[u8]) -> Vec<u8> {
    [key, &[0]].concat()
}

fn checksum(key: &[u8], value: &[u8]) -> [u8; 4] {
    crc32c::crc32c_append(crc32c::crc32c(key), value).to_le_bytes()
}

/// Returns the update that stores `value` with its checksum.
pub(super) fn seal(key: Vec<u8>, value: &[u8]) -> Update {
    let sealed = [value, &checksum(&key, value)].concat();
    (key, Some(sealed.into()))
}

/// Returns the value of an entry whose checksum is right.
pub(super) fn unseal((key, sealed): &Entry) -> Result<Bytes, StorageError> {
    match sealed.split_last_chunk() {
        Some((value, sum)) if *sum == checksum(key, value) => Ok(sealed.slice_ref(value)),
        Some(_) | None => Err(damaged(key, "has a wrong checksum")),
    }
}

pub(super) fn damaged(key: &[u8], why: &str) -> StorageError {
    StorageError::Damaged(format!("the entry {key:02x?} {why}"))
}
