//! Publishes the wills of MQTT clients that have lost their connection.
//!
//! The broker commits a client's will to the Raft log before it sends the CONNACK. A later log
//! entry triggers the will exactly once, and every node then delivers the will to its own
//! subscribers. If a node dies, the Raft leader proposes publishing the wills of that node's
//! clients. If the cluster could not commit a client's Last Will, only the client's node has a
//! copy. In that case, the client's node publishes the will message directly when it loses the
//! connection to the client. Source: MQTT 5.0 §3.1.2.5, §3.1.3.2.2.

use std::collections::BTreeMap;

use clock::{Duration, Instant};
use integration::command_down;
use mqtt::{ReasonCode, Will};
use planted_bugs::Bug;
use store::{Command, Feature, MqttMessage, MqttWill, NodeId, Stamp, WillDownlink};

use crate::cluster::pending::Waiter;
use crate::connection::client::Identity;
use crate::message::Message;
use crate::{Broker, BrokerView, StreamId};

/// Maximum number of Last Will messages that the leader tries to publish in one call to
/// `publish_orphaned_wills`.
const ORPHANS_PER_CHECK: usize = 1_000;
/// The leader publishes will messages on behalf of dead nodes. If a Last Will is still unpublished
/// after this delay, the leader tries again.
const ORPHAN_RETRY_AFTER: Duration = Duration::from_secs(60);

/// The will of a client that connected to this node.
#[derive(Debug)]
pub(crate) struct LastWill {
    pub(crate) will: Will,
    pub(crate) identity: std::sync::Arc<Identity>,
    /// Whether this will message has appeared in this node's copy of the replicated state.
    pub(crate) logged: bool,
}

impl LastWill {
    fn is_in(&self, view: BrokerView<'_>) -> bool {
        view.state.will(&self.identity.name).is_some_and(|one| one.stamp == self.identity.stamp)
    }

    /// Updates `self.logged`, which says whether the replicated state contains this will message.
    /// Returns true if this will message has been removed from the replicated state since the
    /// previous call.
    fn has_ended(&mut self, view: BrokerView<'_>) -> bool {
        let is_in = self.is_in(view);
        core::mem::replace(&mut self.logged, is_in) && !is_in
    }
}

/// Last Will messages that are waiting for their Will Delay Interval to expire. Each message is
/// stored with its deadline.
#[derive(Debug, Default)]
pub(crate) struct DelayedWills {
    by_session: BTreeMap<String, (Instant, LastWill)>,
    /// The time at which to check the delayed will messages next. No will message is due before
    /// this time.
    check_at: Option<Instant>,
}

impl DelayedWills {
    pub(crate) fn poll_timeout(&self) -> Option<Instant> {
        self.check_at
    }

    pub(crate) fn sessions(&self) -> impl Iterator<Item = &String> {
        self.by_session.keys()
    }

    fn schedule(&mut self, at: Instant, last: LastWill) {
        self.check_at = Some(self.check_at.map_or(at, |next| next.min(at)));
        self.by_session.insert(last.identity.name.clone(), (at, last));
    }

    fn remove(&mut self, name: &str) -> Option<LastWill> {
        self.by_session.remove(name).map(|(_, last)| last)
    }

    fn take_due(&mut self, now: Instant) -> Vec<LastWill> {
        if self.check_at.is_none_or(|at| at > now) {
            return Vec::new();
        }
        let due = self.by_session.extract_if(.., |_, (at, _)| *at <= now);
        let due = due.map(|(_, (_, last))| last).collect();
        self.check_at = self.by_session.values().map(|(at, _)| *at).min();
        due
    }

    /// Forgets a session's will if the cluster has ended it. Returns whether the session still has
    /// a delayed will that is replicated.
    fn refresh(&mut self, view: BrokerView<'_>, name: &str) -> bool {
        if self.by_session.get_mut(name).is_some_and(|(_, last)| last.has_ended(view)) {
            self.by_session.remove(name);
        }
        self.by_session.get(name).is_some_and(|(_, last)| last.logged)
    }
}

/// Deadlines for publishing the will messages of clients whose node has died. Only the leader
/// uses this map.
#[derive(Debug, Default)]
pub(crate) struct OrphanedWills(BTreeMap<Stamp, Instant>);

