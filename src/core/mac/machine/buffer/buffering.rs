//! Buffers uplinks on disk while the cluster cannot commit them. A node can acknowledge an uplink
//! even without a quorum. The ACK takes its downlink frame counter from a range that the cluster
//! reserved for the node in advance.
//!
//! A node does not need to detect whether it is partitioned from the cluster. The cluster normally
//! commits an uplink within a few milliseconds. If an uplink is not committed within
//! [`BUFFER_AFTER`], the node writes the uplink to disk and asks another node to store a backup
//! copy. After buffering an uplink, the node can acknowledge it in the device's usual receive
//! windows. MAC requests and queued downlinks must wait for a Raft commit. When the cluster regains
//! a quorum, the node proposes its buffered uplinks to the Raft log, oldest first.

use bytes::Bytes;
use clock::{Duration, Instant, Now};
use lorawan::DevEui;
use planted_bugs::Bug;

use super::uplink_buffer::{
    BUFFER_RETRY, BufferPosition, BufferedUplink, FrameId, Overflow, ReplicaState,
};
use crate::machine::Mac;
use crate::machine::answer::f_cnt_allocator::PersistedFCnt;
use crate::machine::answer::respond::{bare, expected_plan};
use crate::machine::effect::{BufferWrite, Effect, FrameOutcome, NotSent};
use crate::machine::error::UplinkError;
use crate::machine::flow::{AnyFlow, DataFlow, Flow, FlowKey, Stage};
use crate::machine::trace::AnswerTrace;
use crate::machine::views::Devices;
use crate::{AcceptUplink, NodeId, ProposalWindow, RequestId, UplinkReply};

/// How long a node waits for the cluster to commit an uplink before it buffers the uplink on disk.
pub(crate) const BUFFER_AFTER: Duration = Duration::from_millis(50);
/// Safety margin before a downlink's deadline. When only this much time remains, the node stops
/// waiting for a Raft commit and responds to the device. The deadline is the latest time at which
/// the node can pass the downlink to a gateway. This duration must be long enough to write the
/// downlink's frame counter to a disk that is busy.
pub(crate) const RESPONSE_MARGIN: Duration = Duration::from_millis(200);
/// A node that holds a backup copy of an uplink waits this long before proposing the uplink to the
/// cluster. The delay gives the original node a chance to propose the uplink first.
const PRIMARY_TIMEOUT: Duration = Duration::from_secs(5);
/// A buffered uplink is considered overdue after this long. Overdue uplinks are reported as the
/// node's backlog. By then, it is too late to respond to the device.
const BACKLOG_AFTER: Duration = Duration::from_secs(2);
/// After the cluster regains a quorum, the node waits this long before it proposes its buffered
/// uplinks. The delay lets the node catch up on the Raft log entries that the other nodes have
/// committed in the meantime.
const CATCH_UP_DELAY: Duration = Duration::from_millis(500);
/// An uplink that has been buffered for longer than this is marked as late, because the device's
/// receive windows have closed.
const LATE_AFTER: Duration = Duration::from_secs(2);

impl Mac {
    /// Records whether the cluster currently has a quorum and can commit proposals.
    pub fn handle_quorum(&mut self, now: Now, has_quorum: bool) {
        let buffer = &mut self.buffer;
        match (has_quorum, buffer.quorum_since) {
            (true, None) => {
                buffer.quorum_since = Some(now.instant);
                buffer.next_scan = Some(now.instant + CATCH_UP_DELAY);
                buffer.window = ProposalWindow::default();
            }
            (false, Some(_)) => (buffer.quorum_since, buffer.next_scan) = (None, None),
            (true, Some(_)) | (false, None) => {}
        }
    }

