//! Counts frames by minute and by tenant, for the last hour.

use std::collections::BTreeMap;

use clock::WallTime;
use reports::question::{DIGESTS_MAX, MINUTES_MAX, NodeMinute, TenantScope};
use reports::{FailingDownlinks, FrameKind, FrameResult, TrafficMinute};
use store::Id;

use super::record::Record;

/// Downlinks are failing if so many were not sent within these minutes.
const FAILURES_MIN: u64 = 3;
const FAILURES_MINUTES: usize = 10;
const FAILING_TENANTS_MAX: usize = 256;

/// The counts by the start of their minute.
#[derive(Debug, Default)]
pub(super) struct TrafficCounts(BTreeMap<WallTime, Minute>);

#[derive(Debug, Default)]
struct Minute {
    /// The counts by the tenant that may see them.
    tenants: BTreeMap<Option<Id>, NodeMinute>,
    /// Number of digests of all tenants.
    digests: usize,
}

/// Returns the 32-bit FNV-1a hash, which is the same on every node.
fn digest(bytes: &[u8]) -> u32 {
    bytes.iter().fold(0x811c_9dc5, |hash, byte| (hash ^ u32::from(*byte)).wrapping_mul(0x0100_0193))
}

impl TrafficCounts {
    /// Counts a frame in the minute that contains `at`.
    pub(super) fn count(&mut self, now: WallTime, at: WallTime, record: &Record) {
        let time = TrafficMinute::start(at, 0);
        if !self.0.contains_key(&time) {
            // Minutes in the future go, too: the wall clock may have been set back.
            let hour = TrafficMinute::start(now, MINUTES_MAX)..=now;
            self.0.retain(|minute, _| hour.contains(minute));
        }
        let Minute { tenants, digests } = self.0.entry(time).or_default();
        let NodeMinute { counts: minute, refused, unknown } =
            tenants.entry(record.tenant).or_default();
        let bytes = &record.trace.phy_payload;
        let mut note = |list: &mut Vec<u32>| {
            if *digests < DIGESTS_MAX && !bytes.is_empty() {
                list.push(digest(bytes));
                *digests += 1;
            }
        };
        match record.result {
            FrameResult::Accepted if record.kind == FrameKind::Join => minute.joins += 1,
            FrameResult::Accepted => minute.uplinks += 1,
            FrameResult::Buffered => minute.buffered += 1,
            FrameResult::Repeated => minute.repeated += 1,
            FrameResult::Refused => {
                minute.refused += 1;
                note(refused);
            }
            FrameResult::Unknown => {
                minute.unknown += 1;
                note(unknown);
            }
        }
        match record.trace.answer.as_ref().map(|answer| &answer.failure) {
            Some(None) => minute.downlinks += 1,
            Some(Some(_)) => minute.failed_downlinks += 1,
            None => {}
        }
    }

    /// Returns the sum of all tenants in the minute that starts at `time`.
    pub(super) fn total(&self, time: WallTime) -> TrafficMinute {
        let mut sum = TrafficMinute { time, ..TrafficMinute::default() };
        let tenants = self.0.get(&time).into_iter().flat_map(|minute| minute.tenants.values());
        tenants.for_each(|one| sum.add_counts(&one.counts));
        sum
    }

    /// Returns the tenants of which more than a tenth of the recent downlinks were not sent. In a
    /// healthy network a few collide.
    pub(super) fn failing_downlinks(&self, now: WallTime) -> Vec<FailingDownlinks> {
        let mut sums = BTreeMap::<Id, TrafficMinute>::new();
        let recent = self.0.range(TrafficMinute::start(now, FAILURES_MINUTES)..=now);
        for (tenant, one) in recent.flat_map(|(_, minute)| &minute.tenants) {
            if let Some(tenant) = tenant {
                sums.entry(*tenant).or_default().add_counts(&one.counts);
            }
        }
        let all = sums.into_iter().map(|(tenant, sum)| FailingDownlinks {
            tenant_id: tenant.to_string(),
            failed: sum.failed_downlinks,
            sent: sum.downlinks,
        });
        let failing = all.filter(|one| one.failed >= FAILURES_MIN && one.failed * 9 > one.sent);
        failing.take(FAILING_TENANTS_MAX).collect()
    }

    /// Returns the minutes that had frames, with the sums that the caller may see.
    pub(super) fn minutes(&self, scope: &TenantScope) -> Vec<NodeMinute> {
        let minutes = self.0.iter().map(|(time, minute)| {
            let mut sum = NodeMinute::default();
            sum.counts.time = *time;
            for (_, one) in minute.tenants.iter().filter(|(tenant, _)| scope.covers(**tenant)) {
                sum.counts.add_counts(&one.counts);
                sum.refused.extend(&one.refused);
                sum.unknown.extend(&one.unknown);
            }
            sum
        });
        minutes.collect()
    }
}
