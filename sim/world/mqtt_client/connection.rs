//! Simulates an MQTT client. The client connects, subscribes, receives messages, and sometimes
//! delays its acknowledgements. From time to time, the client disconnects and reconnects. Some
//! clients also publish messages.
//!
//! A client acknowledges messages in the order of their arrival. After a client acknowledges a
//! message, the node never redelivers that message or any earlier one. Suppose that a client
//! acknowledges message 2 without ever having received message 1. The invariant checkers can then
//! conclude that message 1 is lost.

use std::collections::VecDeque;
use std::time::Duration;

use lorawan::DevEui;
use mqtt::{Client, ClientConfig, ClientEvent, Delivery, PacketId, Publish, Qos, Suback};
use openraft_rt::{AsyncRuntime, Select3, WatchReceiver as _};
use scenario::Scenario;

use super::abandoned::{ABANDONED_MAX, Abandoned};
use super::behaviour::{ClientBehaviour, Disconnect, PATIENCE};
use super::node_picker::NodePicker;
use super::publisher::{self, Publisher};
use super::{ClientHandle, ClientMode, ClientRole};
use crate::clocks::virtual_now;
use crate::net::{TcpReader, TcpStream, TcpWriter};
use crate::oracle::{Fact, Message};
use crate::rng::Seed;
use crate::runtime::{Runtime, WatchRx, sleep_virtual_until};
use crate::world::fleet::state::world_now;
use crate::world::observers::event_log;
use crate::world::operator::Account;
use crate::world::record::Record;

/// Delay between connection attempts.
const AGAIN: Duration = Duration::from_millis(500);
/// Maximum number of bytes that a client reads at once.
pub(super) const READ_MAX: usize = 16 * 1024;
/// An encoded MQTT PINGREQ packet. A client that simulates a slow consumer stops reading its
/// socket, but can keep sending pings. It writes each PINGREQ directly to the socket, bypassing the
/// `mqtt` crate.
const PINGREQ: [u8; 2] = [0xC0, 0];

/// The reason why a client's task woke up.
enum Wake {
    /// The simulator has given the client a new instruction.
    Instruction,
    /// The client has received bytes from the node.
    Bytes(bytes::Bytes),
    /// The connection between the client and the node has ended.
    End,
    /// One of the client's planned actions is due.
    Due,
}

/// A simulated MQTT client, which runs in a separate task.
pub(crate) struct AppClient {
    name: String,
    record: Record,
    publisher: Option<Publisher>,
    client: Client,
    picker: NodePicker,
    part: ClientRole,
    /// True if at least one client in this run publishes messages. If this flag is set, subscribers
    /// also subscribe to the publishers' topics, in addition to the device events.
    has_publishers: bool,
    config: ClientConfig,
    account: Account,
    behaviour: ClientBehaviour,
    handle: ClientHandle,
    wakeups: WatchRx<u64>,
    /// Sequence number of the client's current connection, starting at 1.
    number: u64,
    /// True if a node has confirmed the client's subscriptions in the current session.
    in_force: bool,
    /// The PUBACKs that this client has yet to send. Each entry holds the scheduled send time and
    /// the packet ID.
    owed: VecDeque<(Duration, PacketId)>,
    /// The time at which the client plans to disconnect voluntarily.
    leaves_at: Option<Duration>,
    /// The time at which the client reconnects after a voluntary disconnect.
    away_until: Option<Duration>,
    /// The earliest time for the next connection attempt.
    again_at: Duration,
    /// The time at which a slow client sends its next PINGREQ. A slow client has stopped reading,
    /// but might keep its connection alive with pings. `None` if the client is reading normally, or
    /// if it is a slow client that sends no pings.
    slow_ping: Option<Duration>,
    slow: bool,
}

