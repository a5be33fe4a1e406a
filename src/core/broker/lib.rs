//! The MQTT broker: accounts, sessions, routing, retained messages, and wills.
//!
//! The broker's inputs are the bytes received from MQTT clients and the results of committed Raft
//! log entries. A transient (non-persistent) session exists only in this node's memory. A
//! persistent session, including its subscriptions and its message queue, is part of the replicated
//! state. While the client is connected, its node also keeps a working copy of the persistent
//! session. QoS 1 and 2 messages reach a persistent session only through the session's replicated
//! queue. After the cluster has committed a message to a session's queue, the message is delivered
//! even if the client's node crashes. Retained messages, wills, and the QoS 2 messages of
//! persistent sessions reach all nodes through the Raft log. All other messages go directly to the
//! nodes that have a subscriber.

mod admin;
mod cluster;
mod connection;
mod delivery;
mod effect;
mod inbound;
mod incident;
mod message;
mod relay;
mod session;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use clock::{Duration, Instant, Now};
use mqtt::PacketKind::{Puback, Pubcomp, Pubrec};
use mqtt::{Ack, Connection, ConnectionConfig, Event, Packet, Session, SessionLimits, TopicIndex};
use rand_chacha::ChaCha20Rng;
use rand_chacha::rand_core::SeedableRng;
use store::{NodeId, State};

use self::admin::Queries;
pub use self::admin::Query;
pub use self::admin::response::{AdminResponse, ClientInfo, QueryError};
use self::admin::sys_topics::SysStats;
use self::cluster::deferred::DeferredMessages;
use self::cluster::delayed_acks::PENDING_ACKS_MAX;
use self::cluster::pending::PendingProposals;
use self::cluster::skipped_qos2::Copies;
use self::connection::client::{Client, UNSENT_BYTES_MAX};
use self::connection::passwords::Passwords;
pub use self::connection::stream::{Origin, StreamId};
use self::connection::throttle::Throttle;
use self::connection::timers::ClientTimers;
use self::delivery::backlog::Backlog;
use self::delivery::deliver::RouteOptions;
use self::delivery::events::EventReader;
use self::delivery::retained::RetainedOrder;
use self::delivery::retained_delivery::Slices;
use self::effect::Tokens;
pub use self::effect::{Effect, Token};
use self::inbound::acknowledge::RefusedMessages;
pub use self::inbound::gateways::{GatewayInput, GatewayNews, Receipt};
pub use self::incident::Incident;
pub use self::relay::Envelope;
use self::session::offline::OfflineSessions;
use self::session::opening::OpeningSessions;
use self::session::shared::ShareTurns;
use self::session::wills::{DelayedWills, OrphanedWills};

/// How long the broker collects a client's acknowledgements before proposing them to the Raft log.
/// The delay lets a single Raft command carry several acknowledgements.
const DEQUEUE_AFTER: Duration = Duration::from_millis(50);
/// When this many acknowledgements from one client have accumulated, the broker proposes them to
/// the Raft log immediately.
const DEQUEUE_MAX: usize = 256;
/// Maximum number of event records that the broker reads in one request.
const EVENTS_PER_READ: usize = 64;

/// Settings of the MQTT broker.
#[derive(Clone, Debug)]
pub struct BrokerConfig {
    /// Raft id of this node.
    pub node: NodeId,
    /// Limits of an MQTT connection.
    pub connection: ConnectionConfig,
    /// Limits of an MQTT session.
    pub session: SessionLimits,
    /// How long a session is kept after its client disconnects, in seconds. This expiry interval
    /// applies to every MQTT 3.1.1 client that does not request a clean session. MQTT 5.0 clients
    /// can request a shorter session expiry interval.
    pub session_expiry_s: u32,
    /// Indexes of the listeners that accept clients without a user name.
    pub anonymous: Vec<u8>,
    /// Whether `routing.mode` is `ring`.
    pub shards_routes: bool,
}

impl BrokerConfig {
    /// Returns the default broker settings for the given node.
    pub fn new(node: NodeId) -> Self {
        let connection = ConnectionConfig::default();
        let session_expiry_s = 7 * 24 * 3_600;
        Self {
            node,
            connection,
            session: SessionLimits::default(),
            session_expiry_s,
            anonymous: Vec::new(),
            shards_routes: false,
        }
    }
}

