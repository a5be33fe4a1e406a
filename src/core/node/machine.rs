//! The state machine of a node. A node's components (gateway handling, LoRaWAN logic and MQTT
//! broker) all share one replicated state.
//!
//! Call [`Node::handle`] for each external event, and [`Node::apply`] for each committed Raft log
//! entry. Call [`Node::handle_timeout`] at the time that [`Node::poll_timeout`] returns. After each
//! input, call [`Node::poll_effect`] until it returns `None`. A node's components never call each
//! other directly. This module routes all communication between the components, for example from
//! gateway handling to the LoRaWAN logic.

use std::collections::{BTreeMap, VecDeque};
use std::net::SocketAddr;
use std::sync::Arc;

use broker::{Broker, BrokerView};
use bytes::Bytes;
use clock::{Duration, Instant, Now, WallTime};
use gateway::{Acknowledging, Connections, Gateways};
use integration::event_json;
use lorawan::GatewayEui;
use mac::Mac;
use rand_chacha::ChaCha20Rng;
use rand_chacha::rand_core::{Rng, SeedableRng};
use reports::NodeInfo;
use secrets::Vault;
use store::{
    Applied, ApplyError, Change, Command, Entry, MissingEvents, NodeId, NodeIdentity,
    ProposalError, Reply, RequestId, State,
};

use crate::alerts::LocalAlerts;
use crate::calls::{BrokerQueries, Writes};
use crate::config::{BootstrapConfig, Config};
use crate::effect::{AppliedEvents, Effect};
use crate::feeds::{EventFeed, LineFeed, MemberFeed};
use crate::frames::connections::StationConfig;
use crate::frames::gateway_reports::ProposedReports;
use crate::frames::held_events::HeldDecoder;
use crate::frames::no_quorum::QuorumLoss;
use crate::history::History;
use crate::input::{Input, Token};
use crate::membership::autoclean::LeaderChecks;
use crate::membership::drain::Drain;
use crate::membership::liveness::Liveness;
use crate::membership::partition::Partition;
use crate::membership::proposals::Housekeeping;
use crate::membership::rules::MemberSettings;
use crate::metrics::Metrics;
use crate::metrics::drops::DropReason;
use crate::peers::Peers;
use crate::records::Records;
use crate::views::StateView;
use crate::{NetworkSettings, live_view};

/// Delay before the node retries one of its own housekeeping proposals, such as the announcement
/// that it has booted.
const RETRY_AFTER: Duration = Duration::from_millis(100);

/// The node's lifecycle phase, which determines whether it serves devices and clients.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Phase {
    /// The node has booted and is waiting for its first Raft proposal to be committed. A node's
    /// first proposal tells the cluster that the node has booted. If no cluster exists yet, the
    /// first proposal creates one instead. After the commit, the node starts serving gateways and
    /// clients.
    Starting,
    Serving,
    /// The node is being taken out of service, either at an operator's request or because its
    /// process is shutting down.
    Draining(Drain),
}

