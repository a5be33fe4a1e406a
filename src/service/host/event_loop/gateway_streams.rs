//! The reads of Basics Stations and MQTT forwarders that wait for the node's loop.
//!
//! They share the [pacer](super::pacer) with datagrams. A connection that falls behind is read into
//! the inbox, because a crash would lose what waits in TCP, and the frames would get a later time.
//! A connection is a gateway's from its first frame on.

use std::collections::BTreeMap;

use broker::StreamId;
use clock::{Duration, Instant};
use node::Input;

use super::mqtt_inputs::StreamInputs;

/// Reads that wait for so long without a break are a backlog.
const BACKLOG_AFTER: Duration = Duration::from_millis(50);
/// A backlog is over when the pacer has held nothing back for so long. An empty queue does not end
/// it, because a station's next message is read only after the one before.
const BACKLOG_ENDS_AFTER: Duration = Duration::from_millis(300);
/// A connection is behind when it has had no break for so long. The pacer can add as much again.
const BEHIND_AFTER: Duration = Duration::from_millis(100);
/// A connection has had a break if its reader has found it empty, and it was quiet for so long.
const BREAK_MIN: Duration = Duration::from_millis(10);

#[derive(Clone, Copy)]
struct Connection {
    busy_since: Instant,
    handled_at: Instant,
}

impl Connection {
    fn is_behind(self, now: Instant) -> bool {
        now.since(self.busy_since) >= BEHIND_AFTER
    }
}

pub(crate) struct GatewayStreams<T> {
    pub(crate) reads: StreamInputs<T>,
    /// The reads whose frames go to the inbox.
    pub(crate) deferred: StreamInputs<T>,
    connections: BTreeMap<StreamId, Connection>,
    waiting_since: Option<Instant>,
    /// When a read of the present backlog was last held back or deferred.
    paced_at: Option<Instant>,
}

impl<T> GatewayStreams<T> {
    pub(crate) const fn new() -> Self {
        Self {
            reads: StreamInputs::new(),
            deferred: StreamInputs::new(),
            connections: BTreeMap::new(),
            waiting_since: None,
            paced_at: None,
        }
    }

    /// Notes that the node has handled some bytes of a connection.
    pub(crate) fn note_handled(&mut self, now: Instant, stream: StreamId, has_frame: bool) {
        if let Some(connection) = self.connections.get_mut(&stream) {
            connection.handled_at = now;
        } else if has_frame {
            self.connections.insert(stream, Connection { busy_since: now, handled_at: now });
        }
    }

    pub(crate) fn note_closed(&mut self, stream: StreamId) {
        self.connections.remove(&stream);
    }

    /// Returns whether an input belongs into [`Self::push`].
    pub(crate) fn takes(&self, input: &Input) -> bool {
        matches!(input, Input::StreamBytes { stream, .. } if self.connections.contains_key(stream))
    }

    /// * `was_awaited`: whether the reader has found the connection empty before this read. Time
    ///   alone does not show that, because a busy loop comes late to every read.
    pub(crate) fn push(
        &mut self,
        now: Instant,
        (input, was_awaited): (Input, bool),
        guard: Option<T>,
    ) {
        if let Input::StreamBytes { stream, .. } = &input
            && was_awaited
            && let Some(connection) = self.connections.get_mut(stream)
            && now.since(connection.handled_at) >= BREAK_MIN
        {
            connection.busy_since = now;
        }
        self.reads.push(input, guard);
    }

    pub(crate) fn end_turn(&mut self, now: Instant) {
        self.waiting_since = (!self.reads.is_empty()).then(|| self.waiting_since.unwrap_or(now));
    }

    pub(crate) fn has_backlog(&self, now: Instant) -> bool {
        self.paced_at.is_some_and(|at| now.since(at) < BACKLOG_ENDS_AFTER)
            || self.waiting_since.is_some_and(|at| now.since(at) >= BACKLOG_AFTER)
    }

    /// Defers the reads that are left after their turn, and are behind.
    ///
    /// * `is_paced`: whether the pacer holds them back. A loop with long turns never reaches that.
    pub(crate) fn defer(&mut self, now: Instant, is_paced: bool) {
        let is_behind =
            |stream| self.connections.get(&stream).is_some_and(|one| one.is_behind(now));
        self.reads.move_to(&mut self.deferred, is_behind);
        if is_paced || !self.deferred.is_empty() {
            self.paced_at = Some(now);
        }
        self.end_turn(now);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_gateway_without_a_break_is_read_into_the_inbox() {
        let (mut gateways, busy, quiet) = (GatewayStreams::<()>::new(), StreamId(1), StreamId(2));
        let read = |stream| Input::StreamBytes { stream, bytes: vec![0].into() };
        gateways.note_handled(Instant::ZERO, busy, false);
        assert!(!gateways.takes(&read(busy)));
        for stream in [busy, quiet] {
            gateways.note_handled(Instant::ZERO, stream, true);
        }
        assert!(gateways.takes(&read(busy)));
        assert!(!gateways.takes(&Input::StreamDrained { stream: busy, bytes: 1 }));

        gateways.push(Instant::from_millis(60), (read(busy), false), None);
        gateways.push(Instant::from_millis(60), (read(quiet), true), None);
        gateways.defer(Instant::from_millis(99), true);
        assert!(gateways.deferred.is_empty());
        gateways.defer(Instant::from_millis(100), false);
        for (queue, expected) in [(&mut gateways.deferred, busy), (&mut gateways.reads, quiet)] {
            let Some((Input::StreamBytes { stream, .. }, _)) = queue.pop() else { panic!() };
            assert_eq!(stream, expected);
            assert!(queue.is_empty());
        }
        assert!(gateways.has_backlog(Instant::from_millis(399)));
        gateways.end_turn(Instant::from_millis(399));
        assert!(!gateways.has_backlog(Instant::from_millis(400)));
    }
}
