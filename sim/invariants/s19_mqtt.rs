//! S19, MQTT: the broker delivers messages as the MQTT standard demands. No client receives a
//! message that its account is not allowed to read.
//!
//! The checker compares the messages that simulated clients publish and receive:
//!
//! * A message with QoS 1 arrives at least once while the client's session exists. A message with
//!   QoS 0 arrives at most once.
//! * Only repeated deliveries have the DUP flag.
//! * Messages of one publisher on one topic arrive in their original order. The server's events
//!   arrive in the order of the event log.
//! * No client receives a message that was never published, or that its account is not allowed to
//!   read.
//! * The broker uses only one connection per client at a time.
//! * The broker never loses a persistent session.
//! * The retained message of a topic is the last retained message that the broker has acknowledged.
//!
//! The checker compares the broker with a simple model that sends every message to every
//! subscriber. A client must receive each acknowledged message that was published while the client
//! was subscribed. The checker reports missing messages only at the end of the simulation, and only
//! for clients that must work at the end. With `clients.rounds`, further clients check QoS 2,
//! wills, new routes and shared subscriptions across nodes (`sim/world/rounds/mod.rs`).
//!
//! In a cluster with several nodes, the following deviations from the MQTT standard are allowed:
//!
//! * A node remembers only its own deliveries to a client. The node forgets these deliveries when
//!   it restarts, or when the client connects to another node. After a node has forgotten a
//!   delivery, it can deliver the message again without the DUP flag. A client can also receive an
//!   older event once more if its session begins at a node that has not applied the newest log
//!   entries.
//! * A client can give up a connection attempt and connect to another node. If the first node
//!   accepts the abandoned attempt later, the first node takes over the client's session. The node
//!   with the current connection then forgets its deliveries to the client.
//! * A node that is cut off cannot know that its client has connected to another node. Two
//!   simultaneous connections of one client are therefore allowed during a fault.
//! * A message or a take-over needs a moment to reach another node, and longer during a fault.
//! * A Raft follower can store a retained message shortly after the publisher has received the
//!   acknowledgement.
//!
//! Source: MQTT 5.0 §3.1.2.4, §3.3.1, §4.3, §4.4, §4.6, and the same sections of MQTT 3.1.1.

mod delivery;
mod flood;
mod session;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::time::Duration;

use mqtt::TopicFilter;

use super::{Invariant, Violation, violation};
use crate::oracle::{Event, Fact, Message, Reading, Seen};
use delivery::{dup, is_wanted, may_see, repeats};
use flood::{Flood, Said};
use session::{Asked, Client, Item, Kept, Link, Owed};

/// The QoS with which the server publishes its events.
const EVENT_QOS: u8 = 1;
/// Maximum time from the acknowledgement of a message until all nodes store the message, if no
/// fault is active.
const FOLLOWS: Duration = Duration::from_millis(500);
/// Time after an unanswered connection attempt during which a node can still open a session for
/// this attempt.
const LATE_MAX: Duration = Duration::from_secs(30);

/// Checks that the broker delivers MQTT messages correctly (invariant S19).
#[derive(Debug, Default)]
pub struct Mqtt {
    flood: Flood,
    clients: BTreeMap<String, Client>,
    /// When each uplink was first sent by its device.
    sent: BTreeMap<Reading, Duration>,
    /// The uplink that each event reports, by the event's `deduplicationId`.
    readings: BTreeMap<String, Reading>,
    /// Number of active faults.
    faults: u32,
    disturbed: Option<Duration>,
    calm: Duration,
    /// How often each node has started.
    starts: BTreeMap<String, u64>,
    /// The names of the hosts that must work at the end of the simulation. At the end, the clients
    /// among these hosts must have received all messages.
    core: Option<Vec<String>>,
    /// True if disks have lost an unknown part of their data. The checker stops after such a
    /// partial loss of data.
    void: bool,
}

/// One delivery of an event or message to an MQTT client.
struct Coming<'a> {
    item: Item,
    topic: &'a str,
    qos: u8,
    dup: bool,
    retain: bool,
    /// The QoS with which the event or message was published.
    published: u8,
    /// When the event or message was first sent.
    since: Option<Duration>,
    /// How often the publisher has sent the message.
    times: u32,
}

