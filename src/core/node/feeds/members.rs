//! Keeps the last events of the cluster's members, and gives them to those who watch.

use std::collections::VecDeque;

use futures_channel::oneshot::Receiver;
use reports::{MemberEvent, MemberEventPage};

use super::waiters::{Waiters, ready};

/// Number of events that are kept. One page can have all of them.
const RING_MAX: usize = 1_000;

#[derive(Debug, Default)]
pub(crate) struct MemberFeed {
    ring: VecDeque<MemberEvent>,
    /// The sequence number of the last event that has left the ring.
    forgotten: u64,
    /// Each caller waits for an event behind its sequence number.
    watchers: Waiters<u64, MemberEventPage>,
}

impl MemberFeed {
    pub(crate) fn watch(&mut self, after: Option<u64>, wait: bool) -> Receiver<MemberEventPage> {
        let newest = self.ring.back().map_or(self.forgotten, |event| event.sequence);
        let after = after.unwrap_or(newest);
        let events: Vec<_> =
            self.ring.iter().filter(|event| event.sequence > after).cloned().collect();
        if events.is_empty() && wait {
            return self.watchers.add(after, |after| page(Vec::new(), after, false));
        }
        ready(page(events, after, after < self.forgotten))
    }

    pub(crate) fn add(&mut self, event: MemberEvent) {
        self.watchers.answer(|after| {
            (event.sequence > *after).then(|| page(vec![event.clone()], *after, false))
        });
        if self.ring.len() >= RING_MAX
            && let Some(oldest) = self.ring.pop_front()
        {
            self.forgotten = oldest.sequence;
        }
        self.ring.push_back(event);
    }
}

fn page(events: Vec<MemberEvent>, after: u64, missed: bool) -> MemberEventPage {
    let next = events.last().map_or(after, |event| event.sequence);
    MemberEventPage { events, next, missed }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the sequence numbers, `next` and `missed` of a page that has come.
    fn read(receiver: &mut Receiver<MemberEventPage>) -> Option<(Vec<u64>, u64, bool)> {
        let page = receiver.try_recv().unwrap()?;
        Some((page.events.iter().map(|event| event.sequence).collect(), page.next, page.missed))
    }

    fn event(sequence: u64) -> MemberEvent {
        MemberEvent { sequence, ..MemberEvent::default() }
    }

    #[test]
    fn a_reader_gets_what_is_there_and_waits_for_the_next() {
        let mut feed = MemberFeed::default();
        feed.add(event(256));
        feed.add(event(257));
        assert_eq!(read(&mut feed.watch(Some(0), true)), Some((vec![256, 257], 257, false)));
        assert_eq!(read(&mut feed.watch(Some(256), false)), Some((vec![257], 257, false)));
        assert_eq!(read(&mut feed.watch(Some(257), false)), Some((vec![], 257, false)));
        let mut waiting = feed.watch(None, true);
        assert_eq!(read(&mut waiting), None);
        feed.add(event(600));
        assert_eq!(read(&mut waiting), Some((vec![600], 600, false)));
    }

    #[test]
    fn what_was_forgotten_is_said() {
        let mut feed = MemberFeed::default();
        (1..=1_002).for_each(|number| feed.add(event(number)));
        let (events, _, missed) = read(&mut feed.watch(Some(1), false)).unwrap();
        assert_eq!((events.len(), missed), (1_000, true));
        assert!(!read(&mut feed.watch(Some(2), false)).unwrap().2);
    }
}
