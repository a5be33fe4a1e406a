//! Keeps the frame counter of multicast keys rising: when their group is deleted, when a saved
//! state returns, and when two clusters merge.

use clock::Duration;
use mac::multicast::KeyFingerprint;

use crate::apply::ApplyResult;
use crate::limits::{MERGE_ITEMS_MAX, RETIRED_MAX};
use crate::{Applied, Dropped, Refusal, Reply, SAVED_AGE_MAX, SKIPPED_MIN, State};

/// Even a group that seems idle is assumed to get an item this often, in seconds.
const UNSEEN_EVERY_S: u64 = 600;

/// The rate of a younger group is measured over this many seconds.
const RATE_SPAN_MIN_S: u64 = 3_600;

impl State {
    pub(super) fn retire_multicast_f_cnt(&mut self, keys: KeyFingerprint, f_cnt: u32) {
        if f_cnt > self.multicast_retired.get(&keys).copied().unwrap_or(0) {
            self.multicast_retired.insert(keys, f_cnt);
        }
    }

    /// Call this when a command has retired counters.
    pub(super) fn limit_retired_multicast_f_cnts(&mut self, applied: &mut Applied) {
        while self.multicast_retired.len() > RETIRED_MAX {
            self.multicast_retired = self.multicast_retired.without_min().1;
            applied.dropped.push(Dropped::MulticastFCnt);
        }
    }

    /// Skips twice the counters that may have been used in the time `elapsed`, or with `mutes` all.
    /// Queued items keep theirs: the bytes are the same, so no member takes an item twice.
    pub(crate) fn skip_multicast_f_cnts(&mut self, elapsed: Duration, mutes: bool) {
        let (now, elapsed_s) = (self.time(), elapsed.min(SAVED_AGE_MAX).as_secs());
        let raised = |f_cnt: u32, expected: u64| {
            let twice = u32::try_from(expected.max(elapsed_s.div_ceil(UNSEEN_EVERY_S)) * 2);
            let by = twice.ok().filter(|_| !mutes).unwrap_or(u32::MAX);
            f_cnt.saturating_add(by).saturating_add(SKIPPED_MIN)
        };
        for id in self.multicast_groups.keys().copied().collect::<Vec<_>>() {
            self.change_multicast_group(id, |group| {
                let items = group.queue.sent + group.queue.partly_sent + group.queue.dropped;
                let span_s = now.since(group.created_at).as_secs().max(RATE_SPAN_MIN_S);
                group.f_cnt = raised(group.f_cnt, (items * elapsed_s).div_ceil(span_s));
            });
        }
        let retired = self.multicast_retired.iter();
        self.multicast_retired = retired.map(|(keys, f_cnt)| (*keys, raised(*f_cnt, 0))).collect();
    }

    /// The counters that another cluster must know if this one is given up.
    pub fn multicast_f_cnts_to_merge(&self) -> Vec<(KeyFingerprint, u32)> {
        let live = self.multicast_groups().map(|group| (group.fingerprint, group.f_cnt));
        let retired = self.multicast_retired.iter().map(|(keys, f_cnt)| (*keys, *f_cnt));
        // A muted counter says nothing about what was sent.
        live.chain(retired).filter(|(_, f_cnt)| *f_cnt < u32::MAX).collect()
    }

    pub(super) fn merge_multicast_f_cnts(
        &mut self,
        all: &[(KeyFingerprint, u32)],
        applied: &mut Applied,
    ) -> ApplyResult {
        if all.len() > MERGE_ITEMS_MAX {
            let text = format!("one command merges {MERGE_ITEMS_MAX} items at most");
            return Err(Refusal::LimitReached(text));
        }
        for &(keys, f_cnt) in all {
            let live = self.multicast_groups().find(|group| group.fingerprint == keys);
            match live.map(|group| group.id) {
                Some(id) => {
                    self.change_multicast_group(id, |group| group.f_cnt = group.f_cnt.max(f_cnt))
                }
                None => self.retire_multicast_f_cnt(keys, f_cnt),
            }
        }
        self.limit_retired_multicast_f_cnts(applied);
        Ok(Reply::Done)
    }
}
