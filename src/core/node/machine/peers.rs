//! Handles incoming messages from other nodes, and reacts when a link to another node goes down.
//! Also tells the other nodes which gateways this node can reach.

use broker::BrokerView;
use bytes::Bytes;
use clock::{Duration, Instant, Now};
use gateway::KnownGateway;
use lorawan::{DownlinkTiming, GatewayEui, TxAck, TxStatus};
use mac::{FrameId, NodeId};

use super::Node;
use crate::context::Phase;
use crate::effect::Effect;
use crate::frames::local_downlinks::summaries;
use crate::frames::{airtime, local_joins, local_records};
use crate::membership::liveness::{self, PeerReport};
use crate::peers::link::LinkEntry;
use crate::peers::{DownlinkRequest, ForwardedUplink, PathEntry, PeerMessage};
use crate::records::Envelope;

/// A peer can ask this node to send a downlink. This node then tracks the downlink until the
/// gateway's TX_ACK arrives. This constant is the maximum number of tracked downlinks. If the table
/// of tracked downlinks is full, the entry with the lowest key is evicted to make room.
const PEER_DOWNLINKS_MAX: usize = 16_384;

impl Node {
    /// Called when the link to another node comes up or goes down.
    pub(super) fn handle_peer_link(&mut self, now: Now, node: NodeId, up: bool, transit: Duration) {
        tracing::debug!(node = node.0, up, "link to a peer");
        if up {
            self.liveness.handle_alive(&mut self.cx, now, node);
        } else {
            self.liveness.handle_link_down(now, node);
        }
        if !self.cx.peers.handle_link(node, up, transit) {
            return;
        }
        self.cx.broker.handle_link(BrokerView { now, state: &self.cx.state }, node, up);
        self.partition.report_reachable(&mut self.cx, now);
        if up {
            self.partition.report_reachable_to(&mut self.cx, node);
            summaries::share_all(&mut self.cx, now.instant, node);
            self.send_paths(now.instant, node, None);
        } else {
            self.node_lost(now, node);
        }
    }

    fn node_lost(&mut self, now: Now, node: NodeId) {
        let (mac, devices) = self.cx.mac_with_view(now);
        mac.handle_node_lost(now, &devices, node);
        self.roaming.handle_node_lost(&mut self.cx, now, node);
    }

    /// Handles a message from the state machine of another node.
    pub(super) fn handle_peer(&mut self, now: Now, from: NodeId, bytes: &Bytes) {
        self.liveness.handle_alive(&mut self.cx, now, from);
        self.cx.peers.request_status_again(now.instant, from);
        let Some(message) = PeerMessage::decode(bytes) else {
            return self.cx.metrics.network.count("peer_message_unknown");
        };
        match message {
            PeerMessage::Uplink(handed_over) => {
                self.handle_forwarded_uplink(now, from, *handed_over)
            }
            PeerMessage::Send(request) => self.handle_downlink_request(now, from, *request),
            PeerMessage::TxAck { gateway, downlink_id, status } => {
                self.cx.mac.handle_tx_ack(now, TxAck { gateway, downlink_id, status });
            }
            PeerMessage::StrayTxAck { datagram, .. } => {
                self.cx.gateways.handle_stray_tx_ack(now.instant, &datagram);
            }
            PeerMessage::Paths(update) => {
                tracing::trace!(from = from.0, ?update, "paths of a peer");
                for entry in &update.entries {
                    if let Some(age_ms) = entry.link.as_ref().and_then(|link| link.open_ms) {
                        let age = Duration::from_millis(age_ms) + self.cx.peers.transit(from);
                        self.cx.gateways.connections.handle_connected_elsewhere(
                            now.instant,
                            entry.gateway,
                            age,
                        );
                    }
                }
                let is_registered = |gateway| self.cx.state.gateway(gateway).is_some();
                if self.cx.peers.paths.handle_update(now.instant, from, &update, is_registered) {
                    self.cx.peers.send(from, PeerMessage::PathsWanted);
                }
            }
            PeerMessage::Airtime(reports) => {
                reports
                    .iter()
                    .for_each(|report| self.cx.mac.handle_airtime_report(now.instant, report));
            }
            PeerMessage::Roaming(message) => {
                self.roaming.handle_peer(&mut self.cx, now, from, *message)
            }
            PeerMessage::PathsWanted => self.send_paths(now.instant, from, None),
            PeerMessage::Broker(envelope) => {
                self.cx.broker.handle_envelope(
                    BrokerView { now, state: &self.cx.state },
                    from,
                    envelope,
                );
            }
            PeerMessage::Ping => liveness::handle_ping(&mut self.cx, now, from),
            PeerMessage::Pong { applied, boot, buffered } => {
                self.liveness.handle_pong(
                    from,
                    PeerReport { applied, boot, buffered: buffered.unwrap_or(0) },
                );
            }
            PeerMessage::Reachable { nodes } => {
                self.partition.handle_reachable(&mut self.cx, now, from, nodes)
            }
            PeerMessage::Reboot { boot } => self.handle_reboot(now, from, boot),
            PeerMessage::BufferUplink { frame } => {
                local_records::handle_buffer_request(&mut self.cx, now, from, frame.into())
            }
            PeerMessage::LocalJoin(local) => {
                local_joins::handle_shared(&mut self.cx, &self.local_records, now, *local)
            }
            PeerMessage::EditQueue(request, dev_eui, edit) => {
                let (cx, records) = (&mut self.cx, &self.local_records);
                self.intake.handle_edit(cx, records, now, (from, request), (dev_eui, edit));
            }
            PeerMessage::LocalQueues(all) => {
                summaries::handle_shared(&mut self.cx, now.instant, from, all)
            }
            PeerMessage::QueueEdited(request, reply) => {
                self.intake.handle_stored(&mut self.cx, now.instant, request, Some(*reply));
            }
            PeerMessage::UplinkBuffered { name } => {
                if let Some(name) = FrameId::from_bytes(&name) {
                    self.cx.mac.handle_replica_stored(now, &name);
                }
            }
            PeerMessage::Probe { target } => {
                self.liveness.handle_probe(&mut self.cx, now, from, target)
            }
            PeerMessage::Probed { target } => self.liveness.handle_probed(now, from, target),
            PeerMessage::Question { boot, number, json } => {
                let question = Envelope { from, boot, number, json };
                self.records.handle_question(&mut self.cx, &self.line_feed, now, question);
            }
            PeerMessage::Answer { boot, number, json } => {
                let answer = Envelope { from, boot, number, json };
                self.questions.handle_answer(&mut self.cx, &mut self.records, now, answer);
            }
            PeerMessage::Status { serving, wants_reply } => {
                self.handle_status(now, from, serving, wants_reply)
            }
        }
    }