    /// Buffers an uplink on disk so that it is not lost. Call this when the cluster has not
    /// committed the uplink in time.
    ///
    /// * `request`: the ID of the proposal for this uplink. `in_flight`: whether the proposal is
    ///   still in flight. The value is false if the proposal has failed.
    pub(crate) fn buffer_uplink(
        &mut self,
        now: Now,
        devices: &impl Devices,
        flow: &mut DataFlow,
        request: RequestId,
        in_flight: bool,
    ) {
        let body = &flow.body;
        let id = FrameId::of(&body.accept);
        self.last_uplinks.note(&body.accept);
        if self.buffer.get(&id).is_none() {
            let replica = devices.replica(id.dev_eui).filter(|_| self.config.needs_replica);
            let frame = encode(&body.accept);
            let entry = BufferedUplink {
                replica: replica.map_or(ReplicaState::Unavailable, |_| ReplicaState::Requested),
                request: Some(request),
                in_flight,
                late: body.accept.late,
                next_f_cnt: body.accept.next_f_cnt,
                ..BufferedUplink::new(
                    body.accept.received_at,
                    frame,
                    self.config.owner,
                    now.instant,
                )
            };
            self.write_buffered(id, entry, replica);
        }
        flow.stage = Stage::Buffered { request, is_last_call: false };
        flow.deadline = self.respond_at(flow).max(now.instant);
        if !in_flight {
            self.schedule_scan(now.instant);
        }
    }

    /// Returns the time at which the node should respond to an uplink. By then the deduplication
    /// window has closed, and applications have had time to queue a downlink.
    pub(crate) fn respond_at(&self, flow: &Flow) -> Instant {
        flow.opened_at + self.config.dedup + self.config.downlink_wait
    }

    /// Adds an uplink to the buffer, and has it written to disk.
    ///
    /// * `replica`: another node that must store a backup copy of the uplink.
    fn write_buffered(&mut self, id: FrameId, mut entry: BufferedUplink, replica: Option<NodeId>) {
        if planted_bugs::planted(Bug::AckBeforeBuffer) {
            (entry.on_disk, entry.replica) = (true, ReplicaState::Stored);
            return self.buffer.insert(id, entry);
        }
        let (frame, primary) = (entry.frame.clone(), entry.primary);
        self.buffer.insert(id, entry);
        let token = self.buffer.token(id);
        self.effects.push_back(Effect::Buffer(BufferWrite { id, frame, primary, replica, token }));
    }

    /// Takes the oldest uplinks out of a buffer that is full. None of them is acknowledged. The
    /// caller keeps them on disk, and gives them to [`Self::return_overflow`] when the node
    /// [has room](Self::has_room). While the buffer is full, further uplinks must wait.
    pub fn take_overflow(&mut self) -> Vec<Overflow> {
        self.buffer.take_overflow()
    }

    /// Buffers the frame of an [`Overflow`] again.
    pub fn return_overflow(&mut self, now: Now, frame: &[u8]) {
        let Some(accept) = decode(frame) else { return };
        self.keep_late(now, &accept);
        if let Some(entry) = self.buffer.get_mut(&FrameId::of(&accept)) {
            entry.announced = true;
        }
    }

    /// Call this when a buffered uplink has been durably written to disk.
    ///
    /// * Returns the uplink's identifier and the node that must submit the uplink to the Raft log.
    ///   If this node stored the uplink as a backup for a peer, the caller must send that peer a
    ///   confirmation.
    pub fn handle_buffered(&mut self, now: Now, token: u64) -> Option<(FrameId, NodeId)> {
        let id = self.buffer.written(token)?;
        let primary = self.buffer.get(&id)?.primary;
        self.retry_response(now.instant, &id);
        Some((id, primary))
    }

    /// Call this when another node confirms that it has stored a backup copy of a buffered uplink.
    pub fn handle_replica_stored(&mut self, now: Now, id: &FrameId) {
        if let Some(entry) = self.buffer.get_mut(id) {
            entry.replica = ReplicaState::Stored;
            self.retry_response(now.instant, id);
        }
    }

    /// Stores a backup copy of an uplink at the request of another node.
    ///
    /// * `frame`: the encoded [`AcceptUplink`].
    /// * Returns the uplink's identifier if the uplink is already on this node's disk.
    pub fn handle_replica(&mut self, now: Now, from: NodeId, frame: Bytes) -> Option<FrameId> {
        let accept = decode(&frame)?;
        self.last_uplinks.note(&accept);
        let id = FrameId::of(&accept);
        if let Some(entry) = self.buffer.get(&id) {
            return entry.on_disk.then_some(id);
        }
        let entry = BufferedUplink {
            // If the device has requested an ACK, the peer might send one before the uplink is
            // committed. An acknowledged uplink must not be lost, so never evict such an uplink
            // from the buffer.
            acked: accept.confirmed,
            late: true,
            ..BufferedUplink::new(accept.received_at, frame, from, now.instant + PRIMARY_TIMEOUT)
        };
        if !self.buffer.is_full() {
            self.write_buffered(id, entry, None);
            self.schedule_scan(now.instant + PRIMARY_TIMEOUT);
        }
        None
    }