/// The state machine of one node. The module documentation explains how to drive a `Node`.
pub struct Node {
    pub(crate) node: NodeId,
    pub(crate) boot: u64,
    /// This field is set if the node booted from a copy of a data folder. The value is the time at
    /// which the copy was made, according to the cluster's replicated clock.
    pub(crate) copied_at: Option<WallTime>,
    pub(crate) vault: Vault,
    pub(crate) state: State,
    pub(crate) phase: Phase,
    pub(crate) quorum: bool,
    pub(crate) disk_full: bool,
    /// Whether the node has stopped serving gateways because a second cluster manages the same
    /// devices. Two clusters that serve the same device would send it conflicting downlinks. A
    /// second cluster can arise if an operator restores a backup although the original cluster is
    /// still running.
    pub(crate) halted: bool,
    /// Whether the node has left its cluster.
    pub(crate) has_left: bool,
    pub(crate) gateways: Gateways,
    pub(crate) proposed_reports: ProposedReports,
    pub(crate) stations: StationConfig,
    pub(crate) unregistered_frames: u64,
    pub(crate) mac: Mac,
    pub(crate) held: HeldDecoder,
    pub(crate) multicast: crate::frames::multicast::Senders,
    pub(crate) fuota: crate::fuota::Fuota,
    pub(crate) broker: Broker,
    pub(crate) settings: Arc<NetworkSettings>,
    pub(crate) writes: Writes,
    pub(crate) broker_queries: BrokerQueries,
    pub(crate) bootstrap: Option<Box<BootstrapConfig>>,
    pub(crate) housekeeping: BTreeMap<RequestId, Housekeeping>,
    pub(crate) housekeeping_retry: Option<(Instant, RequestId)>,
    pub(crate) quorum_loss: QuorumLoss,
    pub(crate) rules: MemberSettings,
    pub(crate) partition: Partition,
    pub(crate) leader_checks: LeaderChecks,
    pub(crate) rng: ChaCha20Rng,
    pub(crate) info: NodeInfo,
    pub(crate) metrics: Metrics,
    pub(crate) event_feed: EventFeed,
    pub(crate) line_feed: LineFeed,
    pub(crate) member_feed: MemberFeed,
    pub(crate) records: Records,
    pub(crate) alerts: LocalAlerts,
    pub(crate) history: History,
    pub(crate) peers: Peers,
    pub(crate) liveness: Liveness,
    /// The downlinks that this node is sending on behalf of other nodes. Each value is the ID of
    /// the requesting node. The map is keyed by gateway EUI and downlink ID.
    pub(crate) peer_downlinks: BTreeMap<(GatewayEui, u32), NodeId>,
    pub(crate) leader: Option<NodeId>,
    pub(crate) identity: NodeIdentity,
    pub(crate) effects: VecDeque<Effect>,
}

impl core::fmt::Debug for Node {
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        write!(f, "Node({:?}, {:?}, boot {})", self.node, self.phase, self.boot)
    }
}

impl Node {
    /// Creates a node with an empty state. To restore the node's state, the caller must load a
    /// snapshot or apply the Raft log entries.
    ///
    /// * `boot`: how many times this node has booted, including the current boot.
    /// * `seed`: random bytes from the operating system, which must be fresh on every boot.
    pub fn new(config: Config, boot: u64, seed: [u8; 32]) -> Self {
        let mut rng = ChaCha20Rng::from_seed(seed);
        let mut draw = || {
            let mut part = [0; 32];
            rng.fill_bytes(&mut part);
            part
        };
        let mac = Mac::new(config.mac, draw());
        let broker = Broker::new(config.broker, boot, draw());
        let stations = StationConfig::new(&config.network, &config.vault);
        let mut gateways = Gateways::default();
        gateways.connections = Connections::new(config.network.stations.clone());
        let writes = Writes::new(draw());
        for _ in 0..config.listeners {
            gateways.add_semtech(u16::from_le_bytes([draw()[0], draw()[1]]));
        }
        gateways.set_acknowledging(Acknowledging::Nothing);
        let liveness = Liveness::new(config.node, config.ticktime, draw());
        Self {
            node: config.node,
            boot,
            copied_at: None,
            vault: config.vault,
            state: State::new(),
            phase: Phase::Starting,
            quorum: false,
            disk_full: false,
            halted: false,
            has_left: false,
            gateways,
            proposed_reports: ProposedReports::default(),
            stations,
            unregistered_frames: 0,
            mac,
            held: HeldDecoder::default(),
            multicast: Default::default(),
            fuota: Default::default(),
            broker,
            settings: Arc::new(config.network),
            writes,
            broker_queries: BrokerQueries::default(),
            bootstrap: config.bootstrap.map(Box::new),
            housekeeping: BTreeMap::new(),
            housekeeping_retry: None,
            quorum_loss: QuorumLoss::default(),
            rules: config.rules,
            partition: Partition::default(),
            leader_checks: LeaderChecks::default(),
            rng,
            info: config.info,
            metrics: Metrics::default(),
            event_feed: EventFeed::default(),
            line_feed: LineFeed::default(),
            member_feed: MemberFeed::default(),
            records: Records::default(),
            alerts: LocalAlerts::default(),
            history: History::new(config.history),
            peers: Peers::new(config.node),
            liveness,
            peer_downlinks: BTreeMap::new(),
            leader: None,
            identity: config.identity,
            effects: VecDeque::new(),
        }
    }

    /// Returns the replicated state: the result of all log entries applied so far.
    pub fn state(&self) -> &State {
        &self.state
    }

