//! Receives frames from gateways, and proposes data uplinks to the Raft log.
//!
//! The node verifies each frame, and collects further receptions of the frame until the
//! deduplication window closes. When the deduplication window closes, the node submits the frame to
//! the cluster as a Raft proposal. Depending on the cluster's reply, the node either answers the
//! device or rejects the frame.

use clock::{Duration, Instant, Now};
use lorawan::{CrcStatus, Direction, Frame, Signed, Uplink};
use rand_chacha::rand_core::Rng as _;

use super::decoding::await_codec;
use super::verify::{FCntPolicy, VerifiedUplink, authenticate, check_gateway, verify_join};
use crate::machine::activation::rejoin::verify_rejoin;
use crate::machine::answer::downlink::gateway_count;
use crate::machine::buffer::buffering::BUFFER_AFTER;
use crate::machine::buffer::uplink_buffer::FrameId;
use crate::machine::effect::{Effect, FrameOutcome, Milestone};
use crate::machine::error::UplinkError;
use crate::machine::flow::{
    Body, DataBody, FLOWS_MAX, Flow, FlowKey, JoinBody, Pending, RxInfo, Stage,
};
use crate::machine::late::overtaken::is_judged_by_time;
use crate::machine::relay::unwrap::has_relay_port;
use crate::machine::relay::wrap::Wrapping;
use crate::machine::trace::FlowTrace;
use crate::machine::views::Devices;
use crate::machine::{Mac, PROPOSAL_TIMEOUT};
use crate::transition::{gap_of, is_past_repeats, is_past_repeats_at};
use crate::{
    AcceptUplink, MissingMetadata, NodeId, RECEPTIONS_MAX, Reception, RequestId, UplinkReply,
};

impl Mac {
    /// Handles one gateway's reception of a frame. The first reception of a frame opens the
    /// deduplication window. Later receptions are merged into the same frame.
    ///
    /// * Errors: the reason why the frame was rejected. The caller must report the rejection to
    ///   users and count it in the metrics. The metric label is [`UplinkError::reason`].
    pub fn handle_uplink(
        &mut self,
        now: Now,
        devices: &impl Devices,
        rx: Uplink,
    ) -> Result<(), UplinkError> {
        let outer = has_relay_port(&rx).then(|| rx.clone());
        let taken = self.handle_reception(now, devices, rx, None);
        if let Some(outer) = outer {
            self.unwrap_live(now, devices, &outer, &taken);
        }
        taken
    }

    /// Handles an uplink that another node received from a gateway and forwarded to this node. The
    /// forwarding node believes that this node is responsible for the device.
    ///
    /// * `rx`: the forwarded uplink. `rx.received_at` is measured on this node's clock, not on the
    ///   forwarding node's clock. The forwarding node sends the uplink's age instead of a
    ///   timestamp, and this node converts the age to `rx.received_at`.
    /// * Errors: as for [`Self::handle_uplink`].
    pub fn handle_forwarded(
        &mut self,
        now: Now,
        devices: &impl Devices,
        rx: Uplink,
        from: NodeId,
    ) -> Result<(), UplinkError> {
        self.handle_reception(now, devices, rx, Some(from))
    }