    /// Allows a restarted node to keep using the downlink frame counters that were reserved for it
    /// before the restart. Call this if the node booted while partitioned from the cluster.
    pub fn restore_f_cnt(&mut self, used: impl IntoIterator<Item = (DevEui, PersistedFCnt)>) {
        self.f_cnts.restore(used);
    }

    /// Like [`Self::restore_f_cnt`], for AFCntDown.
    pub fn restore_a_f_cnt(&mut self, used: impl IntoIterator<Item = (DevEui, PersistedFCnt)>) {
        self.a_f_cnts.restore(used);
    }

    /// Each node announces its restart with a Raft log entry. Call this when the cluster has
    /// committed this node's restart announcement. When the cluster records that a node has
    /// restarted, all downlink frame counters previously reserved for that node become invalid.
    pub fn void_ranges(&mut self) {
        self.f_cnts.void();
        self.a_f_cnts.void();
    }

    /// Restores a buffered uplink that was found on disk when the node booted.
    pub fn restore_buffered(&mut self, now: Instant, primary: NodeId, frame: Bytes) {
        let Some(accept) = decode(&frame) else { return };
        self.last_uplinks.note(&accept);
        let id = FrameId::of(&accept);
        let due = if primary == self.config.owner { now } else { now + PRIMARY_TIMEOUT };
        let entry = BufferedUplink {
            on_disk: true,
            // The node might have acknowledged any confirmed uplink before the restart, and has no
            // record of which ones. To be safe, treat all confirmed uplinks as acknowledged.
            acked: accept.confirmed,
            announced: true,
            late: true,
            ..BufferedUplink::new(accept.received_at, frame, primary, due)
        };
        if !planted_bugs::planted(Bug::BufferNotRestored) {
            self.buffer.restore(id, entry);
        }
    }

    /// Removes an uplink from the buffer, after the cluster has accepted or rejected it.
    ///
    /// * `accepted`: true if the cluster accepted the uplink, either now or earlier.
    pub fn handle_committed(&mut self, id: &FrameId, accepted: bool) {
        if let Some(entry) = self.buffer.remove(id) {
            let outcome = entry.announced.then_some(accepted);
            self.effects.push_back(Effect::Unbuffer { id: *id, outcome });
        }
    }

    /// Schedules another attempt to acknowledge an uplink that is buffered on disk. As with any
    /// response, the node first waits for the deduplication window to close and gives applications
    /// time to queue a downlink.
    fn retry_response(&mut self, now: Instant, id: &FrameId) {
        self.change_flow(self.flows.of_key(FlowKey::Data(*id)), |mac, flow| {
            if let Stage::Buffered { is_last_call, .. } = &mut flow.stage {
                *is_last_call = false;
                flow.deadline = mac.respond_at(flow).max(now);
            }
        });
    }