/// The MQTT broker of one node.
pub struct Broker {
    config: BrokerConfig,
    /// This node's boot counter.
    boot: u64,
    rng: ChaCha20Rng,
    clients: BTreeMap<StreamId, Box<Client>>,
    /// The connections of logged-in clients, keyed by session name.
    names: BTreeMap<String, StreamId>,
    routes: TopicIndex<StreamId, RouteOptions>,
    relay: relay::Relay,
    tokens: Tokens,
    timers: ClientTimers,
    passwords: Passwords,
    throttle: Throttle,
    proposals: PendingProposals,
    deferred: DeferredMessages,
    copies: Copies,
    opening: OpeningSessions,
    offline: OfflineSessions,
    wills: DelayedWills,
    orphans: OrphanedWills,
    turns: ShareTurns,
    refused: RefusedMessages,
    events: EventReader,
    retained: RetainedOrder,
    slices: Slices,
    queries: Queries,
    stats: SysStats,
    /// Other nodes announce the Raft log index of each subscription change that they commit. This
    /// field holds the highest index announced so far.
    subscribed_at: u64,
    /// The clients that are waiting for a delayed acknowledgement. The broker sends each
    /// acknowledgement after the other nodes have confirmed the client's operation.
    awaiting_acks: BTreeSet<StreamId>,
    /// Clients with outgoing bytes that have not been passed to the I/O layer yet.
    unflushed: Vec<StreamId>,
    /// The clients whose downlink command waits for a script.
    encodings: BTreeMap<Token, StreamId>,
    /// The clients that are not read until the log has caught up with the broker's proposals.
    throttled: BTreeSet<StreamId>,
    backlog: Backlog,
    /// The connections that were closed while the broker was not accepting clients, for example
    /// during shutdown. The I/O layer might not have finished sending buffered data on these
    /// connections.
    closing: BTreeSet<StreamId>,
    serving: bool,
    /// Whether this node has left its cluster. A node that has left its cluster has no MQTT
    /// accounts. The broker then rejects clients as "server unavailable" rather than "bad
    /// password", so that they try another node.
    left: bool,
    /// Whether the node delivers what gateways publish.
    takes_frames: bool,
    quorum: bool,
    incidents: Vec<Incident>,
    gateway_inputs: VecDeque<GatewayInput>,
    effects: VecDeque<Effect>,
}

impl core::fmt::Debug for Broker {
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        write!(f, "Broker({} clients)", self.clients.len())
    }
}

/// The current time and the replicated state, which are passed to the broker's handler methods.
#[derive(Clone, Copy, Debug)]
pub struct BrokerView<'a> {
    /// The current time.
    pub now: Now,
    /// The replicated state of the cluster.
    pub state: &'a State,
}

impl Broker {
    /// Creates a broker with no connected clients.
    ///
    /// * `boot`: this node's boot counter.
    /// * `seed`: random bytes from the operating system. The seed initialises the random number
    ///   generator for request IDs and client IDs.
    pub fn new(config: BrokerConfig, boot: u64, seed: [u8; 32]) -> Self {
        Self {
            relay: relay::Relay::new(config.node, boot, config.shards_routes),
            config,
            boot,
            rng: ChaCha20Rng::from_seed(seed),
            clients: BTreeMap::new(),
            names: BTreeMap::new(),
            routes: TopicIndex::default(),
            tokens: Tokens::default(),
            timers: ClientTimers::default(),
            passwords: Passwords::default(),
            throttle: Throttle::default(),
            proposals: PendingProposals::default(),
            deferred: DeferredMessages::default(),
            copies: Copies::default(),
            opening: OpeningSessions::default(),
            offline: OfflineSessions::default(),
            wills: DelayedWills::default(),
            orphans: OrphanedWills::default(),
            turns: ShareTurns::default(),
            refused: RefusedMessages::default(),
            events: EventReader::default(),
            retained: RetainedOrder::default(),
            slices: Slices::default(),
            queries: Queries::default(),
            stats: SysStats::default(),
            subscribed_at: 0,
            awaiting_acks: BTreeSet::new(),
            unflushed: Vec::new(),
            encodings: BTreeMap::new(),
            throttled: BTreeSet::new(),
            backlog: Backlog::default(),
            closing: BTreeSet::new(),
            serving: false,
            left: false,
            takes_frames: true,
            quorum: false,
            incidents: Vec::new(),
            gateway_inputs: VecDeque::new(),
            effects: VecDeque::new(),
        }
    }

    /// Returns the next effect for the I/O layer to perform.
    pub fn poll_effect(&mut self) -> Option<Effect> {
        self.end_throttling();
        // Flush only now, so that each client receives all its newly queued messages in a single
        // write.
        while let Some(stream) = self.unflushed.pop() {
            self.flush(stream);
        }
        self.effects.pop_front()
    }

