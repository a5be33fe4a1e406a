//! Tracks ranges of skipped uplink frame counters (gaps), so that the cluster can accept delayed
//! frames later.
//!
//! During a network partition, an isolated node buffers the frames from its gateways. Meanwhile,
//! the other nodes accept newer frames from the same devices. When the partition heals, the
//! isolated node proposes its buffered frames. The cluster accepts a delayed frame only if its
//! frame counter is recorded as missing. After a delayed frame is accepted, its counter is no
//! longer recorded as missing, so a second copy is rejected.
//!
//! Most missing uplinks never arrive, because no gateway received them. A skipped uplink can still
//! come from a node's buffer or from a gateway's backlog. The cluster stops waiting for it when
//! every member has reported an empty buffer, and the time for backlogs is over.

use clock::{Duration, WallTime};
use planted_bugs::Bug;

use crate::Gap;

/// A frame has 16 bits of its counter, so one that lies further back cannot be verified.
const DEPTH: u32 = 1 << 16;
/// So many of the newest gaps keep their own time. Older ones that lie close share an entry.
const SEPARATE_MAX: usize = 16;
/// Without [`GapHorizon::keeps_backlogs`]: the depth, and the number of gaps.
const OLD_DEPTH: u32 = 16_384;
const OLD_GAPS_MAX: usize = 512;

/// Tells for how long a skipped uplink is awaited, as of one log entry.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct GapHorizon {
    /// Index of the log entry that is being applied.
    pub index: u64,
    /// Every member has reported an empty uplink buffer since it applied the entry with this index.
    pub settled: u64,
    /// The cluster's monotonic time in seconds.
    pub clock_s: u32,
    /// For so many seconds a skipped uplink is accepted from a gateway.
    pub late_max_s: u32,
    /// Whether an earlier session may have had the uplinks that are skipped now. They are then not
    /// accepted from a gateway, because a recording of them would give a second event.
    pub may_repeat: bool,
    /// Whether the cluster has local joins. More than four ended sessions are then awaited.
    pub has_local_joins: bool,
    /// Whether the cluster awaits any number of gaps, and keeps the keys of every ended session.
    pub keeps_backlogs: bool,
}

impl GapHorizon {
    /// Returns the value of [`Gap::at_s`] for a gap that opens now.
    #[must_use]
    pub fn stamp(&self) -> Option<u32> {
        let is_awaited = !self.may_repeat && !planted_bugs::planted(Bug::BacklogRefused);
        (self.late_max_s > 0 && is_awaited).then_some(self.clock_s)
    }

    /// Returns how far below the last counter a skipped one is awaited.
    #[must_use]
    pub const fn depth(&self) -> u32 {
        if self.keeps_backlogs { DEPTH } else { OLD_DEPTH }
    }

    /// Returns whether a gateway may still bring what was skipped at this time.
    #[must_use]
    pub fn awaits_backlog(&self, at_s: Option<u32>) -> bool {
        at_s.is_some_and(|at_s| self.clock_s.saturating_sub(at_s) < self.late_max_s)
    }
}

impl Gap {
    /// Returns a time for one of its uplinks that keeps the order of the counters.
    pub(crate) fn time_of(&self, f_cnt: u32) -> Option<WallTime> {
        Some(self.zero_at?.saturating_add(Duration::from_millis(f_cnt.into())))
    }

    fn lacks(&self, f_cnt: u32) -> bool {
        (self.from..self.to).contains(&f_cnt) && self.had.unbounded_shr(f_cnt - self.from) & 1 == 0
    }

    /// Takes in the next gap, if both fit into one entry. They are then awaited as long as `next`.
    fn take_in(&mut self, next: &Self) -> bool {
        let fits = self.to <= next.from
            && next.to - self.from <= u64::BITS
            && self.at_s.is_some() == next.at_s.is_some();
        if fits {
            let (end, start) = (self.to - self.from, next.from - self.from);
            let between = (1 << start) - (1 << end);
            let had = self.had | between | next.had << start;
            *self = Self { from: self.from, had, zero_at: self.zero_at, ..*next };
        }
        fits
    }

    /// Returns what is left of the gap when the log has this counter of it.
    fn without(self, f_cnt: u32) -> impl Iterator<Item = Self> {
        let (below, above) = if self.had == 0 {
            (Self { to: f_cnt, ..self }, Some(Self { from: f_cnt + 1, ..self }))
        } else {
            (Self { had: self.had | 1 << (f_cnt - self.from), ..self }, None)
        };
        [below].into_iter().chain(above).filter(|part| part.had.count_ones() < part.to - part.from)
    }
}

/// Records the frame counters between `last` and the newly accepted `f_cnt` as skipped. Also stops
/// tracking old missing frames that are no longer expected to arrive.
///
/// * `last`: the previously accepted frame counter; `None` before the first frame of the session.
pub fn note_gap(gaps: &mut Option<Vec<Gap>>, last: Option<u32>, f_cnt: u32, horizon: GapHorizon) {
    let deepest = f_cnt.saturating_sub(horizon.depth());
    let mut list = gaps.take().unwrap_or_default();
    let is_awaited = |gap: &Gap| gap.since > horizon.settled || horizon.awaits_backlog(gap.at_s);
    list.retain(|gap| is_awaited(gap) && gap.to > deepest);
    let from = last.map_or(0, |last| last.saturating_add(1)).max(deepest);
    if from < f_cnt {
        let (since, at_s) = (horizon.index, horizon.stamp());
        list.push(Gap { from, to: f_cnt, since, at_s, had: 0, zero_at: None });
    }
    if !horizon.keeps_backlogs {
        list.drain(..list.len().saturating_sub(OLD_GAPS_MAX));
    } else if list.len() > SEPARATE_MAX {
        let newest = list[list.len() - SEPARATE_MAX].from;
        list.dedup_by(|next, gap| next.from < newest && gap.take_in(next));
    }
    *gaps = Some(list).filter(|list| !list.is_empty());
}

