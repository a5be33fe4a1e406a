//! A link carries packets from one simulated host to another, in one direction. For each packet,
//! the link randomly decides the latency, and whether the packet is lost, duplicated or corrupted.
//!
//! Each link has its own random number generator, and consumes a fixed number of random values per
//! packet, regardless of the link's settings. Changing one setting, such as the loss rate, thus
//! does not change the random values that are drawn for other settings, such as latency.

use std::ops::Range;
use std::time::Duration;

use crate::rng::Rng;

/// The quality of a network link. The default values describe a fast local network without packet
/// loss.
#[derive(Clone, Debug, PartialEq)]
pub struct Quality {
    /// Shortest and longest time that a packet takes to cross the link. If the latency varies
    /// widely, datagrams can arrive out of order.
    pub latency: Range<Duration>,
    /// Fraction of packets that are lost, from 0 to 1. TCP connections retransmit lost packets.
    pub loss: f64,
    /// Fraction of datagrams that arrive twice, from 0 to 1. The latency of a duplicate is chosen
    /// independently of the original datagram's latency.
    pub duplicate: f64,
    /// Fraction of packets in which a bit is flipped, from 0 to 1. A TCP connection treats a
    /// corrupted packet as lost, and sends the original data again.
    pub corrupt: f64,
    /// Bandwidth in bytes per second; `None` means unlimited.
    pub bandwidth: Option<u64>,
    /// Maximum number of datagrams in flight on the link. Datagrams that exceed the in-flight limit
    /// are dropped.
    pub in_flight: usize,
    /// Size of the largest datagram that the link can carry, in bytes. Datagrams that exceed the
    /// MTU are dropped.
    pub mtu: usize,
}

impl Default for Quality {
    fn default() -> Self {
        Self {
            latency: Duration::from_micros(100)..Duration::from_micros(900),
            loss: 0.0,
            duplicate: 0.0,
            corrupt: 0.0,
            bandwidth: None,
            in_flight: 4_096,
            mtu: super::DATAGRAM_LEN_MAX,
        }
    }
}

impl Quality {
    /// Returns the quality of the link from a host to itself.
    pub fn loopback() -> Self {
        let latency = Duration::from_micros(10)..Duration::from_micros(30);
        Self { latency, ..Self::default() }
    }
}

/// The outcome of sending one packet over a link.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Fate {
    /// The simulated arrival times of the packet and of its duplicate, if the link creates one.
    /// `None` means that nothing arrives.
    pub(super) arrivals: [Option<Duration>; 2],
    /// Index of the bit that the link flips in the packet; `None` if the packet stays intact.
    pub(super) flipped: Option<u64>,
}

/// The state of one network link.
#[derive(Debug)]
pub(super) struct Link {
    /// The link's latency, loss rate and other properties when no network fault is active.
    pub(super) base: Quality,
    /// The link's current latency, loss rate and other properties, after all active network faults
    /// have been applied.
    pub(super) quality: Quality,
    /// Number of injected faults that are currently keeping this link down. While this count is
    /// above zero, the link drops all packets.
    unmended: u32,
    /// Whether the link drops all TCP segments.
    pub(super) stalled: bool,
    /// How many times the link has been disconnected so far. Disconnecting a link drops the packets
    /// in flight, even if the link is restored immediately.
    pub(super) cuts: u64,
    /// Number of datagrams currently in flight on the link.
    pub(super) in_flight: usize,
    rng: Rng,
    busy_until: Duration,
}

impl Link {
    pub(super) fn new(base: Quality, rng: Rng) -> Self {
        Self {
            quality: base.clone(),
            base,
            unmended: 0,
            stalled: false,
            cuts: 0,
            in_flight: 0,
            rng,
            busy_until: Duration::ZERO,
        }
    }

    /// Changes the quality of the link for packets that are sent from now on. A bandwidth change
    /// also resets the link's send queue, so that a backlog from the old bandwidth does not delay
    /// new packets.
    pub(super) fn become_like(&mut self, quality: Quality) {
        if quality.bandwidth != self.quality.bandwidth {
            self.busy_until = Duration::ZERO;
        }
        self.quality = quality;
    }

