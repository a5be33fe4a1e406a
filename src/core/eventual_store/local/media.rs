//! Keeps each table in the file, in memory or in both, and moves it while it is in use.
//!
//! One of the two places is always whole, and serves reads. While the other is filled, it gets all
//! writes too. A mark in the file says that the file's copy is not whole, so a crash in the middle
//! leaves an empty table, and never half of one.

use std::collections::BTreeMap;

use super::keys;
use crate::layout::CopyKind;
use crate::storage::{MemoryStorage, Storage, StorageError, Update};
use crate::table::TableId;

/// Number of entries that one step moves or removes.
const STEP_ENTRIES: usize = 256;

#[derive(Debug, PartialEq, Eq)]
enum Place {
    Empty,
    /// Has entries that must go. Only the file can be in this state.
    Stale,
    /// Has the entries below this key.
    Filling(Vec<u8>),
    Whole,
}

impl Place {
    const fn takes_writes(&self) -> bool {
        matches!(self, Self::Filling(_) | Self::Whole)
    }
}

struct TableCopy {
    wanted: CopyKind,
    in_file: Place,
    in_memory: Place,
    memory: MemoryStorage,
    moved_bytes: u64,
}

impl TableCopy {
    fn is_settled(&self) -> bool {
        let place = |is_wanted| if is_wanted { Place::Whole } else { Place::Empty };
        self.in_file == place(self.wanted != CopyKind::Ram)
            && self.in_memory == place(self.wanted.is_in_memory())
    }
}

pub(super) struct Media {
    file: Box<dyn Storage>,
    copies: BTreeMap<TableId, TableCopy>,
}

impl Media {
    pub(super) fn open(
        file: Box<dyn Storage>,
        tables: impl Iterator<Item = TableId>,
    ) -> Result<Self, StorageError> {
        let mut copies = BTreeMap::new();
        for table in tables {
            let mark = keys::stale_mark(table);
            let (wanted, in_file, in_memory) = match file.first(&mark, &mark)? {
                Some(_) => (CopyKind::Ram, Place::Stale, Place::Whole),
                None => (CopyKind::DiscOnly, Place::Whole, Place::Empty),
            };
            let memory = MemoryStorage::default();
            copies.insert(table, TableCopy { wanted, in_file, in_memory, memory, moved_bytes: 0 });
        }
        Ok(Self { file, copies })
    }

    /// Returns the storage from which `key` is read.
    pub(super) fn source(&self, key: &[u8]) -> &dyn Storage {
        match keys::table_of(key).and_then(|table| self.copies.get(&table)) {
            Some(copy) if copy.in_memory == Place::Whole => &copy.memory,
            Some(_) | None => &*self.file,
        }
    }

    pub(super) fn commit(&mut self, updates: &[Update]) -> Result<(), StorageError> {
        let is_for_file = |(key, _): &&Update| {
            let copy = keys::table_of(key).and_then(|table| self.copies.get(&table));
            copy.is_none_or(|copy| copy.in_file.takes_writes())
        };
        let for_file: Vec<_> = updates.iter().filter(is_for_file).cloned().collect();
        if !for_file.is_empty() {
            self.file.commit(&for_file)?;
        }
        for update in updates {
            let copy = keys::table_of(&update.0).and_then(|table| self.copies.get_mut(&table));
            if let Some(copy) = copy.filter(|copy| copy.in_memory.takes_writes()) {
                copy.memory.apply(update);
            }
        }
        Ok(())
    }

    pub(super) fn set_kind(&mut self, table: TableId, kind: CopyKind) {
        let Some(copy) = self.copies.get_mut(&table) else { return };
        copy.wanted = kind;
        if matches!(copy.in_memory, Place::Filling(_)) && !kind.is_in_memory() {
            (copy.in_memory, copy.memory) = (Place::Empty, MemoryStorage::default());
        }
        if matches!(copy.in_file, Place::Filling(_)) && kind == CopyKind::Ram {
            copy.in_file = Place::Stale;
        }
    }

    /// Returns how many bytes of a table were moved, or `None` if it lies where it should.
    pub(super) fn progress(&self, table: TableId) -> Option<u64> {
        self.copies.get(&table).filter(|copy| !copy.is_settled()).map(|copy| copy.moved_bytes)
    }

    /// Returns whether a table belongs in the file, and only memory has all of it. A crash then
    /// loses the table, with all that was committed to it.
    pub(super) fn is_saving(&self, table: TableId) -> bool {
        let copy = self.copies.get(&table);
        copy.is_some_and(|copy| copy.wanted != CopyKind::Ram && copy.in_file != Place::Whole)
    }

    /// Brings a table one step closer to its kind of copy.
    pub(super) fn step(&mut self, table: TableId) -> Result<(), StorageError> {
        let Some(copy) = self.copies.get_mut(&table) else { return Ok(()) };
        let (wants_file, wants_memory) = (copy.wanted != CopyKind::Ram, copy.wanted.is_in_memory());
        let start = keys::table_start(table);
        match (&copy.in_file, &copy.in_memory) {
            (Place::Stale, _) => {
                let (mut updates, next) = entries(&*self.file, table, &start)?;
                updates.iter_mut().for_each(|(_, value)| *value = None);
                self.file.commit(&updates)?;
                copy.in_file = next.map_or(Place::Empty, |_| Place::Stale);
            }
            (_, Place::Filling(from)) => {
                let (updates, next) = entries(&*self.file, table, from)?;
                copy.memory.commit(&updates)?;
                copy.moved_bytes += size(&updates);
                copy.in_memory = next.map_or(Place::Whole, Place::Filling);
            }
            (Place::Filling(from), _) => {
                let (mut updates, next) = entries(&copy.memory, table, from)?;
                updates.extend(next.is_none().then(|| (keys::stale_mark(table), None)));
                self.file.commit(&updates)?;
                copy.moved_bytes += size(&updates);
                copy.in_file = next.map_or(Place::Whole, Place::Filling);
            }
            (_, Place::Empty) if wants_memory => {
                (copy.in_memory, copy.moved_bytes) = (Place::Filling(start), 0);
            }
            (Place::Empty, _) if wants_file => {
                (copy.in_file, copy.moved_bytes) = (Place::Filling(start), 0);
            }
            (Place::Whole, Place::Whole) if !wants_memory => {
                (copy.in_memory, copy.memory) = (Place::Empty, MemoryStorage::default());
            }
            (Place::Whole, Place::Whole) if !wants_file => {
                self.file.commit(&[keys::seal(keys::stale_mark(table), &[])])?;
                copy.in_file = Place::Stale;
            }
            _ => {}
        }
        Ok(())
    }
}

/// Reads the entries of one step. Also returns the key at which the next step begins, if any.
fn entries(
    storage: &dyn Storage,
    table: TableId,
    from: &[u8],
) -> Result<(Vec<Update>, Option<Vec<u8>>), StorageError> {
    let (mut found, mut from) = (Vec::new(), from.to_vec());
    while found.len() < STEP_ENTRIES {
        let Some((key, value)) = storage.first(&from, &keys::table_end(table))? else {
            return Ok((found, None));
        };
        from = keys::after(&key);
        found.push((key, Some(value)));
    }
    Ok((found, Some(from)))
}

fn size(updates: &[Update]) -> u64 {
    updates.iter().filter_map(|(_, value)| value.as_ref()).map(|value| value.len() as u64).sum()
}
