//! Forwards frames to the device's owner. A node that forwards a frame keeps a copy, in case the
//! node responsible for the device fails.
//!
//! A device's owner is the node that owns the device's reserved downlink frame counters. The node
//! that receives a frame from a gateway verifies the frame first. Each time a gateway reports the
//! frame, the receiving node immediately forwards the report to the owner. If the responsible node
//! fails before the frame is committed, the receiving node proposes the frame itself. If the owner
//! fails before responding to the device, the receiving node sends the downlink instead. Two nodes
//! can both believe that they are responsible for the same device. If two nodes propose the same
//! frame, the cluster accepts only one of the proposals. The reply to the rejected proposal names
//! the node whose proposal was accepted.

use bytes::Bytes;
use clock::{Duration, Now};
use lorawan::{CrcStatus, Uplink};

use crate::machine::Mac;
use crate::machine::effect::Effect;
use crate::machine::flow::{Body, Flow, FlowKey, RxInfo, Stage};
use crate::machine::views::Devices;
use crate::{AcceptJoin, AcceptUplink, NodeId, SessionEpoch};

/// How long this node waits for a forwarded frame to be committed. The timeout starts when the
/// deduplication window closes.
const OWNER_TIMEOUT: Duration = Duration::from_secs(1);
/// How long this node stays ready to answer a frame that it has forwarded to the device's owner.
/// The time is measured from the frame's arrival. This node answers the frame only if the device's
/// owner becomes unreachable. RX2 opens no earlier than 2 s after the uplink.
const STANDBY_TIME: Duration = Duration::from_millis(1_700);

/// Identifies the node responsible for processing a device's frames.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Owner {
    /// This node is responsible for the device.
    Local,
    /// Another node is responsible for the device, and that node is reachable.
    Remote(NodeId),
}

impl Mac {
    /// Decides which node should process a newly received frame, and sets the frame's initial
    /// `Stage` accordingly. If another node is responsible for the device, this function forwards
    /// the reception to that node.
    pub(super) fn route_frame(
        &mut self,
        now: Now,
        devices: &impl Devices,
        flow: &mut Flow,
        rx: &Uplink,
        via: Option<NodeId>,
    ) {
        let owner = match (via, flow.key) {
            // The node that forwarded the frame considers this node responsible for the device.
            (Some(_), _) => Owner::Local,
            (None, _) if let Some(relay) = flow.relay() => {
                devices.session_owner(relay.dev_eui, SessionEpoch(relay.session_epoch))
            }
            (None, FlowKey::Data { dev_eui, epoch, .. }) => devices.session_owner(dev_eui, epoch),
            (None, FlowKey::Join { dev_eui, .. }) => devices.owner(dev_eui),
        };
        let Owner::Remote(owner) = owner else { return };
        if matches!(&flow.body, Body::Data(body) if body.repeat) {
            flow.stage = Stage::Standby { owner };
            flow.deadline = now.instant + STANDBY_TIME;
        } else {
            flow.stage = Stage::Forwarded { owner };
            let usual = now.instant + self.config.dedup + OWNER_TIMEOUT;
            flow.deadline = flow.left_to_owner_until().unwrap_or(usual);
        }
        self.forward(owner, rx);
    }

    /// Called when one more gateway reports a frame. Forwards that report to the node responsible
    /// for the device. Does nothing if `owner` is `None`.
    pub(super) fn forward_copy(&mut self, owner: Option<NodeId>, rx: &Uplink) {
        if let Some(owner) = owner {
            self.forward(owner, rx);
        }
    }

    fn forward(&mut self, to: NodeId, rx: &Uplink) {
        self.effects.push_back(Effect::ForwardUplink { to, uplink: Box::new(rx.clone()) });
    }

    fn forward_own_copies(&mut self, flow: &Flow, to: NodeId) {
        for copy in flow.copies.iter().filter(|copy| copy.via.is_none()) {
            self.forward(to, &flow.uplink_of(copy));
        }
    }

