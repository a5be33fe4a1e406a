//! Proposes a frame when its deduplication window closes. Depending on the cluster's reply, the
//! node then answers the device or rejects the frame.

use clock::{Duration, Instant, Now};

use crate::machine::answer::downlink::gateway_count;
use crate::machine::buffer::buffering::BUFFER_AFTER;
use crate::machine::buffer::uplink_buffer::FrameId;
use crate::machine::effect::{Effect, FrameOutcome, Milestone};
use crate::machine::error::UplinkError;
use crate::machine::flow::{Body, Flow, FlowKey, Pending, Stage};
use crate::machine::views::Devices;
use crate::machine::{Mac, PROPOSAL_TIMEOUT};
use crate::{RECEPTIONS_MAX, RequestId, UplinkReply};

impl Mac {
    /// Closes the deduplication window of a frame. If the frame is new, the node proposes it to the
    /// cluster. If the frame is a retransmission of an accepted uplink, the node resends its
    /// response.
    pub(crate) fn close_window(&mut self, now: Now, devices: &impl Devices, flow: &mut Flow) {
        if self.await_hand_over(now.instant, flow) {
            return;
        }
        self.rank_copies(now, devices, flow);
        if let Body::Data(body) = &mut flow.body {
            self.note_local_uplink(now, devices, &mut body.accept);
        }
        match &mut flow.body {
            Body::Join(body) if body.is_outside => self.ask_join_server(now, devices, flow),
            Body::Join(_) => self.propose_join(now, devices, flow, None),
            Body::Data(body) if body.repeat => self.respond_to_repeat(now, devices, flow),
            // Another node has buffered this uplink and sent this node a backup copy. That peer
            // will respond to the device, so there is nothing more to do here.
            Body::Data(body) if self.buffer.get(&FrameId::of(&body.accept)).is_some() => {
                self.done(now, flow);
            }
            Body::Data(body) => {
                let accept = &mut body.accept;
                let receptions = flow.copies.iter().map(|copy| copy.reception.clone());
                accept.receptions = receptions.take(RECEPTIONS_MAX).collect();
                if let Some(view) = devices.session(accept.dev_eui, accept.session_epoch) {
                    self.f_cnts.track(accept.dev_eui, view.session, self.config.owner);
                    if view.profile.adr().is_some() && view.session.nb_trans > 1 {
                        let last = view.session.uplink.last;
                        accept.repeats = Some(self.repeats.take(accept.dev_eui, last));
                    }
                }
                accept.next_f_cnt = self.f_cnts.next(accept.dev_eui, accept.session_epoch);
                let here = flow.copies.iter().any(|copy| copy.via.is_none());
                let via = flow.copies.first().and_then(|best| best.via).filter(|_| !here);
                accept.received_by = devices.better_owner(accept, via);
                let awaits_earlier = devices.is_uncommitted(accept.dev_eui, accept.session_epoch)
                    || self.awaits_sticky_answer(devices, accept);
                accept.late |= awaits_earlier;
                let accept = Box::new(accept.clone());
                let request = self.draw_request();
                flow.await_commit(now.instant + PROPOSAL_TIMEOUT, request);
                if !awaits_earlier {
                    flow.may_buffer_at(now.instant + BUFFER_AFTER);
                    self.effects.push_back(Effect::Accept { request, accept });
                } else if !self.buffer_uplink(now, devices, flow, request, false) {
                    // The buffer is full. This counts the loss.
                    self.keep_late(now, &accept);
                    self.give_up(now, flow);
                }
            }
        }
    }

    /// Handles the cluster's reply to an `AcceptUplink` proposal.
    pub fn handle_uplink_reply(
        &mut self,
        now: Now,
        devices: &impl Devices,
        request: RequestId,
        reply: UplinkReply,
    ) {
        let taken = self.flows.take(Pending::Request(request));
        let committing = taken.as_ref().is_some_and(|(_, flow)| flow.awaits(request));
        self.handle_buffered_reply(now, devices, request, committing, &reply);
        let Some((id, mut flow)) = taken else { return };
        if let (Body::Data(body), true) = (&mut flow.body, committing) {
            let (dev_eui, f_cnt) = (body.accept.dev_eui, body.accept.f_cnt);
            let is_identical = body.accept.f_cnt_reset && !body.resets;
            let refused = match reply {
                UplinkReply::Accepted { session_epoch, range } => {
                    // After a failed proposal, the buffer does not know of this second one.
                    self.handle_committed(&FrameId::of(&body.accept), true);
                    let epoch = body.accept.session_epoch;
                    body.accept.session_epoch = session_epoch;
                    body.accepted_at = Some(now.instant);
                    body.range = range;
                    if !body.accept.late {
                        self.clocks.note(now, &body.accept.receptions);
                    }
                    if let Some(range) = range {
                        let next_f_cnt = body.accept.next_f_cnt;
                        self.f_cnts.adopt(dev_eui, epoch, next_f_cnt, session_epoch, range);
                    }
                    let digest = body.accept.digest;
                    let key = FlowKey::Data { dev_eui, epoch: session_epoch, f_cnt, digest };
                    self.flows.rekey(id, &mut flow, key);
                    self.accepted(now, devices, &mut flow, f_cnt, session_epoch != epoch);
                    None
                }
                // This node saw the same frame twice, and guessed from the long interval that the
                // device had restarted. By the cluster's clock, the interval was short enough for a
                // retransmission, so treat the frame as one. Or this node's buffer had it first.
                UplinkReply::Duplicate { winner }
                    if winner == self.config.owner && (is_identical || body.repeat) =>
                {
                    body.repeat = true;
                    self.respond_to_repeat(now, devices, &mut flow);
                    None
                }
                // This node proposed the same frame before, and the cluster accepted it then. This
                // node did not know that the frame had been accepted, because the reply was lost or
                // the node restarted.
                UplinkReply::Duplicate { winner } if winner == self.config.owner => {
                    body.accepted_at = Some(now.instant);
                    self.accepted(now, devices, &mut flow, f_cnt, false);
                    None
                }
                // The cluster has already accepted this frame from another node. The node whose
                // proposal was accepted responds to the device.
                UplinkReply::Duplicate { winner } => {
                    body.accepted_at = Some(now.instant);
                    if !self.yield_to(now, devices, &mut flow, winner) {
                        flow.leave_rx1_to_winner();
                        self.respond(now, devices, &mut flow);
                    }
                    None
                }
                UplinkReply::Conflict => {
                    self.report_conflict(now, &mut flow, f_cnt);
                    None
                }
                // A newer frame was committed first. The node retries this frame with the `late`
                // flag, which lets the cluster accept an older frame after a newer one.
                UplinkReply::FCntTooLow { .. } | UplinkReply::Gone => {
                    if let Some(late) = self.late_proposal(now, devices, &body.accept, &reply) {
                        self.keep_late(now, &late);
                        self.done(now, &mut flow);
                        None
                    } else {
                        Some(UplinkError::Gone { dev_eui })
                    }
                }
                UplinkReply::FCntGapTooLarge { last } => {
                    Some(UplinkError::FCntGap { dev_eui, f_cnt, last })
                }
            };
            if let Some(error) = refused {
                self.refuse(now, &mut flow, error);
            }
        }
        self.flows.put(id, flow);
    }

