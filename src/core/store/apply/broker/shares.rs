//! Queues messages for MQTT shared subscriptions, and reassigns the messages when a subscriber in
//! the group disconnects.
//!
//! Only QoS 1 messages are reassigned to another subscriber in the group. A QoS 0 or QoS 2 message
//! must not be delivered twice. The disconnected subscriber might already have received its copy,
//! so passing the message to another subscriber could deliver it twice. Source: MQTT 5.0 §4.8.2.

use mqtt::TopicName;
use planted_bugs::Bug;

use crate::apply::Applied;
use crate::broker::holdings::Count;
use crate::{
    ClientSession, DeliveryOptions, MessageRef, MqttSubscription, QueueEntry, ShareGroup,
    ShareStrategy, State,
};

impl State {
    /// For each shared subscription group that matches the topic, chooses one subscriber to receive
    /// the message. Records when each subscriber was last chosen, so that the subscribers in a
    /// group can take turns.
    ///
    /// * Returns the client ID and the matching subscription of each chosen subscriber.
    pub(super) fn choose_members(
        &mut self,
        topic: &TopicName,
        publisher: &str,
    ) -> Vec<(String, MqttSubscription)> {
        let choose = |ShareGroup { share, members }: ShareGroup<'_>| {
            // If no subscriber in the group is reachable, prefer a session with a nonzero expiry
            // interval. A session with an expiry interval of 0 is deleted if its node fails, and
            // its queued messages could then be lost.
            let rank = |one: &ClientSession| match self.is_present(one) {
                true => 2,
                false => u8::from(one.expiry_s > 0),
            };
            let best = members.iter().map(|one| rank(one)).max()?;
            let turn = |one: &ClientSession| one.turns.get(&share).copied().unwrap_or(0);
            let next = members.iter().map(|one| turn(one)).max()? + 1;
            let fit = members.into_iter().filter(|one| rank(one) == best);
            let chosen = self.share_strategy().choose(fit, (topic.as_str(), publisher), turn)?;
            Some((chosen.client_id.clone(), chosen.subscriptions.get(&share)?.clone(), next))
        };
        let chosen: Vec<_> = self.share_groups(topic).into_iter().filter_map(choose).collect();
        let record = |(client_id, wanted, turn): (String, MqttSubscription, u64)| {
            self.change_client(&client_id, |session| {
                session.turns.insert(wanted.filter.clone(), turn);
            });
            (client_id, wanted)
        };
        chosen.into_iter().map(record).collect()
    }

    /// Moves queued shared-subscription messages from offline clients to connected subscribers in
    /// the same group.
    pub(crate) fn reassign_from_offline_members(&mut self, applied: &mut Applied) {
        if self.index.shares.is_empty() {
            return;
        }
        let waiting = self.client_sessions().filter(|one| !one.queue.is_empty() && one.shares());
        let absent = waiting.filter(|one| !self.is_present(one)).map(|one| one.client_id.clone());
        for client_id in absent.collect::<Vec<_>>() {
            self.reassign(&client_id, false, applied);
        }
    }

    /// Takes the messages that are queued for a member of a shared subscription, and gives them to
    /// other members of the group.
    ///
    /// * `ends`: whether the departing member's session is ending. Normally, the queued messages
    ///   move only to subscribers that are connected. If that member's session is ending and no
    ///   other member is connected, the messages are queued for offline members instead.
    pub(super) fn reassign(&mut self, client_id: &str, ends: bool, applied: &mut Applied) {
        let Some(session) = self.client_sessions.get(client_id).cloned() else { return };
        if session.queue.is_empty() || planted_bugs::planted(Bug::SharedNotReassigned) {
            return;
        }
        for share in session.shared_filters() {
            let successors = self.successors(&session, share, ends);
            let moves = |(_, place): &(&u64, &QueueEntry)| {
                let of_group = |options: &DeliveryOptions| options.share.as_ref() == Some(share);
                place.qos == 1 && place.options.as_deref().is_some_and(of_group)
            };
            let places = session.queue.iter().filter(moves);
            for ((successor, wanted), (sequence, place)) in successors.iter().cycle().zip(places) {
                self.change_client(client_id, |session| drop(session.queue.remove(sequence)));
                self.count_queued(Count::Out, client_id, place.pointer);
                self.queue_for(successor, shared_place(place.pointer, 1, false, wanted), applied);
            }
        }
    }

    /// Returns the subscribers that are allowed to take over the messages queued for `session`.
    /// Each subscriber must belong to the group `share` and have the same read permissions as
    /// `session`. Queue entries do not record their topics, so the broker cannot check whether a
    /// subscriber is allowed to read a particular message.
    fn successors(
        &self,
        session: &ClientSession,
        share: &str,
        ends: bool,
    ) -> Vec<(String, MqttSubscription)> {
        let own = self.mqtt_account(&session.account);
        let fits = |one: &&ClientSession| {
            one.client_id != session.client_id
                && own.zip(self.mqtt_account(&one.account)).is_some_and(|(a, b)| a.reads_like(b))
        };
        let members = self.index.share_members.range((share.to_owned(), String::new())..);
        let members = members.take_while(|(of, _)| of == share);
        let members = members.filter_map(|(_, client_id)| self.client_session(client_id));
        let (present, absent): (Vec<_>, Vec<_>) =
            members.filter(fits).partition(|one| self.is_present(one));
        let mut successors = if present.is_empty() && ends { absent } else { present };
        if self.share_strategy() != ShareStrategy::RoundRobin {
            // Give all the messages to a single subscriber, to preserve their order.
            successors.sort_by_key(|one| one.fence);
            successors.truncate(1);
        }
        let named = |one: &ClientSession| {
            Some((one.client_id.clone(), one.subscriptions.get(share)?.clone()))
        };
        successors.into_iter().filter_map(named).collect()
    }
}

/// Creates the queue entry for a subscriber in a shared subscription group. The `qos` and `retain`
/// arguments are the values that the publisher set on the message.
pub(super) fn shared_place(
    pointer: MessageRef,
    qos: u8,
    retain: bool,
    wanted: &MqttSubscription,
) -> QueueEntry {
    let options = DeliveryOptions {
        retain: retain && wanted.retain_as_published,
        identifiers: wanted.identifier.into_iter().collect(),
        share: Some(wanted.filter.clone()),
    };
    QueueEntry { pointer, qos: qos.min(wanted.qos), options: Some(Box::new(options)) }
}
