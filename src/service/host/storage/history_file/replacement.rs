//! Replaces a damaged file by one with its sound entries. The new file is written under the
//! temporary name, so a start after an interruption finds the damaged one, and begins again.

use std::sync::Arc;

use eventual_store::{Entry, Salvage, Storage as _};
use store::Id;

use super::{Engine, HistoryFile, OpenError, damaged, unavailable};
use crate::storage::HistoryMedium;

pub(crate) struct Replacement {
    source: Source,
    salvage: Salvage,
    new: Engine,
    /// The cluster that the damaged file names.
    owner: Id,
}

struct Source {
    medium: Arc<dyn HistoryMedium>,
    /// See [`HistoryFile::open`].
    clusters: (Id, Option<Id>),
    /// An error other than [`OpenError::Damaged`] says nothing of the entries, and ends the copy.
    file: Result<HistoryFile, OpenError>,
}

impl Replacement {
    pub(crate) fn begin(
        medium: Arc<dyn HistoryMedium>,
        clusters: (Id, Option<Id>),
        salvage: Salvage,
    ) -> Result<Self, OpenError> {
        let opened = HistoryFile::open(Arc::clone(&medium), clusters, Arc::default());
        let parent = clusters.1.filter(|_| matches!(opened, Ok((_, true))));
        let source = Source { medium, clusters, file: opened.map(|(file, _)| file) };
        source.check()?;
        let owner = parent.unwrap_or(clusters.0);
        let new = Engine::create(&*source.medium, owner).map_err(OpenError::Unavailable)?;
        Ok(Self { source, salvage, new, owner })
    }

    /// Copies some entries. Returns `None` when the new file has taken the damaged one's place.
    pub(crate) fn step(mut self) -> Result<Option<Self>, OpenError> {
        let updates = self.salvage.step(&mut |from, to| self.source.first(from, to));
        let written = self.source.check().and_then(|()| {
            self.new.write(&updates, (self.owner, 0), None).map_err(OpenError::Unavailable)
        });
        if written.is_ok() && !self.salvage.is_done() {
            return Ok(Some(self));
        }
        let Self { source: Source { medium, file, .. }, salvage, new, .. } = self;
        drop((file, new));
        let replaced = written.and_then(|_| medium.replace().map_err(|error| unavailable(&error)));
        if let Err(error) = replaced {
            // This empties the unfinished file, which may have filled the disk.
            drop(medium.create_temporary());
            return Err(error);
        }
        let lost_rows_of = salvage.damaged_tables().join(", ");
        tracing::warn!(lost_rows_of, "the history goes on with the sound rows of its damaged file");
        Ok(None)
    }
}

impl Source {
    fn first(
        &mut self,
        from: &[u8],
        to: &[u8],
    ) -> Result<Option<Entry>, eventual_store::StorageError> {
        let file = self.file.as_mut().map_err(|_| damaged("it cannot be opened"))?;
        let found = file.first(from, to);
        if found.is_err() {
            // After one bad sector, redb reads nothing more.
            file.close();
            let opened = HistoryFile::open(Arc::clone(&self.medium), self.clusters, Arc::default());
            self.file = opened.map(|(file, _)| file);
        }
        found
    }

    fn check(&self) -> Result<(), OpenError> {
        match &self.file {
            Ok(_) | Err(OpenError::Damaged(_)) => Ok(()),
            Err(error) => Err(error.clone()),
        }
    }
}