impl Mqtt {
    fn client(&mut self, name: &str) -> &mut Client {
        self.clients.entry(name.to_owned()).or_default()
    }

    fn account(&mut self, name: &str, sees: &str) {
        let connections = self.client(name).connections;
        let sees = TopicFilter::parse(sees).ok();
        *self.client(name) = Client { sees, connections, ..Client::default() };
    }

    fn connecting(
        &mut self,
        (at, name, node): (Duration, &str, &str),
        clean_start: bool,
        persistent: bool,
    ) {
        let starts = self.starts.get(node).copied().unwrap_or(0);
        let client = self.client(name);
        let asked = (node.to_owned(), starts);
        if client.unanswered && client.asks.0 != node {
            client.haunted_until = at + LATE_MAX;
        }
        client.unanswered = true;
        client.roams |= !client.asks.0.is_empty() && client.asks.0 != node;
        if client.asks != asked || at < client.haunted_until {
            (client.asks, client.memories) = (asked, client.memories + 1);
            if clean_start || !persistent {
                client.lightly.clear();
            }
        }
        (client.clean_start, client.persistent) = (clean_start, persistent);
        client.of_the_past = false;
        if clean_start {
            client.forget_session();
        }
        client.kept = match client.kept {
            // The node may create a session even if the client receives no answer to its connection
            // attempt.
            Kept::No if persistent => Kept::Maybe,
            // A connection attempt with a clean start deletes the old session, but the attempt may
            // not reach the node.
            Kept::Yes if clean_start => Kept::Maybe,
            kept @ (Kept::No | Kept::Maybe | Kept::Yes) => kept,
        };
    }

    fn connected(&mut self, name: &str, at: Duration, present: bool) -> Option<String> {
        let client = self.client(name);
        client.unanswered = false;
        if client.of_the_past {
            return None;
        }
        let wrong = match (present, client.clean_start, client.kept) {
            (true, true, _) => Some("a clean start found a session"),
            (true, false, Kept::No) => Some("a session out of nothing"),
            (false, false, Kept::Yes) => Some("the persistent session is gone"),
            (true | false, false, Kept::Maybe | Kept::Yes)
            | (false, true, _)
            | (false, false, Kept::No) => None,
        };
        if !present {
            client.forget_session();
        }
        client.newest.retain(|(_, _, qos), _| *qos > 0);
        client.connections += 1;
        let memory = client.memories;
        client.link = Some(Link { since: at, resumed: present, memory });
        client.kept = if client.persistent { Kept::Yes } else { Kept::No };
        wrong.map(|what| format!("{name} connected: {what}"))
    }

    fn disconnected(&mut self, name: &str) {
        let client = self.client(name);
        client.link = None;
        if !client.persistent {
            client.forget_session();
        }
    }

    fn subscribes(&mut self, name: &str, at: Duration, text: &str) {
        let Ok(filter) = TopicFilter::parse(text) else { return };
        let fresh = Asked { filter, first: at, last: at, granted: None };
        self.client(name).asked.entry(text.to_owned()).or_insert(fresh).last = at;
    }

    fn subscribed(&mut self, name: &str, at: Duration, text: &str, qos: u8) -> Option<String> {
        let client = self.clients.get_mut(name)?;
        let Some(asked) = client.asked.get_mut(text) else {
            return Some(format!("{name} is granted {text}, which it has not asked for"));
        };
        let since = asked.granted.map_or(at, |(_, since)| since);
        asked.granted = Some((qos, since));
        if qos > 0 && client.persistent {
            let owed = self.flood.retained(&asked.filter, asked.last, at);
            client.owed.extend(owed.into_iter().map(|(topic, any_of)| Owed { topic, any_of }));
        }
        None
    }

