//! Buffers uplinks on disk while the cluster cannot commit them. A node can acknowledge an uplink
//! even without a quorum. The ACK takes its downlink frame counter from a range that the cluster
//! reserved for the node in advance.
//!
//! A node does not need to detect whether it is partitioned from the cluster. The cluster normally
//! commits an uplink within a few milliseconds. If an uplink is not committed within
//! [`HOLD_AFTER`], the node writes the uplink to disk and asks another node to store a backup copy.
//! After buffering an uplink, the node can acknowledge it in the device's usual receive windows.
//! MAC requests and queued downlinks must wait for a Raft commit. When the cluster regains a
//! quorum, the node proposes its buffered uplinks to the Raft log, oldest first.

use std::collections::BTreeMap;

use bytes::Bytes;
use clock::{Duration, Instant, Now};
use lorawan::DevEui;
use sabotage::Bug;

use super::Mac;
use super::answer::{bare, expected_plan};
use super::cursors::UsedBefore;
use super::effect::{Effect, HoldWrite, NotSent, What};
use super::error::UplinkError;
use super::flow::{Body, Flow, FlowKey, Stage};
use super::hold::{FrameName, HELD_RETRY, Held, Second};
use super::views::Devices;
use crate::{AcceptUplink, NodeId, RequestId, UplinkReply};

/// How long a node waits for the cluster to commit an uplink before it buffers the uplink on disk.
pub(super) const HOLD_AFTER: Duration = Duration::from_millis(50);
/// Safety margin before a downlink's deadline. When only this much time remains, the node stops
/// waiting for a Raft commit and responds to the device. The deadline is the latest time at which
/// the node can pass the downlink to a gateway. This duration must be long enough to write the
/// downlink's frame counter to disk.
pub(super) const LAST_CALL: Duration = Duration::from_millis(60);
/// A node that holds a backup copy of an uplink waits this long before proposing the uplink to the
/// cluster. The delay gives the original node a chance to propose the uplink first.
const KEEPER_PATIENCE: Duration = Duration::from_secs(5);
/// A buffered uplink is considered overdue after this long. Overdue uplinks are reported as the
/// node's backlog. By then, it is too late to respond to the device.
const BACKLOG_AFTER: Duration = Duration::from_secs(2);
/// After the cluster regains a quorum, the node waits this long before it proposes its buffered
/// uplinks. The delay lets the node catch up on the Raft log entries that the other nodes have
/// committed in the meantime.
const SETTLES_IN: Duration = Duration::from_millis(500);
/// An uplink that has been buffered for longer than this is marked as late, because the device's
/// receive windows have closed.
pub(super) const LATE_AFTER: Duration = Duration::from_secs(2);

impl Mac {
    /// Records whether the cluster currently has a quorum and can commit proposals.
    pub fn handle_quorum(&mut self, now: Now, decides: bool) {
        let hold = &mut self.hold;
        match (decides, hold.deciding_since) {
            (true, None) => {
                hold.deciding_since = Some(now.instant);
                hold.look_at = Some(now.instant + SETTLES_IN);
                self.unread.handle_quorum(Some(now.instant));
            }
            (false, Some(_)) => {
                (hold.deciding_since, hold.look_at) = (None, None);
                self.unread.handle_quorum(None);
            }
            (true, Some(_)) | (false, None) => {}
        }
    }

    /// Buffers an uplink on disk so that it is not lost. Call this when the cluster has not
    /// committed the uplink in time.
    ///
    /// * `request`: the ID of the proposal for this uplink. `is_asked`: whether the proposal is
    ///   still in flight. The value is false if the proposal has failed.
    pub(super) fn keep(
        &mut self,
        now: Now,
        devices: &impl Devices,
        flow: &mut Flow,
        request: RequestId,
        is_asked: bool,
    ) -> bool {
        let Body::Data(body) = &flow.body else { return false };
        let name = FrameName::of(&body.accept);
        if self.hold.get(&name).is_none() {
            let second = devices.second(name.dev_eui).filter(|_| self.config.needs_second);
            let frame = encode(&body.accept);
            let held = Held {
                second: second.map_or(Second::Impossible, |_| Second::Asked),
                request: Some(request),
                is_asked,
                cursor: body.accept.cursor,
                ..Held::new(body.accept.received_at, frame, self.config.home, now.instant)
            };
            if !self.hold_frame(now, name, held, second) {
                return false;
            }
        }
        flow.stage = Stage::Keeping { request, is_last_call: false };
        flow.deadline = self.answer_at(flow).max(now.instant);
        if !is_asked {
            self.look_at(now.instant);
        }
        true
    }

