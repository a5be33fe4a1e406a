//! Determines whether a node sent a downlink to a gateway too late for the device's receive window.
//! A temporary network partition between two nodes can delay a downlink. A gateway rejects a
//! downlink that arrives too late, so no device receives that downlink.

use std::collections::BTreeMap;
use std::time::Duration;

use lorawan::GatewayEui;
use scenario::FaultKind;

use crate::oracle::{Fact, Observation, Transmission};

/// After a cut, TCP delivers what it holds within this time.
const TCP_RECOVERS: Duration = Duration::from_secs(30);

/// The last known value of each gateway's microsecond counter, and the simulated time at which the
/// value was observed.
#[derive(Debug, Default)]
pub(super) struct Lateness {
    counters: BTreeMap<GatewayEui, (Duration, u32)>,
    cut_ended_at: Option<Duration>,
}

impl Lateness {
    pub(super) fn observe(&mut self, seen: &Observation) {
        if let Fact::GatewayReceived { gateway, tmst, .. } = &seen.fact {
            self.counters.insert(*gateway, (seen.at, *tmst));
        }
        if let Fact::Fault { kind: FaultKind::Cut, begins: false, .. } = &seen.fact {
            self.cut_ended_at = Some(seen.at);
        }
    }

    /// Returns whether a node sent a downlink to a gateway after the downlink's scheduled
    /// transmission time. One without a time can be late if a cut connection has held it.
    pub(super) fn is_late(&self, at: Duration, how: &Transmission) -> bool {
        let Some((then, counter)) = self.counters.get(&how.gateway) else { return false };
        let Some(tmst) = how.tmst else {
            return how.over_tcp() && self.cut_ended_at.is_some_and(|end| at < end + TCP_RECOVERS);
        };
        let now = i128::from(*counter) + micros(at) - micros(*then);
        // The gateway's counter wraps around, so it reaches the value `tmst` once in every cycle.
        // Of all the moments at which the wrapping counter equals `tmst`, use the one closest to
        // the time `at`.
        let ahead = (i128::from(tmst) - now).rem_euclid(1 << 32);
        ahead > 1 << 31
    }
}

fn micros(at: Duration) -> i128 {
    i128::try_from(at.as_micros()).unwrap_or(i128::MAX)
}

#[cfg(test)]
mod tests {
    use super::super::fixtures::{heard_at, transmission};
    use super::*;

    #[test]
    fn a_window_is_over_when_the_counter_is_behind_it() {
        let mut lateness = Lateness::default();
        let how = |tmst| Transmission { tmst: Some(tmst), ..transmission() };
        let at = Duration::from_secs(100);
        assert!(!lateness.is_late(at, &how(5)), "nothing is known of its counter");
        let fact = heard_at(transmission().gateway, u32::MAX - 10);
        lateness.observe(&Observation { at, fact });
        assert!(!lateness.is_late(at, &how(1_000_000)), "over the wrap");
        assert!(!lateness.is_late(at + Duration::from_millis(900), &how(1_000_000)));
        assert!(lateness.is_late(at + Duration::from_millis(1_100), &how(1_000_000)));
    }
}