    fn handle_status(&mut self, now: Now, from: NodeId, serving: bool, wants_reply: bool) {
        tracing::debug!(from = from.0, serving, "standing of a peer");
        self.cx.peers.handle_status(from, serving);
        if wants_reply {
            self.cx.peers.send_status(from);
            self.local_joins.share_all(&mut self.cx, from);
            summaries::share_all(&mut self.cx, now.instant, from);
            self.partition.report_reachable_to(&mut self.cx, from);
            self.send_paths(now.instant, from, None);
        }
        // The first messages of a node that joins can be lost, and no gap shows it.
        if serving && !self.cx.peers.paths.has_list_of(from) {
            self.cx.peers.send(from, PeerMessage::PathsWanted);
        }
        // A peer that is gracefully going out of service finishes its own in-flight
        // uplinks, so this node must not take them over.
        if !serving && !self.cx.peers.finishes(from) {
            self.node_lost(now, from);
        }
    }

    /// Sends a downlink through one of this node's gateways, on behalf of another node. Rejects the
    /// downlink if the gateway is already scheduled to transmit another frame at that time.
    fn handle_downlink_request(&mut self, now: Now, from: NodeId, request: DownlinkRequest) {
        let mut downlink = request.build(now.instant, self.cx.peers.transit(from));
        let second = downlink.second();
        for window in [&downlink].into_iter().chain(&second) {
            if self.peer_downlinks.len() >= PEER_DOWNLINKS_MAX {
                self.peer_downlinks.pop_first();
            }
            self.peer_downlinks.insert((window.gateway, window.downlink_id), from);
        }
        // A peer states anew that it serves when a silent link is back. A request ahead of that
        // has waited in the link, and without a time the gateway could not tell.
        if downlink.timing == DownlinkTiming::Immediately && !self.cx.peers.finishes(from) {
            return self.refuse_downlink_request(now, downlink, TxStatus::TooLate);
        }
        if summaries::crosses_summary(&mut self.cx, now, from, &downlink) {
            return self.refuse_downlink_request(now, downlink, TxStatus::QueueFull);
        }
        // QUEUE_FULL tells the owner that its item has not left.
        if !self.cx.mac.handle_peer_downlink(now, &downlink) {
            return self.refuse_downlink_request(now, downlink, TxStatus::QueueFull);
        }
        if second.is_some_and(|second| !self.cx.mac.handle_peer_downlink(now, &second)) {
            self.refuse_second(now, &mut downlink, TxStatus::QueueFull);
        }
        self.send_locally(now, downlink);
    }

    fn handle_forwarded_uplink(&mut self, now: Now, from: NodeId, handed_over: ForwardedUplink) {
        let takes_over = match &self.cx.phase {
            Phase::Starting => false,
            Phase::Serving => true,
            Phase::Draining(drain) => drain.takes_forwarded_frames(),
        };
        if !takes_over {
            return self.cx.metrics.uplinks_refused.count("not_serving");
        }
        let uplink = handed_over.build(now.instant, self.cx.peers.transit(from));
        self.receive(now, &uplink, mac::Arrival::Forwarded(from));
    }

