//! S19, MQTT: the broker delivers messages as the MQTT standard requires.
//!
//! The checker compares the messages that simulated clients publish with the messages that they
//! receive:
//!
//! * A QoS 1 message is delivered at least once, provided that the subscriber's session continues
//!   to exist. A message with QoS 0 arrives at most once.
//! * The DUP flag is set only on redeliveries.
//! * Messages from the same publisher on the same topic arrive in the order in which they were
//!   published. Clients receive the server's events in the order in which they appear in the event
//!   log.
//! * No client receives a message that was never published. No client receives a message on a topic
//!   that the client's account is not allowed to read.
//! * The broker uses only one connection per client at a time.
//! * The broker never loses a persistent session.
//! * An acknowledged command reaches its subscribers, or an event says that it is refused.
//! * For each topic, the broker stores the latest retained message that it has acknowledged to a
//!   publisher.
//!
//! The checker compares the broker with a simple reference model that sends every message to every
//! subscriber. A client must receive each acknowledged message that was published while the client
//! was subscribed. The checker looks for missing messages only at the end of the simulation.
//! Shortly before the simulation ends, the simulator picks a random subset of the clients and
//! clears their faults. Only the clients in that subset are checked for missing messages. The
//! scenario key `clients.rounds` enables extra tests with additional clients. These tests cover QoS
//! 2, wills, shared subscriptions and the propagation of new subscriptions between nodes (see
//! `sim/world/mqtt_rounds/mod.rs`).
//!
//! In a cluster with several nodes, the following deviations from the MQTT standard are allowed:
//!
//! * A node knows which messages it has delivered to a client, but not which messages other nodes
//!   have delivered. A node loses its record of delivered messages when it restarts, or when the
//!   client connects to another node. A node that has forgotten a delivery is allowed to send the
//!   message again without the DUP flag. A lagging node publishes each event later than the other
//!   nodes do. Suppose that a client receives an event from one node, and then starts a new session
//!   on a lagging node. When the lagging node catches up and publishes the same event, the client
//!   receives a duplicate.
//! * A client can abandon a connection attempt and connect to another node. If the CONNECT packet
//!   of the abandoned attempt is delayed, it can arrive after the client has connected elsewhere. A
//!   delayed CONNECT looks like a new connection from the same client, so the broker closes the
//!   client's current connection (a session takeover). After a takeover, the client's previous node
//!   loses its record of the messages that it has delivered to the client.
//! * A node that is isolated by a network partition cannot learn that one of its clients has
//!   connected to another node. During a fault, a client is allowed to have two connections at the
//!   same time, because the node with the old connection might be unreachable.
//! * A node that was paused or cut off passes its messages on late. They can follow those of their
//!   publisher's next connection.
//! * Without a quorum, a message at QoS 0 does not wait for a retained one at QoS 1 or 2, which
//!   must be stored first. MQTT orders only the messages of one QoS.
//! * Messages and session takeovers take a short time to propagate between nodes, and they take
//!   longer during a fault or a slow fsync.
//! * The broker can acknowledge a retained message shortly before every Raft follower has stored
//!   it. For a moment, a follower might therefore send the previous retained message to new
//!   subscribers.
//!
//! Source: MQTT 5.0 §3.1.2.4, §3.3.1, §4.3, §4.4, §4.6, and the same sections of MQTT 3.1.1.

mod delivery;
mod published;
mod session;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use mqtt::TopicFilter;
use scenario::FaultKind;

use super::{Cases, Exemption, Invariant, Rule, Violation, violation};
use crate::oracle::{DeviceFact, Event, Fact, Message, Observation, Reading};
use delivery::{dup, is_wanted, may_see, repeats};
use published::{Publication, Publications};
use session::{Client, Connection, Item, OwedRetained, SessionStored, Subscription};

