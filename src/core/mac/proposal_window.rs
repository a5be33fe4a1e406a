//! Limits the proposals of a backlog that are in flight, so that new frames do not wait long.
//!
//! The window follows the delay that the backlog itself causes, as LEDBAT does (RFC 6817): it grows
//! while commits take little longer than the fastest one, and is halved when they take longer.

use clock::{Duration, Instant};

/// An answer in RX1 can need two commits within a second, besides deduplication and the backhaul.
const QUEUEING_MAX: Duration = Duration::from_millis(150);

/// The limit on the proposals of one backlog. Begin a new one whenever the quorum returns.
#[derive(Debug)]
pub struct ProposalWindow<const MIN: usize, const MAX: usize> {
    size: usize,
    fastest: Option<Duration>,
    halved_at: Option<Instant>,
}

impl<const MIN: usize, const MAX: usize> Default for ProposalWindow<MIN, MAX> {
    fn default() -> Self {
        Self { size: MIN, fastest: None, halved_at: None }
    }
}

impl<const MIN: usize, const MAX: usize> ProposalWindow<MIN, MAX> {
    /// Returns how many proposals may be in flight.
    #[must_use]
    pub const fn size(&self) -> usize {
        self.size
    }

    /// Call this when the log has answered a proposal.
    pub fn handle_commit(&mut self, now: Instant, proposed_at: Instant) {
        let took = now.since(proposed_at);
        let fastest = *self.fastest.insert(self.fastest.map_or(took, |known| known.min(took)));
        if took <= fastest + QUEUEING_MAX {
            self.size = MAX.min(self.size + 1);
        } else {
            self.handle_delay(now, proposed_at);
        }
    }

    /// Call this when a proposal has failed, or is overdue.
    pub fn handle_delay(&mut self, now: Instant, proposed_at: Instant) {
        // An earlier proposal says nothing about the smaller window.
        if self.halved_at.is_none_or(|at| at <= proposed_at) {
            (self.size, self.halved_at) = (MIN.max(self.size / 2), Some(now));
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::VecDeque;

    use super::*;

    /// Hands 4,000 proposals to a log that is `away_ms` away and needs `each_ms` for each. Returns
    /// the longest wait in the log's queue, and the time for all, in milliseconds.
    fn hand_over(away_ms: u64, each_ms: u64) -> (u64, u64) {
        let at = |millis| Instant::ZERO + Duration::from_millis(millis);
        let mut window = ProposalWindow::<8, 128>::default();
        let (mut in_flight, mut now, mut free_at, mut longest) = (VecDeque::new(), 0, 0, 0);
        for _ in 0..4_000 {
            while in_flight.len() < window.size() {
                free_at = now.max(free_at) + each_ms;
                longest = longest.max(free_at - now);
                in_flight.push_back((now, free_at + away_ms));
            }
            let (proposed_at, answered_at) = in_flight.pop_front().unwrap();
            now = answered_at;
            window.handle_commit(at(now), at(proposed_at));
        }
        (longest, now)
    }

    #[test]
    fn a_slow_log_stays_busy_and_has_room_for_new_frames() {
        let (longest, all) = hand_over(2, 20);
        assert!(longest < 400 && all < 81_000, "{longest} {all}");
    }

    #[test]
    fn a_distant_log_gets_the_whole_window() {
        let (_, all) = hand_over(600, 1);
        assert!(all < 23_000, "{all}");
    }
}
