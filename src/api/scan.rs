//! Scans the event log on behalf of an API client. The I/O layer scans the event log in batches,
//! outside the node's main loop. A filtered scan might have to skip millions of records before it
//! finds a match.

use store::{EventRecord, MissingEvents};

use super::feed::{EventReader, item};
use super::wire::EventItem;

/// Number of event records to scan for one API client before serving the next client.
const EVENTS_PER_BATCH: usize = 5_000;

/// The status of an event log scan: running, paused or complete.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ScanState {
    /// The I/O layer should keep reading records from the event log.
    Reading,
    /// The scan has stopped before the end of the event log. The scan pauses after it finds
    /// matching events, so that the client receives them without delay. The scan also pauses after
    /// each batch of records. A gap in this node's copy of the event log pauses the scan too.
    Pause,
    /// The scan has reached the end of the event log.
    End,
}

/// The state of a search through the event log for one API client. The I/O layer uses a `Scan` to
/// read one batch of records.
#[derive(Debug)]
pub struct Scan {
    pub(super) reader: EventReader,
    /// The matching events in this batch, in the API's format.
    pub(super) events: Vec<EventItem>,
    pub(super) progress: ScanState,
    /// Sequence number of the first record in this batch.
    pub(super) began: u64,
    /// Records which event records were absent from this node at the start of this batch.
    pub(super) missing: MissingEvents,
    scanned: usize,
}

impl Scan {
    pub(super) const fn new(reader: EventReader, missing: MissingEvents) -> Self {
        let began = reader.from;
        Self {
            reader,
            events: Vec::new(),
            progress: ScanState::Reading,
            began,
            missing,
            scanned: 0,
        }
    }

    /// Returns the sequence number of the next record to read and the maximum number of records to
    /// fetch. Returns `None` when the I/O layer should stop reading the event log. When reading
    /// stops, the I/O layer passes this struct back to the node, with the events that were found.
    pub fn next(&self) -> Option<(u64, usize)> {
        let reads = self.progress == ScanState::Reading;
        let EventReader { from, limit, ref backwards, .. } = self.reader;
        reads.then(|| backwards.as_ref().map_or((from, limit), |search| search.window(from)))
    }

    /// Takes records that the I/O layer has read from the event log, and keeps the events that
    /// match the client's filters. The records must be in sequence number order.
    pub fn take(&mut self, records: &[EventRecord]) {
        if self.reader.backwards.is_some() {
            return self.take_window(records);
        }
        for record in records {
            if record.sequence < self.reader.from {
                continue;
            }
            if self.missing.gap_end(self.reader.from).is_some() {
                self.progress = ScanState::Pause;
                return;
            }
            if self.reader.wants(record) {
                self.events.push(item(record));
            }
            self.reader.from = record.sequence.saturating_add(1);
        }
        self.scanned += records.len();
        if records.is_empty() {
            self.progress = ScanState::End;
        } else if !self.events.is_empty() || self.scanned >= EVENTS_PER_BATCH {
            self.progress = ScanState::Pause;
        }
    }
}