    /// Returns the time at which the node should respond to an uplink. By then the deduplication
    /// window has closed, and applications have had time to queue a downlink.
    pub(super) fn answer_at(&self, flow: &Flow) -> Instant {
        flow.opened_at + self.config.dedup + self.config.downlink_wait
    }

    /// Adds an uplink to the in-memory buffer, and requests that the uplink be written to disk.
    ///
    /// * `second`: another node that must store a backup copy of the uplink.
    /// * Returns false if the buffer has no room for the uplink.
    fn hold_frame(
        &mut self,
        now: Now,
        name: FrameName,
        held: Held,
        second: Option<NodeId>,
    ) -> bool {
        let (frame, keeper) = (held.frame.clone(), held.keeper);
        let Some(dropped) = self.hold.insert(name, held) else { return false };
        for (name, held) in dropped {
            self.effects.push_back(Effect::Forget { name, outcome: held.told.then_some(false) });
            // Do not report an uplink as lost if this node has only evicted a backup copy. If this
            // node drops its backup copy of an uplink, another node still has the original.
            if held.keeper == self.config.home {
                self.verdict(now, name.dev_eui, None, What::Dropped { f_cnt: name.f_cnt });
            }
        }
        if sabotage::planted(Bug::AckBeforeHold)
            && let Some(held) = self.hold.get_mut(&name)
        {
            (held.on_disk, held.second) = (true, Second::Kept);
            return true;
        }
        let token = self.hold.token(name);
        self.effects.push_back(Effect::Hold(HoldWrite { name, frame, keeper, second, token }));
        true
    }

    /// Call this when a buffered uplink has been durably written to disk.
    ///
    /// * Returns the uplink's identifier and the node that must submit the uplink to the Raft log.
    ///   If this node stored the uplink as a backup for a peer, the caller must send that peer a
    ///   confirmation.
    pub fn handle_held(&mut self, now: Now, token: u64) -> Option<(FrameName, NodeId)> {
        let name = self.hold.written(token)?;
        let keeper = self.hold.get(&name)?.keeper;
        self.try_answer_again(now.instant, &name);
        Some((name, keeper))
    }

    /// Call this when another node confirms that it has stored a backup copy of a buffered uplink.
    pub fn handle_held_elsewhere(&mut self, now: Now, name: &FrameName) {
        if let Some(held) = self.hold.get_mut(name) {
            held.second = Second::Kept;
            self.try_answer_again(now.instant, name);
        }
    }

    /// Stores a backup copy of an uplink at the request of another node.
    ///
    /// * `frame`: the encoded [`AcceptUplink`].
    /// * Returns the uplink's identifier if the uplink is already on this node's disk.
    pub fn handle_copy(&mut self, now: Now, from: NodeId, frame: Bytes) -> Option<FrameName> {
        let accept = decode(&frame)?;
        let name = FrameName::of(&accept);
        if let Some(held) = self.hold.get(&name) {
            return held.on_disk.then_some(name);
        }
        let held = Held {
            // If the device has requested an ACK, the peer might send one before the uplink is
            // committed. An acknowledged uplink must not be lost, so never evict such an uplink
            // from the buffer.
            promised: accept.confirmed,
            late: true,
            ..Held::new(accept.received_at, frame, from, now.instant + KEEPER_PATIENCE)
        };
        if self.hold_frame(now, name, held, None) {
            self.look_at(now.instant + KEEPER_PATIENCE);
        }
        None
    }

    /// Allows a restarted node to keep using the downlink frame counters that were reserved for it
    /// before the restart. Call this if the node booted while partitioned from the cluster.
    pub fn recall_used(&mut self, used: BTreeMap<DevEui, UsedBefore>) {
        self.cursors.recall(used);
    }

    /// Each node announces its restart with a Raft log entry. Call this when the cluster has
    /// committed this node's restart announcement. When the cluster records that a node has
    /// restarted, all downlink frame counters previously reserved for that node become invalid.
    pub fn void_numbers(&mut self) {
        self.cursors.void();
    }