    /// Records that a gateway has sent a PULL_DATA to this node, so that this node can send
    /// downlinks to the gateway.
    pub(super) fn note_path(&mut self, now: Now, gateway: GatewayEui, before: Option<Instant>) {
        let own_age = before.map(|before| now.instant.since(before));
        let other = self.cx.peers.path(now.instant, gateway);
        let moved = match (own_age, other) {
            (None, _) => true,
            (Some(own), Some((_, age))) => age < own,
            (Some(_), None) => false,
        };
        let known = own_age.into_iter().chain(other.map(|(_, age)| age)).min();
        airtime::take_over(&mut self.cx, now.instant, gateway, known);
        tracing::trace!(%gateway, moved, "PULL_DATA");
        self.cx.peers.paths.note_own(now.instant, gateway, moved);
    }

    /// Notifies the other nodes if this node's list of reachable gateways has changed. This method
    /// also sends all queued peer messages.
    pub(super) fn send_path_updates(&mut self, now: Now) {
        let update = self.cx.peers.paths.take_update(now.instant);
        if !update.is_empty() {
            for node in self.cx.peers.connected() {
                self.send_paths(now.instant, node, Some(&update));
            }
        }
        while let Some((to, message)) = self.cx.peers.poll_message() {
            let bytes = message.encode().into();
            self.cx.effects.push_back(Effect::SendPeer { to: to.0, bytes });
        }
    }

    /// Tells another node how recently this node has heard from each of its gateways. If `only` is
    /// `Some`, the message includes just the listed gateways.
    fn send_paths(&mut self, now: Instant, to: NodeId, only: Option<&[GatewayEui]>) {
        let millis = |at: Instant| u64::try_from(now.since(at).as_millis()).unwrap_or(u64::MAX);
        let entry = |(gateway, known): (GatewayEui, KnownGateway)| PathEntry {
            gateway,
            seen_ms: millis(known.last_seen),
            pull_ms: known.path_at.map(millis),
            link: known.link.map(|link| {
                LinkEntry::of(now, &link, &self.cx.gateways.connections.blocked(now, gateway))
            }),
        };
        let entries: Vec<PathEntry> = match only {
            Some(only) => {
                let known =
                    |gateway: &GatewayEui| Some((*gateway, self.cx.gateways.known(*gateway)?));
                only.iter().filter_map(known).map(entry).collect()
            }
            // A gateway counts as unregistered until its next datagram, even if this node has
            // learned of its registration since.
            None => self
                .cx
                .gateways
                .unregistered()
                .chain(self.cx.gateways.registered())
                .chain(self.cx.gateways.foreign(now))
                .map(entry)
                .collect(),
        };
        if only.is_none() {
            let reports = self.cx.mac.airtime_reports(now);
            airtime::share(&mut self.cx, &[to], &reports);
        }
        for update in self.cx.peers.paths.messages(to, &entries, only.is_none()) {
            self.cx.peers.send(to, PeerMessage::Paths(update));
        }
    }

    /// Restarts this node's services at the leader's request.
    fn handle_reboot(&mut self, now: Now, from: NodeId, boot: u64) {
        // The leader asks only once, and a node that catches up names no leader yet.
        let is_leader = self.cx.leader == Some(from) || self.cx.is_catching_up;
        if is_leader && boot == self.cx.boot && self.cx.phase == Phase::Serving {
            tracing::warn!("this node was cut off and starts its services anew, as configured");
            self.drain_and_restart(now);
        }
    }
}

#[cfg(test)]
mod tests {
    use lorawan::Downlink;

    use super::*;
    use crate::Input;
    use crate::fixtures::{SingleNode, downlink};

    fn receive(alone: &mut SingleNode, message: &PeerMessage) {
        alone.node.handle(alone.now(), Input::Peer { from: 2, bytes: message.encode().into() });
    }

    /// Returns how the node answers a peer that asks for a frame without a time.
    fn answer(alone: &mut SingleNode) -> Option<TxStatus> {
        let frame = Downlink { timing: DownlinkTiming::Immediately, ..downlink(0) };
        let request = DownlinkRequest::of(&frame, alone.now().instant);
        receive(alone, &PeerMessage::Send(Box::new(request)));
        core::iter::from_fn(|| alone.node.poll_effect()).find_map(|effect| {
            let Effect::SendPeer { bytes, .. } = effect else { return None };
            let PeerMessage::TxAck { status, .. } = PeerMessage::decode(&bytes)? else {
                return None;
            };
            Some(status)
        })
    }

    #[test]
    fn a_request_that_has_waited_in_a_silent_link_is_refused() {
        let mut alone = SingleNode::new();
        let link = |up| Input::PeerLink { node: 2, up, transit: Duration::ZERO };
        for _ in 0..2 {
            alone.handle(link(true));
            assert_eq!(answer(&mut alone), Some(TxStatus::TooLate));
            receive(&mut alone, &PeerMessage::Status { serving: true, wants_reply: false });
            assert_eq!(answer(&mut alone), Some(TxStatus::InternalError), "it has no such gateway");
            alone.handle(link(false));
        }
    }
}