    /// Checks a published message that a client has received.
    fn received(&mut self, at: Duration, name: &str, message: &Message) -> Vec<String> {
        let Some(said) = self.flood.said(&message.payload).cloned() else {
            if self.flood.is_lost(&message.payload) {
                return Vec::new();
            }
            return vec![format!("phantom: {name} got {message:?}, which no client has published")];
        };
        let mut wrong = Vec::new();
        if said.topic.as_str() != message.topic {
            wrong.push(format!("{name} got {message:?}, which was said on {}", said.topic));
        }
        let coming = Coming {
            item: Item::Message(message.payload.clone()),
            topic: &message.topic,
            qos: message.qos,
            dup: message.dup,
            retain: message.retain,
            published: said.qos,
            since: Some(said.first),
            times: said.times,
        };
        if message.retain {
            wrong.extend(self.retained((at, name), &said, message));
        } else {
            wrong.extend(self.in_line((at, name), &said, message));
        }
        wrong.extend(self.came(name, &coming));
        let client = self.client(name);
        client.owed.retain(|owed| !owed.any_of.contains(&message.payload));
        wrong
    }

    /// Checks that a client has received the latest retained message of a topic. A node that has
    /// not applied the latest log entries is allowed to send an older retained message.
    fn retained(
        &self,
        (at, name): (Duration, &str),
        said: &Said,
        message: &Message,
    ) -> Option<String> {
        if !said.retain {
            return Some(format!("{name} got {message:?}, which was not to be retained"));
        }
        let client = self.clients.get(name)?;
        // A retained message with the DUP flag may be the answer to an earlier SUBSCRIBE in the
        // same session.
        let moment = |asked: &Asked| if message.dup { asked.first } else { asked.last };
        let asked = client.matching(&said.topic).map(moment).max()?;
        let behind = if self.starts.len() > 1 { FOLLOWS } else { Duration::ZERO };
        let asked = asked.saturating_sub(behind);
        (self.flood.is_superseded(said, asked) && !self.may_lag(at, Duration::ZERO)).then(|| {
            format!("{name} got {message:?} as retained, and a later one was acknowledged before")
        })
    }

    /// Checks that messages of one publisher on one topic arrive in the order in which they were
    /// published.
    fn in_line(
        &mut self,
        (at, name): (Duration, &str),
        said: &Said,
        message: &Message,
    ) -> Option<String> {
        // A message may reach another node only after a client has subscribed there. The client
        // then receives even a retained message as a new message, without the retain flag.
        let follows = self.starts.len() > 1;
        let may_lag = follows && self.may_lag(at, Duration::ZERO);
        let late = if follows { FOLLOWS } else { Duration::ZERO };
        let client = self.client(name);
        let asked = client.matching(&said.topic).map(|asked| asked.first).min();
        let long_ago =
            said.acknowledged.zip(asked).is_some_and(|(done, asked)| done + late < asked);
        if long_ago && !may_lag {
            return Some(format!("{name} got {message:?}, said before it had subscribed"));
        }
        if client.got.contains_key(&Item::Message(message.payload.clone())) {
            return None;
        }
        let line = (said.publisher.clone(), said.topic.clone(), message.qos);
        let newest = client.newest.entry(line).or_insert((said.number, said.first));
        if newest.0 <= said.number {
            *newest = (said.number, said.first);
            return None;
        }
        // A client can receive an older message after a newer one if the publisher has repeated the
        // older message.
        (said.last <= newest.1).then(|| {
            format!("out of order: {name} got {message:?} after a later one of the publisher")
        })
    }

    /// Checks an event that a client has received.
    fn event(&mut self, name: &str, id: &str, topic: &str, (qos, dup): (u8, bool)) -> Vec<String> {
        let reading = self.readings.get(id);
        let since = reading.and_then(|reading| self.sent.get(reading)).copied();
        let item = Item::Event(id.to_owned());
        let client = self.client(name);
        if !client.got.contains_key(&item) {
            client.events.push(id.to_owned());
        }
        let published = EVENT_QOS;
        let coming = Coming { item, topic, qos, dup, retain: false, published, since, times: 1 };
        self.came(name, &coming)
    }