/// The QoS with which the server publishes its events.
const EVENT_QOS: u8 = 1;
/// An acknowledged message must reach every node within this time, unless a fault is active.
const FOLLOWS: Duration = Duration::from_millis(500);
/// A node that resumes after a pause reads what waits in its connections within this time.
const READS_BACKLOG: Duration = Duration::from_secs(2);
/// A node might still process a CONNECT for up to this long after the client has abandoned the
/// connection attempt.
const LATE_MAX: Duration = Duration::from_secs(30);

/// Checks that the broker delivers MQTT messages correctly (invariant S19).
#[derive(Debug, Default)]
pub struct Mqtt {
    publications: Publications,
    clients: BTreeMap<String, Client>,
    /// When each uplink was first sent by its device.
    sent: BTreeMap<Reading, Duration>,
    /// Maps each event's `deduplicationId` to the uplink that the event reports.
    readings: BTreeMap<String, Reading>,
    /// The ids of the commands whose refusal is in the event log.
    refused: BTreeSet<String>,
    /// Number of active faults.
    faults: u32,
    disturbed: Option<Duration>,
    /// When every node has caught up after the last slow fsync.
    stalled_until: Duration,
    /// When the pause of a node last ended.
    resumed: Option<Duration>,
    calm: Duration,
    /// The number of times each node has booted.
    starts: BTreeMap<String, u64>,
    /// The names of the hosts that must be operational when the simulation ends. Every MQTT client
    /// in this list must have received all of its messages by the end of the simulation.
    core: Option<Vec<String>>,
    cases: Cases,
}

