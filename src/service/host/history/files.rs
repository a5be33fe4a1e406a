//! Opens the store on the history's file, and decides what follows when that fails. No failure here
//! stops the node.
//!
//! | the file | what follows |
//! |---|---|
//! | is missing | a new one is made; the event log and the other members fill it |
//! | is damaged | it is deleted, and a new one is made |
//! | belongs to another cluster | it is set aside |
//! | cannot be opened on a full disk | the store stays closed, and tries again |
//! | cannot be opened or made for another reason | the store runs in memory until the next start |

use std::sync::Arc;
use std::sync::atomic::Ordering;

use clock::{Duration, Instant, Now};
use eventual_store::{Config, EventualStore, MemoryStorage, Storage, Table};
use history::{HistoryRules, Recorder, tables};

use crate::history::mailbox::Basis;
use crate::storage::history_file::{FileFlags, HistoryFile, OpenError};
use crate::storage::{HistoryMedium, StorageError};

/// The first and the longest pause before a file is opened again. It doubles with each failure.
const PAUSE: (Duration, Duration) = (Duration::from_millis(250), Duration::from_secs(60));
/// A failure that comes this long after the last one is followed by no pause.
const CALM_AFTER: Duration = Duration::from_secs(300);
/// After so many tries in a row without a store, it runs in memory.
const TRIES_MAX: u32 = 5;

pub(crate) struct Files {
    /// `None` while the store runs in memory.
    medium: Option<Arc<dyn HistoryMedium>>,
    member: u64,
    settings: tables::Settings,
    flags: Arc<FileFlags>,
    tries: u32,
    failed_at: Option<Instant>,
    pause: Duration,
    /// The earliest time for the next [`Self::open`].
    pub(crate) open_at: Instant,
    /// Why there is no file, although there should be one.
    pub(crate) error: Option<String>,
    pub(crate) replaced: u64,
}

impl Files {
    pub(crate) fn new(
        medium: Option<Arc<dyn HistoryMedium>>,
        member: u64,
        settings: tables::Settings,
    ) -> Self {
        Self {
            medium,
            member,
            settings,
            flags: Arc::default(),
            tries: 0,
            failed_at: None,
            pause: Duration::ZERO,
            open_at: Instant::ZERO,
            error: None,
            replaced: 0,
        }
    }

    pub(crate) const fn is_in_memory(&self) -> bool {
        self.medium.is_none()
    }

    pub(crate) fn disk_bytes(&self) -> Option<u64> {
        self.medium.as_ref()?.disk_bytes()
    }

    /// Returns whether that is news.
    pub(crate) fn forbid_growth(&self, is_forbidden: bool) -> bool {
        self.flags.must_not_grow.swap(is_forbidden, Ordering::Relaxed) != is_forbidden
    }

    pub(crate) fn tables(&self) -> Vec<Table> {
        let mut all = tables::all(&self.settings);
        for table in all.iter_mut().filter(|_| self.is_in_memory()) {
            table.bytes_max = table.bytes_max.min(table.memory_bytes_max);
        }
        all
    }

    /// Opens a store. After `None`, try again at [`Self::open_at`].
    pub(crate) fn open(
        &mut self,
        now: Now,
        basis: &Basis,
        incarnation: u64,
    ) -> Option<EventualStore> {
        let error = match self.try_open(now, basis, incarnation) {
            Ok(store) => {
                self.error.take_if(|_| self.medium.is_some());
                self.tries = 0;
                return Some(store);
            }
            Err(error) => error,
        };
        self.tries += u32::from(error != OpenError::Unavailable(StorageError::Full));
        match error {
            OpenError::Damaged(why) => self.handle_damage(now.instant, &why),
            OpenError::Foreign => {
                tracing::warn!("the history's file is that of another cluster, and is set aside");
                let moved = self.medium.as_ref().map_or(Ok(()), |medium| medium.set_aside());
                self.error = moved.err().map(|error| format!("cannot set it aside: {error}"));
                self.pause(now.instant);
            }
            OpenError::Unavailable(error) => {
                if self.error.replace(error.to_string()).is_none() {
                    tracing::warn!(%error, "the history's file cannot be opened: trying again");
                }
                self.pause(now.instant);
            }
        }
        if self.tries >= TRIES_MAX && self.medium.take().is_some() {
            let error = self.error.as_deref().unwrap_or_default();
            tracing::error!(error, "the history has no file, and lies in memory until a restart");
            self.open_at = now.instant;
        }
        None
    }

    fn try_open(
        &self,
        now: Now,
        basis: &Basis,
        incarnation: u64,
    ) -> Result<EventualStore, OpenError> {
        self.flags.is_intact.store(false, Ordering::Relaxed);
        let (file, is_parents): (Box<dyn Storage>, _) = match &self.medium {
            Some(medium) => {
                let (file, is_parents) =
                    HistoryFile::open(Arc::clone(medium), basis.cluster, Arc::clone(&self.flags))?;
                (Box::new(file), is_parents)
            }
            None => (Box::new(MemoryStorage::default()), false),
        };
        let layout = basis.layout.clone();
        let config = Config { member: self.member, incarnation, tables: self.tables(), layout };
        let rules = Box::new(HistoryRules(basis.registry.clone()));
        let opened = EventualStore::open(now, config, file, rules);
        let mut store = opened.map_err(|error| match error {
            eventual_store::StorageError::Full => OpenError::Unavailable(StorageError::Full),
            eventual_store::StorageError::Damaged(why) => OpenError::Damaged(why),
        })?;
        if is_parents {
            // With a later layout in the file, the store would ignore those of this cluster.
            if *store.layout() != basis.layout {
                return Err(OpenError::Foreign);
            }
            Recorder::rewind(&mut store, now, basis.next_event);
        }
        Ok(store)
    }

    /// Deletes a file whose store has stopped. The store must have been dropped.
    pub(crate) fn handle_damage(&mut self, now: Instant, why: &str) {
        self.error = Some(why.to_owned());
        if self.flags.is_intact.load(Ordering::Relaxed) {
            tracing::warn!(why, "the history's file is closed, and will be opened again");
        } else {
            tracing::warn!(why, "the history's file is damaged, and is made anew");
            self.remove();
        }
        self.pause(now);
    }

    /// Deletes the file. Its store must have been dropped.
    fn remove(&mut self) {
        match self.medium.as_ref().map_or(Ok(()), |medium| medium.remove()) {
            Ok(()) => self.replaced += 1,
            Err(error) => self.error = Some(format!("cannot delete the file: {error}")),
        }
    }

    fn pause(&mut self, now: Instant) {
        let is_recent = self.failed_at.replace(now).is_some_and(|at| now.since(at) < CALM_AFTER);
        let longer = (self.pause * 2).clamp(PAUSE.0, PAUSE.1);
        self.pause = if is_recent { longer } else { Duration::ZERO };
        self.open_at = now + self.pause;
    }
}