    /// Returns and clears the notifications that have accumulated since the last call.
    pub fn take_incidents(&mut self) -> Vec<Incident> {
        core::mem::take(&mut self.incidents)
    }

    /// Returns the number of QoS 0 messages dropped because clients were not reading. Each call
    /// resets the count to 0.
    pub fn take_unread(&mut self) -> u64 {
        self.stats.take_unread()
    }

    /// Returns the number of QoS 1 and 2 messages dropped because a client's queue was full. Each
    /// call resets the count to 0.
    pub fn take_overflowed(&mut self) -> u64 {
        self.stats.take_overflowed()
    }

    /// Returns the number of messages dropped while being forwarded to another node. Each call
    /// resets the count to 0.
    pub fn take_unforwarded(&mut self) -> u64 {
        core::mem::take(&mut self.relay.dropped)
    }

    /// Returns the number of clients that are logged in on this node.
    pub fn client_count(&self) -> usize {
        self.names.len()
    }

    /// Sets whether clients can connect. The node accepts connections only when its copy of the
    /// replicated state is up to date. A node with outdated state might accept a deleted account or
    /// deliver old retained messages.
    pub fn set_serving(&mut self, serving: bool) {
        self.serving = serving;
    }

    /// Sets whether this node has left its cluster.
    pub const fn set_left(&mut self, left: bool) {
        self.left = left;
    }

    /// Sets whether the cluster can currently commit proposals. While the cluster cannot commit,
    /// the broker rejects clients that need a persistent session.
    pub fn set_quorum(&mut self, available: bool) {
        self.quorum = available;
    }

    /// Handles a newly accepted MQTT connection.
    pub fn handle_opened(&mut self, view: BrokerView<'_>, stream: StreamId, origin: Origin) {
        let connection = Connection::new(view.now.instant, self.config.connection.clone());
        let session = Session::new(self.config.session);
        self.clients.insert(stream, Box::new(Client::new(origin, connection, session)));
        self.settle(view, stream);
    }

    /// Handles bytes that a client has sent.
    pub fn handle_bytes(&mut self, view: BrokerView<'_>, stream: StreamId, bytes: &[u8]) {
        let Some(client) = self.clients.get_mut(&stream) else { return };
        client.connection.handle_bytes(view.now.instant, bytes);
        let proposals = self.proposals.len();
        self.settle(view, stream);
        self.throttle(stream, proposals);
    }

    /// Records that the I/O layer has written the given number of bytes to a client's socket.
    pub fn handle_drained(&mut self, view: BrokerView<'_>, stream: StreamId, bytes: usize) {
        let Some(client) = self.clients.get_mut(&stream) else { return };
        client.unsent_bytes = client.unsent_bytes.saturating_sub(bytes);
        self.settle(view, stream);
    }

    /// Handles the closing of an MQTT connection.
    pub fn handle_closed(&mut self, view: BrokerView<'_>, stream: StreamId) {
        self.closing.remove(&stream);
        let Some(client) = self.clients.get_mut(&stream) else { return };
        client.connection.handle_end();
        self.settle(view, stream);
    }

    /// Returns the next deadline for calling [`Self::handle_timeout`], with a label that names the
    /// timer.
    pub fn poll_timeout(&self) -> Option<(Instant, &'static str)> {
        let client = self.timers.poll_timeout().map(|at| (at, "mqtt client"));
        let will = self.wills.poll_timeout().map(|at| (at, "mqtt will"));
        let peers =
            [self.queries.poll_timeout(), self.deferred.poll_timeout(), self.relay.poll_timeout()];
        let peers = peers.into_iter().flatten().min().map(|at| (at, "mqtt peers"));
        let stats = Some((self.stats.due(), "mqtt stats"));
        let again = self.proposals.poll_timeout().map(|at| (at, "mqtt retry"));
        let missed = self.backlog_deadline().map(|at| (at, "mqtt missed events"));
        let retained = self.slices.poll_timeout().map(|at| (at, "mqtt retained"));
        [client, will, again, missed, retained, peers, stats].into_iter().flatten().min()
    }