/// One delivery of an event or message to an MQTT client.
struct Delivery<'a> {
    item: Item,
    topic: &'a str,
    qos: u8,
    dup: bool,
    retain: bool,
    /// The QoS with which the event or message was published.
    published: u8,
    /// The time at which the event or message was first sent.
    since: Option<Duration>,
    /// The number of times the publisher has sent the message.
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
        if client.unanswered && client.connects_to.0 != node {
            client.stale_connect_until = at + LATE_MAX;
        }
        client.unanswered = true;
        client.roams |= !client.connects_to.0.is_empty() && client.connects_to.0 != node;
        if client.connects_to != asked || at < client.stale_connect_until {
            (client.connects_to, client.memories) = (asked, client.memories + 1);
            if clean_start || !persistent {
                client.lightly.clear();
            }
        }
        (client.clean_start, client.persistent) = (clean_start, persistent);
        if clean_start {
            client.forget_session();
        }
        client.stored = match client.stored {
            // The node might create a session even if the client never receives a CONNACK.
            SessionStored::No if persistent => SessionStored::Maybe,
            // The old session might or might not survive: Clean Start deletes it, but only if the
            // CONNECT reaches the node.
            SessionStored::Yes if clean_start => SessionStored::Maybe,
            kept @ (SessionStored::No | SessionStored::Maybe | SessionStored::Yes) => kept,
        };
    }

    fn connected(&mut self, name: &str, at: Duration, present: bool) -> Option<String> {
        let client = self.client(name);
        client.unanswered = false;
        let wrong = match (present, client.clean_start, client.stored) {
            (true, true, _) => Some("a clean start found a session"),
            (true, false, SessionStored::No) => Some("a session out of nothing"),
            (false, false, SessionStored::Yes) => Some("the persistent session is gone"),
            (true | false, false, SessionStored::Maybe | SessionStored::Yes)
            | (false, true, _)
            | (false, false, SessionStored::No) => None,
        };
        if !present {
            client.forget_session();
        }
        client.newest.retain(|(_, _, qos), _| *qos > 0);
        client.connections += 1;
        let memory = client.memories;
        client.link = Some(Connection { since: at, resumed: present, memory });
        client.stored = if client.persistent { SessionStored::Yes } else { SessionStored::No };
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
        let fresh = Subscription { filter, first: at, last: at, granted: None };
        self.client(name).subscriptions.entry(text.to_owned()).or_insert(fresh).last = at;
    }

    fn subscribed(&mut self, name: &str, at: Duration, text: &str, qos: u8) -> Option<String> {
        let client = self.clients.get_mut(name)?;
        let Some(asked) = client.subscriptions.get_mut(text) else {
            return Some(format!("{name} is granted {text}, which it has not asked for"));
        };
        let since = asked.granted.map_or(at, |(_, since)| since);
        asked.granted = Some((qos, since));
        if qos > 0 && client.persistent {
            let owed = self.publications.retained(&asked.filter, asked.last, at);
            client
                .owed
                .extend(owed.into_iter().map(|(topic, any_of)| OwedRetained { topic, any_of }));
        }
        None
    }

    /// Checks a message that one client has published and a subscriber has now received.
    fn received(&mut self, at: Duration, name: &str, message: &Message) -> Vec<String> {
        let Some(published) = self.publications.find(&message.payload).cloned() else {
            return vec![format!("phantom: {name} got {message:?}, which no client has published")];
        };
        let mut wrong = Vec::new();
        if published.topic.as_str() != message.topic {
            wrong.push(format!("{name} got {message:?}, which was said on {}", published.topic));
        }
        let delivery = Delivery {
            item: Item::Message(message.payload.clone()),
            topic: &message.topic,
            qos: message.qos,
            dup: message.dup,
            retain: message.retain,
            published: published.qos,
            since: Some(published.first),
            times: published.times,
        };
        if message.retain {
            wrong.extend(self.retained((at, name), &published, message));
        } else {
            wrong.extend(self.in_order((at, name), &published, message));
        }
        wrong.extend(self.came(name, &delivery));
        let client = self.client(name);
        client.owed.retain(|owed| !owed.any_of.contains(&message.payload));
        wrong
    }

    /// Checks that a client has received the latest retained message of a topic. A node can lag
    /// behind the Raft log. A lagging node might not have the latest retained message yet, so the
    /// checker tolerates an older one.
    fn retained(
        &self,
        (at, name): (Duration, &str),
        published: &Publication,
        message: &Message,
    ) -> Option<String> {
        if !published.retain {
            return Some(format!("{name} got {message:?}, which was not to be retained"));
        }
        let client = self.clients.get(name)?;
        // The DUP flag marks a redelivery. If the client has subscribed several times, the broker
        // might be retransmitting a retained message that it sent for an earlier SUBSCRIBE. The
        // checker therefore accepts a redelivered message that was up to date when the client first
        // subscribed.
        let moment = |asked: &Subscription| if message.dup { asked.first } else { asked.last };
        let asked = client.matching(&published.topic).map(moment).max()?;
        let behind = if self.starts.len() > 1 { FOLLOWS } else { Duration::ZERO };
        let asked = asked.saturating_sub(behind);
        (self.publications.is_superseded(published, asked) && !self.may_lag(at, Duration::ZERO))
            .then(|| {
                format!(
                    "{name} got {message:?} as retained, and a later one was acknowledged before"
                )
            })
    }

    /// Checks that messages from the same publisher on the same topic arrive in publication order.
    fn in_order(
        &mut self,
        (at, name): (Duration, &str),
        published: &Publication,
        message: &Message,
    ) -> Option<String> {
        // A client might subscribe on one node while an earlier message is still in flight from
        // another node. The broker forwards the in-flight message like any newly published one,
        // with RETAIN set to 0 even if the publisher had set it.
        let follows = self.starts.len() > 1;
        let may_lag = follows && self.may_lag(at, Duration::ZERO);
        let late = if follows { FOLLOWS } else { Duration::ZERO };
        let is_abandoned = self.is_abandoned(at, published);
        let client = self.client(name);
        let asked = client.matching(&published.topic).map(|asked| asked.first).min();
        let long_ago =
            published.acknowledged.zip(asked).is_some_and(|(done, asked)| done + late < asked);
        if long_ago && !may_lag {
            return Some(format!("{name} got {message:?}, said before it had subscribed"));
        }
        if client.got.contains_key(&Item::Message(message.payload.clone())) {
            return None;
        }
        let line = (published.publisher.clone(), published.topic.clone(), message.qos);
        let this = (published.number, published.first, published.qos);
        let newest = client.newest.entry(line).or_insert(this);
        if newest.0 <= published.number {
            *newest = this;
            return None;
        }
        // A client can receive an older message after a newer one if the publisher has
        // retransmitted the older message.
        let has_waited = may_lag && published.retain && published.qos > 0 && newest.2 == 0;
        let exemption = Exemption::first([
            (is_abandoned, Exemption::OldConnection),
            (has_waited, Exemption::RetainedWaits),
        ]);
        (published.last <= newest.1 && self.cases.applies(Rule::Deliveries, exemption)).then(|| {
            format!("out of order: {name} got {message:?} after a later one of the publisher")
        })
    }

    /// Returns whether a node has just resumed or a link has failed, and the publisher has left the
    /// connection on which it sent the message.
    fn is_abandoned(&self, at: Duration, published: &Publication) -> bool {
        let link = self.clients.get(&published.publisher).and_then(|publisher| publisher.link);
        link.is_none_or(|link| link.since > published.last)
            && (self.resumed.is_some_and(|resumed| at <= resumed + READS_BACKLOG)
                || self.may_lag(at, Duration::ZERO))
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
        let delivery =
            Delivery { item, topic, qos, dup, retain: false, published, since, times: 1 };
        self.came(name, &delivery)
    }

    /// Performs the checks that apply to every delivery to a client.
    fn came(&mut self, name: &str, delivery: &Delivery<'_>) -> Vec<String> {
        let client = self.clients.entry(name.to_owned()).or_default();
        self.cases.judge(Rule::Deliveries);
        let Some(link) = client.link else {
            return vec![format!("{name} gets a message without a connection")];
        };
        let mut wrong: Vec<String> =
            [may_see(client, delivery), is_wanted(client, delivery), dup(client, delivery)]
                .into_iter()
                .flatten()
                .collect();
        wrong.extend(repeats(client, delivery, link.memory));
        let what = format!("{name} got {:?} on {}", delivery.item, delivery.topic);
        wrong.into_iter().map(|why| format!("{what}: {why}")).collect()
    }

    /// Returns whether some node might be behind in the Raft log because of a current or recent
    /// fault, or a slow fsync.
    fn may_lag(&self, at: Duration, since: Duration) -> bool {
        let disturbed = self.disturbed.is_some_and(|then| at < then.max(since) + self.calm);
        self.starts.len() > 1 && (self.faults > 0 || disturbed || at < self.stalled_until)
    }

    /// Checks a message that a client received on its old connection after it had already opened a
    /// new connection.
    fn stale(
        &mut self,
        (at, name): (Duration, &str),
        since: Duration,
        message: Option<&Message>,
    ) -> Option<String> {
        let roams = self.clients.get(name).is_some_and(|one| one.roams && !one.persistent);
        // TCP can hold what the node has written for seconds after a cut has ended.
        let published = message.and_then(|one| self.publications.find(&one.payload));
        let published_at = published.map(|one| one.first);
        let written_at = published_at.filter(|first| *first > since).unwrap_or(at);
        let lags = roams && at < since + FOLLOWS || self.may_lag(written_at, since);
        if !self.cases.applies(Rule::Deliveries, Exemption::Lagging.when(lags)) {
            return None;
        }
        let newer = message.is_none() || published_at > Some(since);
        newer.then(|| {
            let at = since.as_secs_f64();
            format!(
                "two live connections of {name}: one that was replaced at {at:.6}s got \
                 {message:?}"
            )
        })
    }

    /// Finds a message that a client should have received but did not. The `core` argument lists
    /// the clients to check.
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

    /// Finds an acknowledged message that should have been delivered to the client but was not. A
    /// client must receive every message that was published after the client subscribed. The last
    /// retained message on a topic must also reach clients that subscribed while it was being
    /// published. This includes every client that subscribed before the broker acknowledged the
    /// message to the publisher. The client might receive the message live (retain flag clear) or
    /// as a stored message (retain flag set), and the checker accepts both.
    fn missing_message(&self, name: &str, client: &Client) -> Option<String> {
        self.publications.all().find_map(|(payload, published)| {
            let acknowledged = published.acknowledged.filter(|_| published.qos > 0)?;
            let sees = client.sees.as_ref().is_some_and(|sees| sees.matches(&published.topic));
            let last = || {
                published.retain
                    && client.subscribed_before(&published.topic, acknowledged)
                    && !self.publications.is_superseded(published, Duration::MAX)
            };
            let due = client.subscribed_at(&published.topic, published.first) || last();
            let got = client.got.contains_key(&Item::Message(payload.clone()));
            let text = String::from_utf8_lossy(payload);
            let is_refused = || self.refused.iter().any(|id| text.contains(id));
            (sees && due && !got && !is_refused()).then(|| {
                format!("{name} has not got {text} on {}, which was acknowledged", published.topic)
            })
        })
    }

    /// Compares the events that clients have received with the final event log. Each client must
    /// receive all of its events, in the order in which they appear in the event log.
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
            client.subscriptions.values().filter(|asked| asked.filter.as_str().contains("/event/"));
        let granted = events.filter_map(|asked| asked.granted).filter(|(qos, _)| *qos > 0);
        let since = granted.map(|(_, since)| since).min()?;
        log.iter().find_map(|event| {
            let later = self.sent.get(&event.reading).is_some_and(|at| *at >= since);
            let got = client.got.contains_key(&Item::Event(event.id.clone()));
            (later && !got).then(|| format!("{name} has not got event {event:?}"))
        })
    }
}

