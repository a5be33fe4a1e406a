//! Keeps gateways within their duty cycle.
//!
//! The device's owner asks its copy of the [ledger](super::airtime) before it plans a downlink and
//! when it chooses a window. The node that has the gateway's path asks again, and books the frame.

use clock::{Duration, Instant, Now};
use lorawan::{DevEui, Downlink, DutyCycle, GatewayEui, TxStatus};

use super::airtime::{AirtimeReport, AirtimeUse, Priority};
use crate::machine::Mac;
use crate::machine::effect::{Effect, FrameOutcome, LogLevel, NotSent};
use crate::machine::error::LogCode;
use crate::machine::send::candidates::Candidate;

impl Mac {
    /// Returns whether the duty cycle leaves room for a frame of `len` bytes.
    pub(crate) fn has_airtime(
        &self,
        now: Instant,
        candidate: &Candidate,
        len: usize,
        priority: Priority,
    ) -> bool {
        !candidate.is_blocked(now)
            && self.duty_cycle_of(candidate).is_none_or(|sub_band| {
                let airtime = candidate.slot(len).airtime();
                self.airtime.has_room(now, (candidate.gateway, sub_band), airtime, priority)
            })
    }

    /// The limit that is enforced for a candidate.
    pub(crate) fn duty_cycle_of(&self, candidate: &Candidate) -> Option<DutyCycle> {
        candidate.window.duty_cycle.filter(|_| self.config.duty_cycle && candidate.keeps_duty_cycle)
    }

    /// Reports that a queue item, or only MAC requests, wait for a later downlink.
    pub(crate) fn defer(&mut self, now: Now, dev_eui: DevEui, why: NotSent, has_item: bool) {
        self.report_frame(now, dev_eui, None, FrameOutcome::Deferred(why));
        if has_item && matches!(why, NotSent::DutyCycle | NotSent::Refused | NotSent::BehindMesh) {
            let text = format!("a queued downlink waits: {why}");
            self.log(now, dev_eui, LogLevel::Warning, LogCode::DownlinkGateway, text);
        }
    }

    /// Call this before a downlink goes from this node to its gateway. Returns false if it must not
    /// go, because other nodes have used the air time since its owner has looked.
    pub fn book_airtime(&mut self, now: Instant, downlink: &Downlink) -> bool {
        let Some(sub_band) = downlink.duty_cycle else { return true };
        self.prune_airtime(now);
        let (id, airtime) = ((downlink.gateway, sub_band), downlink.airtime());
        if !self.airtime.has_room(now, id, airtime, Priority::JoinAccept) {
            return false;
        }
        self.airtime.book(now, id, downlink.downlink_id, airtime);
        let report = self.airtime.report(now, id);
        self.effects.push_back(Effect::PersistAirtime(report.clone()));
        self.effects.push_back(Effect::ShareAirtime(report));
        true
    }

    /// Call this with the outcome of a booked downlink. One without a TX_ACK counts as sent.
    pub fn settle_airtime(
        &mut self,
        now: Instant,
        (gateway, downlink_id): (GatewayEui, u32),
        status: Option<TxStatus>,
    ) {
        let is_refused = status.is_some_and(|status| status != TxStatus::Ok);
        if let Some(sub_band) = self.airtime.settle(gateway, downlink_id, is_refused) {
            let report = self.airtime.report(now, (gateway, sub_band));
            self.effects.push_back(Effect::PersistAirtime(report.clone()));
            self.effects.push_back(Effect::ShareAirtime(report));
        }
    }

    /// Takes in another node's [`Effect::ShareAirtime`].
    pub fn handle_airtime_report(&mut self, now: Instant, report: &AirtimeReport) {
        self.prune_airtime(now);
        self.airtime.merge(now, report, Duration::ZERO);
        // The cluster can restart without the node that has sent the frames.
        let id = (report.gateway, report.sub_band);
        if self.airtime.take_due(id) {
            self.effects.push_back(Effect::PersistAirtime(self.airtime.report(now, id)));
        }
    }

    /// Call this when a gateway has spent `time` where this node could not see its downlinks.
    pub fn handle_unknown_airtime(&mut self, now: Instant, gateway: GatewayEui, time: Duration) {
        self.airtime.add_unknown_time(now, gateway, time);
    }

    /// Call this once at boot, with what [`Effect::PersistAirtime`] has written and its age.
    pub fn restore_airtime(&mut self, now: Instant, reports: &[(AirtimeReport, Duration)]) {
        self.airtime.begin(now);
        for (report, age) in reports {
            if !self.airtime.restore(now, report, *age) {
                let AirtimeReport { gateway, sub_band, .. } = *report;
                self.effects.push_back(Effect::DeleteAirtime { gateway, sub_band });
            }
        }
    }

    /// The accounts on disk age by the wall clock. After a step, a restart would drop them early.
    pub(crate) fn persist_airtime_after_clock_step(&mut self, now: Now) {
        if self.airtime.has_clock_stepped(now) {
            let reports = self.airtime.reports(now.instant);
            self.effects.extend(reports.into_iter().map(Effect::PersistAirtime));
        }
    }

    fn prune_airtime(&mut self, now: Instant) {
        for (gateway, sub_band) in self.airtime.prune(now) {
            self.effects.push_back(Effect::DeleteAirtime { gateway, sub_band });
        }
    }

    /// The whole ledger, for a node that has connected.
    #[must_use]
    pub fn airtime_reports(&self, now: Instant) -> Vec<AirtimeReport> {
        self.airtime.reports(now)
    }

    /// The limited sub-bands that a gateway has used within the last hour.
    #[must_use]
    pub fn airtime_used(&self, now: Instant, gateway: GatewayEui) -> Vec<AirtimeUse> {
        self.airtime.uses(now, gateway)
    }

    /// The highest share of a limit that any gateway has used; 1 is all of it.
    #[must_use]
    pub fn highest_airtime_share(&self, now: Instant) -> f64 {
        self.airtime.highest_share(now)
    }
}
