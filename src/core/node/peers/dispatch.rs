//! Handles incoming messages from other nodes, and reacts when a link to another node goes down.
//! Also tells the other nodes which gateways this node can reach.

use broker::BrokerView;
use bytes::Bytes;
use clock::{Duration, Instant, Now};
use gateway::KnownGateway;
use lorawan::{DownlinkTiming, GatewayEui, TxAck, TxStatus};
use mac::{FrameId, FrameTrace, JoinReply, NodeId, UplinkReply};
use store::{Command, Reply};

use crate::effect::Effect;
use crate::live_view;
use crate::machine::{Node, Phase, state_view};
use crate::membership::liveness::PeerReport;
use crate::peers::link::LinkEntry;
use crate::peers::{DownlinkRequest, ForwardedUplink, PathEntry, PeerMessage};

/// A peer can ask this node to send a downlink. This node then tracks the downlink until the
/// gateway's TX_ACK arrives. This constant is the maximum number of tracked downlinks. If the table
/// of tracked downlinks is full, the entry with the lowest key is evicted to make room.
const PEER_DOWNLINKS_MAX: usize = 16_384;

impl Node {
    /// Called when the link to another node comes up or goes down.
    pub(crate) fn handle_peer_link(&mut self, now: Now, node: NodeId, up: bool, transit: Duration) {
        tracing::debug!(node = node.0, up, "link to a peer");
        if up {
            self.handle_alive(now, node);
        } else {
            self.handle_link_down(now, node);
        }
        if !self.peers.handle_link(node, up, transit) {
            return;
        }
        self.broker.handle_link(BrokerView { now, state: &self.state }, node, up);
        self.report_reachable(now);
        if up {
            self.report_reachable_to(node);
            self.send_paths(now.instant, node, None);
        } else {
            self.node_lost(now, node);
        }
    }

    fn node_lost(&mut self, now: Now, node: NodeId) {
        let devices = state_view(now, &self.state, &self.vault, &self.gateways, &self.peers);
        self.mac.handle_node_lost(now, &devices, node);
    }

    /// Handles a message from the state machine of another node.
    pub(crate) fn handle_peer(&mut self, now: Now, from: NodeId, bytes: &Bytes) {
        self.handle_alive(now, from);
        self.peers.request_status_again(now.instant, from);
        let Some(message) = PeerMessage::decode(bytes) else {
            return self.metrics.network.count("peer_message_unknown");
        };
        match message {
            PeerMessage::Uplink(handed_over) => {
                self.handle_forwarded_uplink(now, from, *handed_over)
            }
            PeerMessage::Send(request) => self.handle_downlink_request(now, from, *request),
            PeerMessage::TxAck { gateway, downlink_id, status } => {
                self.mac.handle_tx_ack(now, TxAck { gateway, downlink_id, status });
            }
            PeerMessage::StrayTxAck { datagram, .. } => {
                self.gateways.handle_stray_tx_ack(now.instant, &datagram);
            }
            PeerMessage::Paths(update) => {
                tracing::trace!(from = from.0, ?update, "paths of a peer");
                for entry in &update.entries {
                    if let Some(age_ms) = entry.link.as_ref().and_then(|link| link.open_ms) {
                        let age = Duration::from_millis(age_ms) + self.peers.transit(from);
                        self.gateways.connections.handle_connected_elsewhere(
                            now.instant,
                            entry.gateway,
                            age,
                        );
                    }
                }
                if self.peers.paths.handle_update(now.instant, from, &update) {
                    self.peers.send(from, PeerMessage::PathsWanted);
                }
            }
            PeerMessage::Airtime(reports) => {
                reports
                    .iter()
                    .for_each(|report| self.mac.handle_airtime_report(now.instant, report));
            }
            PeerMessage::PathsWanted => self.send_paths(now.instant, from, None),
            PeerMessage::Broker(envelope) => {
                self.broker.handle_envelope(BrokerView { now, state: &self.state }, from, envelope);
            }
            PeerMessage::Ping => self.handle_ping(now, from),
            PeerMessage::Pong { applied, boot, buffered } => {
                self.handle_pong(
                    from,
                    PeerReport { applied, boot, buffered: buffered.unwrap_or(0) },
                );
            }
            PeerMessage::Reachable { nodes } => self.handle_reachable(now, from, nodes),
            PeerMessage::Reboot { boot } => self.handle_reboot(now, from, boot),
            PeerMessage::BufferUplink { frame } => {
                self.handle_buffer_request(now, from, frame.into())
            }
            PeerMessage::UplinkBuffered { name } => {
                if let Some(name) = FrameId::from_bytes(&name) {
                    self.mac.handle_replica_stored(now, &name);
                }
            }
            PeerMessage::Probe { target } => self.handle_probe(now, from, target),
            PeerMessage::Probed { target } => self.handle_probed(now, from, target),
            PeerMessage::Question { boot, number, json } => {
                self.handle_question(now, from, (boot, number), &json);
            }
            PeerMessage::Answer { boot, number, json } => {
                self.handle_answer(from, (boot, number), &json);
            }
            PeerMessage::Status { serving, wants_reply } => {
                self.handle_status(now, from, serving, wants_reply)
            }
        }
    }

