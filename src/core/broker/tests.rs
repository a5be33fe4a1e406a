//! Tests the MQTT broker by feeding it the raw bytes that MQTT clients send. The tests apply the
//! broker's proposals to a real instance of the replicated state machine.

use std::collections::BTreeMap;

use clock::WallTime;
use mqtt::{
    Client as Peer, ClientClosed, ClientConfig, ClientEvent, Publish, Qos, ReasonCode, TopicName,
    Version,
};
use store::model::{MqttAccount, MqttScope, PasswordHash, Tenant, User};
use store::{Command, Entry, EventRecord, Id, Proposal, ProposalError, Put, Reply, RequestId};

use super::*;

mod clock_step;
mod drain;
mod missed;
mod order;
mod qos2;
mod retained;
mod scripted;
mod sessions;
mod slices;
mod store_full;
mod wills;

use sha2::{Digest as _, Sha256};

const ACCOUNT: &str = "plant";
const PASSWORD: &str = "a good password";
const NODE: NodeId = NodeId(1);

/// A test fixture with a broker, its clients, and a mock Raft log. The mock log commits a proposal
/// only when the test tells it to.
struct Fixture {
    broker: Broker,
    state: State,
    index: u64,
    millis: u64,
    wall: WallTime,
    peers: BTreeMap<StreamId, Peer>,
    /// The unread bytes of each scripted client.
    scripted: BTreeMap<StreamId, Vec<u8>>,
    /// The connections that take no bytes, with what waits for each.
    stalled: BTreeMap<StreamId, Vec<u8>>,
    /// Proposals that have not been committed yet.
    proposed: Vec<Proposal>,
    /// Records of the event log that are on the node's disk.
    events: Vec<EventRecord>,
}

impl Fixture {
    /// Creates a fixture whose broker is ready to accept clients.
    fn serving() -> Self {
        let mut bench = Self::starting();
        bench.broker.set_serving(true);
        bench.broker.set_quorum(true);
        bench
    }

    fn starting() -> Self {
        let mut bench = Self {
            broker: Broker::new(BrokerConfig::new(NODE), 1, [7; 32]),
            state: State::new(),
            index: 0,
            millis: 1_000,
            wall: WallTime::from_unix_secs(1_790_000_000),
            peers: BTreeMap::new(),
            scripted: BTreeMap::new(),
            stalled: BTreeMap::new(),
            proposed: Vec::new(),
            events: Vec::new(),
        };
        let password = PasswordHash::Sha256(Sha256::digest(PASSWORD.as_bytes()).into());
        let admin = User {
            id: Id([1; 16]),
            email: "admin".into(),
            note: String::new(),
            is_admin: true,
            is_active: true,
            password: password.clone(),
            generation: 0,
            auth: None,
            created_at: WallTime::UNIX_EPOCH,
            updated_at: WallTime::UNIX_EPOCH,
        };
        let tenant = Tenant { id: Id([2; 16]), name: "home".into(), ..Tenant::default() };
        let account = MqttAccount {
            name: ACCOUNT.into(),
            scope: MqttScope::All,
            can_publish: true,
            password,
            rules: None,
            updated_at: None,
            created_at: WallTime::UNIX_EPOCH,
            is_strict: None,
        };
        let (cluster_id, cluster_name) = (Id([9; 16]), "test".to_owned());
        let found = Command::Bootstrap {
            cluster_id,
            cluster_name,
            node: NODE,
            admin,
            tenant,
            initial_members: Vec::new(),
            feature_level: Some(store::limits::FEATURE_LEVEL),
        };
        let put = Command::PutMqttAccount(Put { must_exist: Some(false), value: account });
        for (number, command) in (0..).zip([found, put]) {
            bench.apply(vec![Proposal::new(RequestId([number; 16]), command)]);
        }
        bench
    }

    /// Adds an MQTT account with the password `PASSWORD`.
    fn account(&mut self, name: &str, scope: MqttScope, can_publish: bool) {
        let password = PasswordHash::Sha256(Sha256::digest(PASSWORD.as_bytes()).into());
        let (name, created_at) = (name.to_owned(), WallTime::UNIX_EPOCH);
        let (rules, updated_at) = (None, None);
        let value = MqttAccount {
            name,
            scope,
            can_publish,
            password,
            created_at,
            rules,
            updated_at,
            is_strict: None,
        };
        let command = Command::PutMqttAccount(Put { must_exist: None, value });
        let request = RequestId([self.index.to_le_bytes(); 2].concat().try_into().unwrap());
        self.apply(vec![Proposal::new(request, command)]);
    }