impl AppClient {
    /// Creates a simulated MQTT client. `place` is the client's index among all clients.
    pub(crate) fn new(
        scenario: &Scenario,
        seed: Seed,
        place: u32,
        (picker, account): (NodePicker, Account),
        devices: &[DevEui],
        record: &Record,
    ) -> Self {
        let name = format!("app{}", place + 1);
        let part = ClientRole::of(&scenario.clients, place);
        let behaviour = ClientBehaviour::new(scenario, seed, place, part);
        let publisher = match part {
            ClientRole::Publisher { wide } => {
                Some(Publisher::new(scenario, seed, place, wide, devices))
            }
            ClientRole::Listener | ClientRole::CleanListener { .. } => None,
        };
        let config = behaviour.config(&name, &account.user, &account.password);
        let handle = ClientHandle::new(part);
        Self {
            client: Client::new(world_now(), config.clone()),
            name,
            record: record.clone(),
            publisher,
            picker,
            part,
            has_publishers: scenario.clients.publishers > 0,
            config,
            account,
            behaviour,
            wakeups: handle.wakeups(),
            handle,
            number: 0,
            in_force: false,
            owed: VecDeque::new(),
            leaves_at: None,
            away_until: None,
            again_at: Duration::ZERO,
            slow_ping: None,
            slow: false,
        }
    }

    /// Returns a handle with which the simulator observes and controls the client.
    pub(crate) fn handle(&self) -> ClientHandle {
        self.handle.clone()
    }

    /// Connects, receives messages and reconnects in a loop until the run ends.
    pub(crate) async fn run(mut self) {
        self.come_in_as(None);
        loop {
            self.stay_away().await;
            if let Some(account) = self.handle.take_account() {
                self.come_in_as(Some(account));
            }
            let server = self.picker.next(&self.handle.core());
            let connecting = Runtime::timeout(PATIENCE, TcpStream::connect(server));
            if let Ok(Ok(stream)) = connecting.await {
                self.run_connection(stream).await;
            }
            self.again_at = virtual_now() + AGAIN;
        }
    }

    /// Switches the client to another account, and records which topics that account is allowed to
    /// read. After switching accounts, the client starts with a new MQTT session.
    ///
    /// * `account`: the MQTT account to switch to. Pass `None` to keep the current account.
    fn come_in_as(&mut self, account: Option<Account>) {
        if let Some(account) = account {
            self.config = self.behaviour.config(&self.name, &account.user, &account.password);
            self.account = account;
            self.client = Client::new(world_now(), self.config.clone());
            if let Some(publisher) = &mut self.publisher {
                publisher.forget();
            }
        }
        self.in_force = false;
        let text = format!("may see {}", self.account.sees);
        let (client, sees) = (self.name.clone(), self.account.sees.clone());
        self.record.fact(&self.name, &text, Fact::Account { client, sees });
    }

    /// Waits until the client is allowed to connect.
    async fn stay_away(&mut self) {
        loop {
            let now = virtual_now();
            let own = self.away_until.filter(|_| !self.handle.is_resting());
            let until = self.again_at.max(own.unwrap_or_default());
            let away = self.handle.mode() == ClientMode::Away;
            if !away && until <= now {
                return;
            }
            let alarm = async {
                if away { std::future::pending().await } else { sleep_virtual_until(until).await }
            };
            let _ = Runtime::select2(self.wakeups.changed(), alarm).await;
        }
    }

    /// Handles one connection until it closes.
    async fn run_connection(&mut self, stream: TcpStream) {
        let (mut reader, mut writer) = stream.split();
        self.begin();
        let disconnect = loop {
            if !self.take_events() {
                break None;
            }
            if let Some(bytes) = self.client.poll_transmit() {
                let writing = Runtime::timeout(PATIENCE, writer.write_all(&bytes));
                if !matches!(writing.await, Ok(Ok(()))) {
                    self.client.handle_end();
                }
                continue;
            }
            let disconnect = match self.wake(&mut reader).await {
                Wake::Instruction => self.follow_mode(),
                Wake::Bytes(bytes) => {
                    self.client.handle_bytes(world_now(), &bytes);
                    None
                }
                Wake::End => {
                    self.client.handle_end();
                    None
                }
                Wake::Due => self.do_what_is_due(&mut writer).await,
            };
            if disconnect.is_some() {
                break disconnect;
            }
        };
        if let Some(disconnect) = disconnect {
            self.leave(disconnect, reader, writer).await;
        }
        self.end();
    }