    /// Returns the next action that the I/O layer must perform.
    pub fn poll_effect(&mut self) -> Option<Effect> {
        let mut effect = self.effects.pop_front();
        if let Some(Effect::Propose(proposal)) = &mut effect {
            proposal.command.keep_to_level(self.state.feature_level());
        }
        effect
    }

    /// Returns the time at which [`Self::handle_timeout`] must next be called, and a short string
    /// that describes the reason.
    pub fn poll_timeout(&self) -> Option<(Instant, &'static str)> {
        let housekeeping = self.housekeeping_retry.map(|(at, _)| (at, "own proposal"));
        let paths = self.peers.paths.poll_timeout().map(|at| (at, "gateway paths"));
        let others = self.liveness.poll_timeout();
        let drain = match &self.phase {
            Phase::Draining(drain) => drain.poll_timeout().map(|at| (at, "drain")),
            Phase::Starting | Phase::Serving => None,
        };
        let (gateways, mac) = (self.gateways.poll_timeout(), self.mac.poll_timeout());
        let (quorum_loss, leader_checks) =
            (self.quorum_loss.poll_timeout(), self.leader_checks.poll_timeout());
        let broker = self.broker.poll_timeout();
        let parts =
            [gateways, mac, broker, housekeeping, paths, others, drain, quorum_loss, leader_checks];
        let timers = [
            self.records.calls.poll_timeout(),
            self.history.poll_timeout(),
            self.multicast.poll_timeout(),
            self.fuota.poll_timeout(),
            self.held.poll_timeout(),
        ];
        parts.into_iter().chain(timers).flatten().min()
    }

    /// Runs all of the node's timers that have expired.
    pub fn handle_timeout(&mut self, now: Now) {
        let devices = state_view(now, &self.state, &self.vault, &self.gateways, &self.peers);
        self.mac.handle_timeout(now, &devices);
        self.broker.handle_timeout(BrokerView { now, state: &self.state });
        self.gateways.handle_timeout(now.instant);
        self.with_connections(|all, registry| all.handle_timeout(now, registry));
        self.handle_silence(now);
        if let Some((_, request)) = self.housekeeping_retry.take_if(|(at, _)| *at <= now.instant) {
            self.propose_housekeeping(request);
        }
        self.handle_drain_due(now);
        self.handle_quorum_timeout(now);
        self.run_leader_checks(now);
        self.handle_history_timeout(now);
        self.handle_multicast_timeout(now);
        self.handle_fuota_timeout(now);
        self.handle_held_timeout(now);
        self.settle(now);
    }

    /// Handles one external event.
    pub fn handle(&mut self, now: Now, input: Input) {
        if let Some(input) = self.handle_station(now, input) {
            self.dispatch(now, input);
        }
        self.settle(now);
    }

    fn dispatch(&mut self, now: Now, input: Input) {
        match input {
            Input::Datagram { listener, from, bytes } => {
                self.handle_datagram(now, listener, from, &bytes);
            }
            Input::StreamOpened { stream, origin } => {
                self.broker.handle_opened(BrokerView { now, state: &self.state }, stream, origin);
            }
            Input::StreamBytes { stream, bytes } => {
                self.broker.handle_bytes(BrokerView { now, state: &self.state }, stream, &bytes);
            }
            Input::StreamDrained { stream, bytes } => {
                self.broker.handle_drained(BrokerView { now, state: &self.state }, stream, bytes);
            }
            Input::StreamClosed { stream } => {
                self.broker.handle_closed(BrokerView { now, state: &self.state }, stream);
            }
            Input::ProposalFailed { request, why } => self.proposal_failed(now, request, why),
            Input::RecordPersisted { token } => self.record_persisted(now, token),
            Input::EventsRead { token, events } => {
                let view = BrokerView { now, state: &self.state };
                self.broker.handle_events_read(view, token, &events);
            }
            Input::EventsMissing { missing } => {
                let gaps = MissingEvents::new(missing);
                let view = BrokerView { now, state: &self.state };
                self.broker.handle_missing_events(view, gaps.clone());
                self.event_feed.set_missing(gaps);
            }
            Input::PasswordChecked { token, is_correct } => {
                let view = BrokerView { now, state: &self.state };
                self.broker.handle_password_checked(view, token, is_correct);
            }
            Input::Quorum { available, disk_full, leader } => {
                self.leader = leader.map(NodeId);
                self.handle_quorum(now, available, disk_full);
            }
            Input::ScriptRan { token, report } => self.handle_script_ran(now, token, *report),
            Input::Halt { halted } => self.halt(now, halted),
            Input::PeerLink { node, up, transit } => {
                self.handle_peer_link(now, NodeId(node), up, transit);
            }
            Input::PeerSilent { node } => self.handle_peer_silent(now, NodeId(node)),
            Input::Peer { from, bytes } => self.handle_peer(now, NodeId(from), &bytes),
            Input::Stop => self.drain(now, true),
            Input::BufferFrames => self.buffer_frames(now),
        }
    }

