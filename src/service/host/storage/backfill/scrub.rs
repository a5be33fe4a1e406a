//! Reads the whole event log once a day, so that damage is found while other copies are sound.

use std::sync::Arc;

use clock::{Duration, Instant};

use crate::env::disk::Disk;
use crate::env::runtime::{AsyncRuntime as _, Runtime};
use crate::storage::StorageError;

/// A node that has just started has more urgent work.
const FIRST_PASS_AFTER: Duration = Duration::from_secs(600);
const PASS_EVERY: Duration = Duration::from_secs(86_400);
/// With [`STEP_PAUSE`], a pass reads about a megabyte a second.
const STEP_EVENTS: usize = 256;
const STEP_PAUSE: Duration = Duration::from_millis(100);

#[derive(Debug)]
pub(super) struct Scrub {
    /// The first event that this pass has not read.
    next: u64,
    pub(super) due: Instant,
}

impl Scrub {
    pub(super) fn new(now: Instant) -> Self {
        Self { next: 0, due: now + FIRST_PASS_AFTER }
    }

    /// Reads the next events. The read itself reports those that are damaged, and the next step
    /// repeats it.
    pub(super) async fn step(&mut self, now: Instant, disk: Arc<dyn Disk>) {
        let from = self.next;
        let read = Runtime::spawn_blocking(move || disk.database().events(from, STEP_EVENTS));
        self.due = now + STEP_PAUSE;
        match read.await {
            Ok(Ok(records)) if records.len() == STEP_EVENTS => {
                self.next = records[STEP_EVENTS - 1].0 + 1;
                return;
            }
            Ok(Err(error)) if error == StorageError::Full || error.is_damaged_event() => return,
            Ok(Err(error)) => tracing::error!(from, %error, "the event log cannot be read"),
            Ok(Ok(_)) | Err(_) => {}
        }
        *self = Self { next: 0, due: now + PASS_EVERY };
    }
}