    fn begin(&mut self) {
        self.number += 1;
        self.client.reconnect(world_now());
        (self.slow, self.slow_ping) = (false, None);
        self.leaves_at = self.behaviour.stay().map(|stay| virtual_now() + stay);
        let (clean_start, persistent) = (self.behaviour.clean_start, self.behaviour.persistent);
        self.in_force &= !clean_start;
        let text = format!("connects{}, clean start: {clean_start}", self.picker.suffix());
        let (client, node) = (self.name.clone(), self.picker.node());
        let fact = Fact::Connecting { client, node, clean_start, persistent };
        self.record.fact(&self.name, &text, fact);
    }

    fn end(&mut self) {
        self.owed.clear();
        self.settle();
        if let Some(publisher) = &mut self.publisher
            && publisher.interrupted((&self.name, &self.picker.node()), &self.record)
        {
            // A command was unacknowledged when the connection closed, but the node might already
            // have executed it. Resuming the old MQTT session would resend the command and could
            // execute it twice, so the client starts a new session.
            self.client = Client::new(world_now(), self.config.clone());
        }
        let fact = Fact::Disconnected { client: self.name.clone() };
        self.record.fact(&self.name, "disconnected", fact);
    }

    async fn wake(&mut self, reader: &mut TcpReader) -> Wake {
        let (due, reads) = (self.due(), !self.slow);
        let read = async {
            if reads { reader.read(READ_MAX).await } else { std::future::pending().await }
        };
        let alarm = async {
            match due {
                Some(at) => sleep_virtual_until(at).await,
                None => std::future::pending().await,
            }
        };
        match Runtime::select3(self.wakeups.changed(), read, alarm).await {
            Select3::First(_) => Wake::Instruction,
            Select3::Second(Ok(bytes)) if !bytes.is_empty() => Wake::Bytes(bytes),
            Select3::Second(_) => Wake::End,
            Select3::Third(()) => Wake::Due,
        }
    }

    /// Returns the time of the client's next planned action.
    fn due(&self) -> Option<Duration> {
        let leaves = self.leaves_at.filter(|_| !self.handle.is_resting());
        if self.slow {
            return leaves.into_iter().chain(self.slow_ping).min();
        }
        let client = self.client.poll_timeout();
        let client = client.map(|(at, _)| Duration::from_micros(at.as_micros()));
        let owed = self.owed.front().map(|(at, _)| *at);
        let speaks = self.publisher.as_ref().filter(|_| self.may_speak());
        let speaks = speaks.and_then(Publisher::next);
        leaves.into_iter().chain(client).chain(owed).chain(speaks).min()
    }

    fn may_speak(&self) -> bool {
        self.client.is_connected() && self.in_force && !self.handle.is_resting()
    }

    /// Checks whether the simulator wants the client to work normally, stop reading or disconnect,
    /// and updates the client accordingly. If the client must disconnect, returns the way in which
    /// it should close the connection.
    fn follow_mode(&mut self) -> Option<Disconnect> {
        if self.handle.is_resting() {
            for (at, _) in &mut self.owed {
                *at = virtual_now().min(*at);
            }
        }
        if self.handle.has_new_account() || self.picker.is_outside(&self.handle.core()) {
            return Some(Disconnect::Abruptly);
        }
        let slow = match self.handle.mode() {
            ClientMode::Away => return Some(self.behaviour.part().0),
            ClientMode::Slow => true,
            ClientMode::Here => false,
        };
        if slow != self.slow {
            self.slow = slow;
            let pings = slow && self.behaviour.pings_while_slow();
            self.slow_ping = pings.then(virtual_now);
            let text = if slow { "reads nothing from now on" } else { "reads again" };
            self.record.note(&self.name, text);
        }
        None
    }

    /// Executes the client's planned actions that are due. If the client must disconnect, returns
    /// the way in which it should close the connection.
    async fn do_what_is_due(&mut self, writer: &mut TcpWriter) -> Option<Disconnect> {
        let now = virtual_now();
        if self.slow {
            if self.slow_ping.is_some_and(|at| at <= now) {
                self.slow_ping = Some(now + self.behaviour.ping_every());
                // Ignore write errors. The client will notice a broken connection when it resumes
                // reading from its socket.
                let _ = Runtime::timeout(PATIENCE, writer.write_all(&PINGREQ)).await;
            }
        } else {
            self.client.handle_timeout(world_now());
            while let Some((_, packet_id)) = self.owed.pop_front_if(|(at, _)| *at <= now) {
                // An error is ignored: if the PUBACK cannot be sent, the node redelivers the
                // message.
                let _ = self.client.acknowledge(world_now(), packet_id);
            }
            self.speak(now);
        }
        if self.handle.is_resting() || self.leaves_at.is_none_or(|at| at > now) {
            return None;
        }
        let (disconnect, pause) = self.behaviour.part();
        self.away_until = Some(now + pause);
        Some(disconnect)
    }

