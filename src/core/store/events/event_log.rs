//! Tracks metadata about the event log: the range of sequence numbers, the age and size of the
//! records, and a running hash. The event data itself is kept in each node's storage file.

use std::collections::VecDeque;

use clock::{Duration, WallTime};
use minicbor::{Decode, Encode};
use planted_bugs::Bug;
use sha2::{Digest as _, Sha256};

use super::spared::Share;
use crate::limits;

/// Limits on the age and size of the event log.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub(crate) struct EventBounds {
    #[n(0)]
    pub(crate) bytes: u64,
    #[n(1)]
    pub(crate) age_micros: u64,
    #[n(2)]
    pub(crate) segment_bytes: u64,
    #[n(3)]
    pub(crate) segment_age_micros: u64,
}

pub(super) fn micros(duration: Duration) -> u64 {
    u64::try_from(duration.as_micros()).unwrap_or(u64::MAX)
}

impl Default for EventBounds {
    fn default() -> Self {
        Self {
            bytes: limits::EVENT_BYTES_MAX,
            age_micros: micros(limits::EVENT_AGE_MAX),
            segment_bytes: limits::EVENT_SEGMENT_BYTES,
            segment_age_micros: micros(limits::EVENT_SEGMENT_AGE),
        }
    }
}

/// A reading of the cluster's two replicated clocks: the wall clock and the monotonic clock. An
/// event's age is the difference between the current clock reading and the reading when the event
/// was written.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Clocks {
    /// The cluster's replicated wall-clock time.
    pub(crate) wall: WallTime,
    /// Microseconds since the cluster was bootstrapped. The current leader measures the elapsed
    /// time with its own monotonic clock. `None` under
    /// [`crate::legacy::OldRule::EventsAgeByWallClock`].
    pub(crate) ticks: Option<u64>,
}

impl Clocks {
    /// Returns the microseconds since `earlier`. Uses the monotonic clock if both `self` and
    /// `earlier` have a monotonic reading, and the wall clock otherwise. The monotonic clock is
    /// preferred because a leader whose wall clock is years ahead would make every event appear
    /// expired.
    fn micros_since(self, earlier: Self) -> u64 {
        match (self.ticks, earlier.ticks) {
            (Some(now), Some(before)) if !planted_bugs::planted(Bug::AgeByWallClock) => {
                now.saturating_sub(before)
            }
            _ => micros(self.wall.since(earlier.wall)),
        }
    }
}

/// A segment of the event log, that is, a run of records that are deleted together.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
struct Segment {
    /// Sequence number of the first record in the segment.
    #[n(0)]
    first: u64,
    /// Encoded size of the segment's records in bytes.
    #[n(1)]
    bytes: u64,
    /// The wall-clock time at which the first of these events was written.
    #[n(2)]
    opened_at: WallTime,
    /// The wall-clock time at which the last of these events was written.
    #[n(3)]
    last_at: WallTime,
    /// The monotonic timestamp of the segment's first event, in microseconds. `None` as long as
    /// [`Clocks::ticks`] is.
    #[n(4)]
    opened_ticks: Option<u64>,
    /// The monotonic timestamp of the segment's last event, in microseconds. `None` as long as
    /// [`Clocks::ticks`] is.
    #[n(5)]
    last_ticks: Option<u64>,
}

impl Segment {
    const fn opened(&self) -> Clocks {
        Clocks { wall: self.opened_at, ticks: self.opened_ticks }
    }

    const fn last(&self) -> Clocks {
        Clocks { wall: self.last_at, ticks: self.last_ticks }
    }
}

/// The event log's segments, its first sequence number and its next sequence number.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub(crate) struct EventLog {
    /// The lowest sequence number that can still be read.
    #[n(0)]
    pub(crate) first: u64,
    /// The sequence number that will be assigned to the next record.
    #[n(1)]
    pub(crate) next: u64,
    /// Rolling hash of all records: SHA-256 over the previous hash and the encoded record.
    #[n(2)]
    #[cbor(with = "minicbor::bytes")]
    pub(crate) hash: [u8; 32],
    /// Encoded size of all stored records in bytes.
    #[n(3)]
    pub(super) bytes: u64,
    #[n(4)]
    segments: VecDeque<Segment>,
    #[n(5)]
    pub(crate) bounds: EventBounds,
}

impl Default for EventLog {
    fn default() -> Self {
        Self {
            first: 1,
            next: 1,
            hash: [0; 32],
            bytes: 0,
            segments: VecDeque::new(),
            bounds: EventBounds::default(),
        }
    }
}

impl EventLog {
    /// Panics unless the segments describe the events from `first` to `next`.
    pub(crate) fn assert_consistent(&self) {
        let firsts = self.segments.iter().map(|segment| segment.first);
        let bounds = [self.first].into_iter().chain(firsts).chain([self.next]);
        assert!(bounds.is_sorted(), "the segments follow each other within the log");
        assert_eq!(self.bytes, self.segments.iter().map(|segment| segment.bytes).sum::<u64>());
    }

