//! The state machine of a node. A node's components (gateway handling, LoRaWAN logic and MQTT
//! broker) all share one replicated state.
//!
//! Call [`Node::handle`] for each external event, and [`Node::apply`] for each committed Raft log
//! entry. Call [`Node::handle_timeout`] at the time that [`Node::poll_timeout`] returns. After each
//! input, call [`Node::poll_effect`] until it returns `None`.
//!
//! Only this folder sees the fields of [`Node`]. Each of its parts keeps its own state, and is lent
//! the [`Context`] for a call. That has the protocol machines, the outbox and the timers.

mod calls;
pub(crate) mod drain;
mod frames;
mod inbox;
mod log;
mod peers;
mod roaming;
mod status;
mod timers;

use std::collections::{BTreeMap, VecDeque};
use std::net::SocketAddr;
use std::sync::Arc;

use broker::{Broker, BrokerView};
use bytes::Bytes;
use clock::{Duration, Instant, Now};
use codec::Report;
use gateway::{Acknowledging, Connections, Gateways};
use lorawan::GatewayEui;
use mac::{Mac, MacConfig};
use planted_bugs::Bug;
use rand_chacha::ChaCha20Rng;
use rand_chacha::rand_core::{Rng, SeedableRng};
use reports::{NodeInfo, WatchLine};
use store::{Command, MissingEvents, NodeId, State};

use crate::alerts::LocalAlerts;
use crate::audit_notes::AuditNotes;
use crate::calls::{BrokerQueries, Writes};
use crate::config::Config;
use crate::context::{Context, Phase};
use crate::effect::Effect;
use crate::feeds::{EventFeed, LineFeed, RightsFeed};
use crate::frames::codecs;
use crate::frames::connections::{self, Stations};
use crate::frames::gateway_reports::ProposedReports;
use crate::frames::held_events::HeldDecoder;
use crate::frames::inbox::Inbox;
use crate::frames::join_servers::JoinServerCalls;
use crate::frames::local_downlinks::hand_over::HandOver;
use crate::frames::local_downlinks::intake::Intake;
use crate::frames::local_downlinks::ranges::RangeClaims;
use crate::frames::local_joins::LocalJoins;
use crate::frames::local_records::{self, LocalRecords};
use crate::frames::local_sessions::LocalSessions;
use crate::frames::mesh_heartbeats::ProposedHeartbeats;
use crate::frames::multicast::Senders;
use crate::frames::no_quorum::QuorumLoss;
use crate::frames::notices::LogRates;
use crate::frames::receipts::Receipts;
use crate::fuota::Fuota;
use crate::history::History;
use crate::input::{Input, Load, Token};
use crate::membership::autoclean::LeaderChecks;
use crate::membership::liveness::Liveness;
use crate::membership::partition::Partition;
use crate::membership::start::Start;
use crate::metrics::{Metrics, drops};
use crate::outbox::Outbox;
use crate::peers::{PeerMessage, Peers};
use crate::records::{Questions, Records};
use crate::roaming::Roaming;
use crate::timers::Timers;
use crate::{NetworkSettings, live_view};

/// The state machine of one node. The module documentation explains how to drive a `Node`.
pub struct Node {
    cx: Context,
    proposed_reports: ProposedReports,
    proposed_heartbeats: ProposedHeartbeats,
    log_rates: LogRates,
    stations: Stations,
    receipts: Receipts,
    load: Load,
    unread_datagrams: u64,
    receptions: u64,
    held: HeldDecoder,
    join_servers: JoinServerCalls,
    roaming: Roaming,
    multicast: Senders,
    fuota: Fuota,
    settings: Arc<NetworkSettings>,
    writes: Writes,
    broker_queries: BrokerQueries,
    start: Start,
    local_records: LocalRecords,
    local_joins: LocalJoins,
    intake: Intake,
    hand_over: HandOver,
    range_claims: RangeClaims,
    quorum_loss: QuorumLoss,
    partition: Partition,
    leader_checks: LeaderChecks,
    info: NodeInfo,
    event_feed: EventFeed,
    rights_feed: RightsFeed,
    line_feed: LineFeed,
    records: Records,
    questions: Questions,
    alerts: LocalAlerts,
    history: History,
    liveness: Liveness,
    /// The downlinks that this node is sending on behalf of other nodes. Each value is the ID of
    /// the requesting node. The map is keyed by gateway EUI and downlink ID.
    peer_downlinks: BTreeMap<(GatewayEui, u32), NodeId>,
}

