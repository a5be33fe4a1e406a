//! Tracks the session, subscriptions and received messages of one simulated MQTT client. The MQTT
//! checker (invariant S19) uses these records to decide which messages the client must receive.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use bytes::Bytes;
use mqtt::{TopicFilter, TopicName};

/// Identifies an event or message that an MQTT client can receive.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Item {
    /// An event of the server, identified by its `deduplicationId`.
    Event(String),
    /// A message that a client has published, identified by its payload.
    Message(Bytes),
}

/// Indicates whether the broker has stored a session for an MQTT client.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum SessionStored {
    /// The broker has stored no session for the client.
    #[default]
    No,
    /// The broker might or might not have stored a session. The client's next CONNACK will reveal
    /// whether a session exists.
    Maybe,
    /// The broker has stored a session for the client.
    Yes,
}

/// A subscription of an MQTT client.
#[derive(Clone, Debug)]
pub(super) struct Subscription {
    pub(super) filter: TopicFilter,
    /// The time of the client's first SUBSCRIBE for this filter in the current session.
    pub(super) first: Duration,
    /// The time of the client's latest SUBSCRIBE for this filter.
    pub(super) last: Duration,
    /// The first value is the QoS that the latest SUBACK granted for this filter. The second value
    /// is the time of the filter's first SUBACK in this session.
    pub(super) granted: Option<(u8, Duration)>,
}

/// Counts how many times one event or message was delivered during one MQTT session.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct DeliveryCount {
    /// Identifies the connection on which the event or message was last delivered. A client's
    /// connections are numbered consecutively.
    pub(super) connection: u64,
    /// How many times the client has received this event or message on that same connection.
    pub(super) here: u32,
    /// The number of times that the message or event was delivered without the DUP flag. This
    /// counter is reset whenever the broker might have lost track of which messages it has
    /// delivered, for example after a node restart.
    pub(super) plain: u32,
    /// The value of the [`Client::memories`] counter for the connection that last delivered this
    /// item. If the counter has increased since then, the broker might have forgotten the delivery
    /// and is allowed to resend the item without the DUP flag.
    pub(super) memory: u64,
}

/// A retained message that the broker must send to a new subscriber. The `any_of` set lists the
/// acceptable payloads, because the checker cannot always tell which message the broker has
/// retained.
#[derive(Clone, Debug)]
pub(super) struct OwedRetained {
    pub(super) topic: TopicName,
    pub(super) any_of: BTreeSet<Bytes>,
}

/// The current connection of an MQTT client.
#[derive(Clone, Copy, Debug)]
pub(super) struct Connection {
    /// The time at which the node accepted the connection.
    pub(super) since: Duration,
    /// True if the connection resumes an earlier session.
    pub(super) resumed: bool,
    /// The value of the [`Client::memories`] counter when this connection was opened. The counter
    /// increases whenever the broker might have forgotten which messages it has delivered to the
    /// client.
    pub(super) memory: u64,
}

/// The checker's view of one MQTT client.
#[derive(Clone, Debug, Default)]
pub(super) struct Client {
    /// The topics that the client's account is allowed to read.
    pub(super) sees: Option<TopicFilter>,
    pub(super) stored: SessionStored,
    /// True if the client has asked for a persistent session.
    pub(super) persistent: bool,
    /// True if the client's latest connection attempt asked for a clean start.
    pub(super) clean_start: bool,
    /// The node that the client last tried to connect to. The second value is the node's boot count
    /// at the time of that attempt.
    pub(super) connects_to: (String, u64),
    /// True if the client has tried to connect to more than one node.
    pub(super) roams: bool,
    /// True if the client has not yet received a response to its latest connection attempt.
    pub(super) unanswered: bool,
    /// A CONNECT can still be in flight after the client has abandoned the attempt. This is the
    /// latest time at which a node might process such a CONNECT. The broker treats a delayed
    /// CONNECT as a new connection from the same client, so it might close the client's current
    /// connection.
    pub(super) stale_connect_until: Duration,
    /// Counts how often the broker might have forgotten which messages it has delivered to this
    /// client. The counter is updated when the client tries to connect. As long as the counter does
    /// not change, the broker must set the DUP flag on every redelivery. The record of delivered
    /// messages is lost when the client's node restarts, or when the client connects to another
    /// node.
    pub(super) memories: u64,
    pub(super) link: Option<Connection>,
    /// The number of times the client has connected.
    pub(super) connections: u64,
    /// The subscriptions of the current session, keyed by topic filter.
    pub(super) subscriptions: BTreeMap<String, Subscription>,
    /// The deliveries to the client in the current session.
    pub(super) got: BTreeMap<Item, DeliveryCount>,
    /// The number of times the client has received each event or message at QoS 0.
    pub(super) lightly: BTreeMap<Item, u32>,
    /// The newest message that the client has received for each combination of publisher, topic and
    /// QoS. Each map entry holds the message's sequence number, the time at which the publisher
    /// first sent the message, and with which QoS. Messages with the same publisher, topic and QoS
    /// must arrive in order.
    pub(super) newest: BTreeMap<(String, TopicName, u8), (u64, Duration, u8)>,
    /// The IDs of the events that the client has received in the current session, in order of first
    /// arrival.
    pub(super) events: Vec<String>,
    /// The retained messages that the broker has yet to deliver to the client.
    pub(super) owed: Vec<OwedRetained>,
}

impl Client {
    /// Discards all records of the client's current session. Messages that the client receives
    /// afterwards are counted as part of a new session.
    pub(super) fn forget_session(&mut self) {
        self.subscriptions.clear();
        self.got.clear();
        self.newest.clear();
        self.events.clear();
        self.owed.clear();
    }

    /// Returns the client's subscriptions that match the given topic.
    pub(super) fn matching(&self, topic: &TopicName) -> impl Iterator<Item = &Subscription> {
        self.subscriptions.values().filter(|asked| asked.filter.matches(topic))
    }

    /// Returns whether the client definitely had a subscription to the topic, with a QoS above 0,
    /// at the given time.
    pub(super) fn subscribed_at(&self, topic: &TopicName, moment: Duration) -> bool {
        let mut granted = self.matching(topic).filter_map(|asked| asked.granted);
        granted.any(|(qos, since)| qos > 0 && since <= moment)
    }

    /// Returns whether the client had sent a SUBSCRIBE for the topic by the given time. The
    /// function ignores subscriptions with a granted QoS of 0.
    pub(super) fn subscribed_before(&self, topic: &TopicName, moment: Duration) -> bool {
        let granted = |asked: &Subscription| asked.granted.is_some_and(|(qos, _)| qos > 0);
        self.matching(topic).any(|asked| granted(asked) && asked.first <= moment)
    }

    /// Returns whether the client's session will survive a dropped connection or a node restart.
    pub(super) fn is_lasting(&self) -> bool {
        self.persistent && self.stored == SessionStored::Yes
    }
}