    fn handle_reception(
        &mut self,
        now: Now,
        devices: &impl Devices,
        rx: Uplink,
        via: Option<NodeId>,
    ) -> Result<(), UplinkError> {
        if rx.crc == CrcStatus::Bad {
            return Err(UplinkError::Crc);
        }
        if devices.gateway(rx.gateway).is_none() {
            return Err(UplinkError::UnknownGateway { gateway: rx.gateway });
        }
        self.forget_silent_gateways(devices);
        let copy = self.rx_info(now, &rx, via);
        self.note_gps_time(copy.received_at, &copy.reception);
        if rx.tmst.is_some() {
            self.class_b_c.note_counter(rx.gateway, copy.counter());
        }
        if via.is_some() {
            self.become_owner(now, &rx.phy_payload);
        }
        self.admit_retransmission(now, devices, &rx, &copy);
        if !self.may_be_earlier_reading(now, devices, &rx)
            && let Some(flow) = self.flows.of_frame(&rx.phy_payload)
        {
            check_gateway(devices, rx.gateway, flow.key.dev_eui())?;
            flow.keep_late_path(devices, &copy);
            let owner = flow.add_copy(copy);
            self.forward_copy(owner, &rx);
            return Ok(());
        }
        if let Some(error) = self.refusals.find(now.instant, &rx.phy_payload) {
            self.save_unverified(now, devices, &rx, &error);
            return Err(error);
        }
        let frames = self.flows.len();
        if frames >= FLOWS_MAX {
            return Err(UplinkError::Overloaded { frames });
        }
        let taken = self.open(now, devices, &rx, copy, via);
        if let Err(error) = &taken {
            tracing::trace!(gateway = %rx.gateway, reason = error.reason(), "frame refused");
            let until = now.instant + self.config.dedup;
            self.save_unverified(now, devices, &rx, error);
            if !error.concerns_one_copy() {
                self.refusals.insert(until, rx.phy_payload, error.clone());
            }
            self.log_refusal(now, error);
        }
        taken
    }

    /// Returns whether a frame has the bytes of an uplink in progress, but may be no copy of it.
    fn may_be_earlier_reading(&mut self, now: Now, devices: &impl Devices, rx: &Uplink) -> bool {
        let key = self.flows.of_frame(&rx.phy_payload).map(|flow| flow.key);
        let Some(FlowKey::Data { dev_eui, .. }) = key else { return false };
        self.is_dated_back(now, devices, rx) && is_judged_by_time(devices, dev_eui)
    }

    /// Verifies a frame that has just arrived for the first time, and opens its deduplication
    /// window.
    fn open(
        &mut self,
        now: Now,
        devices: &impl Devices,
        rx: &Uplink,
        copy: RxInfo,
        via: Option<NodeId>,
    ) -> Result<(), UplinkError> {
        let frame = Frame::parse(&rx.phy_payload)?;
        let (key, region, frequency_hz, body) = match &frame {
            Frame::Data(data) if data.direction == Direction::Up => {
                let verified = self.verify_data(now, devices, data, rx);
                if self.take_late(now, devices, (data, rx), &verified)? {
                    return Ok(());
                }
                let mut uplink = verified?;
                let occurrence = self.occurrence(devices, &uplink, data.confirmed, now.wall);
                let f_cnt_reset = uplink.repeat && occurrence != uplink.digest
                    || self.is_f_cnt_reset(now, devices, &uplink, data.confirmed);
                uplink.digest = occurrence;
                let VerifiedUplink { dev_eui, epoch, f_cnt, digest, region, frequency_hz, .. } =
                    uplink;
                let reuses_f_cnt = uplink.resets && !was_skipped(devices, &uplink);
                let mut body = self.data_body(now, devices, data, rx, uplink);
                body.accept.f_cnt_reset = f_cnt_reset || reuses_f_cnt;
                self.mark_if_late(now, devices, rx, &mut body.accept);
                // If the same frame is already in this node's buffer of uncommitted uplinks, treat
                // this copy as a retransmission.
                let is_buffered = self.buffer.get(&FrameId::of(&body.accept)).is_some();
                body.repeat = body.repeat && !f_cnt_reset || is_buffered;
                let key = FlowKey::Data { dev_eui, epoch, f_cnt, digest };
                (key, region, frequency_hz, Body::Data(Box::new(body)))
            }
            Frame::JoinRequest(signed) => {
                let (region, dr, frequency_hz) = verify_join(devices, signed, rx)
                    .map_err(|error| self.recent.explain_join(now.instant, rx, error))?;
                let is_outside =
                    devices.has_join_server(signed.fields.dev_eui, signed.fields.join_eui);
                let body = JoinBody { dr, is_outside, ..JoinBody::default() };
                (join_key(signed), region, frequency_hz, Body::Join(Box::new(body)))
            }
            Frame::Rejoin(signed) => {
                let (key, (region, dr, frequency_hz)) = verify_rejoin(devices, signed, rx)
                    .map_err(|error| self.recent.explain_join(now.instant, rx, error))?;
                let body = JoinBody { dr, ..JoinBody::default() };
                (key, region, frequency_hz, Body::Join(Box::new(body)))
            }
            Frame::Data(_) | Frame::JoinAccept(_) | Frame::Proprietary(_) => {
                return Err(UplinkError::Unserved { mtype: frame.mtype() });
            }
        };
        if let FlowKey::Join { dev_eui, .. } = key {
            self.refuse_late_join(now, rx, dev_eui)?;
        }
        let known = self.flows.of_frame(&rx.phy_payload).map_or(key, |flow| flow.key);
        // With another MIC, one of two unchecked requests is forged, and must not hide the other.
        let is_same = |flow: &&mut Flow| !flow.is_outside_join() || flow.frame == rx.phy_payload;
        if let Some(flow) = self.flows.of_key(&known).filter(is_same) {
            let owner = flow.add_copy(copy);
            self.forward_copy(owner, rx);
            return Ok(());
        }
        let mut flow = Flow {
            key,
            frame: rx.phy_payload.clone(),
            copies: vec![copy],
            region,
            frequency_hz,
            modulation: rx.modulation,
            received_wall: now.wall,
            opened_at: now.instant,
            body,
            stage: Stage::Collecting,
            deadline: now.instant + self.config.dedup,
            pending: Vec::new(),
            wrapping: Wrapping::default(),
            trace: FlowTrace::default(),
        };
        self.route_frame(now, devices, &mut flow, rx, via);
        self.decode(&mut flow);
        self.flows.open(flow);
        Ok(())
    }