impl Mqtt {
    /// Updates the checker's state from one simulation event.
    #[expect(clippy::wildcard_enum_match_arm, reason = "others concern other promises")]
    fn note(&mut self, at: Duration, fact: &Fact) {
        match fact {
            Fact::UplinkSent { reading, .. } => {
                self.sent.entry(reading.clone()).or_insert(at);
            }
            Fact::Started { node } => *self.starts.entry(node.clone()).or_default() += 1,
            Fact::Begins(setting) => self.calm = setting.calm,
            Fact::Fault { kind, begins, .. } => {
                if *kind == FaultKind::Pause && !begins {
                    self.resumed = Some(at);
                }
                self.faults = self.faults.saturating_add_signed(if *begins { 1 } else { -1 });
                self.disturbed = Some(at);
            }
            Fact::Stalled { until, .. } => {
                self.stalled_until = self.stalled_until.max(*until + FOLLOWS);
            }
            Fact::Device(_, DeviceFact::CommandRefused(id)) => self.refused.extend([id.clone()]),
            Fact::Account { client, sees } => self.account(client, sees),
            Fact::Connecting { client, node, clean_start, persistent } => {
                self.connecting((at, client, node), *clean_start, *persistent);
            }
            Fact::Disconnected { client } => self.disconnected(client),
            Fact::Subscribes { client, filter } => self.subscribes(client, at, filter),
            Fact::Published { message, acknowledged: true, .. } => {
                self.publications.acknowledge(at, &message.payload);
            }
            Fact::Delivered { event, .. } => {
                self.readings.insert(event.id.clone(), event.reading.clone());
            }
            Fact::Rested { core } => self.core = Some(core.clone()),
            _ => {}
        }
    }

    /// Checks one simulation event against the MQTT delivery rules. Returns an error message for
    /// each broken rule.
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
                self.publications.send(at, client, message).err().into_iter().collect()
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

    fn cases(&self) -> &Cases {
        &self.cases
    }

    fn observe(&mut self, seen: &Observation) -> Vec<Violation> {
        let at = seen.at;
        self.note(at, &seen.fact);
        let wrong = self.judge(at, &seen.fact);
        wrong.into_iter().map(|text| violation("S19", seen, text)).collect()
    }

    fn waiting(&self, core: &[String]) -> Option<String> {
        self.missing(core)
    }
}