    /// Decides whether and when the link delivers a packet of `len` bytes, which is sent at `now`.
    pub(super) fn fate(&mut self, now: Duration, len: usize) -> Fate {
        let quality = &self.quality;
        let lost = self.rng.chance(quality.loss);
        let twice = self.rng.chance(quality.duplicate);
        let corrupt = self.rng.chance(quality.corrupt);
        let bit = self.rng.below((len as u64 * 8).max(1));
        let latencies = [0, 1].map(|_| self.rng.between(&quality.latency));
        if self.is_cut() || lost {
            return Fate { arrivals: [None, None], flipped: None };
        }
        let mut leaves = now;
        if let Some(bandwidth) = quality.bandwidth {
            let nanos = len as u128 * 1_000_000_000 / u128::from(bandwidth.max(1));
            let nanos = u64::try_from(nanos).unwrap_or(u64::MAX);
            leaves = self.busy_until.max(now) + Duration::from_nanos(nanos);
            self.busy_until = leaves;
        }
        Fate {
            arrivals: [Some(leaves + latencies[0]), twice.then_some(leaves + latencies[1])],
            flipped: (corrupt && len > 0).then_some(bit),
        }
    }

    /// Disconnects the link. Calls can be nested, so several overlapping faults can disconnect the
    /// same link.
    pub(super) fn cut(&mut self) {
        self.unmended += 1;
        self.cuts += 1;
    }

    /// Reverses one earlier call to `cut`. The link stays down until `mend` has been called as many
    /// times as `cut`.
    pub(super) fn mend(&mut self) {
        self.unmended = self.unmended.saturating_sub(1);
    }

    /// Returns whether the link is down, and thus drops all packets.
    pub(super) fn is_cut(&self) -> bool {
        self.unmended > 0
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::rng::Seed;

    const NOW: Duration = Duration::from_secs(1);

    fn link(quality: Quality) -> Link {
        Link::new(quality, Seed(7).stream("net 1>2"))
    }

    #[test]
    fn loss_does_not_shift_the_latency_of_what_arrives() {
        let mut clean = link(Quality::default());
        let mut lossy = link(Quality { loss: 0.3, duplicate: 0.2, ..Quality::default() });
        let mut lost = 0;
        for _ in 0..1_000 {
            let (a, b) = (clean.fate(NOW, 100), lossy.fate(NOW, 100));
            match b.arrivals[0] {
                Some(at) => assert_eq!(a.arrivals[0], Some(at)),
                None => lost += 1,
            }
        }
        assert!((200..400).contains(&lost), "{lost} of 1,000 lost at 0.3");
    }

    #[test]
    fn bandwidth_queues_packets_behind_each_other() {
        let latency = Duration::ZERO..Duration::ZERO;
        let mut link = link(Quality { latency, bandwidth: Some(1_000), ..Quality::default() });
        let arrivals = [0, 1].map(|_| link.fate(NOW, 500).arrivals[0]);
        assert_eq!(arrivals, [500, 1_000].map(|ms| Some(NOW + Duration::from_millis(ms))));
    }

    #[test]
    fn a_cut_link_passes_nothing() {
        let mut link = link(Quality { duplicate: 1.0, ..Quality::default() });
        assert!(link.fate(NOW, 1).arrivals.iter().all(Option::is_some));
        link.cut();
        assert_eq!(link.fate(NOW, 1).arrivals, [None, None]);
    }

    #[test]
    fn a_link_passes_again_when_every_cut_is_mended() {
        let mut link = link(Quality::default());
        link.cut();
        link.cut();
        link.mend();
        assert!(link.is_cut());
        link.mend();
        assert!(!link.is_cut());
        link.mend();
        link.cut();
        assert!(link.is_cut(), "what was mended too often holds no cut back");
    }
}