    /// Tries to respond to a buffered uplink that the cluster has not committed yet. The response
    /// has no payload, but it can carry a LinkCheckAns or a DeviceTimeAns.
    ///
    /// Sending a MAC request or a queued downlink requires a Raft commit. If a MAC request or a
    /// queued downlink is pending, the node delays its response in the hope that the uplink is
    /// committed in time. The wait ends just before the last receive window. The node also
    /// postpones the response while a disk write of the uplink is pending. If the cluster has not
    /// replied by the device's last receive window, the node sends just an ACK to stop the device
    /// from retransmitting. Any MAC requests and queued downlinks stay pending until the device's
    /// next uplink.
    pub(crate) fn respond_to_buffered(
        &mut self,
        now: Now,
        devices: &impl Devices,
        flow: &mut DataFlow,
        request: RequestId,
        is_last_call: bool,
    ) {
        let Some(mut context) = self.downlink_context(devices, flow) else {
            return self.done(now, flow);
        };
        let body = &flow.body;
        context.due &= !self.carries_confirmed_frame(flow);
        let id = FrameId::of(&body.accept);
        let Some(entry) = self.buffer.get(&id) else { return self.done(now, flow) };
        let (dev_eui, on_disk) = (id.dev_eui, entry.on_disk);
        let is_safe = entry.on_disk && entry.replica != ReplicaState::Requested;
        let awaits_join = devices.is_uncommitted(id.dev_eui, id.session_epoch);
        if self.buffer.quorum_since.is_none() {
            context.postpone_requests(devices, &body.accept);
        }
        let mask = match awaits_join {
            true => self.masks.request(now.wall, &context, &body.accept),
            false => Vec::new(),
        };
        let item = self.local_answer(now, devices, flow, &context, mask.len());
        let is_due = context.due || !mask.is_empty() || item.is_some();
        let can = is_due && !context.answers.sticky && !body.resets && self.buffer.is_newest(&id);
        self.f_cnts.track(body.accept.dev_eui, context.session(), self.config.owner);
        let proposal = self.plan_of(&context, body, false);
        let planned = expected_plan(now, devices, &context, &proposal);
        // An acknowledgement says that the frame is kept, which memory alone cannot promise.
        let has_f_cnt = devices.has_disk()
            && self.owns_newest_range(&proposal, &context)
            && (item.is_some() || self.f_cnts.has_f_cnt(id.dev_eui, id.session_epoch));
        let is_proposed = !awaits_join && !self.awaits_sticky_answer(devices, &body.accept);
        let waits = !can || !is_safe || !has_f_cnt || !planned.is_empty() && is_proposed;
        if waits && !is_last_call {
            flow.stage = Stage::Buffered { request, is_last_call: true };
            flow.deadline = context.latest.saturating_sub(RESPONSE_MARGIN).max(now.instant);
            return;
        }
        if !body.repeat {
            let accept = Box::new(body.accept.clone());
            let (f_cnt, f_port, data) = (accept.f_cnt, accept.f_port, accept.data.clone());
            self.decide(now, flow, FrameOutcome::Buffered { f_cnt, f_port, data });
            if let Some(entry) = self.buffer.get_mut(&id) {
                entry.announced = true;
            }
            self.effects.push_back(Effect::AnnounceBuffered(accept));
        }
        if !can || !on_disk {
            return self.done(now, flow);
        }
        if let Some(why) = self.cannot_send(now, devices, flow, &context) {
            return self.leave_unanswered(now, flow, why);
        }
        let mut content = bare(devices, &context, &flow.body);
        content.f_pending |= item.is_some() && self.local.queued(dev_eui) > 1;
        content.item = item;
        if !mask.is_empty() {
            self.masks.note_sent(&flow.body.accept);
            content.mac_commands.extend(mask);
        }
        if has_f_cnt && self.compose(now, devices, flow, &context, &content) {
            self.buffer.mark_acked(&id);
        } else {
            self.leave_unanswered(now, flow, NotSent::NoFCntRange);
        }
    }

    /// Sends the device a plain ACK. This is the fallback when the cluster has accepted the uplink
    /// but does not commit the `PlanDownlink` proposal in time. The node sends the acknowledgement
    /// without any MAC requests or queued application payload.
    pub(crate) fn send_bare_ack(&mut self, now: Now, devices: &impl Devices, flow: &mut DataFlow) {
        let Some(context) = self.downlink_context(devices, flow) else {
            return self.done(now, flow);
        };
        let body = &flow.body;
        let dev_eui = body.accept.dev_eui;
        self.f_cnts.track(body.accept.dev_eui, context.session(), self.config.owner);
        let proposal = self.plan_of(&context, body, false);
        let content = bare(devices, &context, body);
        let can = context.due
            && self.cannot_send(now, devices, flow, &context).is_none()
            && self.owns_newest_range(&proposal, &context);
        if !can || !self.compose(now, devices, flow, &context, &content) {
            self.report_frame(now, dev_eui, None, FrameOutcome::GivenUp);
            flow.trace.answer = Some(AnswerTrace::failed(FrameOutcome::GivenUp));
            self.done(now, flow);
        }
    }

    /// Handles the reply to a Raft proposal. Ignores the reply unless it concerns an uplink that
    /// this node has buffered.
    ///
    /// * `is_open`: true if the node is still waiting for this reply in order to respond to the
    ///   device.
    pub(crate) fn handle_buffered_reply(
        &mut self,
        now: Now,
        devices: &impl Devices,
        request: RequestId,
        is_open: bool,
        reply: &UplinkReply,
    ) {
        let Some((id, proposed_at)) = self.buffer.proposal_ended(request) else { return };
        if let Some(at) = proposed_at {
            self.buffer.window.handle_commit(now.instant, at);
        }
        if is_open && !matches!(reply, UplinkReply::FCntTooLow { .. }) {
            let accepted = !matches!(reply, UplinkReply::Gone | UplinkReply::Conflict);
            self.handle_committed(&id, accepted);
        } else {
            self.committed_late(now, devices, id, reply);
        }
    }

