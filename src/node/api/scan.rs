//! Scans the event log on behalf of an API client. The I/O layer scans the event log in batches,
//! outside the node's main loop. A filtered scan might have to skip millions of rows before it
//! finds a match.

use store::EventRow;

use super::feed::{Reader, item};
use super::wire::EventItem;
use crate::lacking::Lacking;

/// Number of event log rows to scan for one API client before serving the next client.
const ROWS_PER_PART: usize = 5_000;

/// The status of an event log scan: running, paused or complete.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Progress {
    /// The I/O layer should keep reading rows from the event log.
    Reading,
    /// The scan has stopped before the end of the event log. The scan pauses after it finds
    /// matching events, so that the client receives them without delay. The scan also pauses after
    /// each batch of rows. A gap in this node's copy of the event log pauses the scan too.
    Pause,
    /// The scan has reached the end of the event log.
    End,
}

/// The state of a search through the event log for one API client. The I/O layer uses a `Scan` to
/// read one batch of rows.
#[derive(Debug)]
pub struct Scan {
    pub(super) reader: Reader,
    /// The matching events in this batch, in the API's format.
    pub(super) events: Vec<EventItem>,
    pub(super) progress: Progress,
    /// Sequence number of the first row in this batch.
    pub(super) began: u64,
    /// Records which event log rows were absent from this node at the start of this batch.
    pub(super) lacking: Lacking,
    rows: usize,
}

impl Scan {
    pub(super) const fn new(reader: Reader, lacking: Lacking) -> Self {
        let began = reader.from;
        Self { reader, events: Vec::new(), progress: Progress::Reading, began, lacking, rows: 0 }
    }

    /// Returns the sequence number of the next row to read and the maximum number of rows to fetch.
    /// Returns `None` when the I/O layer should stop reading the event log. When reading stops, the
    /// I/O layer passes this struct back to the node, with the events that were found.
    pub fn next(&self) -> Option<(u64, usize)> {
        let reads = self.progress == Progress::Reading;
        reads.then_some((self.reader.from, self.reader.limit))
    }

    /// Takes rows that the I/O layer has read from the event log, and keeps the events that match
    /// the client's filters. The rows must be in sequence number order.
    pub fn take(&mut self, rows: &[EventRow]) {
        for row in rows {
            if row.sequence < self.reader.from {
                continue;
            }
            if self.lacking.gap_end(self.reader.from).is_some() {
                self.progress = Progress::Pause;
                return;
            }
            if self.reader.wants(row) {
                self.events.push(item(row));
            }
            self.reader.from = row.sequence.saturating_add(1);
        }
        self.rows += rows.len();
        if rows.is_empty() {
            self.progress = Progress::End;
        } else if !self.events.is_empty() || self.rows >= ROWS_PER_PART {
            self.progress = Progress::Pause;
        }
    }
}
