//! Offers a join-accept to the gateways whose copies have missed the deduplication window.
//!
//! RX1 of a join-request opens after five seconds, so such a gateway can still answer. Its copy is
//! 200 ms late if TCP repeats one segment on the way, and 600 ms if it repeats it twice.

use clock::{Duration, Now};

use crate::RECEPTIONS_MAX;
use crate::machine::Mac;
use crate::machine::flow::{Flow, JoinFlow, RxInfo, Stage};
use crate::machine::views::{Devices, GatewayAccess};

/// How long after the deduplication window a join-accept that no gateway takes waits for copies.
const LATE_PATH_WAIT: Duration = Duration::from_secs(1);

impl JoinFlow {
    /// Keeps the copy of a join-request from a further gateway, after the window has closed.
    pub(crate) fn keep_late_path(&mut self, devices: &impl Devices, copy: &RxInfo) {
        let (Stage::Asking { .. } | Stage::Committing { .. } | Stage::Sending | Stage::Waiting) =
            self.stage
        else {
            return;
        };
        let body = &mut self.body;
        let gateway = copy.reception.gateway;
        let mut known = self.copies.iter().chain(&body.late_copies);
        let is_path = self
            .copies
            .first()
            .is_some_and(|best| copy.is_on_channel_of(best) && copy.has_way_of(best))
            && devices.access(gateway, self.key.dev_eui()) == GatewayAccess::Both
            && known.all(|one| one.reception.gateway != gateway);
        if is_path && self.copies.len() + body.late_copies.len() < RECEPTIONS_MAX {
            let out_of_band = !self.region.is_in_band(copy.frequency_hz);
            body.late_copies.push(RxInfo { out_of_band, ..copy.clone() });
        }
    }
}

impl Mac {
    /// Ends a flow whose answer has been sent or has failed. A failed join-accept waits, once.
    pub(crate) fn end_answered(&mut self, now: Now, flow: &mut Flow) {
        match flow.body.join_mut().filter(|body| flow.trace.has_failed_answer() && !body.has_waited)
        {
            Some(body) => {
                body.has_waited = true;
                flow.stage = Stage::Waiting;
                flow.deadline =
                    now.instant.max(flow.opened_at + self.config.dedup + LATE_PATH_WAIT);
            }
            None => self.done(now, flow),
        }
    }

    /// Offers a failed join-accept to the gateways that have reported the request meanwhile.
    pub(crate) fn try_late_paths(&mut self, now: Now, devices: &impl Devices, flow: &mut JoinFlow) {
        if flow.body.late_copies.is_empty() {
            return self.done(now, flow);
        }
        let tried = flow.copies.len();
        match self.join_accept_frame(now, devices, flow, tried) {
            Some(outgoing) => self.send_response(now, devices, flow, outgoing),
            None => self.done(now, flow),
        }
    }
}