    /// Updates the event log's size and hash to include a new record.
    pub(crate) fn append(&mut self, record: &[u8], now: Clocks) {
        let bytes = u64::try_from(record.len()).unwrap_or(u64::MAX);
        self.hash = Sha256::new_with_prefix(self.hash).chain_update(record).finalize().into();
        let full = |segment: &Segment| {
            segment.bytes >= self.bounds.segment_bytes
                || now.micros_since(segment.opened()) >= self.bounds.segment_age_micros
        };
        match self.segments.back_mut() {
            Some(segment) if !full(segment) => {
                segment.bytes = segment.bytes.saturating_add(bytes);
                (segment.last_at, segment.last_ticks) = (now.wall, now.ticks);
            }
            Some(_) | None => self.segments.push_back(Segment {
                first: self.next,
                bytes,
                opened_at: now.wall,
                last_at: now.wall,
                opened_ticks: now.ticks,
                last_ticks: now.ticks,
            }),
        }
        self.bytes = self.bytes.saturating_add(bytes);
        self.next += 1;
    }

    /// Returns the sequence number with which the newest segment begins.
    pub(super) fn newest_segment(&self) -> u64 {
        self.segments.back().map_or(self.first, |segment| segment.first)
    }

    /// Returns each segment that has events as one share.
    pub(super) fn whole_shares(&self) -> impl Iterator<Item = Share> + '_ {
        let ends = self.segments.iter().skip(1).map(|segment| segment.first).chain([self.next]);
        let share = |(&Segment { first, bytes, .. }, end): (&Segment, u64)| {
            (end > first).then(|| Share { first, end, events: end - first, bytes })
        };
        self.segments.iter().zip(ends).filter_map(share)
    }

    /// Returns a sequence number below which no event was written at `time` or later.
    pub(crate) fn first_since(&self, time: WallTime) -> u64 {
        self.segments.iter().find(|one| one.last_at >= time).map_or(self.next, |one| one.first)
    }

    /// Returns whether an event is half as old, or has half as much behind it, as the bounds allow.
    pub(crate) fn is_half_gone(&self, sequence: u64, now: Clocks) -> bool {
        let at = self.segments.partition_point(|one| one.first <= sequence).saturating_sub(1);
        let bytes: u64 = self.segments.range(at..).map(|one| one.bytes).sum();
        let age = self.segments.get(at).map_or(0, |one| now.micros_since(one.last()));
        sequence < self.next && (bytes > self.bounds.bytes / 2 || age > self.bounds.age_micros / 2)
    }

    /// Returns the bytes that were written in about the last `period`, and the time that they took.
    pub(super) fn recent_bytes(&self, now: Clocks, period: Duration) -> (u64, Duration) {
        let is_recent = |one: &&Segment| now.micros_since(one.last()) <= micros(period);
        let recent = self.segments.iter().rev().take_while(is_recent);
        recent.fold((0, Duration::ZERO), |(bytes, _), one| {
            (bytes + one.bytes, Duration::from_micros(now.micros_since(one.opened())))
        })
    }

    /// Deletes the oldest segments if they are too old, or if the event log is too large. The
    /// newest segment is never deleted.
    ///
    /// * If any records were deleted, returns the sequence number of the oldest remaining record.
    ///   Otherwise returns `None`.
    pub(crate) fn trim(&mut self, now: Clocks) -> Option<u64> {
        self.trim_some(now, u64::MAX)
    }

    /// Like [`Self::trim`], but stops when it has deleted `enough_bytes`.
    pub(super) fn trim_some(&mut self, now: Clocks, enough_bytes: u64) -> Option<u64> {
        let (before, bytes_before) = (self.first, self.bytes);
        while let (Some(oldest), Some(following)) = (self.segments.front(), self.segments.get(1)) {
            let old = now.micros_since(oldest.last()) > self.bounds.age_micros;
            if !old && self.bytes <= self.bounds.bytes || bytes_before - self.bytes >= enough_bytes
            {
                break;
            }
            self.bytes = self.bytes.saturating_sub(oldest.bytes);
            self.first = following.first;
            self.segments.pop_front();
        }
        (self.first > before).then_some(self.first)
    }

    /// Sets the monotonic timestamp to `ticks` for all events that do not have one yet. Call this
    /// function when [`crate::legacy::OldRule::EventsAgeByWallClock`] ends.
    ///
    /// * `ticks`: the current reading of the cluster's replicated monotonic clock. Events from
    ///   before the upgrade are treated as if they had been written at this time. Events expire at
    ///   an age of seven days. An event that is almost seven days old at the upgrade is kept for
    ///   another seven days, or fourteen days in total.
    pub(crate) fn count_ticks_from(&mut self, ticks: u64) {
        for segment in &mut self.segments {
            segment.opened_ticks.get_or_insert(ticks);
            segment.last_ticks.get_or_insert(ticks);
        }
    }

    /// Moves the start of the event log forward to sequence number `first`. Call this function when
    /// the older records are no longer stored on any node. Record sizes are tracked per group of
    /// consecutive records. The event log's byte count shrinks only when all the records in a group
    /// have been removed. The byte count can therefore be higher than the size of the remaining
    /// records.
    pub(crate) fn forget_below(&mut self, first: u64) {
        self.first = first.clamp(self.first, self.next);
        while self.segments.get(1).is_some_and(|following| following.first <= self.first) {
            let oldest = self.segments.pop_front();
            self.bytes = self.bytes.saturating_sub(oldest.map_or(0, |oldest| oldest.bytes));
        }
        if let Some(oldest) = self.segments.front_mut() {
            oldest.first = oldest.first.max(self.first);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(seconds: i64) -> Clocks {
        Clocks { wall: WallTime::from_unix_secs(seconds), ticks: None }
    }

    /// Returns a clock reading with separate values for the wall clock and the monotonic clock.
    fn apart(wall: i64, ticks: u64) -> Clocks {
        Clocks { ticks: Some(ticks * 1_000_000), ..at(wall) }
    }

    fn small() -> EventLog {
        let bounds = EventBounds {
            bytes: 100,
            age_micros: 1_000_000_000,
            segment_bytes: 20,
            segment_age_micros: 60_000_000,
        };
        EventLog { bounds, ..EventLog::default() }
    }

    #[test]
    fn records_go_in_whole_segments_when_they_are_too_many() {
        let mut log = small();
        let mut kept = Vec::new();
        for _ in 0..12 {
            log.append(&[7; 10], at(0));
            kept.push(log.trim(at(0)));
        }
        let mut wanted = vec![None; 12];
        wanted[10] = Some(3);
        assert_eq!(kept, wanted, "the eleventh record makes 110 bytes, a segment of two goes");
        assert_eq!((log.first, log.next, log.bytes), (3, 13, 100));
    }

    #[test]
    fn records_go_when_they_are_too_old_and_the_newest_segment_stays() {
        let mut log = small();
        log.append(&[1; 4], at(0));
        log.append(&[2; 4], at(59));
        log.append(&[3; 4], at(60));
        assert_eq!(log.trim(at(1_059)), None, "the last record of the segment is not too old");
        assert_eq!(log.trim(at(1_060)), Some(3));
        assert_eq!(log.trim(at(90_000)), None);
        assert_eq!((log.first, log.next, log.bytes), (3, 4, 4));
    }

    #[test]
    fn a_clock_that_jumps_makes_no_record_older() {
        let mut log = small();
        log.append(&[1; 4], apart(0, 10));
        log.append(&[2; 4], apart(90_000, 11));
        log.append(&[3; 4], apart(90_060, 71));
        assert_eq!(log.segments.len(), 2, "the third is a minute younger than the first");
        assert_eq!(log.trim(apart(900_000, 1_011)), None);
        assert_eq!(log.trim(apart(0, 1_012)), Some(3), "1,001 s after the segment's last record");
    }

    #[test]
    fn records_without_ticks_begin_to_age_when_ticks_count() {
        let mut log = small();
        log.append(&[1; 4], at(0));
        log.append(&[2; 4], at(60));
        log.count_ticks_from(5_000_000_000);
        assert_eq!(log.trim(apart(90_000, 5_000)), None, "the ticks before do not count");
        assert_eq!(log.trim(apart(90_000, 6_000)), None);
        assert_eq!(log.trim(apart(90_000, 6_001)), Some(2));
    }

    #[test]
    fn records_that_no_node_has_are_forgotten() {
        let mut log = small();
        (0..6).for_each(|_| log.append(&[7; 10], at(0)));
        log.forget_below(4);
        assert_eq!((log.first, log.next, log.bytes), (4, 7, 40), "the segment of 3 and 4 stays");
        log.forget_below(2);
        assert_eq!(log.first, 4, "never back");
        log.forget_below(99);
        assert_eq!((log.first, log.next), (7, 7));
        log.append(&[8; 10], at(0));
        assert_eq!((log.first, log.next), (7, 8));
    }

    #[test]
    fn the_hash_covers_order_and_content() {
        let hash = |events: &[&[u8]]| {
            let mut log = small();
            events.iter().for_each(|record| log.append(record, at(0)));
            log.hash
        };
        assert_ne!(hash(&[b"a", b"b"]), hash(&[b"b", b"a"]));
        assert_ne!(hash(&[b"a"]), hash(&[b"a", b""]));
        assert_eq!(hash(&[b"a", b"b"]), hash(&[b"a", b"b"]));
    }
}
