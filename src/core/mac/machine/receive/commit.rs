//! Proposes a frame when its deduplication window closes. Depending on the cluster's reply, the
//! node then answers the device or rejects the frame.

use clock::{Duration, Now};

use crate::machine::Mac;
use crate::machine::answer::downlink::gateway_count;
use crate::machine::buffer::buffering::BUFFER_AFTER;
use crate::machine::buffer::uplink_buffer::FrameId;
use crate::machine::effect::{Effect, FrameOutcome, Milestone};
use crate::machine::error::UplinkError;
use crate::machine::flow::{AnyFlow, DataFlow, Flow, FlowKey, Pending, Stage};
use crate::machine::views::Devices;
use crate::{AcceptUplink, RECEPTIONS_MAX, RequestId, UplinkReply};

impl Mac {
    /// Closes the deduplication window of a frame. If the frame is new, the node proposes it to the
    /// cluster. If the frame is a retransmission of an accepted uplink, the node resends its
    /// response.
    pub(crate) fn close_window(&mut self, now: Now, devices: &impl Devices, flow: &mut AnyFlow) {
        if self.await_hand_over(now.instant, flow) {
            return;
        }
        self.rank_copies(now, devices, flow);
        match flow {
            AnyFlow::Join(flow) if flow.body.is_outside => self.ask_join_server(now, devices, flow),
            AnyFlow::Join(flow) => self.propose_join(now, devices, flow, None),
            AnyFlow::Data(flow) => self.propose_uplink(now, devices, flow),
        }
    }

    fn propose_uplink(&mut self, now: Now, devices: &impl Devices, flow: &mut DataFlow) {
        let accept = &mut flow.body.accept;
        self.note_local_uplink(now, devices, accept);
        if flow.body.repeat {
            return self.respond_to_repeat(now, devices, flow);
        }
        // Another node has sent this node its second copy of the uplink, and answers the device.
        if self.buffer.get(&FrameId::of(accept)).is_some() {
            return self.done(now, flow);
        }
        let receptions = flow.copies.iter().map(|copy| copy.reception.clone());
        accept.receptions = receptions.take(RECEPTIONS_MAX).collect();
        if let Some(view) = devices.session(accept.dev_eui, accept.session_epoch) {
            self.f_cnts.track(accept.dev_eui, view.session, self.config.owner);
            if view.profile.adr().is_some() && view.session.nb_trans > 1 {
                accept.repeats = Some(self.repeats.take(accept.dev_eui, view.session.uplink.last));
            }
        }
        accept.next_f_cnt = self.f_cnts.next(accept.dev_eui, accept.session_epoch);
        let here = flow.copies.iter().any(|copy| copy.via.is_none());
        let via = flow.copies.first().and_then(|best| best.via).filter(|_| !here);
        accept.received_by = devices.better_owner(accept, via);
        let awaits_earlier = devices.is_uncommitted(accept.dev_eui, accept.session_epoch)
            || self.awaits_sticky_answer(devices, accept);
        accept.late |= awaits_earlier;
        let request = self.draw_request();
        flow.pending.push(Pending::Request(request));
        if awaits_earlier {
            return self.buffer_uplink(now, devices, flow, request, false);
        }
        self.effects.push_back(Effect::Accept { request, accept: Box::new(accept.clone()) });
        flow.deadline = now.instant + BUFFER_AFTER;
        flow.stage = Stage::Committing { request, has_failed: false, until: flow.deadline };
    }

    /// Handles the cluster's reply to an `AcceptUplink` proposal.
    pub fn handle_uplink_reply(
        &mut self,
        now: Now,
        devices: &impl Devices,
        request: RequestId,
        reply: UplinkReply,
    ) {
        let id = self.flows.of_pending(Pending::Request(request));
        let id = id.filter(|id| self.flows.get(*id).is_some_and(|flow| flow.stage.awaits(request)));
        let settle = |mac: &mut Self, is_open| {
            mac.handle_buffered_reply(now, devices, request, is_open, &reply)
        };
        let followed = self.change_data_flow(id, |mac, flow| {
            settle(mac, true);
            mac.follow_reply(now, devices, flow, &reply);
        });
        if followed.is_none() {
            settle(self, false);
        }
    }