    /// The replicated state machine has already told the application, with a `log` event.
    fn report_conflict(&mut self, now: Now, flow: &mut Flow, f_cnt: u32) {
        let dev_eui = flow.key.dev_eui();
        let outcome = FrameOutcome::Refused(UplinkError::FCntConflict { dev_eui, f_cnt });
        flow.trace.decide(now, &outcome);
        self.report_frame(now, dev_eui, None, outcome);
        self.done(now, flow);
    }

    fn accepted(
        &mut self,
        now: Now,
        devices: &impl Devices,
        flow: &mut Flow,
        f_cnt: u32,
        reset: bool,
    ) {
        let outcome = match &flow.body {
            Body::Data(body) => FrameOutcome::Accepted {
                f_cnt,
                f_port: body.accept.f_port,
                data: body.accept.data.clone(),
                gateways: gateway_count(&flow.copies),
                reset,
            },
            Body::Join(_) => return,
        };
        self.recent.note_flow(flow);
        let best = flow.copies.first().map(|copy| copy.reception.gateway);
        let dev_eui = flow.key.dev_eui();
        flow.trace.decide(now, &outcome);
        self.report_frame(now, dev_eui, best, outcome);
        self.effects.push_back(flow.accepted_after(now.instant));
        let respond_at = flow.opened_at + self.config.dedup + self.config.downlink_wait;
        if respond_at <= now.instant {
            self.respond(now, devices, flow);
        } else {
            flow.stage = Stage::Waiting;
            flow.deadline = respond_at;
        }
    }

    /// Reports a rejected frame. Either the cluster rejected the frame, or this node rejected the
    /// frame before proposing it.
    pub(crate) fn refuse(&mut self, now: Now, flow: &mut Flow, error: UplinkError) {
        self.log_refusal(now, &error);
        let best = flow.copies.first().map(|copy| copy.reception.gateway);
        let outcome = FrameOutcome::Refused(error);
        flow.trace.decide(now, &outcome);
        self.report_frame(now, flow.key.dev_eui(), best, outcome);
        self.done(now, flow);
    }
}

impl Flow {
    /// Reports the latency from the frame's earliest reception to its acceptance. `now` is the time
    /// of acceptance.
    pub(crate) fn accepted_after(&self, now: Instant) -> Effect {
        let first = self.copies.iter().map(|copy| copy.received_at).min();
        let after = first.map_or(Duration::ZERO, |first| now.since(first));
        Effect::Reached { step: Milestone::Accepted, after }
    }

    /// Waits for the cluster to accept or reject the frame, with `until` as the deadline. A reply
    /// that arrives after the deadline is of no use.
    pub(crate) fn await_commit(&mut self, until: Instant, request: RequestId) {
        self.stage = Stage::Committing { request, again: false, until, may_buffer: false };
        self.deadline = self.commit_deadline(until);
        self.pending.push(Pending::Request(request));
    }

    /// Allows the node to buffer the frame on disk if the cluster is slow to reply. If the cluster
    /// has not replied by the time `at`, the node buffers the frame.
    fn may_buffer_at(&mut self, at: Instant) {
        if let Stage::Committing { may_buffer, .. } = &mut self.stage {
            *may_buffer = true;
            self.deadline = at;
        }
    }

    /// Returns true if the response to this frame is waiting on the given Raft proposal.
    pub(crate) fn awaits(&self, request: RequestId) -> bool {
        match self.stage {
            Stage::Committing { request: pending, .. }
            | Stage::Buffered { request: pending, .. } => pending == request,
            Stage::Forwarded { .. }
            | Stage::Standby { .. }
            | Stage::Collecting
            | Stage::Asking { .. }
            | Stage::Wrapping { .. }
            | Stage::Waiting
            | Stage::Planning { .. }
            | Stage::Sending
            | Stage::Done => false,
        }
    }
}
