//! Counts the frames and the air time of each partner, for the metrics and for the log.
//!
//! A report is proposed once, so nothing is billed twice. A crash, or a leader that fails with the
//! proposal, loses the counts of up to [`REPORT_AFTER`].

use std::collections::BTreeMap;

use backend_interfaces::roaming::Answer;
use clock::{Duration, Instant, Now};
use lorawan::NetId;
use reports::Metric;
use reports::metrics::catalog;
use store::roaming::{Failure, Report, RoamingCommand, Traffic, Usage, Way};

use super::Roaming;
use crate::context::Context;

const REPORT_AFTER: Duration = Duration::from_secs(5);
/// The calls within the limit succeed, so they end its failure only after this time.
const LIMIT_SHOWN_FOR: Duration = Duration::from_secs(60);
/// So many refused uplinks in a row are a failure. A few are usual, from devices that were deleted.
const REFUSALS_MAX: u32 = 20;
/// The label of each [`Way`].
const WAYS: [&str; 4] =
    ["served_uplink", "served_downlink", "forwarded_uplink", "forwarded_downlink"];

#[derive(Default)]
pub(super) struct UsageCounts {
    /// Since this node's start, by result.
    frames: BTreeMap<(NetId, Way, &'static str), u64>,
    airtime: BTreeMap<(NetId, Way), Duration>,
    unreported: BTreeMap<NetId, Usage>,
    /// Of the partners whose last call from this node has failed.
    failures: BTreeMap<NetId, Failure>,
    /// When each partner's limit on calls has last cost a frame.
    limited_at: BTreeMap<NetId, Instant>,
    /// The uplinks that each partner has refused since it last accepted one.
    refusals: BTreeMap<NetId, u32>,
    pub(super) report_at: Option<Instant>,
}

impl UsageCounts {
    /// Counts a frame that has not reached its end.
    pub(super) fn count(&mut self, cx: &Context, partner: NetId, way: Way, result: &'static str) {
        if cx.state.partner(partner).is_some() {
            *self.frames.entry((partner, way, result)).or_default() += 1;
        }
    }

    /// Counts a frame that has.
    pub(super) fn accept(&mut self, now: Now, partner: NetId, way: Way, airtime: Duration) {
        *self.frames.entry((partner, way, "accepted")).or_default() += 1;
        *self.airtime.entry((partner, way)).or_default() += airtime;
        let airtime_us = u64::try_from(airtime.as_micros()).unwrap_or(u64::MAX);
        self.report_of(now, partner)[way as usize].add(Traffic { frames: 1, airtime_us });
    }

    /// Counts a frame that the partner's limit on calls keeps from it.
    pub(super) fn note_limit(&mut self, cx: &Context, now: Now, partner: NetId) {
        let why = "has more frames than its limit on calls allows".to_owned();
        self.note_call(cx, now, partner, Some(why));
        self.count(cx, partner, Way::ForwardedUplink, "limit");
        self.limited_at.insert(partner, now.instant);
    }

    /// Returns the failure for [`Self::note_call`], if the partner refuses all uplinks.
    pub(super) fn note_uplink_answer(&mut self, partner: NetId, answer: &Answer) -> Option<String> {
        let refusals = self.refusals.entry(partner).or_default();
        *refusals = if answer.is_success() { 0 } else { refusals.saturating_add(1) };
        let Answer { code, description, .. } = answer;
        (*refusals >= REFUSALS_MAX).then(|| format!("refuses every frame: {code} {description}"))
    }

    /// * `failure`: the rest of the sentence "the partner ...", if a call has failed.
    pub(super) fn note_call(
        &mut self,
        cx: &Context,
        now: Now,
        partner: NetId,
        failure: Option<String>,
    ) {
        self.limited_at.retain(|_, at| now.instant.since(*at) < LIMIT_SHOWN_FOR);
        let refuses_all = self.refusals.get(&partner).is_some_and(|count| *count >= REFUSALS_MAX);
        if failure.is_none() && (refuses_all || self.limited_at.contains_key(&partner)) {
            return;
        }
        let has_failed = self.failures.remove(&partner).is_some();
        let is_listed =
            cx.state.partner(partner).is_some_and(|one| one.failures.contains_key(&cx.node));
        if is_listed || failure.is_some() {
            self.report_of(now, partner);
        }
        if let Some(failure) = failure {
            let text = format!("the partner {}", failure.trim_end());
            if !has_failed {
                tracing::warn!(%partner, "roaming fails: {text}");
            }
            self.failures.insert(partner, Failure { at: now.wall, text });
        }
    }

    fn report_of(&mut self, now: Now, partner: NetId) -> &mut Usage {
        self.report_at.get_or_insert(now.instant + REPORT_AFTER);
        self.unreported.entry(partner).or_default()
    }
}

impl Roaming {
    /// Proposes what has been counted since the last report. Without a quorum it is kept.
    pub(crate) fn report_usage(&mut self, cx: &mut Context, now: Now) {
        let counts = &mut self.usage;
        counts.report_at = counts.report_at.map(|_| now.instant + REPORT_AFTER);
        if !cx.quorum || counts.report_at.take().is_none() {
            return;
        }
        let is_partner = |net_id: &NetId| cx.state.partner(*net_id).is_some();
        counts.frames.retain(|(partner, ..), _| is_partner(partner));
        counts.airtime.retain(|(partner, _), _| is_partner(partner));
        counts.failures.retain(|partner, _| is_partner(partner));
        counts.refusals.retain(|partner, _| is_partner(partner));
        counts.unreported.retain(|partner, _| is_partner(partner));
        let month: String = now.wall.to_string().chars().take("2027-01".len()).collect();
        for (partner, usage) in core::mem::take(&mut counts.unreported) {
            // An operator's change of the partner has cleared the failures before it.
            let changed_at = cx.state.partner(partner).map(|one| one.updated_at);
            let failure = counts.failures.get(&partner).filter(|it| Some(it.at) > changed_at);
            let (month, failure) = (month.clone(), failure.cloned());
            let report = Report { partner, node: cx.node, month, usage, failure };
            cx.propose_unawaited(RoamingCommand::Report(report).into());
        }
    }

    pub(crate) fn metrics(&self) -> [Metric; 2] {
        let frames = self.usage.frames.iter().map(|(&(partner, way, result), count)| {
            ([partner.to_string(), WAYS[way as usize].into(), result.into()], *count)
        });
        let airtime = self.usage.airtime.iter().map(|(&(partner, way), airtime)| {
            ([partner.to_string(), WAYS[way as usize].into()], *airtime)
        });
        [catalog::ROAMING_FRAMES.export(frames), catalog::ROAMING_AIRTIME.export(airtime)]
    }
}
