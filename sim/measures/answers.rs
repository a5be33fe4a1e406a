//! Counts what devices ask for and what they get, and the downlinks that are of no use.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use bytes::Bytes;
use lorawan::{DevEui, TxStatus};

use super::{Measure, Measures};
use crate::oracle::{Fact, Judgement, Observation};

/// The frames of a device that have been heard since its last downlink.
#[derive(Debug)]
struct Waiting {
    since: Duration,
    last_heard_at: Duration,
}

#[derive(Debug, Default)]
pub(super) struct Answers {
    waiting: BTreeMap<DevEui, Waiting>,
    /// A device rightly rejects a second copy of these.
    taken: BTreeSet<Bytes>,
}

impl Answers {
    pub(super) fn observe(
        &mut self,
        &Observation { at, ref fact }: &Observation,
        to: &mut Measures,
    ) {
        #[expect(clippy::wildcard_enum_match_arm, reason = "few facts concern it")]
        match fact {
            Fact::GatewayReceived { device, wants_answer, .. } => {
                self.heard(at, *device, *wants_answer, to);
            }
            Fact::Judged { device, phy_payload, judgement: Judgement::Taken } => {
                self.taken.insert(phy_payload.clone());
                if let Some(waiting) = self.waiting.remove(device) {
                    to.count(Measure::Asked, 1);
                    to.lengthen(Measure::SilenceS, at - waiting.since);
                }
            }
            Fact::Judged { phy_payload, judgement: Judgement::Counter, .. } => {
                to.count(Measure::Rejected, (!self.taken.contains(phy_payload)).into());
            }
            Fact::TxAcked { status: TxStatus::TooLate | TxStatus::TooEarly, .. } => {
                to.count(Measure::Untimely, 1);
            }
            Fact::TxAcked { status: TxStatus::CollisionPacket, .. } => {
                to.count(Measure::Overlapping, 1);
            }
            Fact::Calm => {
                self.waiting
                    .values()
                    .for_each(|one| to.lengthen(Measure::SilenceS, at - one.since));
            }
            _ => {}
        }
    }

    /// A device that sends again has had no answer to its frame before. One that asks for none
    /// has given up.
    fn heard(&mut self, at: Duration, device: DevEui, wants_answer: bool, to: &mut Measures) {
        let earlier = self.waiting.remove(&device);
        if let Some(earlier) = earlier.as_ref().filter(|one| one.last_heard_at < at) {
            to.count(Measure::Asked, 1);
            to.count(Measure::Unanswered, 1);
            to.lengthen(Measure::SilenceS, at - earlier.since);
        }
        if wants_answer {
            let since = earlier.map_or(at, |one| one.since);
            self.waiting.insert(device, Waiting { since, last_heard_at: at });
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::measured;
    use super::*;
    use crate::invariants::fixtures::{device, heard, reading};

    fn judged(bytes: &'static [u8], judgement: Judgement) -> Fact {
        Fact::Judged { device: device(1), phy_payload: Bytes::from_static(bytes), judgement }
    }

    #[test]
    fn a_device_waits_from_its_first_frame_until_it_takes_a_downlink() {
        let asks = || heard(reading(1, "21.5"));
        let measures = measured([
            asks(),
            judged(b"old", Judgement::Counter),
            asks(),
            judged(b"new", Judgement::Taken),
            judged(b"new", Judgement::Counter),
            Fact::Calm,
            asks(),
            asks(),
        ]);
        let all = [Measure::Asked, Measure::Unanswered, Measure::SilenceS, Measure::Rejected];
        assert_eq!(all.map(|measure| measures.get(measure)), [2, 1, 3, 1]);
    }
}
