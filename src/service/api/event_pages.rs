//! Reads one page of the event log for a caller, forwards or backwards.
//!
//! A filter can make a search pass millions of records. It reads them in small parts, so that other
//! callers get their turns.

use backend::Backend;
use integration::event_json;
use node::{AwaitedEvent, EventLogRange, EventSelection};
use store::{EventRecord, MissingEvents};

use crate::wire::{EventItem, EventPage};
use crate::{ApiError, Unavailable};

/// Number of records that a search reads at once.
const WINDOW: usize = 250;
/// Number of records after which a forward search asks the node again for its gaps.
const RECORDS_PER_SCAN: usize = 5_000;
/// Number of records after which a backward search responds with what it has found.
const RECORDS_PER_CALL: usize = 50_000;

const CATCHING_UP: ApiError = ApiError::Unavailable(Unavailable::CatchingUp);

/// One caller's search of the event log.
pub(crate) struct EventSearch<'a> {
    pub(crate) backend: &'a dyn Backend,
    pub(crate) selection: EventSelection,
    /// Maximum number of events on the page.
    pub(crate) limit: usize,
}

/// The result of one forward scan.
struct Scan {
    found: Vec<EventRecord>,
    /// The first sequence number that it has not passed.
    next: u64,
    is_at_the_end: bool,
}

impl EventSearch<'_> {
    /// Returns the first events from the sequence number `from` on. With `wait`, there is at least
    /// one, unless too many callers wait.
    pub(crate) async fn oldest(&self, mut from: u64, wait: bool) -> Result<EventPage, ApiError> {
        let mut log = self.range().await?;
        loop {
            from = from.max(log.first);
            let is_at_a_gap = log.missing.gap_end(from).is_some();
            if !is_at_a_gap && from < log.next {
                let scan = self.scan(from, &log.missing).await?;
                let before = core::mem::replace(&mut log, self.range().await?);
                // A scan during which the gaps have changed may have stepped over one.
                if before.missing != log.missing {
                    continue;
                }
                from = scan.next;
                if !scan.found.is_empty() {
                    return self.page(scan.found, from - 1).await;
                } else if scan.is_at_the_end {
                    // The events are deleted, or not yet on the disk.
                    return self.page(Vec::new(), from.max(log.first) - 1).await;
                }
            } else if wait {
                let selection = self.selection.clone();
                match self
                    .backend
                    .ask_node(move |node, _| node.await_event(from, selection))
                    .await?
                {
                    AwaitedEvent::New(record) => {
                        return Ok(EventPage {
                            next: record.sequence,
                            events: vec![item(&record)],
                        });
                    }
                    AwaitedEvent::Nothing => return self.page(Vec::new(), from - 1).await,
                    AwaitedEvent::Stored => log = self.range().await?,
                }
            } else if is_at_a_gap {
                return Err(CATCHING_UP);
            } else {
                return self.page(Vec::new(), from - 1).await;
            }
        }
    }

    /// Reads until something matches, up to the first gap.
    async fn scan(&self, from: u64, missing: &MissingEvents) -> Result<Scan, ApiError> {
        let mut scan = Scan { found: Vec::new(), next: from, is_at_the_end: false };
        let (mut passed, mut window) = (0, self.limit);
        while scan.found.is_empty() && !scan.is_at_the_end && passed < RECORDS_PER_SCAN {
            let records = self.backend.read_events(scan.next, window).await?;
            scan.is_at_the_end = records.is_empty();
            passed += records.len();
            window = window.max(WINDOW);
            for record in records {
                if scan.found.len() >= self.limit || missing.gap_end(scan.next).is_some() {
                    return Ok(scan);
                }
                scan.next = record.sequence.saturating_add(1);
                scan.found.extend(self.selection.matches(&record).then_some(record));
            }
        }
        Ok(scan)
    }

    /// Returns the last events below the sequence number `before`, newest first, down to `oldest`.
    /// The disk gives records only in rising order, so each window lies below the one before.
    pub(crate) async fn newest(&self, oldest: u64, mut before: u64) -> Result<EventPage, ApiError> {
        let log = self.range().await?;
        let oldest = oldest.max(log.first);
        // The search would step over a gap without noticing it.
        if before > oldest && log.missing != MissingEvents::default() {
            return Err(CATCHING_UP);
        }
        let (mut found, mut searched) = (Vec::new(), 0);
        while before > oldest && found.len() < self.limit && searched < RECORDS_PER_CALL {
            let end = before;
            before = end.saturating_sub(WINDOW as u64).max(oldest);
            let window = usize::try_from(end - before).unwrap_or(WINDOW);
            for record in self.backend.read_events(before, window).await?.into_iter().rev() {
                if record.sequence < end && self.selection.matches(&record) {
                    let sequence = record.sequence;
                    found.push(record);
                    if found.len() >= self.limit {
                        before = sequence;
                        break;
                    }
                }
            }
            searched += WINDOW;
        }
        if searched > 0 && self.range().await?.missing != MissingEvents::default() {
            return Err(CATCHING_UP);
        }
        self.page(found, if before <= oldest { 0 } else { before }).await
    }

    async fn range(&self) -> Result<EventLogRange, ApiError> {
        self.backend.with_node(|node, _| node.event_log()).await
    }

    async fn page(&self, records: Vec<EventRecord>, next: u64) -> Result<EventPage, ApiError> {
        if records.is_empty() {
            return Ok(EventPage { events: Vec::new(), next });
        }
        let events = self.backend.compute(move || records.iter().map(item).collect()).await?;
        Ok(EventPage { events, next })
    }
}

fn item(record: &EventRecord) -> EventItem {
    EventItem {
        sequence: record.sequence,
        event: event_json::kind(&record.event).to_owned(),
        topic: event_json::topic(record),
        body: event_json::body(record),
    }
}