/// Notes the time of an uplink, if it has just opened a gap.
pub fn date_gap(gaps: &mut Option<Vec<Gap>>, f_cnt: u32, time: WallTime) {
    if let Some(gap) = gaps.iter_mut().flatten().next_back().filter(|gap| gap.to == f_cnt) {
        gap.zero_at = Some(time.saturating_sub(Duration::from_millis(f_cnt.into())));
    }
}

/// Returns the gap that has this frame counter.
#[must_use]
pub fn gap_of(gaps: Option<&[Gap]>, f_cnt: u32) -> Option<&Gap> {
    gaps?.iter().find(|gap| gap.lacks(f_cnt))
}

/// Removes `f_cnt` from the recorded ranges of skipped frame counters. Returns false if `f_cnt` is
/// not recorded as missing. In that case, the cluster has either accepted the frame already or
/// stopped waiting for it.
pub fn fill_gap(gaps: &mut Option<Vec<Gap>>, f_cnt: u32, settled: u64) -> bool {
    let Some(all) = gaps else { return false };
    // The node that took the frame from a gateway has checked its age.
    let is_awaited = |gap: &Gap| gap.since > settled || gap.at_s.is_some();
    let has_it = |gap: &Gap| is_awaited(gap) && gap.lacks(f_cnt);
    let Some(at) = all.iter().position(has_it) else { return false };
    all.splice(at..=at, all[at].without(f_cnt));
    if all.is_empty() {
        *gaps = None;
    }
    true
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(index: u64, settled: u64) -> GapHorizon {
        GapHorizon { index, settled, ..GapHorizon::default() }
    }

    fn ranges(gaps: &Option<Vec<Gap>>) -> Vec<(u32, u32)> {
        gaps.iter().flatten().map(|gap| (gap.from, gap.to)).collect()
    }

    #[test]
    fn each_value_that_was_passed_over_is_accepted_once() {
        let mut gaps = None;
        note_gap(&mut gaps, None, 3, at(10, 0));
        note_gap(&mut gaps, Some(3), 4, at(11, 0));
        note_gap(&mut gaps, Some(4), 9, at(12, 0));
        assert_eq!(ranges(&gaps), [(0, 3), (5, 9)]);
        for f_cnt in [6, 0, 8, 2, 5, 1, 7] {
            assert!(fill_gap(&mut gaps, f_cnt, 0), "{f_cnt}");
            assert!(!fill_gap(&mut gaps, f_cnt, 0), "{f_cnt} again");
        }
        assert_eq!(gaps, None);
        assert!(!fill_gap(&mut gaps, 4, 0));
    }

    #[test]
    fn gaps_are_forgotten_when_no_member_needs_them_or_when_they_lie_too_deep() {
        let mut gaps = None;
        note_gap(&mut gaps, Some(0), 5, at(10, 0));
        assert!(!fill_gap(&mut gaps, 3, 10), "every member has settled it");
        assert!(fill_gap(&mut gaps, 3, 9));
        note_gap(&mut gaps, Some(5), 7, at(20, 10));
        assert_eq!(ranges(&gaps), [(6, 7)]);
        note_gap(&mut gaps, Some(7), 50_000, at(21, 10));
        assert_eq!(ranges(&gaps), [(50_000 - OLD_DEPTH, 50_000)]);
    }

    #[test]
    fn a_gap_waits_for_backlogs_though_every_member_has_settled() {
        let on = |clock_s| GapHorizon { clock_s, late_max_s: 100, ..at(10, 10) };
        let mut gaps = None;
        note_gap(&mut gaps, Some(0), 5, on(1_000));
        note_gap(&mut gaps, Some(5), 6, on(1_099));
        assert!(fill_gap(&mut gaps, 3, 10) && !fill_gap(&mut gaps, 3, 10));
        note_gap(&mut gaps, Some(6), 7, on(1_100));
        assert_eq!(gaps, None);
    }

    #[test]
    fn an_older_level_limits_the_number_of_gaps() {
        let mut gaps = None;
        for f_cnt in (2..4_000).step_by(2) {
            note_gap(&mut gaps, Some(f_cnt - 2), f_cnt, at(1, 0));
        }
        assert_eq!(ranges(&gaps).len(), OLD_GAPS_MAX);
        assert_eq!(ranges(&gaps).last(), Some(&(3_997, 3_998)));
    }

    #[test]
    fn every_skipped_counter_is_accepted_once_however_many_gaps_there_are() {
        let horizon = GapHorizon { keeps_backlogs: true, ..at(1, 0) };
        let is_heard = |f_cnt: &u32| f_cnt.wrapping_mul(2_654_435_761) >> 30 == 0;
        let (mut gaps, mut last) = (None, None);
        for f_cnt in (0..DEPTH).filter(is_heard) {
            note_gap(&mut gaps, last.replace(f_cnt), f_cnt, horizon);
        }
        assert!(ranges(&gaps).len() < 1_200, "{} entries", ranges(&gaps).len());
        for f_cnt in 0..last.unwrap() {
            assert_eq!(fill_gap(&mut gaps, f_cnt, 0), !is_heard(&f_cnt), "{f_cnt}");
            assert_eq!(gap_of(gaps.as_deref().map(|all| &all[..1]), f_cnt), None);
        }
        assert_eq!(gaps, None);
    }
}
