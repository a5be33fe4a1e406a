//! Keeps the datagrams that an overloaded node has no time for, until the overload is over.
//!
//! Their receive windows are lost by then, but their readings are not. A stall of the node, or of
//! its machine, thus costs only answers. Under lasting overload the oldest are dropped.

use std::collections::VecDeque;

use clock::{Duration, Instant};

use super::datagram_queue::Datagram;

/// The overload is over when nothing was deferred for so long.
pub(super) const OVERLOAD_ENDS_AFTER: Duration = Duration::from_millis(500);
/// The longest wait under lasting overload. Nodes recognise a copy of a frame for only 30 s.
const WAIT_MAX: Duration = Duration::from_secs(20);
/// Size limit, in bytes. This is about 45,000 datagrams with one frame each.
const BYTES_MAX: usize = 16 << 20;

#[derive(Debug, Default)]
pub(super) struct Deferred {
    /// Each with its number of frames.
    datagrams: VecDeque<(Datagram, usize)>,
    bytes: usize,
    last_at: Instant,
}

impl Deferred {
    pub(super) fn len(&self) -> usize {
        self.datagrams.len()
    }

    /// Returns from when on the datagrams may be taken, if there are any.
    pub(super) fn due_at(&self) -> Option<Instant> {
        (!self.datagrams.is_empty()).then(|| self.last_at + OVERLOAD_ENDS_AFTER)
    }

    /// Call [`Self::evict`] afterwards.
    pub(super) fn push(&mut self, now: Instant, datagram: Datagram, frames: usize) {
        self.bytes += datagram.cost();
        self.datagrams.push_back((datagram, frames));
        self.last_at = now;
    }

    /// Drops the oldest datagram if a limit is passed, and returns its number of frames.
    pub(super) fn evict(&mut self, now: Instant) -> Option<usize> {
        let is_full = self.bytes > BYTES_MAX;
        let (oldest, frames) =
            self.datagrams.pop_front_if(|(it, _)| is_full || now.since(it.at) > WAIT_MAX)?;
        self.bytes -= oldest.cost();
        Some(frames)
    }

    /// Returns the oldest datagram, once the overload is over.
    pub(super) fn pop(&mut self, now: Instant) -> Option<Datagram> {
        self.due_at().filter(|at| *at <= now)?;
        let (oldest, _) = self.datagrams.pop_front()?;
        self.bytes -= oldest.cost();
        Some(oldest)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn datagram(bytes: usize, at: Instant) -> Datagram {
        let (from, bytes) = (([192, 0, 2, 1], 1_700).into(), vec![0; bytes].into());
        Datagram { listener: 0, from, bytes, at, in_socket: Duration::ZERO }
    }

    #[test]
    fn lasting_overload_drops_the_oldest_and_the_others_are_taken_after_it() {
        let (mut deferred, mut dropped) = (Deferred::default(), 0);
        for now in (0..=30).map(Instant::from_secs) {
            deferred.push(now, datagram(200, now), 3);
            dropped += core::iter::from_fn(|| deferred.evict(now)).sum::<usize>();
            assert!(deferred.pop(now).is_none());
        }
        assert_eq!((deferred.len(), dropped), (21, 30));
        let over = Instant::from_secs(30) + OVERLOAD_ENDS_AFTER;
        assert_eq!(deferred.pop(over).map(|oldest| oldest.at), Some(Instant::from_secs(10)));
    }

    #[test]
    fn the_size_is_bounded() {
        let (mut deferred, now) = (Deferred::default(), Instant::ZERO);
        (0..3).for_each(|_| deferred.push(now, datagram(BYTES_MAX / 3, now), 1));
        assert_eq!((deferred.evict(now), deferred.evict(now)), (Some(1), None));
    }
}