    /// Applies a committed Raft log entry to the replicated state.
    ///
    /// * Errors: [`ApplyError`]. If an entry cannot be applied, the node must stop, because it must
    ///   never skip a log entry.
    pub fn apply(
        &mut self,
        now: Now,
        index: u64,
        entry: &Entry,
    ) -> Result<AppliedEvents, ApplyError> {
        let Applied {
            replies,
            events,
            drop_below,
            changes,
            retained,
            dropped,
            deleted,
            multicast_groups,
        } = self.state.apply(index, entry)?;
        self.report_applied(now, entry, &events, deleted);
        self.mac.handle_log_time(now.instant, self.state.frame_ticks());
        self.count_applied_drops(now, &dropped, &events);
        self.alerts_applied(now, &events, &changes);
        self.sessions_applied(now, entry, &changes);
        self.wake_class_b_c(now, entry, &changes);
        self.multicast.wake(now.instant, multicast_groups);
        self.fuota_applied(now, entry);
        self.held.wake(now.instant, &self.state);
        self.review_connections(now, entry);
        let view = BrokerView { now, state: &self.state };
        self.broker.handle_events(view, &events);
        for (request, message) in &retained {
            self.broker.handle_retained(view, *request, message);
        }
        for record in &events {
            self.metrics.events.count(event_json::kind(&record.event));
            self.event_feed.add(record);
        }
        for change in &changes {
            self.broker.handle_change(BrokerView { now, state: &self.state }, change);
        }
        for change in &changes {
            if let Change::Member(id) = change {
                self.member_changed(now, *id);
            }
        }
        if changes.iter().any(|change| matches!(change, Change::Member(_))) {
            self.members_changed(now);
        }
        for (proposal, (request, reply)) in entry.proposals.iter().zip(&replies) {
            if matches!(proposal.command, Command::AcceptUplink(_)) {
                self.quorum_loss.note_frame(now.instant, index);
            }
            self.metrics.count_planned(self.node, &self.state, &proposal.command, reply);
            self.handle_others_frame(now, &proposal.command, reply);
            self.handle_reply(now, *request, reply.clone());
        }
        self.settle(now);
        Ok(AppliedEvents { events, drop_below, replies })
    }

    /// Replaces the replicated state with the state from a snapshot.
    pub fn restore(&mut self, now: Now, state: State) {
        let before = self.state.next_event();
        let old = core::mem::replace(&mut self.state, state);
        self.report_restored(now);
        self.mac.handle_log_time(now.instant, self.state.frame_ticks());
        self.alerts_restored(now);
        self.wake_all_class_b_c(now);
        self.multicast.wake(now.instant, self.state.multicast_groups().map(|group| group.id));
        self.held.wake(now.instant, &self.state);
        self.members_restored(now);
        self.members_changed(now);
        self.broker.handle_restored(BrokerView { now, state: &self.state }, before);
        self.broker.handle_retained_since(BrokerView { now, state: &self.state }, &old);
        self.broker.handle_skipped(BrokerView { now, state: &self.state }, old.applied_index());
        self.event_feed.restored();
        self.settle(now);
    }

    /// Records that the I/O layer has refused an MQTT connection because too many connections were
    /// open.
    pub fn handle_refused_connection(&mut self, now: Now, peer: SocketAddr) {
        self.metrics.network.count("connection_over_limit");
        self.show(now, live_view::refused_connection(now, peer));
        self.settle(now);
    }

