//! Simulates temporary network disturbances, such as extra packet loss or latency. The type `Noise`
//! describes a network disturbance and the links that it affects.
//!
//! Each link has a base latency, loss rate and so on. Every active `Noise` is applied on top of
//! these base values. Several `Noise` values can affect one link at the same time, and can be
//! removed in any order. A `Noise` can only make a link worse, never better. The simulator draws
//! the same number of random values for each packet, whether or not a `Noise` affects the link.

use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;

use madsim::task::NodeId;

use super::link::Quality;

/// Maximum number of network disturbances that can be active at the same time.
const NOISES_MAX: usize = 1_000;

/// A temporary disturbance that degrades network links. `Noise::default()` applies to all links,
/// but changes nothing.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Noise {
    /// If set, the disturbance affects only packets from the given host.
    pub from: Option<NodeId>,
    /// If set, the disturbance affects only packets to the given host. A host's loopback link is
    /// never affected.
    pub to: Option<NodeId>,
    /// The probability that a packet is lost, from 0 to 1. A link that already has a higher loss
    /// rate keeps that rate.
    pub loss: Option<f64>,
    /// The probability that a datagram is duplicated, from 0 to 1. A link that already has a higher
    /// duplication rate keeps that rate.
    pub duplicate: Option<f64>,
    /// The probability that a bit in a packet is flipped, from 0 to 1. A link that already has a
    /// higher corruption rate keeps that rate.
    pub corrupt: Option<f64>,
    /// Extra latency on the affected links, given as a minimum and a maximum. The two values are
    /// added to the link's own minimum and maximum latency, respectively.
    pub latency: Option<Range<Duration>>,
    /// Limits the bandwidth of the affected links, in bytes per second.
    pub bandwidth: Option<u64>,
    /// Limits the size of datagrams on the affected links, in bytes. If a link's own MTU is lower,
    /// that MTU applies instead.
    pub mtu: Option<usize>,
}

impl Noise {
    fn lies_on(&self, (from, to): (NodeId, NodeId)) -> bool {
        from != to
            && self.from.is_none_or(|host| host == from)
            && self.to.is_none_or(|host| host == to)
    }

    fn worsen(&self, quality: &mut Quality) {
        let shares = [
            (&mut quality.loss, self.loss),
            (&mut quality.duplicate, self.duplicate),
            (&mut quality.corrupt, self.corrupt),
        ];
        for (share, least) in shares {
            *share = share.max(least.unwrap_or(0.0));
        }
        if let Some(added) = &self.latency {
            let latency = &mut quality.latency;
            *latency = latency.start + added.start..latency.end + added.end.max(added.start);
        }
        quality.bandwidth = quality.bandwidth.into_iter().chain(self.bandwidth).min();
        quality.mtu = quality.mtu.min(self.mtu.unwrap_or(usize::MAX));
    }
}

/// Identifies an active network disturbance. Pass this ID to [`super::Net::lift`] to remove the
/// disturbance.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct NoiseId(u64);

/// All currently active network disturbances.
#[derive(Debug, Default)]
pub(super) struct Noises {
    laid: BTreeMap<NoiseId, Noise>,
    numbers: u64,
}

impl Noises {
    pub(super) fn lay(&mut self, noise: Noise) -> NoiseId {
        assert!(self.laid.len() < NOISES_MAX, "more than {NOISES_MAX} noises at once");
        self.numbers += 1;
        let id = NoiseId(self.numbers);
        self.laid.insert(id, noise);
        id
    }

    pub(super) fn lift(&mut self, id: NoiseId) -> Option<Noise> {
        self.laid.remove(&id)
    }

    /// Returns the current quality of a link, including the effects of all active disturbances.
    pub(super) fn over(&self, link: (NodeId, NodeId), base: &Quality) -> Quality {
        let mut quality = base.clone();
        let lying = self.laid.values().filter(|noise| noise.lies_on(link));
        lying.for_each(|noise| noise.worsen(&mut quality));
        quality
    }
}