    fn handle_status(&mut self, now: Now, from: NodeId, serving: bool, wants_reply: bool) {
        tracing::debug!(from = from.0, serving, "standing of a peer");
        self.peers.handle_status(from, serving);
        if wants_reply {
            self.peers.send_status(from);
            self.report_reachable_to(from);
            self.send_paths(now.instant, from, None);
        }
        // The first messages of a node that joins can be lost, and no gap shows it.
        if serving && !self.peers.paths.has_list_of(from) {
            self.peers.send(from, PeerMessage::PathsWanted);
        }
        // A peer that is gracefully going out of service finishes its own in-flight
        // uplinks, so this node must not take them over.
        if !serving && !self.peers.finishes(from) {
            self.node_lost(now, from);
        }
    }

    /// Sends a downlink through one of this node's gateways, on behalf of another node. Rejects the
    /// downlink if the gateway is already scheduled to transmit another frame at that time.
    fn handle_downlink_request(&mut self, now: Now, from: NodeId, request: DownlinkRequest) {
        let mut downlink = request.build(now.instant, self.peers.transit(from));
        let second = downlink.second();
        for one in [&downlink].into_iter().chain(&second) {
            if self.peer_downlinks.len() >= PEER_DOWNLINKS_MAX {
                self.peer_downlinks.pop_first();
            }
            self.peer_downlinks.insert((one.gateway, one.downlink_id), from);
        }
        if !self.mac.handle_peer_downlink(now, &downlink)
            && let Some(status) = self.busy_status(downlink.timing)
        {
            return self.refuse_downlink_request(now, downlink, status);
        }
        if second.is_some_and(|second| !self.mac.handle_peer_downlink(now, &second))
            && let Some(status) = self.busy_status(downlink.timing)
        {
            self.refuse_second(now, &mut downlink, status);
        }
        self.send_locally(now, downlink);
    }

    /// Returns how to refuse a request for a busy gateway. QUEUE_FULL tells the owner that its item
    /// has not left. An older version knows that only in class B, and would drop an `imme` item.
    fn busy_status(&self, timing: DownlinkTiming) -> Option<TxStatus> {
        match timing {
            _ if self.state.supports(store::Feature::BusyGateways) => Some(TxStatus::QueueFull),
            DownlinkTiming::Gps(_) => Some(TxStatus::QueueFull),
            DownlinkTiming::Delay { .. } => Some(TxStatus::CollisionPacket),
            DownlinkTiming::Immediately => None,
        }
    }

    fn handle_forwarded_uplink(&mut self, now: Now, from: NodeId, handed_over: ForwardedUplink) {
        let takes_over = match &self.phase {
            Phase::Starting => false,
            Phase::Serving => true,
            Phase::Draining(drain) => drain.takes_forwarded_frames(),
        };
        if !takes_over {
            return self.metrics.uplinks_refused.count("not_serving");
        }
        let uplink = handed_over.build(now.instant, self.peers.transit(from));
        let gateway = uplink.gateway;
        let devices = state_view(now, &self.state, &self.vault, &self.gateways, &self.peers);
        match self.mac.handle_forwarded(now, &devices, uplink.clone(), from) {
            Ok(()) => self.metrics.uplinks.count("taken_over"),
            Err(error) => {
                self.metrics.uplinks_refused.count(error.reason());
                self.show(now, live_view::refused_uplink(now, gateway, &error));
                let trace = FrameTrace::refused(now, &uplink, Some(from), error);
                self.records.add_refused(now, &self.state, trace);
            }
        }
    }