    /// Finds the session of a data frame, and refuses a late copy of an earlier frame.
    pub(super) fn verify_data(
        &mut self,
        now: Now,
        devices: &impl Devices,
        frame: &lorawan::DataFrame<'_>,
        rx: &Uplink,
    ) -> Result<VerifiedUplink, UplinkError> {
        let dev_addr = frame.dev_addr;
        self.mic_budget.check(now.instant, devices, rx.gateway, dev_addr)?;
        let verified = authenticate(devices, self.config.net_id, frame, rx, FCntPolicy::New);
        // A gateway's backlog must not use up its budget.
        let is_awaited = |error: &UplinkError| {
            matches!(*error, UplinkError::FCntTooLow { dev_eui, f_cnt, .. }
                if devices.current_session(dev_eui)
                    .is_some_and(|view| gap_of(view.session.gaps.as_deref(), f_cnt).is_some()))
        };
        if verified.as_ref().is_err_and(|error| !is_awaited(error)) {
            self.mic_budget.spend(devices, rx.gateway, dev_addr);
        }
        // With the time of its reception, the cluster knows better whether it is a copy.
        if verified.as_ref().is_ok_and(|uplink| uplink.may_reset)
            && (self.clocks.proven_live(now.instant, rx) || self.is_dated_back(now, devices, rx))
        {
            return verified;
        }
        self.recent.check_data(now.instant, frame, rx, verified)
    }

    /// Returns whether the device seems to have restarted. If an identical frame arrives too late
    /// to be a retransmission, the device has probably restarted. The result is only a prediction:
    /// the replicated state machine makes the final decision when it applies the uplink.
    fn is_f_cnt_reset(
        &self,
        now: Now,
        devices: &impl Devices,
        verified: &VerifiedUplink,
        confirmed: bool,
    ) -> bool {
        if !verified.repeat || !verified.may_reset {
            return false;
        }
        let Some(view) = devices.session(verified.dev_eui, verified.epoch) else { return false };
        let by_ticks = |ticks| is_past_repeats(view.session, true, confirmed, now.wall, ticks);
        self.log_time.ticks(now.instant).is_some_and(by_ticks)
            || is_past_repeats_at(view.session, confirmed, now.wall)
    }

