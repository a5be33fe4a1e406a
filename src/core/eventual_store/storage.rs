//! What the store needs from a file: an ordered map of bytes that is changed in atomic steps.

use core::ops::Bound::Included;
use std::collections::BTreeMap;

use bytes::Bytes;

/// A key and its value.
pub type Entry = (Vec<u8>, Bytes);
/// A key and its new value. `None` removes the key.
pub type Update = (Vec<u8>, Option<Bytes>);

/// Why a call of [`Storage`] has failed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum StorageError {
    /// There is no room. Nothing of this commit was written, and all earlier commits stand.
    #[error("the disk is full")]
    Full,
    /// Any other failure. Only a [`crate::Salvage`] may still read the file.
    #[error("the file is damaged: {0}")]
    Damaged(String),
}

/// An ordered map. Most values have just under 4 KiB, and carry a checksum of their own.
pub trait Storage: Send {
    /// Returns the entry with the lowest key in `from..=to`. `from` is never above `to`.
    fn first(&self, from: &[u8], to: &[u8]) -> Result<Option<Entry>, StorageError>;

    /// Returns the entry with the highest key in `from..=to`. `from` is never above `to`.
    fn last(&self, from: &[u8], to: &[u8]) -> Result<Option<Entry>, StorageError>;

    /// Applies the updates in their order, all or none. Reads see them at once. A crash may undo
    /// the commits since the last [`crate::Effect::Sync`], the latest first.
    fn commit(&mut self, updates: &[Update]) -> Result<(), StorageError>;
}

/// A [`Storage`] in memory: for copies in RAM, and for a node without a disk.
#[derive(Clone, Debug, Default)]
pub struct MemoryStorage(BTreeMap<Vec<u8>, Bytes>);

impl MemoryStorage {
    pub(crate) fn apply(&mut self, (key, value): &Update) {
        match value {
            Some(value) => self.0.insert(key.clone(), value.clone()),
            None => self.0.remove(key),
        };
    }
}

impl Storage for MemoryStorage {
    fn first(&self, from: &[u8], to: &[u8]) -> Result<Option<Entry>, StorageError> {
        let found = self.0.range::<[u8], _>((Included(from), Included(to))).next();
        Ok(found.map(|(key, value)| (key.clone(), value.clone())))
    }

    fn last(&self, from: &[u8], to: &[u8]) -> Result<Option<Entry>, StorageError> {
        let found = self.0.range::<[u8], _>((Included(from), Included(to))).next_back();
        Ok(found.map(|(key, value)| (key.clone(), value.clone())))
    }

    fn commit(&mut self, updates: &[Update]) -> Result<(), StorageError> {
        updates.iter().for_each(|update| self.apply(update));
        Ok(())
    }
}
