//! Implements the simulated network's event queue, which holds in-flight packets and pending
//! timers. Packets and timers are sorted by their due time. Packets and timers that are due at the
//! same time are processed in insertion order.

use std::cmp::Reverse;
use std::collections::BinaryHeap;
use std::net::{Ipv4Addr, SocketAddr};
use std::time::Duration;

use bytes::Bytes;
use madsim::task::NodeId;

use super::tcp_end::{Segment, Side};

/// A datagram on its way from one host to another.
#[derive(Debug)]
pub(super) struct Datagram {
    pub(super) from: NodeId,
    pub(super) to: NodeId,
    /// The value of the link's disconnection counter at the time of sending.
    pub(super) cuts: u64,
    pub(super) source: SocketAddr,
    /// The multicast group to which the datagram was sent, if any.
    pub(super) group: Option<Ipv4Addr>,
    pub(super) port: u16,
    pub(super) payload: Bytes,
}

/// A packet or a timer of the simulated network, which is due at a certain virtual time.
#[derive(Debug)]
pub(super) enum Scheduled {
    Datagram(Datagram),
    Segment(Segment),
    Retry(Segment),
    /// A TCP timeout: one end of a connection has waited too long for its peer. The `opening` flag
    /// is true if the timeout applies to establishing the connection. A connect timeout is ignored
    /// if the connection has already been established when the timer fires.
    GiveUp {
        connection: u64,
        side: Side,
        opening: bool,
    },
}

/// All packets and timers that are not due yet. The priority queue stores indexes into the `places`
/// vector, because reordering whole packets would be slow.
#[derive(Debug, Default)]
pub(super) struct EventQueue {
    due: BinaryHeap<Reverse<(Duration, u64, usize)>>,
    places: Vec<Option<Scheduled>>,
    free: Vec<usize>,
    numbers: u64,
}

impl EventQueue {
    /// Returns the virtual time at which the next packet or timer is due.
    pub(super) fn next_at(&self) -> Option<Duration> {
        self.due.peek().map(|Reverse((at, ..))| *at)
    }

    pub(super) fn push(&mut self, at: Duration, flight: Scheduled) {
        let place = self.free.pop().unwrap_or_else(|| {
            self.places.push(None);
            self.places.len() - 1
        });
        self.places[place] = Some(flight);
        self.numbers += 1;
        self.due.push(Reverse((at, self.numbers, place)));
    }

    /// Removes and returns the next packet or timer, if it is due at the virtual time `now`.
    pub(super) fn pop(&mut self, now: Duration) -> Option<Scheduled> {
        if self.next_at().is_none_or(|at| at > now) {
            return None;
        }
        let Reverse((_, _, place)) = self.due.pop()?;
        self.free.push(place);
        self.places[place].take()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_due_first_leaves_first_and_of_two_at_once_the_one_sent_first() {
        let mut flights = EventQueue::default();
        let ms = Duration::from_millis;
        for (connection, at) in [(0, 5), (1, 3), (2, 5), (3, 1)] {
            flights.push(ms(at), Scheduled::GiveUp { connection, side: 0, opening: false });
        }
        let mut seen = Vec::new();
        let mut take = |flights: &mut EventQueue, now| {
            while let Some(flight) = flights.pop(ms(now)) {
                let Scheduled::GiveUp { connection, .. } = flight else { unreachable!() };
                seen.push(connection);
            }
        };
        take(&mut flights, 0);
        take(&mut flights, 3);
        flights.push(ms(4), Scheduled::GiveUp { connection: 4, side: 0, opening: false });
        assert_eq!(flights.next_at(), Some(ms(4)));
        take(&mut flights, 9);
        assert_eq!(seen, [3, 1, 4, 0, 2]);
        assert_eq!(flights.next_at(), None);
        assert!(flights.places.len() <= 4, "places are used again");
    }
}