    /// Performs the checks that apply to every delivery to a client.
    fn came(&mut self, name: &str, coming: &Coming<'_>) -> Vec<String> {
        let client = self.client(name);
        // The checker forgets all connections when the nodes lose their data. Messages from the old
        // cluster can still arrive afterwards, and the checker ignores them.
        let Some(link) = client.link else { return Vec::new() };
        let mut wrong: Vec<String> =
            [may_see(client, coming), is_wanted(client, coming), dup(client, coming)]
                .into_iter()
                .flatten()
                .collect();
        wrong.extend(repeats(client, coming, link.memory));
        let what = format!("{name} got {:?} on {}", coming.item, coming.topic);
        wrong.into_iter().map(|why| format!("{what}: {why}")).collect()
    }

    /// Returns whether a node might lack the latest log entries because of a fault.
    fn may_lag(&self, at: Duration, since: Duration) -> bool {
        let disturbed = self.disturbed.is_some_and(|then| at < then.max(since) + self.calm);
        self.starts.len() > 1 && (self.faults > 0 || disturbed)
    }

    /// Checks a message that has arrived over an old connection of a client that already has a
    /// newer connection.
    fn stale(
        &self,
        (at, name): (Duration, &str),
        since: Duration,
        message: Option<&Message>,
    ) -> Option<String> {
        let roams = self.clients.get(name).is_some_and(|one| one.roams && !one.persistent);
        if roams && at < since + FOLLOWS || self.may_lag(at, since) {
            return None;
        }
        let newer = match message {
            None => true,
            Some(message) => {
                self.flood.said(&message.payload).is_some_and(|said| said.first > since)
            }
        };
        newer.then(|| {
            let at = since.as_secs_f64();
            format!(
                "two live connections of {name}: one that was replaced at {at:.6}s got \
                 {message:?}"
            )
        })
    }

    /// Finds a message that a client in `core` should have received, but has not received.
    fn missing(&self, core: &[String]) -> Option<String> {
        let lasting =
            |(name, client): &(&String, &Client)| core.contains(name) && client.is_lasting();
        self.clients.iter().filter(lasting).find_map(|(name, client)| {
            let owed = client
                .owed
                .first()
                .map(|owed| format!("{name} has not got what is retained on {}", owed.topic));
            owed.or_else(|| self.missing_message(name, client))
        })
    }

    /// Finds an acknowledged message that the client should have received, but has not received. A
    /// client must receive each message that was published after the client's subscription. A
    /// client must also receive the last retained message of a topic, if this message was
    /// acknowledged after the subscription. This retained message can arrive with or without the
    /// retain flag.
    fn missing_message(&self, name: &str, client: &Client) -> Option<String> {
        self.flood.all().find_map(|(payload, said)| {
            let acknowledged = said.acknowledged.filter(|_| said.qos > 0)?;
            let sees = client.sees.as_ref().is_some_and(|sees| sees.matches(&said.topic));
            let last = || {
                said.retain
                    && client.asked_before(&said.topic, acknowledged)
                    && !self.flood.is_superseded(said, Duration::MAX)
            };
            let due = client.subscribed_at(&said.topic, said.first) || last();
            let got = client.got.contains_key(&Item::Message(payload.clone()));
            (sees && due && !got).then(|| {
                let text = String::from_utf8_lossy(payload);
                format!("{name} has not got {text} on {}, which was acknowledged", said.topic)
            })
        })
    }

    /// Compares the events that clients have received with the final event log. The events must
    /// have arrived in the order of the event log, and no event is allowed to be missing.
    fn ended(&self, log: &[Event]) -> Vec<String> {
        let places: BTreeMap<&str, usize> =
            log.iter().enumerate().map(|(place, event)| (event.id.as_str(), place)).collect();
        let mut wrong = Vec::new();
        for (name, client) in &self.clients {
            let came: Vec<(usize, &str)> = client
                .events
                .iter()
                .filter_map(|id| Some((*places.get(id.as_str())?, id.as_str())))
                .collect();
            let turned = came.windows(2).find(|pair| pair[0].0 > pair[1].0);
            wrong.extend(turned.map(|pair| {
                format!("out of order: {name} got event {} before event {}", pair[0].1, pair[1].1)
            }));
        }
        let core = self.core.iter().flatten();
        for (name, client) in core.filter_map(|name| self.clients.get_key_value(name)) {
            wrong.extend(self.missing_event(name, client, log));
        }
        wrong
    }

