//! Reads the event log backwards, for a caller who wants the newest events first. The disk gives
//! records only in rising order, so the search reads one window after the other, each below the
//! one before.

use store::EventRecord;

use super::feed::{EventReader, item};
use super::scan::{Scan, ScanState};
use super::wire::{EventItem, EventPage};

/// Number of records in one window.
const WINDOW: u64 = 250;
/// Number of records after which the search lets other callers read.
const RECORDS_PER_BATCH: u64 = 5_000;
/// Number of records after which a call responds with what it has found.
const RECORDS_PER_CALL: u64 = 50_000;

/// The progress of a backward search. It ends at [`EventReader::from`].
#[derive(Debug)]
pub(super) struct Backwards {
    /// The search has seen all records from this sequence number on.
    before: u64,
    searched: u64,
    found: Vec<EventItem>,
}

impl Backwards {
    /// Begins a search below the sequence number `before`.
    pub(super) const fn below(before: u64) -> Self {
        Self { before, searched: 0, found: Vec::new() }
    }

    /// Returns the first sequence number and the length of the next window.
    pub(super) fn window(&self, oldest: u64) -> (u64, usize) {
        let start = self.before.saturating_sub(WINDOW).max(oldest);
        (start, usize::try_from(self.before.saturating_sub(start)).unwrap_or(0))
    }
}

impl EventReader {
    /// Takes the response of a backward search, if the search has ended.
    pub(super) fn take_newest(&mut self) -> Option<EventPage> {
        let (oldest, limit) = (self.from, self.limit);
        let search = self.backwards.take_if(|search| {
            search.before <= oldest
                || search.found.len() >= limit
                || search.searched >= RECORDS_PER_CALL
        })?;
        let next = if search.before <= oldest { 0 } else { search.before };
        Some(EventPage { events: search.found, next })
    }
}

impl Scan {
    /// Takes the records of a window, in rising order.
    pub(super) fn take_window(&mut self, records: &[EventRecord]) {
        let Some(mut search) = self.reader.backwards.take() else { return };
        let reader = &self.reader;
        let (end, (start, _)) = (search.before, search.window(reader.from));
        search.before = start;
        let wanted = records.iter().rev().filter(|one| one.sequence < end && reader.wants(one));
        for record in wanted {
            search.found.push(item(record));
            if search.found.len() >= reader.limit {
                search.before = record.sequence;
                break;
            }
        }
        search.searched += WINDOW;
        let has_ended = search.before <= reader.from || search.found.len() >= reader.limit;
        if has_ended || search.searched.is_multiple_of(RECORDS_PER_BATCH) {
            self.progress = ScanState::Pause;
        }
        self.reader.backwards = Some(search);
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use clock::WallTime;
    use lorawan::{DevAddr, DevEui};
    use store::{DeviceInfo, Event, Id, MissingEvents};

    use super::*;
    use crate::gather::TenantScope;

    const RARE: DevEui = DevEui::from_be_bytes([1; 8]);

    /// Every 20,000th event is of the device `RARE`.
    fn record(sequence: u64) -> EventRecord {
        let device = DeviceInfo {
            tenant_id: Id([1; 16]),
            tenant_name: String::new(),
            application_id: Id([2; 16]),
            application_name: String::new(),
            device_profile_id: Id([3; 16]),
            device_profile_name: String::new(),
            device_name: String::new(),
            dev_eui: if sequence.is_multiple_of(20_000) { RARE } else { DevEui::default() },
            tags: crate::wire::Tags::new(),
            region: "eu868".into(),
            is_class_c: None,
            is_class_b: None,
        };
        let event = Event::Join { dev_addr: DevAddr::default() };
        let (id, time) = (Id([4; 16]), WallTime::UNIX_EPOCH);
        EventRecord { sequence, id, time, device: Arc::new(device), event, history: None }
    }

    /// Searches a log whose oldest event is 11, as the API and the I/O layer do.
    fn page(before: u64, limit: u32, device: Option<DevEui>) -> (Vec<u64>, u64) {
        let mut reader = EventReader::new(11, limit, None, device, TenantScope::All);
        reader.backwards = Some(Backwards::below(before));
        loop {
            if let Some(page) = reader.take_newest() {
                return (page.events.iter().map(|event| event.sequence).collect(), page.next);
            }
            let mut scan = Scan::new(reader, MissingEvents::default());
            while let Some((from, limit)) = scan.next() {
                scan.take(&(from..).take(limit).map(record).collect::<Vec<_>>());
            }
            reader = scan.reader;
        }
    }

    #[test]
    fn pages_go_back_to_the_oldest_event_without_a_gap() {
        assert_eq!(page(401, 300, None), ((101..=400).rev().collect(), 101));
        assert_eq!(page(101, 300, None), ((11..=100).rev().collect(), 0));
        assert_eq!(page(5, 300, None), (vec![], 0));
    }

    #[test]
    fn a_long_search_responds_with_what_it_has_and_says_where_to_go_on() {
        assert_eq!(page(80_001, 10, Some(RARE)), (vec![80_000, 60_000, 40_000], 30_001));
        assert_eq!(page(30_001, 10, Some(RARE)), (vec![20_000], 0));
    }
}
