//! Hands each new event to the integrations of its application that this node delivers.
//!
//! So an integration that keeps up neither reads the disk nor sees the events of others, and one
//! without traffic costs nothing. One that lags loses its tail, and reads the disk instead.

use std::collections::{BTreeMap, VecDeque};
use std::ops::Range;
use std::sync::{Mutex, MutexGuard, PoisonError};

use store::{EventRecord, Id};

use crate::env::mailbox::Mailbox;

/// Number of events that one tail holds.
const EVENTS_MAX: usize = 2_048;

/// An application, and one of its integrations.
pub(super) type TailId = (Id, Id);

/// All events of an application from a sequence number on.
struct Tail {
    from: u64,
    events: VecDeque<EventRecord>,
    /// Gets the integration's id when there are new ones.
    news: Mailbox<Id>,
}

impl Tail {
    fn begin_at(&mut self, sequence: u64) {
        (self.from, self.events) = (sequence, VecDeque::new());
    }
}

#[derive(Default)]
struct Inner {
    /// The number behind the last event that was handed out.
    end: u64,
    tails: BTreeMap<TailId, Tail>,
}

/// The newest events, shared by the node's loop and the tasks of the integrations.
#[derive(Default)]
pub(crate) struct Tails(Mutex<Inner>);

impl Tails {
    fn lock(&self) -> MutexGuard<'_, Inner> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Takes the events of a log entry.
    pub(crate) fn hand_out(&self, events: &[EventRecord]) {
        let (Some(first), Some(last)) = (events.first(), events.last()) else { return };
        let Inner { end, tails } = &mut *self.lock();
        // A snapshot has skipped some.
        if core::mem::replace(end, last.sequence + 1) != first.sequence {
            tails.values_mut().for_each(|tail| tail.begin_at(first.sequence));
        }
        for event in events {
            let application = event.device.application_id;
            let own = (application, Id([0; 16]))..=(application, Id([u8::MAX; 16]));
            for ((_, integration), tail) in tails.range_mut(own) {
                if tail.events.len() >= EVENTS_MAX {
                    tail.begin_at(event.sequence);
                }
                if tail.events.back().is_none_or(|newest| newest.sequence < first.sequence) {
                    tail.news.push(*integration);
                }
                tail.events.push_back(event.clone());
            }
        }
    }

    pub(super) fn open(&self, id: TailId, news: Mailbox<Id>) {
        let Inner { end, tails } = &mut *self.lock();
        tails.insert(id, Tail { from: *end, events: VecDeque::new(), news });
    }

    pub(super) fn close(&self, id: TailId) {
        self.lock().tails.remove(&id);
    }

    /// Takes up to `limit` events of a range, and returns up to which number these are all. Returns
    /// `None` if the range begins outside the tail.
    pub(super) fn take(
        &self,
        id: TailId,
        range: Range<u64>,
        limit: usize,
    ) -> Option<(Vec<EventRecord>, u64)> {
        let Inner { end, tails } = &mut *self.lock();
        let end = range.end.min(*end);
        let tail = tails.get_mut(&id).filter(|tail| (tail.from..end).contains(&range.start))?;
        while tail.events.pop_front_if(|event| event.sequence < range.start).is_some() {}
        let taken = core::iter::from_fn(|| tail.events.pop_front_if(|it| it.sequence < end));
        let taken = taken.take(limit).collect();
        tail.from = tail.events.front().map_or(end, |next| next.sequence.min(end));
        Some((taken, tail.from))
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use store::{DeviceInfo, Event, LogCode, LogLevel};

    use super::*;
    use crate::env::mailbox::{Inbox, mailbox};

    const OWN: TailId = (Id([1; 16]), Id([9; 16]));

    /// Events with odd numbers are those of [`OWN`].
    fn events(sequences: Range<u64>) -> Vec<EventRecord> {
        let event = |sequence: u64| {
            let application_id = Id([u8::from(sequence % 2 == 1); 16]);
            let (level, code) = (LogLevel::Info, LogCode::Unknown);
            EventRecord {
                sequence,
                id: Id::default(),
                time: clock::WallTime::UNIX_EPOCH,
                device: Arc::new(DeviceInfo { application_id, ..DeviceInfo::default() }),
                event: Event::Log { level, code, description: "".into(), context: [].into() },
                history: None,
            }
        };
        sequences.map(event).collect()
    }

    fn opened_at(sequence: u64) -> (Tails, Inbox<Id>) {
        let (tails, (news, woken)) = (Tails::default(), mailbox());
        tails.hand_out(&events(1..sequence));
        tails.open(OWN, news);
        (tails, woken)
    }

    fn take(tails: &Tails, range: Range<u64>, limit: usize) -> Option<(Vec<u64>, u64)> {
        let (events, end) = tails.take(OWN, range, limit)?;
        Some((events.iter().map(|event| event.sequence).collect(), end))
    }

    #[test]
    fn an_integration_gets_its_own_events_once_and_is_woken_for_no_others() {
        let (tails, mut woken) = opened_at(4);
        tails.hand_out(&events(4..5));
        assert_eq!(woken.try_take(), None);
        tails.hand_out(&events(5..13));
        assert_eq!(woken.try_take(), Some(vec![OWN.1]));
        assert_eq!(take(&tails, 3..13, 9), None, "it is older than the tail");
        assert_eq!(take(&tails, 4..13, 2), Some((vec![5, 7], 9)));
        assert_eq!(take(&tails, 9..11, 9), Some((vec![9], 11)));
        assert_eq!(take(&tails, 9..13, 9), None);
        assert_eq!(take(&tails, 11..99, 9), Some((vec![11], 13)));
    }

    #[test]
    fn what_a_snapshot_has_skipped_or_a_tail_has_no_room_for_is_left_to_the_disk() {
        let (tails, _woken) = opened_at(4);
        tails.hand_out(&events(4..6));
        tails.hand_out(&events(20..22));
        assert_eq!(take(&tails, 4..22, 9), None);
        assert_eq!(take(&tails, 20..22, 9), Some((vec![21], 22)));
        let end = 24 + 2 * EVENTS_MAX as u64;
        tails.hand_out(&events(22..end));
        assert_eq!(take(&tails, 22..end, 9), None);
        assert_eq!(take(&tails, end - 1..end, 9), Some((vec![end - 1], end)));
    }
}