    fn follow_reply(
        &mut self,
        now: Now,
        devices: &impl Devices,
        flow: &mut DataFlow,
        reply: &UplinkReply,
    ) {
        let body = &mut flow.body;
        let AcceptUplink { dev_eui, f_cnt, session_epoch: epoch, next_f_cnt, .. } = body.accept;
        let is_identical = body.accept.f_cnt_reset && !body.resets;
        match *reply {
            UplinkReply::Accepted { session_epoch, range } => {
                // After a failed proposal, the buffer does not know of this second one.
                self.handle_committed(&FrameId::of(&body.accept), true);
                body.accept.session_epoch = session_epoch;
                flow.key = FlowKey::Data(FrameId::of(&body.accept));
                if !body.accept.late {
                    self.clocks.note(now, &body.accept.receptions);
                }
                if let Some(range) = range {
                    self.f_cnts.adopt(dev_eui, epoch, next_f_cnt, session_epoch, range);
                }
                self.accepted(now, devices, flow, session_epoch != epoch);
            }
            // This node saw the same frame twice, and guessed from the long interval that the
            // device had restarted. By the cluster's clock, the interval was short enough for a
            // retransmission, so treat the frame as one. Or this node's buffer had it first.
            UplinkReply::Duplicate { winner }
                if winner == self.config.owner && (is_identical || body.repeat) =>
            {
                body.repeat = true;
                self.respond_to_repeat(now, devices, flow);
            }
            // An earlier proposal of this node was accepted. Its reply was lost, or the node has
            // restarted since.
            UplinkReply::Duplicate { winner } if winner == self.config.owner => {
                self.accepted(now, devices, flow, false);
            }
            // The node whose proposal was accepted responds to the device.
            UplinkReply::Duplicate { winner } => {
                body.accepted_at = Some(now.instant);
                if !self.yield_to(now, devices, flow, winner) {
                    flow.body.leave_rx1_to_winner();
                    self.respond(now, devices, flow);
                }
            }
            // The replicated state machine has already told the application, with a `log` event.
            UplinkReply::Conflict => {
                let error = UplinkError::FCntConflict { dev_eui, f_cnt };
                self.decide(now, flow, FrameOutcome::Refused(error));
                self.done(now, flow);
            }
            // A newer frame was committed first. The node retries this frame with the `late`
            // flag, which lets the cluster accept an older frame after a newer one.
            UplinkReply::FCntTooLow { .. } | UplinkReply::Gone => {
                let Some(late) = self.late_proposal(now, devices, &body.accept, reply) else {
                    return self.refuse(now, flow, UplinkError::Gone { dev_eui });
                };
                self.keep_late(now, &late);
                self.done(now, flow);
            }
            UplinkReply::FCntGapTooLarge { last } => {
                self.refuse(now, flow, UplinkError::FCntGap { dev_eui, f_cnt, last });
            }
        }
    }

    fn accepted(&mut self, now: Now, devices: &impl Devices, flow: &mut DataFlow, reset: bool) {
        flow.body.accepted_at = Some(now.instant);
        let AcceptUplink { f_cnt, f_port, ref data, .. } = flow.body.accept;
        let (data, gateways) = (data.clone(), gateway_count(&flow.copies));
        self.note_accepted(
            now,
            flow,
            FrameOutcome::Accepted { f_cnt, f_port, data, gateways, reset },
        );
        let respond_at = self.respond_at(flow);
        if respond_at <= now.instant {
            self.respond(now, devices, flow);
        } else {
            flow.stage = Stage::Waiting;
            flow.deadline = respond_at;
        }
    }

    /// Reports and remembers a frame that the cluster has accepted.
    pub(crate) fn note_accepted(&mut self, now: Now, flow: &mut Flow, outcome: FrameOutcome) {
        self.recent.note_flow(flow);
        self.decide(now, flow, outcome);
        let first = flow.copies.iter().map(|copy| copy.received_at).min();
        let after = first.map_or(Duration::ZERO, |first| now.instant.since(first));
        self.effects.push_back(Effect::Reached { step: Milestone::Accepted, after });
    }

    /// Reports a rejected frame. Either the cluster rejected the frame, or this node rejected the
    /// frame before proposing it.
    pub(crate) fn refuse(&mut self, now: Now, flow: &mut Flow, error: UplinkError) {
        self.log_refusal(now, &error);
        self.decide(now, flow, FrameOutcome::Refused(error));
        self.done(now, flow);
    }
}
