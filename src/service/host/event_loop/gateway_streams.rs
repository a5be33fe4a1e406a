//! The reads of Basics Stations and MQTT forwarders that wait for the node's loop.
//!
//! They share the [pacer](super::pacer) with datagrams. What the node cannot carry thus stays in
//! TCP, and subscribers do not wait behind it. A connection is a gateway's from its first frame on.

use std::collections::BTreeSet;

use broker::StreamId;
use clock::{Duration, Instant};
use node::Input;

use super::mqtt_inputs::StreamInputs;

/// Reads that wait for so long without a break are a backlog.
const BACKLOG_AFTER: Duration = Duration::from_millis(50);
/// A backlog is over when the pacer has held nothing back for so long. An empty queue does not end
/// it, because a station's next message is read only after the one before.
const BACKLOG_ENDS_AFTER: Duration = Duration::from_millis(300);
/// The node is overloaded when the pacer has held reads back for so long.
const OVERLOAD_AFTER: Duration = Duration::from_secs(2);

pub(crate) struct GatewayStreams<T> {
    pub(crate) reads: StreamInputs<T>,
    streams: BTreeSet<StreamId>,
    waiting_since: Option<Instant>,
    /// The first and the last time at which the pacer has held back the latest backlog.
    paced: Option<(Instant, Instant)>,
}

impl<T> GatewayStreams<T> {
    pub(crate) const fn new() -> Self {
        Self {
            reads: StreamInputs::new(),
            streams: BTreeSet::new(),
            waiting_since: None,
            paced: None,
        }
    }

    pub(crate) fn note_frame(&mut self, stream: StreamId) {
        self.streams.insert(stream);
    }

    pub(crate) fn note_closed(&mut self, stream: StreamId) {
        self.streams.remove(&stream);
    }

    /// Returns whether an input belongs into [`Self::reads`].
    pub(crate) fn takes(&self, input: &Input) -> bool {
        matches!(input, Input::StreamBytes { stream, .. } if self.streams.contains(stream))
    }

    /// Returns whether there is a backlog.
    pub(crate) fn end_turn(&mut self, now: Instant) -> bool {
        self.waiting_since = (!self.reads.is_empty()).then(|| self.waiting_since.unwrap_or(now));
        self.paced.take_if(|(_, last)| now.since(*last) >= BACKLOG_ENDS_AFTER);
        self.paced.is_some() || self.waiting_since.is_some_and(|at| now.since(at) >= BACKLOG_AFTER)
    }

    /// Notes that the pacer holds the next read back. Returns whether that is overload by now.
    pub(crate) fn note_paced(&mut self, now: Instant) -> bool {
        let (first, last) = self.paced.get_or_insert((now, now));
        *last = now;
        now.since(*first) >= OVERLOAD_AFTER
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_reads_of_a_gateway_wait_and_a_lasting_backlog_is_overload() {
        let (mut gateways, stream) = (GatewayStreams::<()>::new(), StreamId(1));
        let read = Input::StreamBytes { stream, bytes: vec![0].into() };
        assert!(!gateways.takes(&read));
        gateways.note_frame(stream);
        assert!(gateways.takes(&read));
        assert!(!gateways.takes(&Input::StreamDrained { stream, bytes: 1 }));

        gateways.reads.push(read, None);
        let at = |tenths| Instant::ZERO + Duration::from_millis(100) * tenths;
        assert!(!gateways.end_turn(at(0)));
        for tenths in 1..=21 {
            assert!(gateways.end_turn(at(tenths)));
            assert_eq!(gateways.note_paced(at(tenths)), tenths == 21);
            gateways.reads.pop();
        }
        assert!(!gateways.end_turn(at(25)));
    }
}