    fn speak(&mut self, now: Duration) {
        if !self.may_speak() {
            return;
        }
        let Some(publisher) = &mut self.publisher else { return };
        if publisher.next().is_some_and(|at| at <= now) {
            let scope = self.account.sees.trim_end_matches('#');
            let who = (self.name.as_str(), &*self.picker.node());
            let (publish, qos) = publisher.speak(scope, who, &self.record);
            // It is safe to ignore an error here. An error means that the client dropped an older
            // message because its send queue was full. The simulator has already recorded that
            // message as sent.
            let _ = self.client.publish(world_now(), publish, qos);
            self.settle();
        }
    }

    async fn leave(&mut self, disconnect: Disconnect, reader: TcpReader, mut writer: TcpWriter) {
        let may_be_silent = self.publisher.is_none()
            && self.client.is_connected()
            && self.handle.abandoned() < ABANDONED_MAX;
        match disconnect {
            Disconnect::Politely => {
                self.record.note(&self.name, "leaves");
                self.client.disconnect(world_now());
                if let Some(bytes) = self.client.poll_transmit() {
                    let _ = Runtime::timeout(PATIENCE, writer.write_all(&bytes)).await;
                }
            }
            Disconnect::Silently if may_be_silent => {
                self.record.note(&self.name, "walks away and leaves its connection open");
                let fresh = Client::new(world_now(), self.config.clone());
                let abandoned = Abandoned {
                    name: self.name.clone(),
                    number: self.number,
                    client: std::mem::replace(&mut self.client, fresh),
                    reader,
                    writer,
                    handle: self.handle.clone(),
                    record: self.record.clone(),
                };
                madsim::task::spawn(abandoned.run());
                return;
            }
            Disconnect::Abruptly | Disconnect::Silently => {
                self.record.note(&self.name, "walks away");
                self.client.handle_end();
            }
        }
        self.take_events();
    }

    /// Handles the pending events of the MQTT connection. Returns `false` when the connection has
    /// ended.
    fn take_events(&mut self) -> bool {
        while let Some(event) = self.client.poll_event() {
            match event {
                ClientEvent::Connected(connack) => self.connected(connack.session_present),
                ClientEvent::Subscribed(suback) => self.subscribed(&suback),
                ClientEvent::Message(publish) => self.message(&publish),
                ClientEvent::Published(publish, reason) => {
                    if let Some(publisher) = &mut self.publisher {
                        let who = (self.name.as_str(), self.picker.node());
                        publisher.answered(&publish, reason, (who.0, &who.1), &self.record);
                    }
                    self.settle();
                }
                ClientEvent::Closed(cause) => {
                    self.record.note(&self.name, &format!("connection over: {cause}"));
                    return false;
                }
                ClientEvent::Unsubscribed(_) => {}
            }
        }
        true
    }

    fn connected(&mut self, session_present: bool) {
        self.picker.let_in();
        self.handle.connected(self.number);
        let persistent = self.behaviour.persistent;
        let text = format!("connected, session present: {session_present}");
        let fact = Fact::Connected { client: self.name.clone(), session_present, persistent };
        self.record.fact(&self.name, &text, fact);
        self.in_force &= session_present;
        if let Some(publisher) = &self.publisher {
            publisher.repeats(&self.name, &self.record);
        }
        if !self.in_force {
            let filters = self.filters();
            for (filter, _) in &filters {
                let fact = Fact::Subscribes { client: self.name.clone(), filter: filter.clone() };
                self.record.fact(&self.name, &format!("subscribes to {filter}"), fact);
            }
            let filters: Vec<_> = filters.iter().map(|(text, qos)| (text.as_str(), *qos)).collect();
            // This call cannot fail, because the node has just accepted the connection.
            let _ = self.client.subscribe(world_now(), &filters);
        }
        self.settle();
    }