impl OrphanedWills {
    /// Updates the deadlines, and returns the wills to publish now.
    fn due<'a>(
        &mut self,
        view: BrokerView<'a>,
        dead: &[NodeId],
        silent: &BTreeMap<NodeId, Instant>,
    ) -> Vec<&'a MqttWill> {
        let alive = view.state.live_members().filter(|(id, _)| !dead.contains(id));
        let boots: BTreeMap<NodeId, u64> = alive.map(|(id, member)| (id, member.boot)).collect();
        let has_timed_out = |will: &MqttWill| {
            silent.get(&will.stamp.node).zip(will.keep_alive_s).is_some_and(|(since, secs)| {
                view.now.instant.since(*since) >= Duration::from_millis(u64::from(secs) * 1_500)
            })
        };
        let is_orphan = |will: &&MqttWill| {
            boots.get(&will.stamp.node).is_none_or(|boot| *boot > will.boot) || has_timed_out(will)
        };
        let before: BTreeMap<Stamp, Instant> = core::mem::take(&mut self.0);
        let now = view.now.instant;
        let mut due = Vec::new();
        for will in view.state.wills().filter(is_orphan) {
            let delay = Duration::from_secs(will.delay_s.into());
            let mut at = before.get(&will.stamp).copied().unwrap_or(now + delay);
            if at <= now
                && due.len() < ORPHANS_PER_CHECK
                && !planted_bugs::planted(Bug::WillDiesWithNode)
            {
                due.push(will);
                at = now + ORPHAN_RETRY_AFTER;
            }
            self.0.insert(will.stamp, at);
        }
        due
    }
}

impl Broker {
    /// Returns the command that stores a connecting client's will. A client that connects without a
    /// Last Will might still have one stored from its previous connection. In that case, the
    /// returned command removes the old Last Will. The old Last Will is published before it is
    /// removed. Publishing is skipped only if the Last Will has a delay and the client resumes its
    /// session.
    pub(crate) fn will_command(
        &mut self,
        view: BrokerView<'_>,
        stream: StreamId,
        resumes: bool,
    ) -> Option<Command> {
        let client = self.clients.get(&stream)?;
        let identity = client.identity.clone()?;
        let Identity { account, name, stamp, .. } = &*identity;
        if !self.quorum {
            return None;
        }
        let (session_s, keep_alive_s) = (client.expiry_s, client.connection.keep_alive_secs());
        let will = client.will.as_ref().map(|last| last.will.clone());
        let downlink = will.as_ref().and_then(|will| self.downlink_in(view, &identity, will));
        // Before the upgrade is finished, a command stays on this node.
        let is_stored = |will: &Will| {
            downlink.is_some() || command_down::parse_topic(will.topic.as_str()).is_none()
        };
        let Some(will) = will.filter(is_stored) else {
            let old = view.state.will(name)?;
            let publish = old.is_due_at_reconnect(resumes);
            return Some(Command::EndWill { client_id: name.clone(), stamp: old.stamp, publish });
        };
        let message = Message::from_will(view.now.wall, will.clone(), name).to_stored(true, None);
        let will = Box::new(MqttWill {
            message: MqttMessage { expires_at: None, lifetime: None, ..message },
            account: account.name.clone(),
            stamp: *stamp,
            boot: self.boot,
            delay_s: will.delay_secs.min(session_s),
            expiry_s: will.properties.message_expiry_secs,
            keep_alive_s: Some(keep_alive_s).filter(|secs| *secs > 0),
            downlink,
        });
        Some(Command::SetWill { will, resumes })
    }

    /// Returns what a will queues, if it is a downlink command.
    fn downlink_in(
        &mut self,
        view: BrokerView<'_>,
        identity: &Identity,
        will: &Will,
    ) -> Option<Box<WillDownlink>> {
        let named = command_down::parse_topic(will.topic.as_str());
        let (application, dev_eui) =
            named.filter(|_| view.state.supports(Feature::WillDownlinks))?;
        let item = self.downlink(view, (application, dev_eui), &will.payload, None);
        Some(Box::new(WillDownlink { application, dev_eui, item, caller: identity.caller() }))
    }