impl core::fmt::Debug for Node {
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        write!(f, "Node({:?}, {:?}, boot {})", self.cx.node, self.cx.phase, self.cx.boot)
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
        let MacConfig { dedup, buffer_bytes, .. } = config.mac;
        let mac = Mac::new(config.mac, draw());
        let broker = Broker::new(config.broker, boot, draw());
        let stations = Stations::new(&config.network, &config.vault);
        let mut gateways = Gateways::default();
        gateways.connections = Connections::new(config.network.stations.clone());
        let writes = Writes::new(draw());
        let outbox = Outbox::new(draw());
        for _ in 0..config.listeners {
            gateways.add_semtech(u16::from_le_bytes([draw()[0], draw()[1]]));
        }
        gateways.set_acknowledging(Acknowledging::Nothing);
        let liveness = Liveness::new(config.node, config.ticktime, draw());
        let cx = Context {
            node: config.node,
            boot,
            identity: config.identity,
            local_sessions: LocalSessions::new(config.rules.local_joins),
            rules: config.rules,
            vault: config.vault,
            state: State::new(),
            local_deliveries: BTreeMap::new(),
            phase: Phase::Starting,
            leader: None,
            quorum: false,
            is_catching_up: false,
            disk_full: false,
            disk_stalled: false,
            halted: false,
            has_left: false,
            has_advised_finish: false,
            gateways,
            inbox: Inbox::new(buffer_bytes, rng.next_u64()),
            mac,
            broker,
            peers: Peers::new(config.node),
            metrics: Metrics::default(),
            rng,
            audit_notes: AuditNotes::default(),
            outbox,
            timers: Timers::default(),
            effects: VecDeque::new(),
        };
        let settings = Arc::new(config.network);
        Self {
            cx,
            proposed_reports: ProposedReports::default(),
            proposed_heartbeats: ProposedHeartbeats::default(),
            log_rates: LogRates::default(),
            stations,
            receipts: Receipts::default(),
            load: Load::Normal,
            unread_datagrams: 0,
            receptions: 0,
            held: HeldDecoder::default(),
            join_servers: JoinServerCalls::default(),
            multicast: Senders::default(),
            fuota: Fuota::default(),
            roaming: Roaming::new(Arc::clone(&settings), dedup),
            settings,
            writes,
            broker_queries: BrokerQueries::default(),
            start: Start::new(config.bootstrap),
            local_records: LocalRecords::default(),
            local_joins: LocalJoins::default(),
            intake: Intake::default(),
            hand_over: HandOver::default(),
            range_claims: RangeClaims::default(),
            quorum_loss: QuorumLoss::default(),
            partition: Partition::default(),
            leader_checks: LeaderChecks::default(),
            info: config.info,
            event_feed: EventFeed::default(),
            rights_feed: RightsFeed::default(),
            line_feed: LineFeed::default(),
            records: Records::default(),
            questions: Questions::default(),
            alerts: LocalAlerts::default(),
            history: History::new(config.history),
            liveness,
            peer_downlinks: BTreeMap::new(),
        }
    }

    /// Returns the replicated state: the result of all log entries applied so far.
    pub fn state(&self) -> &State {
        &self.cx.state
    }

    /// Returns the next action that the I/O layer must perform.
    pub fn poll_effect(&mut self) -> Option<Effect> {
        let mut effect = self.cx.effects.pop_front();
        if let Some(Effect::Propose(proposal)) = &mut effect {
            if let Command::AcceptUplink(uplink) = &mut proposal.command {
                // Only a buffered copy has this field.
                uplink.dev_addr = None;
            }
            proposal.caller.take_if(|_| planted_bugs::planted(Bug::CallerForgotten));
            if let Some(caller) = &mut proposal.caller {
                caller.origin.node.clone_from(&self.cx.identity.name);
            }
        }
        effect
    }

    /// Handles one external event.
    pub fn handle(&mut self, now: Now, input: Input) {
        if let Some(input) = self.stations.handle_input(&mut self.cx, now, input) {
            self.dispatch(now, input);
        }
        self.settle(now);
    }

    fn dispatch(&mut self, now: Now, input: Input) {
        let view = BrokerView { now, state: &self.cx.state };
        match input {
            Input::Datagram { listener, from, bytes } => {
                self.handle_datagram(now, (listener, from), &bytes, None);
            }
            Input::DeferredDatagram { listener, from, bytes, waited } => {
                self.handle_datagram(now, (listener, from), &bytes, Some(waited));
            }
            Input::StreamOpened { stream, origin } => {
                self.cx.broker.handle_opened(view, stream, origin);
            }
            Input::StreamBytes { stream, bytes } => {
                self.cx.broker.handle_bytes(view, stream, &bytes);
            }
            Input::StreamDrained { stream, bytes } => {
                self.cx.broker.handle_drained(view, stream, bytes);
            }
            Input::StreamClosed { stream } => {
                self.receipts.handle_closed(stream);
                self.cx.broker.handle_closed(view, stream);
            }
            Input::ProposalFailed { request, why } => self.proposal_failed(now, request, why),
            Input::RecordPersisted { token } => self.record_persisted(now, token),
            Input::RecordRead { value } => self.cx.inbox.handle_read(&value),
            Input::EventsRead { token, events } => {
                self.cx.broker.handle_events_read(view, token, &events);
            }
            Input::EventsMissing { missing } => {
                let gaps = MissingEvents::new(missing);
                self.cx.broker.handle_missing_events(view, gaps.clone());
                self.event_feed.set_missing(gaps);
            }
            Input::PasswordChecked { token, is_correct } => {
                self.cx.broker.handle_password_checked(view, token, is_correct);
            }
            Input::Quorum { available, disk_full, leader } => {
                // A node that catches up after a partition works on as one without a leader.
                self.cx.is_catching_up = leader.is_some() && !available && !disk_full;
                let works_alone = self.cx.is_catching_up && self.start.is_done();
                self.cx.leader = leader.filter(|_| !works_alone).map(NodeId);
                self.handle_quorum(now, available, disk_full);
            }
            Input::ScriptRan { token, report } => self.handle_script_ran(now, token, *report),
            Input::MessagePosted { request, response } if self.roaming.has_call(request) => {
                self.roaming.handle_response(&mut self.cx, now, request, response);
            }
            Input::MessagePosted { request, response } => {
                self.join_servers.handle_answer(&mut self.cx, now, request, response);
            }
            Input::DiskStalled { is_stalled } => {
                self.cx.disk_stalled = is_stalled;
                self.cx.follow_disk(now);
            }
            Input::FreeSpace { bytes } => self.cx.inbox.set_free_bytes(bytes),
            Input::Halt { halted } => self.cx.halt(now, halted),
            Input::PeerLink { node, up, transit } => {
                self.handle_peer_link(now, NodeId(node), up, transit);
            }
            Input::PeerSilent { node } => {
                self.liveness.handle_peer_silent(&mut self.cx, now, NodeId(node))
            }
            Input::Peer { from, bytes } => self.handle_peer(now, NodeId(from), &bytes),
            Input::Stop => self.drain(now, true),
            Input::BufferFrames => self.buffer_frames(now),
        }
    }

    /// * `waited`: set if the datagram comes too late for an answer.
    fn handle_datagram(
        &mut self,
        now: Now,
        (listener, from): (u8, SocketAddr),
        bytes: &Bytes,
        waited: Option<Duration>,
    ) {
        if self.cx.rules.witness || connections::refuses_datagram(&mut self.cx, now, from, bytes) {
            return;
        }
        let arrived = now.wall.saturating_sub(waited.unwrap_or_default());
        let must_wait = waited.is_some() || !self.cx.takes_frames();
        if must_wait && self.keep_datagram(now, arrived, (listener, from), bytes) {
            return;
        }
        self.keep_for_cluster(now, arrived, (listener, from), bytes);
        if self.cx.halted {
            return;
        }
        let (state, network) = (&self.cx.state, &self.settings);
        let kind_of = |gateway| network.gateway_kind(state, (listener, from), gateway);
        self.cx.gateways.handle_datagram(now.instant, listener, from, bytes, kind_of);
    }

    fn record_persisted(&mut self, now: Now, token: Token) {
        match token {
            Token::Mac(number) => self.cx.mac.handle_f_cnt_persisted(now, number),
            Token::Buffer(number) => local_records::handle_buffered(&mut self.cx, now, number),
            Token::Join(dev_eui, epoch) => {
                let id = (dev_eui, epoch);
                self.local_joins.handle_written(&mut self.cx, &self.local_records, now, id);
            }
            Token::Inbox(page) => {
                self.cx.inbox.handle_written(page);
                self.receipts.release(&mut self.cx, now);
            }
            Token::QueueEdit(id) => self.intake.handle_stored(&mut self.cx, now.instant, id, None),
            Token::QueueFrozen(id) => self.hand_over.handle_frozen(&mut self.cx, id),
            Token::Broker(_) | Token::Unawaited | Token::Decode(_) | Token::HeldEvent(_) => {}
        }
    }

    /// Passes each component's output to the component that consumes it, until no output is left.
    fn settle(&mut self, now: Now) {
        if self.cx.disk_stalled {
            self.cx.follow_disk(now);
        }
        self.hand_in(now);
        self.take_gateway_inputs(now);
        loop {
            self.take_gateway_outputs(now);
            let Some(effect) = self.cx.mac.poll_effect() else { break };
            self.handle_mac_effect(now, effect);
        }
        self.maintain_inbox(now);
        while let Some((uplink, error)) = self.roaming.poll_unclaimed() {
            self.report_refused_uplink(now, &uplink, None, error);
        }
        while let Some(line) = self.roaming.poll_line() {
            self.show(now, line);
        }
        let view = BrokerView { now, state: &self.cx.state };
        self.cx.broker.flush_peers(view);
        for line in drops::count_broker_drops(&mut self.cx, now) {
            self.show(now, line);
        }
        while let Some(effect) = self.cx.broker.poll_effect() {
            self.pass_broker_effect(now.instant, effect);
        }
        self.liveness.poll_detector(&mut self.cx, now);
        self.start.advance(&mut self.cx);
        self.leader_checks.follow_leadership(&mut self.cx, now.instant);
        self.fuota.follow_leadership(&mut self.cx, now.instant);
        self.cx.send_waiting_proposals();
        self.history.report_records(&mut self.cx, &mut self.records, now);
        self.history.report_links(&mut self.cx, &self.liveness);
        self.local_joins.propose(&mut self.cx, &self.local_records);
        self.hand_over.freeze(&mut self.cx, &self.local_records, &self.intake, now);
        self.send_path_updates(now);
        self.cx.propose_notes();
        while let Some(proposal) = self.writes.poll_proposal() {
            self.intake.submit(&mut self.cx, now.instant, proposal);
        }
    }

    /// Records whether the Raft log currently accepts proposals. The first time a leader is known,
    /// this method also proposes a log entry that announces this node's boot.
    fn handle_quorum(&mut self, now: Now, available: bool, disk_full: bool) {
        self.cx.quorum = available;
        self.cx.disk_full = disk_full;
        self.cx.broker.set_quorum(available);
        self.cx.mac.handle_quorum(now, available);
        self.quorum_loss.handle_leader(&mut self.cx, now, self.start.is_done());
        self.cx.announce();
        self.start.begin(&mut self.cx);
    }

    fn pass_broker_effect(&mut self, now: Instant, effect: broker::Effect) {
        let effect = match effect {
            broker::Effect::Write { stream, bytes } => Effect::Write { stream, bytes },
            broker::Effect::PauseReading { stream, pause } => {
                Effect::PauseReading { stream, pause }
            }
            broker::Effect::RunScript { token, job } => {
                Effect::RunScript { token: Token::Broker(token), job }
            }
            broker::Effect::Close { stream } => Effect::Close { stream },
            broker::Effect::Shutdown { stream } => Effect::Shutdown { stream },
            broker::Effect::Propose(proposal) => {
                return self.intake.submit(&mut self.cx, now, proposal);
            }
            broker::Effect::Withdraw(request) => {
                self.intake.withdraw(request);
                Effect::Withdraw(request)
            }
            broker::Effect::ReadEvents { token, from, limit } => {
                Effect::ReadEvents { token, from, limit }
            }
            broker::Effect::CheckPassword { token, password, phc } => {
                Effect::CheckPassword { token, password, phc }
            }
            broker::Effect::Send { to, envelope } => {
                Effect::SendPeer { to: to.0, bytes: PeerMessage::Broker(envelope).encode().into() }
            }
            broker::Effect::Reply { call, result } => {
                return self.broker_queries.answer(call, result);
            }
        };
        self.cx.effects.push_back(effect);
    }

    fn handle_script_ran(&mut self, now: Now, token: Token, report: Report) {
        match token {
            Token::Decode(id) => codecs::handle_decoded(&mut self.cx, now, id, report),
            Token::HeldEvent(key) => self.held.handle_decoded(&mut self.cx, now, key, report),
            Token::Broker(token) => {
                self.cx.broker.handle_script_ran(
                    BrokerView { now, state: &self.cx.state },
                    token,
                    report,
                );
            }
            Token::Mac(_)
            | Token::Buffer(_)
            | Token::Join(..)
            | Token::Inbox(_)
            | Token::QueueEdit(_)
            | Token::QueueFrozen(_)
            | Token::Unawaited => {}
        }
    }

    /// Adds a line to the live view, unless the rate limit drops it.
    fn show(&mut self, now: Now, mut line: WatchLine) {
        self.alerts.handle_line(now, &self.cx.state, &line);
        live_view::name(&self.cx.state, &mut line);
        live_view::name_partner(&self.cx.state, &mut line);
        self.line_feed.offer(now, &self.cx.state, line);
    }
}