    /// Makes this node process a frame itself, even though it has already forwarded the frame to
    /// another node. Call this when a peer forwards the same frame to this node. A peer forwards a
    /// frame to this node only if the peer considers this node responsible for the device.
    pub(super) fn become_owner(&mut self, now: Now, frame: &Bytes) {
        if let Some((id, mut flow)) = self.flows.take_frame(frame) {
            if let Stage::Forwarded { .. } = flow.stage {
                self.take_back(now, &mut flow);
            }
            self.flows.put(id, flow);
        }
    }

    /// Stops waiting for another node to process a forwarded frame, and processes the frame on this
    /// node instead. This node will propose the frame when the deduplication window closes.
    ///
    /// * Returns whether the frame waits for its codec.
    pub(crate) fn take_back(&mut self, now: Now, flow: &mut Flow) -> bool {
        flow.stage = Stage::Collecting;
        flow.deadline = (flow.opened_at + self.config.dedup).max(now.instant);
        self.decode_taken_over(now, flow)
    }

    /// Lets another node (`winner`) respond to the device, because the cluster accepted the frame
    /// from that node first. This node forwards its own receptions of the frame to the other node,
    /// so that the other node can choose the best gateway.
    ///
    /// * Returns false if the other node is unreachable. The caller must then respond to the device
    ///   from this node.
    pub(super) fn yield_to(
        &mut self,
        now: Now,
        devices: &impl Devices,
        flow: &mut Flow,
        winner: NodeId,
    ) -> bool {
        if !devices.is_reachable(winner) {
            return false;
        }
        self.forward_own_copies(flow, winner);
        flow.stage = Stage::Standby { owner: winner };
        flow.deadline = (flow.opened_at + STANDBY_TIME).max(now.instant);
        true
    }

    /// Call this when the cluster has accepted an uplink that another node proposed.
    ///
    /// * `epoch`: identifies the device's session after the uplink. The epoch increases with each
    ///   activation and each frame counter reset. `epoch` is higher than `accept.session_epoch`
    ///   only if this uplink reset the frame counter.
    pub fn handle_accepted_elsewhere(
        &mut self,
        now: Now,
        devices: &impl Devices,
        accept: &AcceptUplink,
        epoch: SessionEpoch,
    ) {
        let AcceptUplink { dev_eui, f_cnt, digest, owner, .. } = *accept;
        let key = FlowKey::Data { dev_eui, epoch: accept.session_epoch, f_cnt, digest };
        self.recent.note_logged(now, &key, accept.received_at, &accept.receptions);
        if !accept.late {
            self.clocks.note(now, &accept.receptions);
            accept.receptions.iter().for_each(|one| self.note_gps_time(now.instant, one));
        }
        let Some((id, mut flow)) = self.flows.take_key(&key) else { return };
        if let (Stage::Forwarded { .. }, Body::Data(body)) = (&flow.stage, &mut flow.body) {
            body.accept.session_epoch = epoch;
            body.accepted_at = Some(now.instant);
            flow.stage = Stage::Standby { owner };
            flow.deadline = (flow.opened_at + STANDBY_TIME).max(now.instant);
            self.flows.rekey(id, &mut flow, FlowKey::Data { dev_eui, epoch, f_cnt, digest });
            if !devices.is_reachable(owner) {
                flow.leave_rx1_to_winner();
                self.respond_for_owner(now, devices, &mut flow);
            }
        }
        self.flows.put(id, flow);
    }

    /// Call this when the cluster has accepted a join-request that another node proposed.
    pub fn handle_joined_elsewhere(&mut self, now: Now, join: &AcceptJoin) {
        let AcceptJoin { dev_eui, join_eui, dev_nonce, rejoin, .. } = *join;
        let key = FlowKey::Join { dev_eui, join_eui, dev_nonce, rejoin };
        self.recent.note_logged(now, &key, join.received_at, &join.receptions);
        let Some((id, mut flow)) = self.flows.take_key(&key) else { return };
        if let Stage::Forwarded { .. } = flow.stage {
            self.done(now, &mut flow);
        }
        self.flows.put(id, flow);
    }