    /// Call this before the reply, if the log refuses a proposal that was not marked late. That can
    /// be an old attempt for a buffered uplink, whose refusal is not the last word.
    pub fn handle_unmarked_refusal(&mut self, accept: &AcceptUplink, request: RequestId) {
        if let Some(entry) = self.buffer.get_mut(&FrameId::of(accept))
            && entry.in_flight
            && entry.request == Some(request)
        {
            entry.late = false;
        }
    }

    /// Handles a late reply in which the cluster accepts or rejects a buffered uplink. The
    /// cluster's decision comes too late to affect the downlink: the node has already answered the
    /// device or missed the receive windows.
    fn committed_late(
        &mut self,
        now: Now,
        devices: &impl Devices,
        id: FrameId,
        reply: &UplinkReply,
    ) {
        let Some(entry) = self.buffer.get_mut(&id) else { return };
        let (is_late, next_f_cnt) = (core::mem::replace(&mut entry.late, true), entry.next_f_cnt);
        let Some(accept) = decode(&entry.frame) else { return self.handle_committed(&id, false) };
        let (dev_eui, f_cnt) = (id.dev_eui, id.f_cnt);
        let refused = match *reply {
            // The cluster rejected this uplink because it had already accepted newer uplinks from
            // the device, which may have ended its session. Propose the uplink again with the
            // `late` flag, which allows it to be accepted out of order.
            UplinkReply::FCntTooLow { .. } | UplinkReply::Gone if !is_late => {
                if let Some(late) = self.late_proposal(now, devices, &accept, reply) {
                    self.buffer.replace_frame(&id, encode(&late));
                    return self.schedule_scan(now.instant);
                }
                Some(UplinkError::Gone { dev_eui })
            }
            UplinkReply::Accepted { session_epoch, range } => {
                if let Some(range) = range {
                    let epoch = id.session_epoch;
                    self.f_cnts.adopt(dev_eui, epoch, next_f_cnt, session_epoch, range);
                }
                let key = FlowKey::Data(FrameId { session_epoch, ..id });
                self.recent.note_logged(now, &key, accept.received_at, &accept.receptions);
                // A live copy that is still in progress must not be recorded as accepted, too.
                self.change_data_flow(self.flows.of_key(key), |_, flow| {
                    flow.body.repeat |=
                        matches!(flow.stage, Stage::Collecting | Stage::Committing { .. });
                });
                let (f_port, data) = (accept.f_port, accept.data.clone());
                self.report_buffered(now, &accept, FrameOutcome::Late { f_cnt, f_port, data });
                None
            }
            // The cluster already has this uplink. Either another node proposed the same uplink, or
            // this node's earlier proposal succeeded and the reply was lost.
            UplinkReply::Duplicate { .. } | UplinkReply::FCntTooLow { .. } => None,
            UplinkReply::Gone => Some(UplinkError::Gone { dev_eui }),
            UplinkReply::Conflict => Some(UplinkError::FCntConflict { dev_eui, f_cnt }),
            UplinkReply::FCntGapTooLarge { last } => {
                Some(UplinkError::FCntGap { dev_eui, f_cnt, last })
            }
        };
        let accepted = refused.is_none();
        if let Some(error) = refused {
            self.log_refusal(now, &error);
            self.report_buffered(now, &accept, FrameOutcome::Refused(error));
        }
        self.handle_committed(&id, accepted);
        self.schedule_scan(now.instant);
    }

    /// Buffers an uplink, and has it proposed with the `late` flag, which lets the cluster accept
    /// it out of order.
    pub(crate) fn keep_late(&mut self, now: Now, accept: &AcceptUplink) {
        let id = FrameId::of(accept);
        if let Some(entry) = self.buffer.get_mut(&id) {
            entry.late = true;
            return self.schedule_scan(now.instant);
        }
        let new =
            BufferedUplink::new(accept.received_at, encode(accept), self.config.owner, now.instant);
        let entry = BufferedUplink { late: true, ..new };
        self.schedule_scan(now.instant);
        self.write_buffered(id, entry, None);
    }