    /// Sets one limit of the broker.
    fn limit(&mut self, limit: store::MqttLimit, value: u64) {
        let mut settings = self.state.cluster_settings();
        settings.mqtt_limits.get_or_insert_default().insert(limit, value);
        let request = RequestId([self.index.to_le_bytes(); 2].concat().try_into().unwrap());
        self.apply(vec![Proposal::new(request, Command::SetClusterSettings(settings))]);
    }

    fn now(&self) -> Now {
        Now { instant: Instant::from_millis(self.millis), wall: self.wall }
    }

    fn with(&mut self, act: impl FnOnce(&mut Broker, BrokerView<'_>)) {
        let now = self.now();
        act(&mut self.broker, BrokerView { now, state: &self.state });
        self.settle();
    }

    /// Applies a log entry to the replicated state and passes the results to the broker, as a real
    /// node would.
    fn apply(&mut self, proposals: Vec<Proposal>) {
        self.index += 1;
        let now = self.now();
        let entry = Entry { wall: now.wall, elapsed_micros: 0, proposals };
        let applied = self.state.apply(self.index, &entry).unwrap();
        for (request, message) in &applied.retained {
            self.with(|broker, view| broker.handle_retained(view, *request, message));
        }
        for change in &applied.changes {
            self.with(|broker, view| broker.handle_change(view, change));
        }
        for (request, reply) in &applied.replies {
            self.with(|broker, view| broker.handle_reply(view, *request, reply));
        }
    }

    /// Commits each pending proposal in its own log entry, and repeats until no proposals are left.
    fn commit(&mut self) {
        while !self.proposed.is_empty() {
            for proposal in core::mem::take(&mut self.proposed) {
                self.apply(vec![proposal]);
            }
        }
    }

    /// Commits only the oldest pending proposal.
    fn apply_next(&mut self) {
        let proposal = self.proposed.remove(0);
        self.apply(vec![proposal]);
    }

    /// Makes all pending proposals fail with the error `why`.
    fn fail(&mut self, why: ProposalError) {
        for proposal in core::mem::take(&mut self.proposed) {
            let request = proposal.request;
            self.with(|broker, view| broker.handle_proposal_failed(view, request, why));
        }
    }

    /// Advances the clock, and then calls the broker's timeout handler.
    fn pass(&mut self, millis: u64) {
        self.millis += millis;
        self.with(Broker::handle_timeout);
    }

    /// Connects a client, using `number` as the stream ID.
    fn open(&mut self, number: u64, config: ClientConfig) {
        let (stream, now) = (StreamId(number), self.now().instant);
        self.peers.insert(stream, Peer::new(now, config));
        self.with(|broker, view| broker.handle_opened(view, stream, origin()));
    }

    /// Reconnects a client, and then commits all pending proposals. The client moves from the
    /// connection with ID `before` to a new connection with ID `number`.
    fn reconnect(&mut self, before: u64, number: u64) {
        self.come_back(before, number);
        self.commit();
    }

    fn come_back(&mut self, before: u64, number: u64) {
        let (stream, now) = (StreamId(number), self.now().instant);
        let mut client = self.peers.remove(&StreamId(before)).unwrap();
        client.reconnect(now);
        self.peers.insert(stream, client);
        self.with(|broker, view| broker.handle_opened(view, stream, origin()));
    }

    /// Connects a client like [`Self::open`], and then waits until the broker has accepted the
    /// connection.
    ///
    /// * Returns whether the client already had a session.
    fn connect(&mut self, number: u64, config: ClientConfig) -> bool {
        self.open(number, config);
        self.commit();
        let event = self.peer(number).poll_event();
        let Some(ClientEvent::Connected(connack)) = event else { panic!("{event:?}") };
        connack.session_present
    }

    fn peer(&mut self, number: u64) -> &mut Peer {
        self.peers.get_mut(&StreamId(number)).unwrap()
    }

    /// Calls `act` on a client, and then delivers the resulting traffic between the client and the
    /// broker.
    fn act(&mut self, number: u64, act: impl FnOnce(&mut Peer, Instant)) {
        let now = self.now().instant;
        act(self.peer(number), now);
        self.settle();
    }

    fn publish(&mut self, number: u64, topic: &str, payload: &str) {
        self.say(number, topic, payload, Qos::AtLeastOnce, false);
    }

    fn say(&mut self, number: u64, topic: &str, payload: &str, qos: Qos, retain: bool) {
        let topic = TopicName::parse(topic).unwrap();
        let publish = Publish { retain, ..Publish::new(topic, payload.to_owned()) };
        self.act(number, |peer, now| peer.publish(now, publish, qos).unwrap());
    }

    fn subscribe(&mut self, number: u64, filter: &str) {
        self.act(number, |peer, now| {
            peer.subscribe(now, &[(filter, Qos::AtLeastOnce)]).unwrap();
        });
    }

    /// Returns the messages that the client has received since the last call, formatted like `m1`,
    /// `m1 dup` or `m1 retained`.
    fn received(&mut self, number: u64) -> Vec<String> {
        let mut received = Vec::new();
        while let Some(event) = self.peer(number).poll_event() {
            if let ClientEvent::Message(publish) = event {
                let text = String::from_utf8(publish.payload.to_vec()).unwrap();
                let dup = matches!(publish.delivery, mqtt::Delivery::AtLeastOnce { dup: true, .. });
                let retain = if publish.retain { " retained" } else { "" };
                received.push(format!("{text}{}{retain}", if dup { " dup" } else { "" }));
            }
        }
        received
    }

    /// Transfers bytes between the broker and its clients until both sides are idle.
    fn settle(&mut self) {
        loop {
            let mut moved = false;
            let now = self.now();
            while let Some(effect) = self.broker.poll_effect() {
                moved = true;
                let view = BrokerView { now, state: &self.state };
                match effect {
                    Effect::Write { stream, bytes } if self.stalled.contains_key(&stream) => {
                        self.stalled.entry(stream).or_default().extend_from_slice(&bytes);
                    }
                    Effect::Write { stream, bytes } => {
                        if let Some(unread) = self.scripted.get_mut(&stream) {
                            unread.extend_from_slice(&bytes);
                        } else {
                            self.peers.get_mut(&stream).unwrap().handle_bytes(now.instant, &bytes);
                        }
                        self.broker.handle_drained(view, stream, bytes.len());
                    }
                    Effect::Close { stream } if self.scripted.contains_key(&stream) => {}
                    Effect::Close { stream } => {
                        self.peers.get_mut(&stream).unwrap().handle_end();
                    }
                    Effect::Propose(proposal) => self.proposed.push(proposal),
                    Effect::PauseReading { .. } => {}
                    Effect::Withdraw(request) => {
                        self.proposed.retain(|one| one.request != request);
                    }
                    Effect::ReadEvents { token, from, limit } => {
                        let events = self.events.iter().filter(|record| record.sequence >= from);
                        let events: Vec<_> = events.take(limit).cloned().collect();
                        self.broker.handle_events_read(view, token, &events);
                    }
                    other @ (Effect::Reply { .. }
                    | Effect::Shutdown { .. }
                    | Effect::RunScript { .. }
                    | Effect::Send { .. }
                    | Effect::CheckPassword { .. }) => panic!("{other:?}"),
                }
            }
            for (stream, peer) in &mut self.peers {
                if let Some(bytes) = peer.poll_transmit() {
                    moved = true;
                    let view = BrokerView { now, state: &self.state };
                    self.broker.handle_bytes(view, *stream, &bytes);
                }
            }
            if !moved {
                return;
            }
        }
    }
}

fn origin() -> Origin {
    Origin { listener: 0, peer: "192.0.2.1:1000".parse().unwrap(), certified: None }
}

fn config(version: Version, name: &str) -> ClientConfig {
    ClientConfig::new(version, name).account(ACCOUNT, PASSWORD)
}

/// The configuration of a client with a persistent session.
fn lasting(name: &str) -> ClientConfig {
    config(Version::V5, name).persistent(3_600)
}

fn closed(peer: &mut Peer) -> Option<ClientClosed> {
    let mut last = None;
    while let Some(event) = peer.poll_event() {
        if let ClientEvent::Closed(cause) = event {
            last = Some(cause);
        }
    }
    last
}

#[test]
fn nobody_is_let_in_before_the_state_is_that_of_today() {
    let mut bench = Fixture::starting();
    bench.broker.set_quorum(true);
    bench.open(1, config(Version::V5, "early"));
    assert_eq!(closed(bench.peer(1)), Some(ClientClosed::StreamEnded), "it comes again");
    bench.broker.set_serving(true);
    assert!(!bench.connect(2, config(Version::V5, "early")));
}

#[test]
fn a_3_1_1_client_is_sent_away_when_its_message_finds_no_room_and_says_it_again_in_order() {
    let mut bench = Fixture::serving();
    bench.connect(1, lasting("listener"));
    bench.subscribe(1, "plant/#");
    bench.commit();
    let publisher = config(Version::V311, "publisher");
    bench.connect(2, publisher);
    bench.publish(2, "plant/a", "m1");
    bench.fail(ProposalError::DiskFull);
    assert!(!bench.peer(2).is_connected(), "it cannot be told otherwise");
    // The client is offline, so its `publish` call only buffers message m2 until the client
    // reconnects.
    bench.publish(2, "plant/a", "m2");
    bench.reconnect(2, 3);
    assert_eq!(bench.received(1), ["m1", "m2"]);
}

#[test]
fn a_5_0_client_is_told_that_its_message_finds_no_room_and_stays() {
    let mut bench = Fixture::serving();
    bench.connect(1, lasting("listener"));
    bench.subscribe(1, "plant/#");
    bench.commit();
    bench.connect(2, config(Version::V5, "publisher"));
    bench.publish(2, "plant/a", "m1");
    bench.fail(ProposalError::DiskFull);
    let event = bench.peer(2).poll_event();
    assert!(
        matches!(event, Some(ClientEvent::Published(_, ReasonCode::QuotaExceeded))),
        "{event:?}"
    );
    bench.publish(2, "plant/a", "m2");
    bench.commit();
    assert_eq!(bench.received(1), ["m2"]);
}

#[test]
fn a_failed_proposal_is_retried_before_what_came_later() {
    let mut bench = with_m1_heard_by(lasting("listener"));
    // The client has acknowledged message m1, and now disconnects. The broker tries to commit the
    // acknowledgement and the disconnect, but both proposals fail because the disk is full.
    bench.act(1, Peer::disconnect);
    bench.fail(ProposalError::DiskFull);
    // The disk has free space again. The client reconnects before the broker retries its failed
    // proposals.
    bench.publish(2, "plant/a", "m2");
    bench.come_back(1, 3);
    assert!(bench.proposed.is_empty(), "{:?}", bench.proposed);
    bench.pass(200);
    bench.commit();
    assert_eq!(bench.received(3), ["m2"]);
}

#[test]
fn a_message_of_qos_0_that_finds_no_room_does_not_come_in_the_place_of_a_newer_one() {
    let mut bench = Fixture::serving();
    bench.connect(1, config(Version::V5, "publisher"));
    bench.say(1, "plant/a", "old", Qos::AtMostOnce, true);
    bench.fail(ProposalError::DiskFull);
    bench.say(1, "plant/a", "new", Qos::AtLeastOnce, true);
    bench.commit();
    bench.pass(200);
    bench.commit();
    assert_eq!(bench.state.retained("plant/a").unwrap().message.payload, "new");
}

#[test]
fn a_client_whose_message_is_not_committed_resends_it_before_what_came_later() {
    for why in [ProposalError::Unknown, ProposalError::NoQuorum] {
        let mut bench = Fixture::serving();
        bench.connect(1, lasting("listener"));
        bench.subscribe(1, "plant/#");
        bench.commit();
        bench.connect(2, config(Version::V5, "publisher"));
        bench.publish(2, "plant/a", "m1");
        bench.fail(why);
        assert!(!bench.peer(2).is_connected());
        bench.publish(2, "plant/a", "m2");
        bench.reconnect(2, 3);
        assert_eq!(bench.received(1), ["m1", "m2"]);
        assert_eq!(bench.peer(3).unacknowledged(), 0);
    }
}

#[test]
fn a_retained_message_reaches_who_subscribes_while_it_is_on_its_way() {
    let mut bench = Fixture::serving();
    bench.connect(1, config(Version::V5, "publisher"));
    bench.connect(2, lasting("listener"));
    bench.subscribe(2, "plant/#");
    // The cluster commits the subscription first and the message second, so the client receives the
    // message.
    bench.say(1, "plant/a", "m1", Qos::AtLeastOnce, true);
    bench.commit();
    assert_eq!(bench.received(2), ["m1"]);
}

/// Returns a fixture with two connected clients. Client 2 has published message m1, and client 1
/// has received it.
fn with_m1_heard_by(listener: ClientConfig) -> Fixture {
    let mut bench = Fixture::serving();
    bench.connect(1, listener);
    bench.subscribe(1, "plant/#");
    bench.connect(2, config(Version::V5, "publisher"));
    bench.publish(2, "plant/a", "m1");
    bench.commit();
    assert_eq!(bench.received(1), ["m1"]);
    bench
}

/// Returns a fixture in which message m1 is unacknowledged. A client received the test message
/// "m1", and then its connection was closed. The client has a persistent session. No proposal has
/// been committed since the client disconnected.
fn with_m1_under_way() -> Fixture {
    let slow = ClientConfig { auto_acknowledge: false, ..lasting("listener") };
    let mut bench = with_m1_heard_by(slow);
    bench.with(|broker, view| broker.handle_closed(view, StreamId(1)));
    bench
}

#[test]
fn a_message_under_way_is_marked_so_after_a_connection_that_the_log_opened_too_late() {
    let mut bench = with_m1_under_way();
    // The client reconnects and disconnects again before any proposal is committed.
    bench.come_back(1, 3);
    bench.with(|broker, view| broker.handle_closed(view, StreamId(3)));
    bench.come_back(3, 4);
    bench.commit();
    assert_eq!(bench.received(4), ["m1 dup"]);
}

#[test]
fn what_a_client_has_acknowledged_here_does_not_come_again_after_it_was_elsewhere() {
    let mut bench = with_m1_heard_by(lasting("listener"));
    // The client has acknowledged message m1, but the acknowledgement is not committed yet. Another
    // node now takes over the client's session. The state machine rejects the acknowledgement,
    // because only the node that owns a client's session can acknowledge its messages. Message m1
    // therefore stays in the session's queue.
    let client_id = format!("{ACCOUNT}/listener");
    bench.apply(vec![opened_elsewhere(&client_id)]);
    bench.with(|broker, view| broker.handle_closed(view, StreamId(1)));
    bench.commit();
    assert_eq!(bench.state.client_queue(&client_id, 0).count(), 1);
    bench.publish(2, "plant/a", "m2");
    bench.come_back(1, 3);
    bench.commit();
    bench.pass(1_000);
    bench.commit();
    assert_eq!(bench.received(3), ["m2"]);
    assert_eq!(bench.state.client_queue(&client_id, 0).count(), 0);
}

fn opened_elsewhere(client_id: &str) -> Proposal {
    let command = Command::OpenClientSession {
        client_id: client_id.to_owned(),
        account: ACCOUNT.to_owned(),
        clean_start: false,
        expiry_s: 3_600,
        node: NodeId(2),
    };
    Proposal::new(RequestId([5; 16]), command)
}

#[test]
fn what_was_under_way_here_is_still_known_after_the_client_was_elsewhere() {
    for acknowledged in [false, true] {
        let mut bench = with_m1_under_way();
        bench.commit();
        let client_id = format!("{ACCOUNT}/listener");
        bench.apply(vec![opened_elsewhere(&client_id)]);
        if acknowledged {
            let fence = bench.state.client_sessions().next().unwrap().fence;
            let taken =
                bench.state.client_queue(&client_id, 0).map(|(position, _)| position).collect();
            let command = Command::AckMessages { client_id, fence, taken };
            bench.apply(vec![Proposal::new(RequestId([6; 16]), command)]);
        }
        bench.come_back(1, 3);
        bench.commit();
        let again: &[&str] = if acknowledged { &[] } else { &["m1 dup"] };
        assert_eq!(bench.received(3), again);
    }
}
