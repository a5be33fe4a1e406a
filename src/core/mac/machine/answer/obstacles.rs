//! Decides what the answer to an uplink can carry. A queue item and MAC requests wait if no gateway
//! has room for them, so that they never cost the device its acknowledgement.

use std::collections::VecDeque;

use clock::Now;

use super::respond::{DownlinkContext, bare};
use crate::machine::Mac;
use crate::machine::effect::{FrameOutcome, NotSent};
use crate::machine::flow::DataFlow;
use crate::machine::send::candidates::{Candidate, candidates, no_path, reachable};
use crate::machine::trace::AnswerTrace;
use crate::machine::views::Devices;
use crate::transition::Plan;

/// Length of a data frame without port and payload, in bytes: header, address, counter and MIC.
const EMPTY_FRAME_LEN: usize = 12;

/// An answer for which no gateway had room.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Withheld {
    pub(crate) why: NotSent,
    /// Length of the frame in bytes.
    pub(crate) len: usize,
    /// Whether it has a queue item, and a gateway has not said what became of it.
    pub(crate) may_have_sent_item: bool,
}

impl Withheld {
    /// Returns `None` if the frame has not failed, or has nothing to leave out.
    pub(crate) fn of(answer: &AnswerTrace, has_item: bool) -> Option<Self> {
        let Some(FrameOutcome::NotSent(why)) = answer.failure else { return None };
        let may_have_sent_item = has_item && answer.attempts.iter().any(|one| one.status.is_none());
        let len = answer.phy_payload.len();
        (len > EMPTY_FRAME_LEN).then_some(Self { why, len, may_have_sent_item })
    }
}

impl DownlinkContext<'_> {
    /// Length of the answer without MAC requests and queue item, in bytes.
    pub(super) const fn bare_len(&self) -> usize {
        EMPTY_FRAME_LEN + self.answers.bytes.len()
    }

    /// Returns whether a refusal of an answer of `len` bytes loses nothing. The item in the answer
    /// to a retransmission has had its outcome.
    fn risks_nothing(&self, flow: &DataFlow, len: usize) -> bool {
        len <= self.bare_len() || flow.body.repeat
    }

    /// Length of the answer with a plan, in bytes; `None` if the plan adds nothing.
    pub(super) fn planned_len(&self, plan: &Plan) -> Option<usize> {
        let requests: usize = plan.requests.iter().map(|request| request.bytes.len()).sum();
        let item = plan.item.as_ref().map(|item| item.data.len());
        let has_port =
            item.is_some() || self.answers.bytes.len() + requests > lorawan::F_OPTS_LEN_MAX;
        let added = requests + usize::from(has_port) + item.unwrap_or(0);
        (added > 0).then_some(self.bare_len() + added)
    }
}

impl Mac {
    /// Returns why not even a bare answer can be sent now. Call this before proposing a
    /// `PlanDownlink`, or the cluster might assign a queue item that no gateway can transmit.
    pub(crate) fn cannot_send(
        &self,
        now: Now,
        devices: &impl Devices,
        flow: &DataFlow,
        context: &DownlinkContext<'_>,
    ) -> Option<NotSent> {
        if reachable(devices, &flow.copies).is_empty() {
            return Some(no_path(devices, &flow.copies));
        }
        if context.windows.is_empty() {
            return Some(NotSent::NoWindow);
        }
        if now.instant > context.latest {
            return Some(NotSent::TooLate);
        }
        self.no_room(now, devices, flow, context, (EMPTY_FRAME_LEN, true))
    }

    /// Returns the gateways and windows through which to send an answer of `len` bytes. An item
    /// that leaves its queue for one of them can just as well try the doubtful ones after it.
    pub(crate) fn candidates(
        &self,
        now: Now,
        devices: &impl Devices,
        flow: &DataFlow,
        context: &DownlinkContext<'_>,
        len: usize,
    ) -> Result<VecDeque<Candidate>, NotSent> {
        let delay = self.config.gateway_delay;
        let find =
            |bare_at| candidates(devices, &flow.copies, &context.windows, delay, (len, bare_at));
        if !context.risks_nothing(flow, len) {
            let sure = find(None)?;
            if sure.iter().all(|one| now.instant > one.latest) {
                return Ok(sure);
            }
        }
        find(Some(now.instant))
    }

    /// Returns why no gateway has room for a frame of `len` bytes in any window.
    pub(crate) fn no_room(
        &self,
        now: Now,
        devices: &impl Devices,
        flow: &DataFlow,
        context: &DownlinkContext<'_>,
        (len, has_item): (usize, bool),
    ) -> Option<NotSent> {
        let bare_at = context.risks_nothing(flow, len).then_some(now.instant);
        let delay = self.config.gateway_delay;
        let all = candidates(devices, &flow.copies, &context.windows, delay, (len, bare_at));
        let mut why = NotSent::Busy;
        for one in all.iter().flatten() {
            if now.instant > one.latest {
                continue;
            }
            if !self.has_airtime(now.instant, one, len, context.priority(has_item)) {
                why = NotSent::DutyCycle;
            } else if self.can_become_free(now.instant, one, len) {
                return None;
            }
        }
        Some(why)
    }

    /// Sends a bare answer in the place of a longer one, if the device waits for it.
    pub(super) fn respond_bare(
        &mut self,
        now: Now,
        devices: &impl Devices,
        flow: &mut DataFlow,
        context: &DownlinkContext<'_>,
        withheld: Withheld,
    ) {
        let body = &mut flow.body;
        body.withheld = Some(withheld);
        let (proposal, content) = (self.plan_of(context, body, true), bare(devices, context, body));
        // A gateway that has refused the frame in every window would refuse a shorter one, too. And
        // a bare answer ends the retransmissions, which give an item that has left another chance.
        // Neither holds if a window is left that only a bare answer can use.
        let has_left = body.repeat || withheld.may_have_sent_item;
        let can_help = withheld.len > context.bare_len()
            && (withheld.why != NotSent::Refused && !has_left
                || context.windows.iter().any(|window| !window.carries(withheld.len)));
        if !context.due || !can_help || self.cannot_send(now, devices, flow, context).is_some() {
            let failed = || AnswerTrace::failed(FrameOutcome::NotSent(withheld.why));
            flow.trace.answer.get_or_insert_with(failed);
            return self.done(now, flow);
        }
        let is_newest = self.owns_newest_range(&proposal, context);
        if !is_newest || !self.compose(now, devices, flow, context, &content) {
            self.propose_plan(flow, proposal, context.latest);
        }
    }
}
