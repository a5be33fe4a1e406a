//! The reads of Basics Stations and MQTT forwarders that wait for the node's loop.
//!
//! They share the [pacer](super::pacer) with datagrams. A connection that falls behind is read into
//! the inbox, because a crash would lose what waits in TCP, and the frames would get a later time.
//! A connection is a gateway's from its first frame on.

use clock::{Duration, Instant};

use super::mqtt_inputs::StreamInputs;

/// Reads that wait for so long without a break are a backlog.
const BACKLOG_AFTER: Duration = Duration::from_millis(50);
/// A backlog is over when the pacer has held nothing back for so long. An empty queue does not end
/// it, because a station's next message is read only after the one before.
const BACKLOG_ENDS_AFTER: Duration = Duration::from_millis(300);
/// A read that is left after its turn goes to the inbox when its first bytes are so old.
const WAIT_MAX: Duration = Duration::from_millis(100);

pub(crate) struct GatewayStreams<T> {
    pub(crate) reads: StreamInputs<T>,
    /// The reads whose frames go to the inbox.
    pub(crate) deferred: StreamInputs<T>,
    waiting_since: Option<Instant>,
    /// When a read of the present backlog was last held back or deferred.
    paced_at: Option<Instant>,
}

impl<T> GatewayStreams<T> {
    pub(crate) const fn new() -> Self {
        Self {
            reads: StreamInputs::new(),
            deferred: StreamInputs::new(),
            waiting_since: None,
            paced_at: None,
        }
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
        self.reads.move_to(&mut self.deferred, |since| now.since(since) >= WAIT_MAX);
        if is_paced || !self.deferred.is_empty() {
            self.paced_at = Some(now);
        }
        self.end_turn(now);
    }
}

#[cfg(test)]
mod tests {
    use broker::StreamId;
    use node::Input;

    use super::*;

    #[test]
    fn only_a_gateway_that_is_behind_is_read_into_the_inbox() {
        let (mut gateways, busy, quiet) = (GatewayStreams::<()>::new(), StreamId(1), StreamId(2));
        let read = |stream| Input::StreamBytes { stream, bytes: vec![0].into() };
        gateways.reads.push_read(read(busy), Instant::ZERO, ());
        gateways.reads.push_read(read(quiet), Instant::from_millis(60), ());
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