    /// If the cluster has a quorum, proposes the buffered uplinks that are ready for another
    /// attempt.
    pub(crate) fn propose_buffered(&mut self, now: Now, devices: &impl Devices) {
        if self.buffer.next_scan.is_none_or(|at| at > now.instant) {
            return;
        }
        self.buffer.next_scan = None;
        let Some(since) = self.buffer.quorum_since else { return };
        let own = self.config.owner;
        let quorum_for = now.instant.since(since);
        let is_due = |id: &FrameId, entry: &BufferedUplink| {
            let patience = if entry.primary == own { CATCH_UP_DELAY } else { PRIMARY_TIMEOUT };
            // The log would refuse an uplink that comes before the join of its session.
            let awaits_join = devices.is_uncommitted(id.dev_eui, id.session_epoch);
            entry.due <= now.instant && quorum_for >= patience && !awaits_join
        };
        while let Some(id) = self.buffer.next(is_due) {
            let Some(entry) = self.buffer.get_mut(&id) else { break };
            entry.late |= now.instant.since(entry.due) > LATE_AFTER;
            let (is_late, frame, request) = (entry.late, entry.frame.clone(), entry.request);
            let Some(mut accept) = decode(&frame) else {
                self.handle_committed(&id, false);
                continue;
            };
            let request = request.unwrap_or_else(|| self.draw_request());
            accept.late = is_late && !planted_bugs::planted(Bug::LateUnmarked);
            accept.owner = own;
            accept.received_by = None;
            accept.next_f_cnt = self.f_cnts.next(id.dev_eui, id.session_epoch);
            self.buffer.proposed(now.instant, &id, request, accept.next_f_cnt);
            self.effects.push_back(Effect::Accept { request, accept: Box::new(accept) });
        }
        if self.buffer.has_waiting() {
            self.schedule_scan(now.instant + CATCH_UP_DELAY);
        }
    }

    /// Handles a failed Raft proposal for a buffered uplink.
    ///
    /// * `is_late`: whether it is now too late to respond to the device.
    pub(crate) fn buffered_failed(&mut self, now: Instant, request: RequestId, is_late: bool) {
        if let Some((id, proposed_at)) = self.buffer.proposal_ended(request) {
            if let Some(at) = proposed_at {
                self.buffer.window.handle_delay(now, at);
            }
            if let Some(entry) = self.buffer.get_mut(&id) {
                entry.late |= is_late;
            }
            self.schedule_scan(now + BUFFER_RETRY);
        }
    }

    fn schedule_scan(&mut self, at: Instant) {
        if self.buffer.quorum_since.is_some() {
            self.buffer.next_scan = Some(self.buffer.next_scan.map_or(at, |known| known.min(at)));
        }
    }

    /// Returns true if the cluster has accepted or rejected all of this node's uplinks.
    #[must_use]
    pub fn is_settled(&self) -> bool {
        let is_open = |flow: &AnyFlow| {
            flow.body.data().is_some()
                && (flow.stage.is_undecided() || matches!(flow.stage, Stage::Buffered { .. }))
        };
        let is_empty = self.buffer.is_empty();
        planted_bugs::planted(Bug::SettledTooEarly) || is_empty && !self.flows.iter().any(is_open)
    }

    /// Returns how many of this node's own uplinks have been waiting for a Raft commit for more
    /// than 2 s. The count is capped at 1,000. Uplinks less than 2 s old are not counted, because a
    /// busy node always has a few that are about to be committed.
    #[must_use]
    pub fn backlog(&self, now: Instant) -> usize {
        self.buffer.backlog(self.config.owner, now.saturating_sub(BACKLOG_AFTER))
    }

    /// Returns the buffered uplinks behind a position, each with the node that has handled it.
    pub fn buffered_after(
        &self,
        position: Option<BufferPosition>,
    ) -> impl Iterator<Item = (BufferPosition, NodeId, AcceptUplink)> {
        let later = self.buffer.after(position);
        later.filter_map(|(at, uplink)| Some((at, uplink.primary, decode(&uplink.frame)?)))
    }

    /// Returns statistics about the uplinks that are buffered until the cluster can commit them.
    #[must_use]
    pub fn buffer_stats(&self) -> crate::machine::BufferStats {
        self.buffer.stats()
    }
}

fn encode(accept: &AcceptUplink) -> Bytes {
    minicbor::to_vec(accept).expect("writing to a vector cannot fail").into()
}

fn decode(frame: &[u8]) -> Option<AcceptUplink> {
    minicbor::decode(frame).ok()
}