    /// Call this when the connection to another node is lost. This node takes over any frames that
    /// the disconnected node was still processing.
    pub fn handle_node_lost(&mut self, now: Now, devices: &impl Devices, node: NodeId) {
        for id in self.flows.of_owner(node) {
            let Some((id, mut flow)) = self.flows.take_id(id) else { continue };
            match flow.stage {
                // Otherwise each node that has heard the request would call the join server.
                Stage::Forwarded { .. }
                    if flow.is_outside_join()
                        && let Owner::Remote(owner) = devices.owner(flow.key.dev_eui())
                        && owner != node =>
                {
                    self.forward_own_copies(&flow, owner);
                    flow.stage = Stage::Forwarded { owner };
                }
                Stage::Forwarded { .. } => {
                    self.take_back(now, &mut flow);
                }
                Stage::Standby { .. } => self.respond_for_owner(now, devices, &mut flow),
                Stage::Collecting
                | Stage::Asking { .. }
                | Stage::Wrapping { .. }
                | Stage::Committing { .. }
                | Stage::Buffered { .. }
                | Stage::Waiting
                | Stage::Planning { .. }
                | Stage::Sending
                | Stage::Done => {}
            }
            self.flows.put(id, flow);
        }
    }

    /// Notes whether a node that is out of reach has had the time to answer. A device that has
    /// heard it in RX1 does not open RX2, and would miss an item there.
    fn note_lost_answer(&self, now: Now, flow: &mut Flow) {
        let due_at = flow.opened_at + self.config.dedup + self.config.downlink_wait;
        if let Body::Data(body) = &mut flow.body {
            body.may_be_answered |= now.instant >= due_at;
        }
    }

    /// Responds to an accepted uplink on behalf of the device's owner, which might have failed
    /// before it could respond.
    fn respond_for_owner(&mut self, now: Now, devices: &impl Devices, flow: &mut Flow) {
        // Receptions are normally sorted when the deduplication window closes. A forwarded frame
        // skips the deduplication window on this node, so its receptions have not been sorted yet.
        self.rank_copies(now, devices, flow);
        self.note_lost_answer(now, flow);
        match &flow.body {
            Body::Data(body) if body.repeat => self.respond_to_repeat(now, devices, flow),
            Body::Data(_) => self.respond(now, devices, flow),
            Body::Join(_) => self.done(now, flow),
        }
    }
}

impl Flow {
    /// A winner that is out of this node's reach has just reached the leader, so it is probably
    /// alive. Two answers in RX1 would collide. One in RX2 is heard only if the winner's is not.
    pub(super) fn leave_rx1_to_winner(&mut self) {
        if let Body::Data(body) = &mut self.body {
            (body.may_be_answered, body.leaves_rx1) = (true, true);
        }
    }

    /// Converts a stored reception back into the `Uplink` that the gateway reported.
    fn uplink_of(&self, copy: &RxInfo) -> Uplink {
        let reception = &copy.reception;
        Uplink {
            phy_payload: self.frame.clone(),
            gateway: reception.gateway,
            received_at: copy.received_at,
            gateway_time: reception.gw_time,
            gps_time: reception.gps_micros.map(clock::GpsTime::from_micros),
            is_stored: false,
            frequency_hz: copy.frequency_hz,
            modulation: copy.modulation,
            rssi_dbm: reception.known_rssi_dbm(),
            snr_ddb: reception.known_snr_ddb(),
            channel: reception.channel,
            rf_chain: reception.rf_chain,
            antenna: reception.antenna,
            tmst: reception.known_tmst(),
            crc: if reception.crc_ok { CrcStatus::Ok } else { CrcStatus::None },
            context: copy.context.clone(),
            extras: reception.extras.clone(),
        }
    }
}