    /// Returns the topic filters to which the client subscribes, each with the requested QoS.
    fn filters(&self) -> Vec<(String, Qos)> {
        let account = &self.account;
        let surely = |filter: String| (filter, Qos::AtLeastOnce);
        let scope = account.sees.trim_end_matches('#');
        match self.part {
            ClientRole::Listener => {
                let others: &[&str] =
                    if self.has_publishers { &["board/#", "state/#"] } else { &[] };
                let others = others.iter().map(|end| surely(format!("{scope}{end}")));
                [surely(account.filter.clone())].into_iter().chain(others).collect()
            }
            ClientRole::CleanListener { .. } => vec![("#".to_owned(), Qos::AtMostOnce)],
            ClientRole::Publisher { wide } => publisher::filters(scope, wide),
        }
    }

    fn subscribed(&mut self, suback: &Suback) {
        let filters = self.filters();
        for ((filter, _), reason) in filters.iter().zip(&suback.reasons) {
            if reason.is_error() {
                let text = format!("{} may not subscribe to {filter}: {reason:?}", self.name);
                self.record.violate("S19", text);
                return;
            }
            let qos = *reason as u8;
            let (client, filter) = (self.name.clone(), filter.clone());
            let text = format!("subscribed to {filter}");
            self.record.fact(&self.name, &text, Fact::Subscribed { client, filter, qos });
        }
        self.in_force = true;
        self.handle.change(|shown| shown.subscribed = true);
        if let Some(publisher) = &mut self.publisher {
            publisher.begin(virtual_now());
        }
        self.settle();
    }

    /// Reports to the simulator whether the node has responded to all of the client's requests.
    fn settle(&self) {
        let settled = self.client.is_connected()
            && self.in_force
            && self.publisher.as_ref().is_none_or(Publisher::is_settled);
        self.handle.change(|shown| shown.settled = settled);
    }

    fn message(&mut self, publish: &Publish) {
        if let Some(packet_id) = publish.delivery.packet_id() {
            let hold = self.behaviour.hold();
            let hold = if self.handle.is_resting() { Duration::ZERO } else { hold };
            // The client must acknowledge messages in the order of their arrival.
            let earliest = self.owed.back().map_or(Duration::ZERO, |(at, _)| *at);
            self.owed.push_back(((virtual_now() + hold).max(earliest), packet_id));
        }
        let topic = publish.topic.as_str();
        let levels: Vec<&str> = topic.split('/').collect();
        match levels.as_slice() {
            ["application", _, "device", _, "event", "up"] => self.event(publish),
            ["application", _, "device", _, "event", kind] => {
                self.record.note(&self.name, &format!("{kind} event"));
            }
            _ => {
                let message = message_of(publish);
                let text = format!("{topic}: {}", String::from_utf8_lossy(&message.payload));
                let fact = Fact::Received { client: self.name.clone(), message };
                self.record.fact(&self.name, &text, fact);
            }
        }
    }

    fn event(&self, publish: &Publish) {
        let body = serde_json::from_slice(&publish.payload).map_err(|error| error.to_string());
        match body.and_then(|body| event_log::uplink(&body)) {
            Ok(event) => {
                let id = event.id.clone();
                self.record.delivered(&self.name, event);
                let Message { topic, qos, dup, .. } = message_of(publish);
                let client = self.name.clone();
                self.record.state(Fact::DeliveredAs { client, id, topic, qos, dup });
            }
            Err(why) => {
                let text = format!("{} was given an event it cannot read: {why}", self.name);
                self.record.violate("S6", text);
            }
        }
    }
}

/// Converts a received MQTT message into the format that the checkers use.
pub(super) fn message_of(publish: &Publish) -> Message {
    let dup = match publish.delivery {
        Delivery::AtMostOnce => false,
        Delivery::AtLeastOnce { dup, .. } | Delivery::ExactlyOnce { dup, .. } => dup,
    };
    Message {
        topic: publish.topic.as_str().to_owned(),
        payload: publish.payload.clone(),
        qos: publish.delivery.qos().as_u8(),
        retain: publish.retain,
        dup,
    }
}