    /// Notifies this node's LoRaWAN component (`mac`) when the cluster commits an uplink that
    /// another node proposed. If a gateway also delivered the same uplink to this node, this node
    /// no longer needs to propose its own copy.
    pub(crate) fn handle_others_frame(&mut self, now: Now, command: &Command, reply: &Reply) {
        if let (Command::AcceptUplink(accept), Reply::Uplink(reply)) = (command, reply)
            && accept.owner != self.node
            && let UplinkReply::Accepted { session_epoch, .. } = reply
        {
            let devices = state_view(now, &self.state, &self.vault, &self.gateways, &self.peers);
            self.mac.handle_accepted_elsewhere(now, &devices, accept, *session_epoch);
        }
        if let (Command::AcceptUplink(accept), Reply::Uplink(reply)) = (command, reply)
            && accept.owner != self.node
        {
            let is_final = match reply {
                UplinkReply::Accepted { .. }
                | UplinkReply::Duplicate { .. }
                | UplinkReply::Conflict => true,
                UplinkReply::FCntTooLow { .. } => accept.late,
                UplinkReply::Gone | UplinkReply::FCntGapTooLarge { .. } => false,
            };
            if is_final {
                let accepted = !matches!(reply, UplinkReply::Conflict);
                let devices =
                    state_view(now, &self.state, &self.vault, &self.gateways, &self.peers);
                self.mac.handle_committed_elsewhere(&devices, accept, accepted);
            }
        }
        if let (Command::AcceptJoin(join), Reply::Join(JoinReply::Accepted { .. })) =
            (command, reply)
        {
            self.records.heard.handle_joined(join.dev_eui);
            if join.owner != self.node {
                self.mac.handle_joined_elsewhere(now, join);
            }
        }
    }

    /// Records that a gateway has sent a PULL_DATA to this node, so that this node can send
    /// downlinks to the gateway.
    pub(crate) fn note_path(&mut self, now: Now, gateway: GatewayEui, before: Option<Instant>) {
        let own_age = before.map(|before| now.instant.since(before));
        let other = self.peers.path(now.instant, gateway);
        let moved = match (own_age, other) {
            (None, _) => true,
            (Some(own), Some((_, age))) => age < own,
            (Some(_), None) => false,
        };
        let known = own_age.into_iter().chain(other.map(|(_, age)| age)).min();
        self.take_over_airtime(now.instant, gateway, known);
        tracing::trace!(%gateway, moved, "PULL_DATA");
        self.peers.paths.note_own(now.instant, gateway, moved);
    }

    /// Notifies the other nodes if this node's list of reachable gateways has changed. This method
    /// also sends all queued peer messages.
    pub(crate) fn send_path_updates(&mut self, now: Now) {
        let update = self.peers.paths.take_update(now.instant);
        if !update.is_empty() {
            for node in self.peers.connected() {
                self.send_paths(now.instant, node, Some(&update));
            }
        }
        while let Some((to, message)) = self.peers.poll_message() {
            let bytes = message.encode().into();
            self.effects.push_back(Effect::SendPeer { to: to.0, bytes });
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
                LinkEntry::of(now, &link, &self.gateways.connections.blocked(now, gateway))
            }),
        };
        let entries: Vec<PathEntry> = match only {
            Some(only) => {
                let known = |gateway: &GatewayEui| Some((*gateway, self.gateways.known(*gateway)?));
                only.iter().filter_map(known).map(entry).collect()
            }
            // A gateway counts as unregistered until its next datagram, even if this node has
            // learned of its registration since.
            None => {
                self.gateways.unregistered().chain(self.gateways.registered()).map(entry).collect()
            }
        };
        if only.is_none() {
            self.share_airtime(&[to], &self.mac.airtime_reports(now));
        }
        for update in self.peers.paths.messages(to, &entries, only.is_none()) {
            self.peers.send(to, PeerMessage::Paths(update));
        }
    }

    /// Called when a member is added to the cluster, removed from it, or updated.
    pub(crate) fn members_changed(&mut self, now: Now) {
        self.watch_members(now);
        self.note_healing(now.instant);
        self.broker.handle_members(BrokerView { now, state: &self.state });
        self.report_reachable(now);
        // Forget a peer's connection status only if the cluster has explicitly removed that peer.
        // Do not forget a peer just because it is missing from the member list. The peer might have
        // just joined the cluster, in a log entry that this node has not applied yet. The I/O layer
        // notifies this node when a peer connects, and never repeats the notification. If this node
        // forgot a connected peer, it would wrongly consider that peer disconnected.
        let state = &self.state;
        self.peers.retain(|node| state.member(node).is_none_or(store::Member::is_live));
        let in_memory = state.live_members().filter(|(_, member)| member.is_in_memory());
        self.peers.in_memory = in_memory.map(|(id, _)| id).collect();
        self.effects.push_back(Effect::MembersChanged);
        self.advise_finish();
    }

    /// Logs a one-time warning if all members run a new version of Tern, but the cluster has not
    /// enabled that version's features yet. New features are never enabled automatically, because
    /// raising the cluster's feature level rules out a downgrade to an older version of Tern.
    pub(crate) fn advise_finish(&mut self) {
        let known = self.state.live_members().map(|(_, member)| member.feature_level).min();
        let is_due = self.phase == Phase::Serving && known > Some(self.state.feature_level());
        if is_due && !self.leader_checks.has_advised_finish {
            tracing::warn!(
                "all members run the new version, but what it adds is switched off. When you no \
                 longer need a way back, run `tern cluster upgrade finish`"
            );
        }
        self.leader_checks.has_advised_finish = is_due;
    }
}
