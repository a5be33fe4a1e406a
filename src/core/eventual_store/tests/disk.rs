//! A disk that outlives its member, and loses what was not synced.

use std::sync::{Arc, Mutex, MutexGuard};

use crate::{Entry, MemoryStorage, Storage, StorageError, Update};

#[derive(Default)]
pub(super) struct Image {
    visible: MemoryStorage,
    durable: MemoryStorage,
    pub(super) unsynced: Vec<Vec<Update>>,
    /// Refuses each commit that leaves more bytes than this.
    pub(super) capacity: Option<usize>,
    pub(super) reads: u64,
    pub(super) bytes_written: usize,
}

#[derive(Clone, Default)]
pub(super) struct Disk(Arc<Mutex<Image>>);

fn entries(storage: &MemoryStorage) -> impl Iterator<Item = Entry> {
    let after = |(key, _): &Entry| storage.first(&[key, &[0][..]].concat(), &[255]).unwrap();
    core::iter::successors(storage.first(&[], &[255]).unwrap(), after)
}

fn size(storage: &MemoryStorage) -> usize {
    entries(storage).map(|(key, value)| key.len() + value.len()).sum()
}

impl Disk {
    pub(super) fn image(&self) -> MutexGuard<'_, Image> {
        self.0.lock().unwrap()
    }

    /// Makes the oldest `commits` durable.
    pub(super) fn sync(&self, commits: usize) {
        let Image { durable, unsynced, .. } = &mut *self.image();
        unsynced.drain(..commits).for_each(|updates| durable.commit(&updates).unwrap());
    }

    pub(super) fn lose_unsynced(&self) {
        let image = &mut *self.image();
        image.unsynced.clear();
        image.visible = image.durable.clone();
    }

    pub(super) fn bytes(&self) -> usize {
        size(&self.image().visible)
    }

    pub(super) fn entries(&self) -> Vec<Entry> {
        entries(&self.image().visible).collect()
    }

    /// Turns one bit of an entry.
    pub(super) fn rot(&self, (key, value): Entry) {
        let mut value = value.to_vec();
        let middle = value.len() / 2;
        value[middle] ^= 4;
        self.clone().commit(&[(key, Some(value.into()))]).unwrap();
    }
}

impl Storage for Disk {
    fn first(&self, from: &[u8], to: &[u8]) -> Result<Option<Entry>, StorageError> {
        let mut image = self.image();
        image.reads += 1;
        image.visible.first(from, to)
    }

    fn last(&self, from: &[u8], to: &[u8]) -> Result<Option<Entry>, StorageError> {
        let mut image = self.image();
        image.reads += 1;
        image.visible.last(from, to)
    }

    fn commit(&mut self, updates: &[Update]) -> Result<(), StorageError> {
        let mut image = self.image();
        if let Some(capacity) = image.capacity {
            let mut after = image.visible.clone();
            after.commit(updates)?;
            if size(&after) > capacity.max(size(&image.visible)) {
                return Err(StorageError::Full);
            }
        }
        let values = updates.iter().filter_map(|(_, value)| value.as_ref());
        image.bytes_written += values.map(|value| value.len()).sum::<usize>();
        image.unsynced.push(updates.to_vec());
        image.visible.commit(updates)
    }
}
