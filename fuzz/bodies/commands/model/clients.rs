//! Models persistent MQTT sessions, including each session's message queue and the connection that
//! owns the session.

use std::collections::BTreeMap;

use clock::WallTime;
use mac::NodeId;
use mqtt::{TopicFilter, TopicName};
use store::limits::{CLIENT_SESSIONS_MAX, FIRST_EVENTS, LONG_QUEUE_MAX, SESSION_EVENTS_MAX};
use store::model::MqttScope;
use store::{
    EventRecord, MessageRef, MqttMessage, MqttSubscription, QueueEntry, Refusal, Reply, Retained,
};

use super::{DONE, Decision, Model, in_use, invalid, limit_reached, need, not_found};

/// An MQTT session that outlives its connection.
pub(crate) struct ClientSession {
    pub(crate) client_id: String,
    pub(crate) account: String,
    pub(crate) fence: u64,
    pub(crate) node: Option<NodeId>,
    pub(crate) expiry_s: u32,
    /// When the session expires, in microseconds on the cluster's monotonic clock. `None` if no
    /// expiry is scheduled.
    pub(crate) ends_at: Option<u64>,
    pub(crate) subscriptions: BTreeMap<String, MqttSubscription>,
    pub(crate) queue: BTreeMap<u64, QueueEntry>,
    /// The events that have yet to enter the queue, each with the number of its filters.
    pub(crate) behind: BTreeMap<u64, u64>,
    pub(crate) next: u64,
    pub(crate) dropped: u64,
    pub(crate) created_at: WallTime,
}

impl ClientSession {
    fn has_room_for_event(&self) -> bool {
        self.node.is_some() && self.queue.len() < SESSION_EVENTS_MAX
    }

    fn push(&mut self, place: QueueEntry) {
        self.queue.insert(self.next, place);
        self.next += 1;
        // The limit of all queues together is not modelled: a fuzz run is too short to reach it.
        if self.queue.len() > LONG_QUEUE_MAX {
            self.queue.pop_first();
            self.dropped += 1;
        }
    }
}

const fn event_entry(sequence: u64) -> QueueEntry {
    QueueEntry { pointer: MessageRef::Event(sequence), qos: 1, options: None }
}

impl Model {
    pub(super) fn open(
        &mut self,
        client_id: &str,
        account: &str,
        clean_start: bool,
        expiry_s: u32,
        node: NodeId,
    ) -> Decision {
        need(self.accounts.contains_key(account), not_found())?;
        let old = self.sessions.get(client_id);
        need(old.is_none_or(|old| old.account == account), in_use())?;
        need(old.is_some() || self.sessions.len() < CLIENT_SESSIONS_MAX, limit_reached())?;
        let present = old.is_some() && !clean_start;
        if !present {
            self.sessions.remove(client_id);
        }
        self.fences += 1;
        let created_at = self.now;
        let session = self.sessions.entry(client_id.to_owned()).or_insert_with(|| ClientSession {
            client_id: client_id.to_owned(),
            account: account.to_owned(),
            fence: 0,
            node: None,
            expiry_s: 0,
            ends_at: None,
            subscriptions: BTreeMap::new(),
            queue: BTreeMap::new(),
            behind: BTreeMap::new(),
            next: 1,
            dropped: 0,
            created_at,
        });
        (session.fence, session.node) = (self.fences, Some(node));
        (session.expiry_s, session.ends_at) = (expiry_s, None);
        self.catch_up(client_id, FIRST_EVENTS);
        Ok(Reply::ClientSession { present, fence: self.fences })
    }

    /// Returns the MQTT session for `client_id`, unless a newer connection has taken over the
    /// session. Each new connection gets a new fencing token, and `fence` must be the latest token.
    fn owned(&mut self, client_id: &str, fence: u64) -> Result<&mut ClientSession, Refusal> {
        let session = self.sessions.get_mut(client_id).ok_or_else(not_found)?;
        if session.fence == fence { Ok(session) } else { Err(Refusal::Fenced) }
    }

    pub(super) fn close(&mut self, client_id: &str, fence: u64, end: bool) -> Decision {
        self.owned(client_id, fence)?;
        if end {
            self.sessions.remove(client_id);
        } else {
            self.disconnect(client_id);
        }
        DONE
    }

    /// Marks the client as disconnected and schedules the expiry of its session.
    pub(super) fn disconnect(&mut self, client_id: &str) {
        let Some(session) = self.sessions.get_mut(client_id) else { return };
        session.node = None;
        session.ends_at = match session.expiry_s {
            u32::MAX => None,
            seconds => Some(self.ticks.saturating_add(u64::from(seconds) * 1_000_000)),
        };
        if session.expiry_s == 0 {
            self.sessions.remove(client_id);
        }
    }

    /// Schedules the expiry of a node's MQTT sessions when the node has been unreachable for too
    /// long. If the node becomes reachable again, the scheduled expiry is cancelled. `given_up` is
    /// true if the leader has declared the node lost. If a node is declared lost, each of its
    /// sessions expires after the Session Expiry Interval or one week, whichever is longer.
    pub(super) fn limit_clients(&mut self, node: NodeId, given_up: bool) {
        let ticks = self.ticks;
        for session in self.sessions.values_mut().filter(|session| session.node == Some(node)) {
            let seconds = session.expiry_s.max(7 * 24 * 3_600);
            let ends = given_up && session.expiry_s != u32::MAX;
            session.ends_at = ends.then(|| ticks.saturating_add(u64::from(seconds) * 1_000_000));
        }
    }