    /// Restores a buffered uplink that was found on disk when the node booted.
    pub fn recall(&mut self, now: Instant, keeper: NodeId, frame: Bytes) {
        let Some(accept) = decode(&frame) else { return };
        let name = FrameName::of(&accept);
        let due = if keeper == self.config.home { now } else { now + KEEPER_PATIENCE };
        let held = Held {
            on_disk: true,
            // The node might have acknowledged any confirmed uplink before the restart, and has no
            // record of which ones. To be safe, treat all confirmed uplinks as acknowledged.
            promised: accept.confirmed,
            told: true,
            late: true,
            ..Held::new(accept.received_at, frame, keeper, due)
        };
        if !sabotage::planted(Bug::HoldNotRecalled) {
            self.hold.take_in(name, held);
        }
    }

    /// Call this when the cluster has accepted or rejected an uplink that another node proposed.
    ///
    /// * `accepted`: true if the cluster accepted the uplink, either now or earlier.
    pub fn handle_decided(&mut self, name: &FrameName, accepted: bool) {
        if let Some(held) = self.hold.remove(name) {
            let outcome = held.told.then_some(accepted);
            self.effects.push_back(Effect::Forget { name: *name, outcome });
        }
    }

    /// Schedules another attempt to acknowledge an uplink that is buffered on disk. As with any
    /// response, the node first waits for the deduplication window to close and gives applications
    /// time to queue a downlink.
    fn try_answer_again(&mut self, now: Instant, name: &FrameName) {
        let FrameName { dev_eui, session_epoch: epoch, f_cnt, digest } = *name;
        let key = FlowKey::Data { dev_eui, epoch, f_cnt, digest };
        let Some((id, mut flow)) = self.flows.take_key(&key) else { return };
        if let Stage::Keeping { is_last_call, .. } = &mut flow.stage {
            *is_last_call = false;
            flow.deadline =
                (flow.opened_at + self.config.dedup + self.config.downlink_wait).max(now);
        }
        self.flows.put(id, flow);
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
    pub(super) fn answer_kept(
        &mut self,
        now: Now,
        devices: &impl Devices,
        flow: &mut Flow,
        request: RequestId,
        is_last_call: bool,
    ) {
        let Some(question) = self.question(devices, flow) else { return self.done(now, flow) };
        let Body::Data(body) = &flow.body else { return self.done(now, flow) };
        let name = FrameName::of(&body.accept);
        let Some(held) = self.hold.get(&name) else { return self.done(now, flow) };
        let is_safe = held.on_disk && held.second != Second::Asked;
        // A device repeats certain "sticky" MAC answers in every uplink until it receives a
        // downlink. Any downlink makes the device assume that its sticky answer was delivered. The
        // device then stops repeating the answer, so losing the buffered uplink would lose the
        // answer for good. If an uplink contains a sticky MAC answer, the node therefore sends no
        // downlink until the uplink is committed.
        let can =
            question.due && !question.answers.sticky && !body.resets && self.hold.is_newest(&name);
        self.cursors.go_on(body.accept.dev_eui, question.session(), self.config.home);
        let ask = self.plan_of(&question, body, false);
        let planned = expected_plan(now, devices, &question, &ask);
        let has_number = self.holds_newest(&ask, &question)
            && self.cursors.has_number(name.dev_eui, name.session_epoch);
        let waits = !can || !is_safe || !has_number || !planned.decides_nothing();
        if waits && !is_last_call {
            flow.stage = Stage::Keeping { request, is_last_call: true };
            flow.deadline = question.latest.saturating_sub(LAST_CALL).max(now.instant);
            return;
        }
        let (dev_eui, on_disk) = (name.dev_eui, held.on_disk);
        if !body.repeat {
            let AcceptUplink { f_cnt, f_port, data, .. } = body.accept.clone();
            let best = flow.heard.first().map(|heard| heard.reception.gateway);
            self.verdict(now, dev_eui, best, What::Kept { f_cnt, f_port, data });
            if let Some(held) = self.hold.get_mut(&name) {
                held.told = true;
            }
            self.effects.push_back(Effect::Waits(Box::new(body.accept.clone())));
        }
        if !can || !on_disk {
            return self.done(now, flow);
        }
        if let Some(why) = self.hopeless(now, devices, flow, &question) {
            self.not_sent(now, dev_eui, why);
            return self.done(now, flow);
        }
        let content = bare(devices, &question, body);
        if has_number && self.compose(now, devices, flow, &question, &content) {
            self.hold.promise(&name);
        } else {
            self.not_sent(now, dev_eui, NotSent::NotGranted);
            self.done(now, flow);
        }
    }

    /// Sends the device a plain ACK. This is the fallback when the cluster has accepted the uplink
    /// but does not commit the `PlanDownlink` proposal in time. The node sends the acknowledgement
    /// without any MAC requests or queued application payload.
    pub(super) fn answer_unplanned(&mut self, now: Now, devices: &impl Devices, flow: &mut Flow) {
        let Some(question) = self.question(devices, flow) else { return self.done(now, flow) };
        let Body::Data(body) = &flow.body else { return self.done(now, flow) };
        let dev_eui = body.accept.dev_eui;
        self.cursors.go_on(body.accept.dev_eui, question.session(), self.config.home);
        let ask = self.plan_of(&question, body, false);
        let content = bare(devices, &question, body);
        let can = question.due
            && self.hopeless(now, devices, flow, &question).is_none()
            && self.holds_newest(&ask, &question);
        if !can || !self.compose(now, devices, flow, &question, &content) {
            self.verdict(now, dev_eui, None, What::GivenUp);
            self.done(now, flow);
        }
    }

    /// Handles the reply to a Raft proposal. Ignores the reply unless it concerns an uplink that
    /// this node has buffered.
    ///
    /// * `is_open`: true if the node is still waiting for this reply in order to respond to the
    ///   device.
    pub(super) fn kept_answered(
        &mut self,
        now: Now,
        request: RequestId,
        is_open: bool,
        reply: &UplinkReply,
    ) {
        let Some(name) = self.hold.answered(request) else { return };
        if is_open && !matches!(reply, UplinkReply::FCntTooLow { .. }) {
            let accepted = !matches!(reply, UplinkReply::Gone | UplinkReply::Conflict);
            self.handle_decided(&name, accepted);
        } else {
            self.decided_late(now, name, reply);
        }
    }

    /// Handles a late reply in which the cluster accepts or rejects a buffered uplink. The
    /// cluster's decision comes too late to affect the downlink: the node has already answered the
    /// device or missed the receive windows.
    pub(super) fn decided_late(&mut self, now: Now, name: FrameName, reply: &UplinkReply) {
        let Some(held) = self.hold.get_mut(&name) else { return };
        let (is_late, cursor) = (core::mem::replace(&mut held.late, true), held.cursor);
        let Some(accept) = decode(&held.frame) else { return self.handle_decided(&name, false) };
        let (dev_eui, f_cnt) = (name.dev_eui, name.f_cnt);
        let refused = match *reply {
            // The cluster rejected this uplink because it had already accepted newer uplinks from
            // the device. Propose the uplink again with the `late` flag, which allows it to be
            // accepted out of order.
            UplinkReply::FCntTooLow { .. } if !is_late => return self.look_at(now.instant),
            UplinkReply::Accepted { session_epoch, grant } => {
                if let Some(grant) = grant {
                    let asked = name.session_epoch;
                    self.cursors.adopt(dev_eui, asked, cursor, session_epoch, grant);
                }
                let (epoch, digest) = (session_epoch, name.digest);
                let key = FlowKey::Data { dev_eui, epoch, f_cnt, digest };
                self.recent.note_logged(now, &key, accept.received_at, &accept.receptions);
                let what = What::Late { f_cnt, f_port: accept.f_port, data: accept.data };
                let best = accept.receptions.first().map(|heard| heard.gateway);
                self.verdict(now, dev_eui, best, what);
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
            self.verdict(now, dev_eui, None, What::Refused(error));
        }
        self.handle_decided(&name, accepted);
        self.look_at(now.instant);
    }

    /// Buffers an uplink and schedules a retry with the `late` flag, which lets the cluster accept
    /// the uplink out of order. Call this function if the cluster has already accepted a newer
    /// uplink from the same device.
    ///
    /// * Returns false if the buffer has no room for the uplink.
    pub(super) fn propose_late(&mut self, now: Now, accept: &AcceptUplink) -> bool {
        let name = FrameName::of(accept);
        if let Some(held) = self.hold.get_mut(&name) {
            held.late = true;
            self.look_at(now.instant);
            return true;
        }
        let new = Held::new(accept.received_at, encode(accept), self.config.home, now.instant);
        let held = Held { late: true, ..new };
        self.look_at(now.instant);
        self.hold_frame(now, name, held, None)
    }

    /// If the cluster has a quorum, proposes the buffered uplinks that are ready for another
    /// attempt.
    pub(super) fn propose_kept(&mut self, now: Now) {
        if self.hold.look_at.is_none_or(|at| at > now.instant) {
            return;
        }
        self.hold.look_at = None;
        let Some(since) = self.hold.deciding_since else { return };
        let own = self.config.home;
        let decides_for = now.instant.since(since);
        let is_due = |held: &Held| {
            let patience = if held.keeper == own { SETTLES_IN } else { KEEPER_PATIENCE };
            held.due <= now.instant && decides_for >= patience
        };
        while let Some(name) = self.hold.next(is_due) {
            let Some(held) = self.hold.get_mut(&name) else { break };
            held.late |= now.instant.since(held.due) > LATE_AFTER;
            let (is_late, frame, request) = (held.late, held.frame.clone(), held.request);
            let Some(mut accept) = decode(&frame) else {
                self.handle_decided(&name, false);
                continue;
            };
            let request = request.unwrap_or_else(|| self.draw_request());
            accept.late = is_late;
            accept.home = own;
            accept.heard_by = None;
            accept.cursor = self.cursors.next(name.dev_eui, name.session_epoch);
            self.hold.proposed(&name, request, accept.cursor);
            self.effects.push_back(Effect::Accept { request, accept: Box::new(accept) });
        }
        if self.hold.has_waiting() {
            self.look_at(now.instant + SETTLES_IN);
        }
    }

    /// Handles a failed Raft proposal for a buffered uplink.
    ///
    /// * `is_late`: whether it is now too late to respond to the device.
    pub(super) fn kept_failed(&mut self, now: Instant, request: RequestId, is_late: bool) {
        if let Some(name) = self.hold.answered(request) {
            if let Some(held) = self.hold.get_mut(&name) {
                held.late |= is_late;
            }
            self.look_at(now + HELD_RETRY);
        }
    }

    fn look_at(&mut self, at: Instant) {
        if self.hold.deciding_since.is_some() {
            self.hold.look_at = Some(self.hold.look_at.map_or(at, |known| known.min(at)));
        }
    }

    /// Returns true if the cluster has accepted or rejected all of this node's uplinks.
    #[must_use]
    pub fn is_settled(&self) -> bool {
        let is_open = |flow: &Flow| match flow.stage {
            Stage::Away { .. }
            | Stage::Collecting
            | Stage::Deciding { .. }
            | Stage::Keeping { .. } => matches!(flow.body, Body::Data(_)),
            Stage::Watching { .. }
            | Stage::Waiting
            | Stage::Planning { .. }
            | Stage::Sending
            | Stage::Done => false,
        };
        let is_empty = self.hold.is_empty() && self.unread.is_empty();
        sabotage::planted(Bug::SettledTooEarly) || is_empty && !self.flows.iter().any(is_open)
    }

    /// Returns how many of this node's own uplinks have been waiting for a Raft commit for more
    /// than 2 s. The count is capped at 1,000. Uplinks less than 2 s old are not counted, because a
    /// busy node always has a few that are about to be committed.
    #[must_use]
    pub fn backlog(&self, now: Instant) -> usize {
        self.hold.backlog(self.config.home, now.saturating_sub(BACKLOG_AFTER))
    }

    /// Returns statistics about the uplinks that are buffered until the cluster can commit them.
    #[must_use]
    pub fn kept_frames(&self) -> super::HoldFigures {
        self.hold.figures()
    }
}

fn encode(accept: &AcceptUplink) -> Bytes {
    minicbor::to_vec(accept).expect("writing to a vector cannot fail").into()
}

fn decode(frame: &[u8]) -> Option<AcceptUplink> {
    minicbor::decode(frame).ok()
}