    /// Counts a datagram that could not be sent.
    pub fn count_datagram_not_sent(&mut self, now: Now) {
        self.metrics.drops.add(now, DropReason::DatagramNotSent, 1, "");
        self.metrics.network.count("datagram_not_sent");
    }

    fn handle_datagram(&mut self, now: Now, listener: u8, from: SocketAddr, bytes: &Bytes) {
        if self.halted || self.rules.witness || self.refuses_datagram(now, from, bytes) {
            return;
        }
        let state = &self.state;
        let registered = |gateway| state.gateway(gateway).is_some();
        self.gateways.handle_datagram(now.instant, listener, from, bytes, registered);
    }

    fn record_persisted(&mut self, now: Now, token: Token) {
        match token {
            Token::Mac(number) => self.mac.handle_f_cnt_persisted(now, number),
            Token::Buffer(number) => self.handle_buffered(now, number),
            Token::Broker(_) | Token::Airtime | Token::Decode(_) | Token::HeldEvent(_) => {}
        }
    }

    fn handle_reply(&mut self, now: Now, request: RequestId, reply: Reply) {
        let devices = state_view(now, &self.state, &self.vault, &self.gateways, &self.peers);
        match reply {
            Reply::Uplink(reply) => {
                self.mac.handle_uplink_reply(now, &devices, request, reply);
            }
            Reply::Join(reply) => self.mac.handle_join_reply(now, &devices, request, reply),
            Reply::Plan(reply) => self.mac.handle_plan_reply(now, &devices, request, reply),
            Reply::Done
            | Reply::ClientSession { .. }
            | Reply::FCnt(_)
            | Reply::Admitted(_)
            | Reply::Refused(_) => {
                self.handle_multicast_reply(now, request, reply == Reply::Done);
                self.held.handle_outcome(now.instant, request, true);
                self.mac.handle_recorded(request);
                let view = BrokerView { now, state: &self.state };
                let taken = self.broker.handle_reply(view, request, &reply)
                    || self.writes.handle_reply(request, &reply);
                if !taken {
                    self.handle_housekeeping_reply(request, &reply);
                }
            }
        }
    }

    fn proposal_failed(&mut self, now: Now, request: RequestId, why: ProposalError) {
        self.metrics.proposals_failed.count(why.reason());
        let retry = why != ProposalError::TooLarge;
        self.mac.handle_proposal_failed(now, request, retry);
        self.handle_multicast_reply(now, request, false);
        self.held.handle_outcome(now.instant, request, false);
        let view = BrokerView { now, state: &self.state };
        let taken = self.broker.handle_proposal_failed(view, request, why)
            || self.writes.handle_failure(request, why);
        // If the failed proposal was a change to a member's status, do not retry it. The leader
        // will check the member's status again later, and make a new proposal if necessary.
        self.housekeeping.retain(|name, housekeeping| {
            *name != request || !matches!(housekeeping, Housekeeping::Status(..))
        });
        if !taken && self.housekeeping.contains_key(&request) {
            self.housekeeping_retry = Some((now.instant + RETRY_AFTER, request));
        }
    }

    /// Passes each component's output to the component that consumes it, until no output is left.
    pub(crate) fn settle(&mut self, now: Now) {
        self.take_gateway_inputs(now);
        loop {
            while let Some(output) = self.gateways.poll_output() {
                self.history.count_output(now.instant, &self.state, &output);
                self.handle_output(now, output);
            }
            let Some(effect) = self.mac.poll_effect() else { break };
            self.handle_mac_effect(now, effect);
        }
        let view = BrokerView { now, state: &self.state };
        self.broker.flush_peers(view);
        self.count_broker_drops(now);
        while let Some(effect) = self.broker.poll_effect() {
            self.pass_broker_effect(effect);
        }
        self.poll_detector(now);
        self.end_overdue_questions(now);
        self.report_records(now);
        self.report_links();
        self.send_path_updates(now);
        while let Some(proposal) = self.writes.poll_proposal() {
            self.effects.push_back(Effect::Propose(proposal));
        }
    }
}

pub(crate) fn state_view<'a>(
    now: Now,
    state: &'a State,
    vault: &'a Vault,
    gateways: &'a Gateways,
    peers: &'a Peers,
) -> StateView<'a> {
    StateView { now, state, vault, gateways, peers }
}
