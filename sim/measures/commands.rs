//! Follows each command from its queue to its device.

use std::collections::BTreeMap;

use bytes::Bytes;
use lorawan::TxStatus;

use super::{Measure, Measures};
use crate::oracle::{CallOutcome, Fact, PullRespId};

/// How far a command has come.
#[derive(Debug, Default)]
struct Way {
    is_queued: bool,
    is_cancelled: bool,
    is_accepted: bool,
    has_arrived: bool,
}

#[derive(Debug, Default)]
pub(super) struct Commands {
    /// By their payloads, which all differ.
    ways: BTreeMap<Bytes, Way>,
    requests: BTreeMap<PullRespId, Bytes>,
}

impl Commands {
    /// * `is_calm`: whether the faults are healed. Commands that are queued then do not count.
    pub(super) fn observe(&mut self, fact: &Fact, is_calm: bool, measures: &mut Measures) {
        #[expect(clippy::wildcard_enum_match_arm, reason = "few facts concern it")]
        match fact {
            Fact::EnqueueRequested { payload, .. } if !is_calm => {
                self.ways.insert(payload.clone(), Way::default());
            }
            Fact::Queued { payload, outcome: CallOutcome::Done, .. } => {
                self.ways.entry(payload.clone()).and_modify(|way| way.is_queued = true);
            }
            Fact::Cancelled { payload, outcome: CallOutcome::Done, .. } => {
                self.ways.entry(payload.clone()).and_modify(|way| way.is_cancelled = true);
            }
            Fact::DownlinkSent { how, payload: Some((_, payload)), .. } => {
                self.requests.insert(how.id(), payload.clone());
            }
            Fact::TxAcked { pull_resp, status } => {
                if let Some(payload) = self.requests.remove(pull_resp) {
                    let way = self.ways.entry(payload);
                    way.and_modify(|way| way.is_accepted |= *status == TxStatus::Ok);
                }
            }
            Fact::Arrived { payload, .. } => {
                self.ways.entry(payload.clone()).and_modify(|way| way.has_arrived = true);
            }
            Fact::Ended { .. } => {
                for way in self.ways.values().filter(|way| way.is_queued && !way.is_cancelled) {
                    let cause = if way.is_accepted { Measure::Missed } else { Measure::Unsent };
                    measures.count(Measure::Commands, 1);
                    measures.count(cause, (!way.has_arrived).into());
                }
            }
            _ => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::super::measured;
    use super::*;
    use crate::invariants::fixtures::{device, downlink, transmission};

    #[test]
    fn a_missing_command_counts_where_it_was_last_seen() {
        let (device, payload, outcome) = (device(1), || Bytes::from("a"), CallOutcome::Done);
        let figures = |facts: Vec<Fact>| {
            let (node, confirmed, since) = (String::new(), false, Duration::ZERO);
            let queued = [
                Fact::EnqueueRequested { device, payload: payload(), confirmed },
                Fact::Queued { node, device, payload: payload(), confirmed, since, outcome },
            ];
            let end = Fact::Ended { log: Vec::new() };
            let measures = measured(queued.into_iter().chain(facts).chain([end]));
            [Measure::Commands, Measure::Unsent, Measure::Missed].map(|one| measures.get(one))
        };
        let sent = || downlink(0, Some(b"a"));
        let answered = |status| Fact::TxAcked { pull_resp: transmission().id(), status };
        let arrived = Fact::Arrived { device, payload: payload() };
        assert_eq!(figures(vec![sent(), answered(TxStatus::TooLate)]), [1, 1, 0]);
        assert_eq!(figures(vec![sent(), answered(TxStatus::Ok)]), [1, 0, 1]);
        assert_eq!(figures(vec![sent(), answered(TxStatus::Ok), arrived]), [1, 0, 0]);
        assert_eq!(figures(vec![Fact::Cancelled { device, payload: payload(), outcome }]), [0; 3]);
    }
}
