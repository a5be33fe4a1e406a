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
use crate::machine::flow::{AnyFlow, DataBody, DataFlow, Flow, FlowKey, RxInfo, Stage};
use crate::machine::views::Devices;
use crate::{AcceptJoin, AcceptUplink, FrameId, NodeId, SessionEpoch};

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
            (None, FlowKey::Data(id)) => devices.session_owner(id.dev_eui, id.session_epoch),
            (None, FlowKey::Join(request)) => devices.owner(request.dev_eui),
        };
        let Owner::Remote(owner) = owner else { return };
        if flow.body.data().is_some_and(|body| body.repeat) {
            flow.stage = Stage::Standby { owner };
            flow.deadline = now.instant + STANDBY_TIME;
        } else {
            flow.stage = Stage::Forwarded { owner };
            let usual = now.instant + self.config.dedup + OWNER_TIMEOUT;
            flow.deadline = flow.left_to_owner_until().unwrap_or(usual);
        }
        self.forward(owner, rx);
    }

    pub(super) fn forward(&mut self, to: NodeId, rx: &Uplink) {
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
        self.change_flow(self.flows.of_frame(frame), |mac, flow| {
            if let Stage::Forwarded { .. } = flow.stage {
                mac.take_back(now, flow);
            }
        });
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
        let key = FlowKey::Data(FrameId::of(accept));
        self.recent.note_logged(now, &key, accept.received_at, &accept.receptions);
        if !accept.late {
            self.clocks.note(now, &accept.receptions);
            accept.receptions.iter().for_each(|one| self.note_gps_time(now.instant, one));
        }
        self.change_data_flow(self.flows.of_key(key), |mac, flow| {
            let Stage::Forwarded { .. } = flow.stage else { return };
            flow.body.accept.session_epoch = epoch;
            flow.body.accepted_at = Some(now.instant);
            flow.key = FlowKey::Data(FrameId::of(&flow.body.accept));
            flow.stage = Stage::Standby { owner: accept.owner };
            flow.deadline = (flow.opened_at + STANDBY_TIME).max(now.instant);
            if !devices.is_reachable(accept.owner) {
                flow.body.leave_rx1_to_winner();
                mac.respond_for_owner(now, devices, flow);
            }
        });
    }

    /// Call this when the cluster has accepted a join-request that another node proposed.
    pub fn handle_joined_elsewhere(&mut self, now: Now, join: &AcceptJoin) {
        let key = FlowKey::from(join);
        self.recent.note_logged(now, &key, join.received_at, &join.receptions);
        self.change_flow(self.flows.of_key(key), |mac, flow| {
            if let Stage::Forwarded { .. } = flow.stage {
                mac.done(now, flow);
            }
        });
    }

    /// Call this when the connection to another node is lost. This node takes over any frames that
    /// the disconnected node was still processing.
    pub fn handle_node_lost(&mut self, now: Now, devices: &impl Devices, node: NodeId) {
        for id in self.flows.of_owner(node) {
            self.change_flow(Some(id), |mac, flow| match flow {
                AnyFlow::Data(flow) if matches!(flow.stage, Stage::Standby { .. }) => {
                    mac.respond_for_owner(now, devices, flow);
                }
                // Otherwise each node that has heard the request would call the join server.
                AnyFlow::Join(flow)
                    if flow.body.is_outside
                        && let Owner::Remote(owner) = devices.owner(flow.key.dev_eui())
                        && owner != node =>
                {
                    mac.forward_own_copies(flow, owner);
                    flow.stage = Stage::Forwarded { owner };
                }
                AnyFlow::Data(_) | AnyFlow::Join(_) => drop(mac.take_back(now, flow)),
            });
        }
    }

    /// Responds to an accepted uplink on behalf of the device's owner, which might have failed
    /// before it could respond.
    fn respond_for_owner(&mut self, now: Now, devices: &impl Devices, flow: &mut DataFlow) {
        // A forwarded frame has had no deduplication window here, at whose end copies are ranked.
        self.rank_copies(now, devices, flow);
        // A device that has heard the owner in RX1 does not open RX2, and would miss an item there.
        flow.body.may_be_answered |= now.instant >= self.respond_at(flow);
        if flow.body.repeat {
            self.respond_to_repeat(now, devices, flow);
        } else {
            self.respond(now, devices, flow);
        }
    }
}

impl DataBody {
    /// A winner that is out of this node's reach has just reached the leader, so it is probably
    /// alive. Two answers in RX1 would collide. One in RX2 is heard only if the winner's is not.
    pub(super) fn leave_rx1_to_winner(&mut self) {
        self.may_be_answered = true;
        self.leaves_rx1 = true;
    }
}

impl Flow {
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
