//! Logs a message when another member becomes unreachable, and when that member becomes reachable
//! again.
//!
//! When a member becomes unreachable, the node logs one line that includes the cause. When the
//! member becomes reachable again, the node logs a second line that includes the duration of the
//! outage. Individual failed attempts to reach a member are not logged. If a member disconnects
//! repeatedly, the log lines about its outages are rate-limited.

use std::collections::BTreeMap;

use clock::{Duration, Instant};

use crate::peer::Peers;
use crate::peer::link::Link;
use crate::peer::log_limit::LogLimiter;

/// How often this node checks the links to the other members.
const CHECK_INTERVAL: Duration = Duration::from_millis(250);
/// How long a member must be unreachable before the node reports an outage. The delay keeps brief
/// network interruptions out of the log.
const AWAY_AFTER: Duration = Duration::from_secs(2);

/// A log line about another member.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum OutageEvent {
    /// The member has become unreachable. Logging is rate-limited, so one log line can cover
    /// several outages. The `u64` is the number of outages that this log line covers: the current
    /// outage and any unlogged ones before it.
    Away(u64),
    /// The member is reachable again after an outage of the given duration.
    Back(Duration),
}

/// Tracks the periods during which one member is unreachable.
#[derive(Clone, Copy, Debug, Default)]
struct Outage {
    /// The time at which the member became unreachable, or `None` if the member is currently
    /// reachable.
    since: Option<Instant>,
    /// Whether the log rate limiter has already counted the current outage. The rate limiter must
    /// count each outage only once.
    counted: bool,
    /// Whether the member's current outage has been logged.
    logged: bool,
    limiter: LogLimiter,
}

impl Outage {
    /// Updates the member's reachability state, and returns a log line if one is due.
    ///
    /// * `is_reached`: whether the member can be reached now.
    fn check(&mut self, now: Instant, is_reached: bool) -> Option<OutageEvent> {
        if is_reached {
            let away = now.since(self.since.take()?);
            self.counted = false;
            return core::mem::take(&mut self.logged).then_some(OutageEvent::Back(away));
        }
        let since = *self.since.get_or_insert(now);
        if self.counted || now.since(since) < AWAY_AFTER {
            return None;
        }
        self.counted = true;
        let count = self.limiter.happened(now)?;
        self.logged = true;
        Some(OutageEvent::Away(count))
    }
}

/// Watches the links to all members until the node stops.
pub(crate) async fn watch(peers: Peers) {
    let mut outages: BTreeMap<u64, Outage> = BTreeMap::new();
    loop {
        peers.pause(CHECK_INTERVAL).await;
        let (now, states) = (peers.now(), peers.statuses());
        outages.retain(|raft_id, _| states.contains_key(raft_id));
        for (raft_id, state) in states {
            let outage = outages.entry(raft_id).or_default();
            if let Some(event) = outage.check(now, state.responsive.is_some()) {
                log(&peers, raft_id, event);
            }
        }
    }
}

fn log(peers: &Peers, raft_id: u64, event: OutageEvent) {
    let contact = peers.contacts().into_iter().find(|contact| contact.raft_id == raft_id);
    let node = contact.map_or_else(|| raft_id.to_string(), |contact| contact.name);
    match event {
        OutageEvent::Away(count) => {
            let silent = || "it gives no sign of life".to_owned();
            let reason = peers.link(raft_id).as_ref().and_then(Link::why_down);
            let reason = reason.unwrap_or_else(silent);
            tracing::warn!(node, reason, count, "a member is away");
        }
        OutageEvent::Back(away) => {
            tracing::info!(node, away_s = away.as_secs(), "a member is back");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Simulates a member whose connection is checked four times a second.
    ///
    /// * `is_reached`: a callback that returns whether the member is reachable during the given
    ///   second of the simulation.
    /// * Returns the log lines, each paired with its timestamp in seconds.
    fn events(seconds: u64, is_reached: impl Fn(u64) -> bool) -> Vec<(u64, OutageEvent)> {
        let mut outage = Outage::default();
        let check = |quarter: u64| {
            let event = outage.check(Instant::from_millis(quarter * 250), is_reached(quarter / 4));
            event.map(|event| (quarter / 4, event))
        };
        (0..seconds * 4).filter_map(check).collect()
    }

    #[test]
    fn ten_minutes_away_are_two_lines_and_a_short_break_is_none() {
        let away = events(700, |second| !(10..610).contains(&second));
        let back = OutageEvent::Back(Duration::from_secs(600));
        assert_eq!(away, [(12, OutageEvent::Away(1)), (610, back)]);
        assert!(events(60, |second| second != 30).is_empty());
    }

    #[test]
    fn a_member_that_restarts_all_the_time_does_not_fill_the_log() {
        let events = events(600, |second| second % 5 == 0);
        assert!(events.len() <= 8, "{events:?}");
        let counted = events.iter().filter_map(|(_, event)| match event {
            OutageEvent::Away(count) => Some(*count),
            OutageEvent::Back(_) => None,
        });
        assert!(counted.sum::<u64>() > 50, "the lines say how often it went");
    }
}