    pub(super) fn subscribe(
        &mut self,
        client_id: &str,
        fence: u64,
        add: &[MqttSubscription],
        remove: &[String],
    ) -> Decision {
        let most = 10_000;
        let session = self.owned(client_id, fence)?;
        let mut wanted = session.subscriptions.clone();
        wanted.retain(|filter, _| !remove.contains(filter));
        for subscription in add {
            let filter = &subscription.filter;
            let is_plain = TopicFilter::parse(filter).is_ok() && !filter.starts_with("$share/");
            need(is_plain, invalid())?;
            wanted.insert(filter.clone(), subscription.clone());
        }
        need(wanted.len() <= most, limit_reached())?;
        session.subscriptions = wanted;
        DONE
    }

    pub(super) fn take(&mut self, client_id: &str, fence: u64, taken: &[u64]) -> Decision {
        let session = self.owned(client_id, fence)?;
        session.queue.retain(|sequence, _| !taken.contains(sequence));
        self.catch_up(client_id, 2 * taken.len());
        DONE
    }

    /// Returns the highest QoS among the session's subscriptions that match the topic, or 0 if none
    /// match.
    fn wants(session: &ClientSession, topic: &TopicName, publisher: &str) -> u8 {
        let own = session.client_id == publisher;
        let all = session.subscriptions.values().filter(|one| !(own && one.no_local));
        let matching = all.filter(|one| {
            TopicFilter::parse(&one.filter).is_ok_and(|filter| filter.matches(topic))
        });
        matching.map(|one| one.qos).max().unwrap_or(0)
    }

    pub(super) fn publish(&mut self, message: &MqttMessage) -> Decision {
        let topic = TopicName::parse(&message.topic).map_err(|_| invalid())?;
        let empty = message.payload.is_empty();
        let replaces = self.retained.contains_key(&message.topic);
        let most = 1_000_000;
        let has_room = empty || replaces || self.retained.len() < most;
        need(!message.retain || has_room, limit_reached())?;
        if message.retain {
            self.retained.remove(&message.topic);
            if !empty {
                let retained = Retained { message: message.clone(), at: self.now };
                self.retained.insert(message.topic.clone(), retained);
            }
        }
        if !message.queue {
            return DONE;
        }
        let publisher = &message.publisher;
        let places = self.sessions.values().filter_map(|session| {
            let qos = Self::wants(session, &topic, publisher).min(message.qos);
            let sees = self.sees_topic(session, &message.topic);
            (sees && qos > 0).then(|| (session.client_id.clone(), qos))
        });
        let places: Vec<_> = places.collect();
        if places.is_empty() {
            return DONE;
        }
        let number = u64::try_from(self.messages.len()).expect("few") + 1;
        self.messages.insert(number, (message.clone(), self.now));
        for (client_id, qos) in places {
            let place = QueueEntry { pointer: MessageRef::Message(number), qos, options: None };
            self.sessions.get_mut(&client_id).expect("listed").push(place);
        }
        DONE
    }

    /// Returns whether the session's MQTT account is allowed to read the topic. An account scoped
    /// to a tenant or an application can read only the topics of applications in that scope.
    fn sees_topic(&self, session: &ClientSession, topic: &str) -> bool {
        let below = |id| {
            let rest = topic.strip_prefix(&format!("application/{id}/"));
            rest.is_some_and(|rest| !rest.is_empty())
        };
        match self.accounts[&session.account].scope {
            MqttScope::All => true,
            MqttScope::Nothing => false,
            MqttScope::Application(id) => below(id),
            MqttScope::Tenant(tenant) => {
                let mut owned = self.applications.values().filter(|one| one.tenant_id == tenant);
                owned.any(|one| below(one.id))
            }
        }
    }

    /// Queues an event for every session that has a QoS 1 or QoS 2 subscription to the event's
    /// topic.
    pub(super) fn queue_event(&mut self, record: &EventRecord) {
        let topic = TopicName::parse(&record.topic()).expect("a topic of ours");
        for session in self.sessions.values_mut() {
            let sees = match self.accounts[&session.account].scope {
                MqttScope::All => true,
                MqttScope::Nothing => false,
                MqttScope::Tenant(id) => record.device.tenant_id == id,
                MqttScope::Application(id) => record.device.application_id == id,
            };
            let wants = |one: &&MqttSubscription| {
                one.qos > 0 && TopicFilter::parse(&one.filter).is_ok_and(|it| it.matches(&topic))
            };
            let filters = session.subscriptions.values().filter(wants).count() as u64;
            if !sees || filters == 0 {
                continue;
            }
            if session.behind.is_empty() && session.has_room_for_event() {
                session.push(event_entry(record.sequence));
            } else {
                session.behind.insert(record.sequence, filters);
            }
        }
    }

    fn catch_up(&mut self, client_id: &str, count: usize) {
        let Some(session) = self.sessions.get_mut(client_id) else { return };
        for _ in 0..count {
            if session.has_room_for_event()
                && let Some((sequence, _)) = session.behind.pop_first()
            {
                session.push(event_entry(sequence));
            }
        }
    }
}
