//! Follows the counters that have jumped while a node was paused.
//!
//! The node then answers the uplinks in its socket by the old counter. A gateway accepts such a
//! request if its new counter is not far below, and sends it when that time comes.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use lorawan::GatewayEui;
use scenario::FaultKind;

use crate::oracle::{Fact, Observation};

/// A node that resumes has answered the uplinks in its sockets within this time.
pub(super) const BACKLOG_ANSWERED: Duration = Duration::from_secs(2);

/// When a node has resumed without knowing of a gateway's new counter.
#[derive(Debug, Default)]
pub(super) struct PausedJumps {
    pauses: u32,
    unseen: BTreeSet<GatewayEui>,
    resumed_at: BTreeMap<GatewayEui, Duration>,
}

impl PausedJumps {
    pub(super) fn observe(&mut self, seen: &Observation) {
        if let Fact::Fault { kind: FaultKind::Pause, begins, .. } = seen.fact {
            self.pauses = self.pauses.saturating_add_signed(if begins { 1 } else { -1 });
            if !begins {
                self.resumed_at.extend(self.unseen.iter().map(|gateway| (*gateway, seen.at)));
            }
            self.unseen.retain(|_| self.pauses > 0);
        } else if let Fact::CounterReset { gateway } = seen.fact {
            self.unseen.extend((self.pauses > 0).then_some(gateway));
        }
    }

    /// Returns whether a node has resumed so within a time before `at`.
    pub(super) fn is_recent(&self, gateway: GatewayEui, at: Duration, within: Duration) -> bool {
        self.resumed_at.get(&gateway).is_some_and(|then| (*then..*then + within).contains(&at))
    }
}

#[cfg(test)]
mod tests {
    use super::super::fixtures::gateway;
    use super::*;

    #[test]
    fn only_a_jump_during_a_pause_counts_and_only_for_a_time() {
        let (mut jumps, at) = (PausedJumps::default(), Duration::from_secs);
        let pause = |begins| Fact::Fault { kind: FaultKind::Pause, target: "n1".into(), begins };
        let reset = |number| Fact::CounterReset { gateway: gateway(number) };
        for (second, fact) in (1..).zip([reset(1), pause(true), reset(2), pause(false)]) {
            jumps.observe(&Observation { at: at(second), fact });
        }
        let is_recent = |(number, second)| jumps.is_recent(gateway(number), at(second), at(2));
        assert_eq!([(1, 5), (2, 5), (2, 6)].map(is_recent), [false, true, false]);
    }
}
