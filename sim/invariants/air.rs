//! Records the downlinks that nodes have asked each gateway to transmit. The invariant checkers use
//! the recorded downlinks to determine whether a gateway was free to transmit another downlink.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

use lorawan::{DutyCycle, GatewayEui, Modulation, Region, TxStatus};
use scenario::FaultKind;

use super::periods::Periods;
use crate::oracle::{Fact, Observation, PullRespId, Transmission};

/// Minimum pause between two downlinks of one gateway, in microseconds. The packet forwarder has to
/// prepare its radio before each transmission. The minimum pause is the time needed to prepare the
/// radio, plus a safety margin.
const GUARD_US: u32 = 45_000;
/// How long the record of a downlink or an uplink is kept. This duration exceeds the airtime of any
/// frame and the delay of any receive window.
const RETENTION: Duration = Duration::from_secs(30);

/// How long a gateway may take to begin a frame that it is to send at once. An SX1301 forwarder
/// begins a second after the request, and a station tries for as long.
const BEGINS_WITHIN: Duration = Duration::from_millis(1_400);

/// No link that loses nothing holds a request for so long.
const SLOW_ACK: Duration = Duration::from_millis(500);

/// How long a node can count a downlink against the duty cycle.
const COUNTED_FOR: Duration = Duration::from_secs(66 * 60);

/// A record of each gateway's recent radio traffic. It contains the uplinks that the gateway
/// received and the downlinks that it was asked to send. A downlink is normally forgotten when the
/// gateway rejects it. In scenarios with packet loss the downlink is kept, because the node might
/// never learn of the rejection.
#[derive(Debug, Default)]
pub(super) struct RadioTraffic {
    frames: BTreeMap<GatewayEui, VecDeque<(Duration, Transmission)>>,
    /// The set of transmit requests that a gateway has accepted. If a transmit request arrives
    /// twice, the gateway accepts the first copy and rejects the second. Rejecting the duplicate
    /// does not stop the gateway from transmitting the first copy.
    taken: BTreeSet<PullRespId>,
    /// True if the scenario drops some datagrams throughout the run. If datagrams are lost, a node
    /// might never learn that a gateway has rejected a downlink.
    rough: bool,
    /// When a fault has lost or delayed TX_ACKs.
    ack_faults: Periods,
    uplinks: BTreeMap<(GatewayEui, u32), (u32, Modulation)>,
    rx2: Option<Modulation>,
    /// The region, if its duty cycle is enforced.
    limited: Option<&'static Region>,
    /// Time and air time of the downlinks in each limited sub-band.
    airtimes: BTreeMap<(GatewayEui, DutyCycle), VecDeque<(Duration, Duration)>>,
    order: VecDeque<(Duration, GatewayEui, u32)>,
}

impl RadioTraffic {
    /// Records a simulation event if it concerns a gateway.
    pub(super) fn observe(&mut self, seen: &Observation) {
        #[expect(clippy::wildcard_enum_match_arm, reason = "few facts concern it")]
        match &seen.fact {
            Fact::Begins(setting) => {
                self.rough = setting.rough;
                self.rx2 = setting.region.modulation(setting.region.rx2_dr);
                self.limited = setting.duty_cycle.then_some(setting.region);
            }
            Fact::Fault { kind: FaultKind::TxAckLost | FaultKind::TxAckLate, begins, .. } => {
                self.ack_faults.switch(seen.at, *begins);
            }
            Fact::DownlinkSent { how, .. }
            | Fact::JoinAcceptSent { how, .. }
            | Fact::VisitorDownlinkSent(how, _)
            | Fact::MulticastSent(how, _) => {
                let frames = self.frames.entry(how.gateway).or_default();
                while frames.front().is_some_and(|(at, _)| *at + RETENTION < seen.at) {
                    frames.pop_front();
                }
                frames.push_back((seen.at, how.clone()));
                self.taken.remove(&how.id());
                self.book(seen.at, how);
            }
            Fact::TxAcked { pull_resp: order, status: TxStatus::Ok } => {
                self.taken.insert(order.clone());
            }
            Fact::TxAcked { pull_resp: order, .. }
                if !self.loses_acks(seen.at) && !self.taken.contains(order) =>
            {
                let (node, gateway, token) = order;
                if let Some(frames) = self.frames.get_mut(gateway) {
                    frames.retain(|(_, how)| (&how.node, how.token) != (node, *token));
                }
            }
            Fact::Pushed { gateway, tmst, frequency_hz, modulation, .. } => {
                while let Some((at, gateway, tmst)) = self.order.front().copied()
                    && at + RETENTION < seen.at
                {
                    self.order.pop_front();
                    self.uplinks.remove(&(gateway, tmst));
                }
                self.uplinks.insert((*gateway, *tmst), (*frequency_hz, *modulation));
                self.order.push_back((seen.at, *gateway, *tmst));
            }
            _ => {}
        }
    }

    /// Returns whether a request has waited in the gateway for the slow TX_ACK of its first window.
    pub(super) fn has_waited_for_ack(&self, at: Duration, how: &Transmission) -> bool {
        how.written_at.is_some_and(|from| from + SLOW_ACK < at && self.ack_faults.touch(from, at))
    }

    fn loses_acks(&self, at: Duration) -> bool {
        self.rough || self.ack_faults.touch(at, at)
    }