    /// Processes all of the broker's timers that have expired.
    pub fn handle_timeout(&mut self, view: BrokerView<'_>) {
        self.release_acks(view);
        while let Some(stream) = self.timers.pop_due(view.now.instant) {
            if let Some(client) = self.clients.get_mut(&stream) {
                client.connection.handle_timeout(view.now.instant);
                self.authenticate_if_due(view, stream);
                self.propose_dequeue(view, stream);
                self.close_if_overdue(view, stream);
                self.settle(view, stream);
            }
        }
        if self.events.poll_timeout().is_some_and(|at| at <= view.now.instant) {
            self.resume_stalled(view);
        }
        self.catch_up(view);
        self.serve_retained(view);
        self.publish_delayed_wills(view);
        self.finish_queries(view);
        self.publish_stats(view);
        let retries = self.proposals.take_due_retries(view.now.instant);
        self.effects.extend(retries.into_iter().map(Effect::Propose));
    }

    /// Processes all pending work for one client's connection. The method handles the received
    /// packets, sends the queued messages and reschedules the client's timer. A re-entrant call for
    /// the same client returns immediately. Otherwise, a burst of thousands of messages would cause
    /// deep recursion.
    fn settle(&mut self, view: BrokerView<'_>, stream: StreamId) {
        let Some(client) = self.clients.get_mut(&stream) else { return };
        if core::mem::replace(&mut client.settling, true) {
            return;
        }
        while let Some(event) = self.next_event(view, stream) {
            self.handle_event(view, stream, event);
        }
        let Some(client) = self.clients.get_mut(&stream) else { return };
        client.settling = false;
        self.pump(view, stream);
        self.flush(stream);
        self.arm(stream);
    }

    fn handle_event(&mut self, view: BrokerView<'_>, stream: StreamId, event: Event) {
        let Some(client) = self.clients.get_mut(&stream) else { return };
        let is_wrong = |kind, ack: &Ack| client.session.is_wrong_ack(kind, ack.packet_id);
        match event {
            Event::Connect(connect) => self.connect(view, stream, connect),
            Event::Publish(publish) => self.publish_or_encode(view, stream, publish),
            Event::Puback(ack) if is_wrong(Puback, &ack) => client.connection.reject_ack(Puback),
            Event::Pubrec(ack) if is_wrong(Pubrec, &ack) => client.connection.reject_ack(Pubrec),
            Event::Pubcomp(ack) if is_wrong(Pubcomp, &ack) => client.connection.reject_ack(Pubcomp),
            Event::Puback(ack) => {
                self.acked(view, stream, |session| session.handle_puback(ack.packet_id).ok())
            }
            Event::Pubrec(ack) => self.handle_pubrec(view, stream, &ack),
            Event::Pubcomp(ack) => self.handle_pubcomp(view, stream, ack.packet_id),
            Event::Pubrel(ack) => self.handle_pubrel(view, stream, ack.packet_id),
            Event::Subscribe(subscribe) => {
                client.ordering.subscribing.insert(subscribe.packet_id);
                self.handle_subscribe(view, stream, subscribe);
            }
            Event::Unsubscribe { packet_id, filters } => {
                client.ordering.subscribing.insert(packet_id);
                self.unsubscribe(view, stream, packet_id, filters);
            }
            Event::Closed(closed) => self.closed(view, stream, &closed),
        }
    }

    /// Sends a packet to a client. Send errors are ignored, because they mean that the connection
    /// is already closing.
    fn send(&mut self, view: BrokerView<'_>, stream: StreamId, packet: Packet) {
        if let Some(client) = self.clients.get_mut(&stream) {
            let _ = client.connection.send(view.now.instant, packet);
        }
    }

    /// Passes a client's outgoing bytes to the I/O layer, unless too many earlier bytes are waiting
    /// to be sent. Also tells the I/O layer to pause or resume reading from the connection as
    /// needed.
    fn flush(&mut self, stream: StreamId) {
        let Some(client) = self.clients.get_mut(&stream) else { return };
        client.unflushed = false;
        if client.unsent_bytes < UNSENT_BYTES_MAX
            && let Some(bytes) = client.connection.poll_transmit()
        {
            client.unsent_bytes += bytes.len();
            self.effects.push_back(Effect::Write { stream, bytes });
        }
        let waits =
            client.pending_acks.len() >= PENDING_ACKS_MAX || !client.ordering.postponed.is_empty();
        let pause = waits || self.throttled.contains(&stream) || !client.connection.wants_bytes();
        if pause != client.paused {
            client.paused = pause;
            self.effects.push_back(Effect::PauseReading { stream, pause });
        }
    }

    fn arm(&mut self, stream: StreamId) {
        let wanted = self.clients.get(&stream).and_then(|client| client.deadline());
        self.timers.set(stream, wanted);
    }
}
