//! Counts frames by minute and by tenant, for the last hour.

use std::collections::BTreeMap;

use api::gather::{MINUTES_MAX, TenantScope};
use api::wire::{FrameKind, FrameResult, TrafficMinute};
use clock::WallTime;
use store::Id;

use super::record::Record;

/// The counts by the start of their minute, and by the tenant that may see them.
#[derive(Debug, Default)]
pub(super) struct TrafficCounts(BTreeMap<WallTime, BTreeMap<Option<Id>, TrafficMinute>>);

impl TrafficCounts {
    /// Counts a frame in the minute that contains `at`.
    pub(super) fn count(&mut self, now: WallTime, at: WallTime, record: &Record) {
        let time = TrafficMinute::start(at, 0);
        if !self.0.contains_key(&time) {
            // Minutes in the future go, too: the wall clock may have been set back.
            let hour = TrafficMinute::start(now, MINUTES_MAX)..=now;
            self.0.retain(|minute, _| hour.contains(minute));
        }
        let minute = self.0.entry(time).or_default().entry(record.tenant).or_default();
        match record.result {
            FrameResult::Accepted if record.kind == FrameKind::Join => minute.joins += 1,
            FrameResult::Accepted => minute.uplinks += 1,
            FrameResult::Buffered => minute.buffered += 1,
            FrameResult::Repeated => minute.repeated += 1,
            FrameResult::Refused => minute.refused += 1,
            FrameResult::Unknown => minute.unknown += 1,
        }
        match record.trace.answer.as_ref().map(|answer| &answer.failure) {
            Some(None) => minute.downlinks += 1,
            Some(Some(_)) => minute.failed_downlinks += 1,
            None => {}
        }
    }

    /// Returns the minutes that had frames, with the sums that the caller may see.
    pub(super) fn minutes(&self, scope: &TenantScope) -> Vec<TrafficMinute> {
        let minutes = self.0.iter().map(|(time, tenants)| {
            let mut sum = TrafficMinute { time: *time, ..TrafficMinute::default() };
            let visible = tenants.iter().filter(|(tenant, _)| scope.covers(**tenant));
            visible.for_each(|(_, counts)| sum.add_counts(counts));
            sum
        });
        minutes.collect()
    }
}