    fn book(&mut self, at: Duration, how: &Transmission) {
        if let Some(sub_band) = self.limited.and_then(|region| region.duty_cycle(how.frequency_hz))
        {
            let frames = self.airtimes.entry((how.gateway, sub_band)).or_default();
            while frames.front().is_some_and(|(then, _)| *then + COUNTED_FOR + RETENTION < at) {
                frames.pop_front();
            }
            frames.push_back((at, how.airtime));
        }
    }

    /// Returns whether a node may refuse an answer for the duty cycle. It stops at 90 %, of which
    /// it can have assumed 25 % after a start, and some more after restarts and failovers.
    pub(super) fn lacks_airtime(
        &self,
        gateway: GatewayEui,
        frequency_hz: u32,
        airtime: Duration,
    ) -> bool {
        let sub_band = self.limited.and_then(|region| region.duty_cycle(frequency_hz));
        sub_band.is_some_and(|sub_band| {
            let frames = self.airtimes.get(&(gateway, sub_band)).into_iter().flatten();
            frames.map(|(_, used)| *used).sum::<Duration>() + airtime > sub_band.allowed() / 2
        })
    }

    /// Returns frequency and modulation of the uplink that a gateway has reported at `tmst`.
    pub(super) fn uplink(&self, gateway: GatewayEui, tmst: u32) -> Option<(u32, Modulation)> {
        self.uplinks.get(&(gateway, tmst)).copied()
    }

    /// Returns whether a frame that the gateway was to send at once may be on the air at `at`.
    pub(super) fn may_be_sending(&self, gateway: GatewayEui, at: Duration) -> bool {
        self.frames.get(&gateway).into_iter().flatten().any(|(asked, how)| {
            how.tmst.is_none() && (*asked..*asked + BEGINS_WITHIN + how.airtime).contains(&at)
        })
    }

    /// Returns whether a new downlink would overlap in time with another downlink of the same
    /// gateway.
    ///
    /// * `until`: downlinks that were requested after this time are ignored.
    pub(super) fn is_taken(
        &self,
        gateway: GatewayEui,
        tmst: u32,
        airtime: Duration,
        until: Duration,
    ) -> bool {
        let frames = self.frames.get(&gateway).into_iter().flatten();
        let asked = frames.filter(|(at, _)| *at <= until);
        // While TCP repeats a lost acknowledgement, the node must keep the request's RX2 free.
        let slots = asked.filter_map(|(at, how)| {
            let has_rx2 = self.loses_acks(*at) && how.over_tcp() && how.gps.is_none();
            let begin = how.tmst?;
            let rx2 = self.rx2.filter(|_| has_rx2).map(|modulation| {
                (begin.wrapping_add(1_000_000), lorawan::airtime(modulation, how.len, false))
            });
            Some(rx2.into_iter().chain([(begin, how.airtime)]))
        });
        slots.flatten().any(|(other, length)| {
            before(tmst, other, airtime + guard()) || before(other, tmst, length + guard())
        })
    }
}

const fn guard() -> Duration {
    Duration::from_micros(GUARD_US as u64)
}

/// Returns whether the second timestamp falls within a time slot of the given length. The slot
/// starts at the first timestamp and excludes its end point. The gateway's microsecond counter is
/// allowed to wrap around between the two timestamps.
fn before(one: u32, two: u32, length: Duration) -> bool {
    u128::from(two.wrapping_sub(one)) < length.as_micros()
}

#[cfg(test)]
mod tests {
    use super::super::fixtures::{downlink, gateway, transmission};
    use super::*;

    fn at(fact: Fact) -> Observation {
        Observation { at: Duration::from_secs(9), fact }
    }

    #[test]
    fn a_frame_takes_its_moment_until_it_is_refused() {
        // The downlink is scheduled for gateway timestamp 1,000,000 µs. Sending the downlink takes
        // 50 ms.
        let how = transmission();
        let mut air = RadioTraffic::default();
        air.observe(&at(downlink(5, None)));
        let now = Duration::from_secs(9);
        let taken = |air: &RadioTraffic, tmst| {
            air.is_taken(gateway(1), tmst, Duration::from_millis(100), now)
        };
        assert!(taken(&air, 1_000_000) && taken(&air, 1_094_999) && taken(&air, 855_001));
        assert!(!taken(&air, 1_095_000) && !taken(&air, 855_000));
        assert!(!air.is_taken(gateway(2), 1_000_000, Duration::from_secs(1), now));
        let [ok, refused] = [TxStatus::Ok, TxStatus::CollisionPacket]
            .map(|status| at(Fact::TxAcked { pull_resp: how.id(), status }));
        let mut twice = RadioTraffic::default();
        twice.observe(&at(downlink(5, None)));
        twice.observe(&ok);
        twice.observe(&refused);
        assert!(taken(&twice, 1_000_000), "its datagram came twice");
        let earlier = Duration::from_secs(8);
        assert!(!air.is_taken(gateway(1), 1_000_000, Duration::from_secs(1), earlier));
        let (order, status) = (("n2".to_owned(), how.gateway, how.token), TxStatus::TooLate);
        air.observe(&at(Fact::TxAcked { pull_resp: order, status }));
        assert!(taken(&air, 1_000_000), "the refused frame was another node's");
        air.observe(&at(Fact::TxAcked { pull_resp: how.id(), status }));
        assert!(!taken(&air, 1_000_000));
    }
}