    fn missing_event(&self, name: &str, client: &Client, log: &[Event]) -> Option<String> {
        if !client.is_lasting() {
            return None;
        }
        let events =
            client.asked.values().filter(|asked| asked.filter.as_str().contains("/event/"));
        let granted = events.filter_map(|asked| asked.granted).filter(|(qos, _)| *qos > 0);
        let since = granted.map(|(_, since)| since).min()?;
        log.iter().find_map(|event| {
            let later = self.sent.get(&event.reading).is_some_and(|at| *at >= since);
            let got = client.got.contains_key(&Item::Event(event.id.clone()));
            (later && !got).then(|| format!("{name} has not got event {event:?}"))
        })
    }

    fn lose_all(&mut self) {
        self.flood.lose_all();
        for client in self.clients.values_mut() {
            client.forget_session();
            (client.link, client.kept, client.of_the_past) = (None, Kept::Maybe, true);
        }
    }
}

impl Mqtt {
    /// Stores the facts that later checks need.
    #[expect(clippy::wildcard_enum_match_arm, reason = "others concern other promises")]
    fn note(&mut self, at: Duration, fact: &Fact) {
        match fact {
            Fact::UplinkSent { reading, .. } => {
                self.sent.entry(reading.clone()).or_insert(at);
            }
            Fact::Started { node } => *self.starts.entry(node.clone()).or_default() += 1,
            Fact::Begins(setting) => self.calm = setting.calm,
            Fact::Fault { begins, .. } => {
                self.faults = self.faults.saturating_add_signed(if *begins { 1 } else { -1 });
                self.disturbed = Some(at);
            }
            Fact::DiskLost { wiped: false, .. } => self.void = true,
            Fact::DiskLost { wiped: true, .. } => self.lose_all(),
            Fact::Account { client, sees } => self.account(client, sees),
            Fact::Connecting { client, node, clean_start, persistent } => {
                self.connecting((at, client, node), *clean_start, *persistent);
            }
            Fact::Disconnected { client } => self.disconnected(client),
            Fact::Subscribes { client, filter } => self.subscribes(client, at, filter),
            Fact::Published { message, acknowledged: true, .. } => {
                self.flood.acknowledge(at, &message.payload);
            }
            Fact::Delivered { event, .. } => {
                self.readings.insert(event.id.clone(), event.reading.clone());
            }
            Fact::Rested { core } => self.core = Some(core.clone()),
            _ => {}
        }
    }

    /// Returns a description of each MQTT violation that a fact reveals.
    #[expect(clippy::wildcard_enum_match_arm, reason = "others concern other promises")]
    fn judge(&mut self, at: Duration, fact: &Fact) -> Vec<String> {
        match fact {
            Fact::Connected { client, session_present, .. } => {
                self.connected(client, at, *session_present).into_iter().collect()
            }
            Fact::Subscribed { client, filter, qos } => {
                self.subscribed(client, at, filter, *qos).into_iter().collect()
            }
            Fact::Published { client, message, acknowledged: false } => {
                self.flood.send(at, client, message).err().into_iter().collect()
            }
            Fact::Received { client, message } => self.received(at, client, message),
            Fact::DeliveredAs { client, id, topic, qos, dup } => {
                self.event(client, id, topic, (*qos, *dup))
            }
            Fact::Stale { client, since, message } => {
                self.stale((at, client), *since, message.as_ref()).into_iter().collect()
            }
            Fact::Rested { core } => self.missing(core).into_iter().collect(),
            Fact::Ended { log } => self.ended(log),
            _ => Vec::new(),
        }
    }
}

impl Invariant for Mqtt {
    fn name(&self) -> &'static str {
        "S19"
    }

    fn observe(&mut self, seen: &Seen) -> Vec<Violation> {
        let at = seen.at;
        if self.void {
            return Vec::new();
        }
        self.note(at, &seen.fact);
        let wrong = self.judge(at, &seen.fact);
        wrong.into_iter().map(|text| violation("S19", seen, text)).collect()
    }

    fn waiting(&self, core: &[String]) -> Option<String> {
        if self.void { None } else { self.missing(core) }
    }
}
