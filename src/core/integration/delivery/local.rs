//! Delivers early copies of events to a site's integration, on a node there that has no quorum.
//!
//! It reads what is committed and not delivered, and then follows the buffer of uplinks. It records
//! nothing, so the owner delivers all of it again when the quorum is back.

use std::ops::{Bound, Range};

use clock::{Duration, Instant, WallTime};
use mac::{BufferPosition, Decoded};
use store::held_events::{HeldEvent, HeldKey};
use store::integrations::Integration;
use store::{Event, EventRecord, Id, State};

use super::scheduler::{Done, Scheduler};
use super::{Outcome, READ_AGAIN, Request};
use crate::event_json;
use crate::target::{Kind, Target};

/// An election is over within this time, and so causes no repeats.
const BEGIN_AFTER: Duration = Duration::from_secs(3);
/// Number of events that are read at once. Each may need its codec.
const READ_MAX: usize = 128;

/// What the I/O layer does next.
#[derive(Debug, PartialEq)]
pub enum LocalStep {
    /// Nothing for now.
    Wait,
    /// Read so many events from this number on, for [`LocalDelivery::handle_log`].
    ReadLog(u64, usize),
    /// Run the codecs that these events await, and pass each to [`LocalDelivery::handle_uplink`].
    Decode(Vec<HeldEvent>),
    /// Read so many uplinks behind this position, for [`LocalDelivery::handle_buffer`].
    ReadBuffer(Option<BufferPosition>, usize),
    /// Begin this request. Its outcomes go to [`LocalDelivery::handle_sent`].
    Send(Request),
}

/// The delivery of one integration on one node, for one loss of the quorum.
#[derive(Debug)]
pub struct LocalDelivery {
    application: Id,
    target: Target,
    scheduler: Scheduler,
    /// The events of the log that are not read.
    log: Range<u64>,
    /// Where the committed events that wait for a codec go on; `None` when all are read.
    held: Option<Bound<HeldKey>>,
    buffer: Option<BufferPosition>,
    to_decode: Vec<HeldEvent>,
    /// The scheduler needs numbers also for the events that the log does not have.
    last_sequence: u64,
    read_at: Instant,
    /// Whether the events that are being decoded were the last of the buffer.
    decodes_last: bool,
}

impl LocalDelivery {
    /// Call this when the node has lost its quorum, with [`State::next_event`].
    pub fn new(now: Instant, one: &Integration, target: Target, next_event: u64) -> Self {
        // New readings do not wait behind a replay.
        let from = one.progress.unfinished_replay().map_or(one.progress.next, |(end, _)| end);
        Self {
            application: one.application_id,
            scheduler: Scheduler::new(&target),
            target,
            log: from..next_event,
            held: Some(Bound::Unbounded),
            buffer: None,
            to_decode: Vec::new(),
            last_sequence: next_event,
            read_at: now + BEGIN_AFTER,
            decodes_last: false,
        }
    }

    /// Returns what to do.
    pub fn poll(&mut self, now: Instant, state: &State) -> LocalStep {
        if !self.to_decode.is_empty() {
            return LocalStep::Decode(core::mem::take(&mut self.to_decode));
        }
        // Requests run between reads, so a slow codec must not use up that time.
        if core::mem::take(&mut self.decodes_last) {
            self.read_at = now + READ_AGAIN;
        }
        if now < self.read_at || !self.scheduler.wants_events() {
            return self.scheduler.next_request(now).map_or(LocalStep::Wait, LocalStep::Send);
        }
        self.log.start = self.log.start.max(state.first_event());
        if !self.log.is_empty() {
            return LocalStep::ReadLog(self.log.start, READ_MAX);
        }
        if let Some(from) = self.held.take() {
            let own = state.held_events(from).filter(|(_, held)| self.takes(&held.record));
            let own: Vec<_> = own.take(READ_MAX).collect();
            if let Some((last, _)) = own.last() {
                self.held = Some(Bound::Excluded(*last));
                return LocalStep::Decode(own.into_iter().map(|(_, held)| held.clone()).collect());
            }
        }
        LocalStep::ReadBuffer(self.buffer, READ_MAX)
    }

    fn takes(&self, record: &EventRecord) -> bool {
        record.device.application_id == self.application && self.target.takes(record)
    }

    /// Takes events of the log. It passes over a gap, which may last as long as the partition.
    pub fn handle_log(&mut self, records: Vec<EventRecord>) {
        self.log.start = records.last().map_or(self.log.end, |last| last.sequence + 1);
        for record in records {
            if record.sequence < self.log.end && self.takes(&record) {
                self.enqueue(record);
            }
        }
    }

    /// Takes buffered uplinks, and the positions of all that the read has visited.
    pub fn handle_buffer(
        &mut self,
        now: Instant,
        visited: &[BufferPosition],
        mut events: Vec<HeldEvent>,
    ) {
        if visited.len() < READ_MAX {
            self.read_at = now + READ_AGAIN;
        }
        self.buffer = visited.last().copied().or(self.buffer);
        events.retain(|held| self.takes(&held.record));
        self.decodes_last = visited.len() < READ_MAX && !events.is_empty();
        self.to_decode = events;
    }

    /// Takes an uplink, with the object of the codec that it has awaited. Returns false if it is
    /// skipped.
    pub fn handle_uplink(&mut self, held: HeldEvent, object: Option<String>) -> bool {
        let HeldEvent { mut record, decoded, awaits_codec } = held;
        // The codec may yet succeed on the leader, and a repeat does not change a row.
        if awaits_codec && object.is_none() && self.target.kind == Kind::PostgreSql {
            return false;
        }
        if let Event::Up(up) = &mut record.event {
            let in_time = decoded.as_ref().and_then(Decoded::object);
            up.object = object.or_else(|| in_time.map(str::to_owned));
        }
        self.last_sequence += 1;
        record.sequence = self.last_sequence;
        self.enqueue(record);
        true
    }

    fn enqueue(&mut self, mut record: EventRecord) {
        if self.target.is_strict {
            event_json::remove_own_fields(&mut record);
        }
        self.scheduler.push(record, false);
    }

    /// Takes what became of the first events of a request. Returns how many it has skipped.
    pub fn handle_sent(&mut self, now: Instant, request: u64, outcomes: Vec<Outcome>) -> usize {
        let done = self.scheduler.handle_outcomes(now, request, outcomes);
        done.iter().filter(|one| matches!(one, Done::SetAside(_))).count()
    }

    /// Call this when the requests that were under way have been dropped with their connection.
    pub fn handle_cancelled(&mut self, now: Instant) {
        self.scheduler.cancel_requests(now);
    }

    /// Returns the time of the first event that the target has not taken.
    pub fn waiting_since(&self) -> Option<WallTime> {
        self.scheduler.oldest().map(|(_, time)| time)
    }

    /// Returns why events fail, while any does.
    pub fn error(&self) -> Option<&str> {
        self.scheduler.error()
    }
}