    pub(crate) fn rx_info(&mut self, now: Now, rx: &Uplink, via: Option<NodeId>) -> RxInfo {
        let reception = Reception {
            gateway: rx.gateway,
            uplink_id: self.rng.next_u32(),
            ns_time: now.wall,
            gw_time: rx.gateway_time,
            gps_micros: rx.gps_time.map(clock::GpsTime::as_micros),
            rssi_dbm: rx.rssi_dbm.unwrap_or(0),
            snr_ddb: rx.snr_ddb.unwrap_or(0),
            channel: rx.channel,
            rf_chain: rx.rf_chain,
            antenna: rx.antenna,
            tmst: rx.tmst.unwrap_or(0),
            crc_ok: rx.crc == CrcStatus::Ok,
            missing: MissingMetadata::of(rx),
            extras: rx.extras.clone(),
        };
        RxInfo {
            reception,
            received_at: rx.received_at,
            context: rx.context.clone(),
            via,
            frequency_hz: rx.frequency_hz,
            modulation: rx.modulation,
            other_channel: false,
            out_of_band: false,
            is_barred: false,
        }
    }

    /// Builds the proposal that asks the cluster to accept the frame. Some fields of the proposal
    /// are filled in later, at the end of the deduplication window.
    pub(crate) fn data_body(
        &mut self,
        now: Now,
        devices: &impl Devices,
        frame: &lorawan::DataFrame<'_>,
        rx: &Uplink,
        verified: VerifiedUplink,
    ) -> DataBody {
        let mut accept = AcceptUplink {
            dev_eui: verified.dev_eui,
            session_epoch: verified.epoch,
            f_cnt: verified.f_cnt,
            digest: verified.digest,
            owner: self.config.owner,
            next_f_cnt: None,
            confirmed: frame.confirmed,
            adr: frame.fctrl.adr,
            adr_ack_req: frame.fctrl.adr_ack_req,
            ack: verified.ack,
            class_b: frame.fctrl.class_b,
            f_port: frame.f_port.filter(|port| *port != 0),
            data: verified.data,
            mac_commands: verified.mac_commands,
            dr: verified.dr,
            frequency_hz: verified.frequency_hz,
            modulation: rx.modulation,
            receptions: Vec::new(),
            received_at: self.arrival_times.next(now.wall, verified.dev_eui),
            received_by: None,
            f_cnt_reset: false,
            late: false,
            repeats: None,
            decoded: None,
            awaits_codec: false,
            acked_item: None,
            dev_addr: Some(frame.dev_addr),
            join_server: verified.join_server,
        };
        await_codec(devices, &mut accept);
        let VerifiedUplink { repeat, resets, .. } = verified;
        let follows_pause = self.follows_pause(now, devices, &accept);
        DataBody {
            accept,
            repeat,
            resets,
            follows_pause,
            may_be_answered: false,
            leaves_rx1: false,
            accepted_at: None,
            is_unanswered: false,
            is_given_up: false,
            range: None,
            withheld: None,
        }
    }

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

/// Returns whether the session has skipped this counter. Such an uplink fills its gap if it is
/// committed late. As a reset, it would make those with lower counters look like duplicates.
pub(super) fn was_skipped(devices: &impl Devices, uplink: &VerifiedUplink) -> bool {
    let view = devices.session(uplink.dev_eui, uplink.epoch);
    view.is_some_and(|view| gap_of(view.session.gaps.as_deref(), uplink.f_cnt).is_some())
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

fn join_key(signed: &Signed<'_, lorawan::JoinRequest>) -> FlowKey {
    let lorawan::JoinRequest { join_eui, dev_eui, dev_nonce } = signed.fields;
    FlowKey::Join { dev_eui, join_eui, dev_nonce, rejoin: None }
}
