//! Opens the store on the history's file, and decides what follows when that fails. No failure here
//! stops the node.
//!
//! | the file | what follows |
//! |---|---|
//! | is missing | a new one is made; the event log and the other members fill it |
//! | is damaged | it is set aside, and a new one gets its sound rows |
//! | belongs to another cluster | it is set aside |
//! | cannot be opened or replaced on a full disk | the store stays closed, and tries again |
//! | cannot be opened or made for another reason | the store runs in memory until the next start |

use std::sync::Arc;
use std::sync::atomic::Ordering;

use clock::{Duration, Instant, Now};
use eventual_store::{Config, EventualStore, MemoryStorage, Salvage, Storage, Table};
use history::{HistoryRules, Recorder, tables};

use crate::history::mailbox::Basis;
use crate::storage::history_file::{FileFlags, HistoryFile, OpenError, Replacement};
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
    is_damaged: bool,
    replacement: Option<Replacement>,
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
            is_damaged: false,
            replacement: None,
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
    ///
    /// * `room`: how many bytes the replacement of a damaged file may take.
    pub(crate) fn open(
        &mut self,
        now: Now,
        basis: &Basis,
        incarnation: u64,
        room: u64,
    ) -> Option<EventualStore> {
        let layout = basis.layout.clone();
        let config = Config { member: self.member, incarnation, tables: self.tables(), layout };
        let replaced = self.replace_damaged(now, basis, &config, room);
        if self.replacement.is_some() {
            return None;
        }
        let error = match replaced.and_then(|()| self.try_open(now, basis, config)) {
            Ok(store) => {
                self.error.take_if(|_| self.medium.is_some());
                self.tries = 0;
                return Some(store);
            }
            Err(error) => error,
        };
        let is_full =
            matches!(error, OpenError::Unavailable(StorageError::Full) | OpenError::NoRoom(_));
        self.tries += u32::from(!is_full);
        match error {
            OpenError::Damaged(why) => self.handle_damage(now.instant, &why),
            OpenError::Foreign => {
                tracing::warn!("the history's file is that of another cluster, and is set aside");
                let moved = self.medium.as_ref().map_or(Ok(()), |medium| medium.set_aside());
                self.error = moved.err().map(|error| format!("cannot set it aside: {error}"));
                self.is_damaged = false;
                self.pause(now.instant);
            }
            OpenError::Unavailable(error) => self.wait(now.instant, error.to_string()),
            OpenError::NoRoom(bytes) => {
                let mib = bytes.div_ceil(1 << 20);
                let why = format!("it is damaged: free {mib} MiB for a copy of its sound rows");
                self.wait(now.instant, why);
            }
        }
        if self.tries >= TRIES_MAX && self.medium.take().is_some() {
            let error =
                self.error.get_or_insert_with(|| "each new one is damaged".to_owned()).as_str();
            tracing::error!(error, "the history has no file, and lies in memory until a restart");
            self.open_at = now.instant;
        }
        None
    }

    /// Takes the next step in the replacement of a damaged file, if there is one.
    fn replace_damaged(
        &mut self,
        now: Now,
        basis: &Basis,
        config: &Config,
        room: u64,
    ) -> Result<(), OpenError> {
        let Some(medium) = self.medium.clone().filter(|_| self.is_damaged) else { return Ok(()) };
        let lacking = medium.disk_bytes().unwrap_or(0).saturating_sub(room);
        let replacement = match self.replacement.take() {
            Some(replacement) => replacement,
            None if lacking > 0 => return Err(OpenError::NoRoom(lacking)),
            None => {
                Replacement::begin(medium, basis.cluster, Salvage::new(now.wall, config.clone()))?
            }
        };
        self.replacement = replacement.step()?;
        if self.replacement.is_none() {
            self.is_damaged = false;
            self.replaced += 1;
        }
        Ok(())
    }

    fn try_open(
        &self,
        now: Now,
        basis: &Basis,
        config: Config,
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

    /// Notes that a store has stopped. It must have been dropped.
    pub(crate) fn handle_damage(&mut self, now: Instant, why: &str) {
        self.is_damaged = !self.flags.is_intact.load(Ordering::Relaxed);
        if self.is_damaged {
            tracing::warn!(why, "the history's file is damaged, and is replaced");
        } else {
            tracing::warn!(why, "the history's file is closed, and will be opened again");
        }
        self.pause(now);
    }

    fn wait(&mut self, now: Instant, error: String) {
        if self.error.is_none() {
            tracing::warn!(error, "the history's file cannot be opened: trying again");
        }
        self.error = Some(error);
        self.pause(now);
    }

    fn pause(&mut self, now: Instant) {
        let is_recent = self.failed_at.replace(now).is_some_and(|at| now.since(at) < CALM_AFTER);
        let longer = (self.pause * 2).clamp(PAUSE.0, PAUSE.1);
        self.pause = if is_recent { longer } else { Duration::ZERO };
        self.open_at = now + self.pause;
    }
}