    /// Schedules a will to be published when its Will Delay Interval has elapsed or the session
    /// expires, whichever comes first.
    pub(crate) fn will_is_due(
        &mut self,
        view: BrokerView<'_>,
        last: LastWill,
        session_left_s: u32,
    ) {
        let delay = Duration::from_secs(u64::from(last.will.delay_secs.min(session_left_s)));
        if delay.is_zero() {
            return self.end_will(view, last, true);
        }
        self.wills.schedule(view.now.instant + delay, last);
    }

    /// Publishes the wills whose delay has elapsed.
    pub(crate) fn publish_delayed_wills(&mut self, view: BrokerView<'_>) {
        for last in self.wills.take_due(view.now.instant) {
            self.end_will(view, last, true);
        }
    }

    /// Ends the delay of a pending Last Will early. Call this when the client reconnects or its
    /// session ends. The will is discarded if the client resumes its session (`goes_on`), and is
    /// published otherwise.
    pub(crate) fn session_resumed(&mut self, view: BrokerView<'_>, name: &str, goes_on: bool) {
        if let Some(last) = self.wills.remove(name) {
            self.end_will(view, last, !goes_on);
        }
    }

    /// Publishes or discards the will of a connection that has ended.
    pub(crate) fn end_will(&mut self, view: BrokerView<'_>, mut last: LastWill, publish: bool) {
        if last.has_ended(view) {
            return;
        }
        let LastWill { will, identity, logged } = last;
        // A replicated will message must be published through the Raft log, even if the node has to
        // wait for a quorum. Publishing locally could wrongly announce that the client is offline,
        // because the client might already have reconnected to another node.
        if logged {
            self.propose_will_end(&identity.name, identity.stamp, publish);
        }
        if publish && (!logged || planted_bugs::planted(Bug::WillTwice)) {
            let message = Message::from_will(view.now.wall, will, &identity.name);
            self.publish_will(view, &identity, message);
        }
    }

    fn propose_will_end(&mut self, name: &str, stamp: Stamp, publish: bool) {
        self.propose(
            Waiter::Nobody,
            Command::EndWill { client_id: name.to_owned(), stamp, publish },
        );
    }

    /// Updates the broker after a client's will has been added to or removed from the replicated
    /// state.
    pub(crate) fn will_changed(&mut self, view: BrokerView<'_>, name: &str) {
        let mut is_needed = self.wills.refresh(view, name);
        if let Some(stream) = self.names.get(name).copied()
            && let Some(client) = self.clients.get_mut(&stream)
        {
            let has_ended = client.will.take_if(|last| last.has_ended(view)).is_some();
            is_needed |= client.will.as_ref().is_some_and(|last| last.logged);
            if has_ended {
                // The cluster has published this client's will message, although the client is
                // still connected. Subscribers now wrongly believe that the client is offline.
                // Force a reconnect so that the client can announce that it is online again, as
                // clients typically do when they connect.
                self.end(view, stream, ReasonCode::SessionTakenOver);
            }
        }
        // A client can disconnect before its will is committed. If that happens, the stored will
        // message is obsolete and must be discarded.
        let is_own = |one: &&MqttWill| (one.stamp.node, one.boot) == (self.config.node, self.boot);
        if let Some(will) = view.state.will(name).filter(is_own).filter(|_| !is_needed) {
            self.propose_will_end(name, will.stamp, false);
        }
    }

    /// Runs on the Raft leader, and publishes the wills of clients whose node has died, restarted
    /// or left the cluster. Call this once a second.
    ///
    /// * `dead`: the cluster members that are presumed to have crashed.
    /// * `silent`: the members that count as down, each with the time since which it is unheard.
    ///   Their clients count as lost after one and a half keep-alives (MQTT 5.0 §3.1.2.10).
    pub fn publish_orphaned_wills(
        &mut self,
        view: BrokerView<'_>,
        dead: &[NodeId],
        silent: &BTreeMap<NodeId, Instant>,
    ) {
        for will in self.orphans.due(view, dead, silent) {
            self.propose_will_end(&will.message.publisher, will.stamp, true);
        }
    }
}
