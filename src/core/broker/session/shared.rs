//! Implements the broker side of MQTT shared subscriptions. The replicated state records which
//! clients belong to each shared subscription group. QoS 1 and QoS 2 messages go through the Raft
//! log, and so do all events. When an event or message goes through the Raft log, the replicated
//! state machine picks one client from each subscribed group. When a message bypasses the Raft log,
//! this module decides which client in each group receives it.
//!
//! A client needs a session in the replicated state to hold its shared subscriptions. If a client
//! has no persistent session, the cluster creates a temporary session when the client makes its
//! first shared subscription. This temporary session contains only the client's shared
//! subscriptions. The cluster deletes the session when the client disconnects. Source: MQTT 5.0
//! §4.8.2.

use std::collections::BTreeMap;
use std::sync::Arc;

use mqtt::{Event, Qos, ReasonCode, SubscribeEvent};
use store::{ANONYMOUS, ClientSession, Command, MqttLimit, Reply, ShareGroup, State};

use crate::cluster::pending::Waiter;
use crate::connection::client::Client;
use crate::delivery::deliver::{Match, Source};
use crate::message::Message;
use crate::{Broker, BrokerView, StreamId, Token};

/// Whether a client is allowed to use shared subscriptions.
pub(crate) fn may_share(client: &Client) -> bool {
    client.identity.as_ref().is_some_and(|one| one.account.name != ANONYMOUS)
}

/// Tracks when each member of a shared subscription was last chosen as a recipient by this
/// node. The map key is `(member, subscription)`. A member is identified by the unique number
/// of its session (the fencing token).
#[derive(Debug, Default)]
pub(crate) struct ShareTurns(BTreeMap<(u64, String), Token>);

impl ShareTurns {
    /// Returns a member's last turn, or 0 if it has had none.
    fn last(&self, member: &ClientSession, share: &str) -> u64 {
        self.0.get(&(member.fence, share.to_owned())).map_or(0, |turn| turn.0)
    }

    fn record(&mut self, state: &State, member: &ClientSession, share: &str, turn: Token) {
        if self.0.len() >= state.mqtt_count_limit(MqttLimit::Sessions) {
            self.0.pop_first();
        }
        self.0.insert((member.fence, share.to_owned()), turn);
    }
}

impl Broker {
    /// Handles a SUBSCRIBE. A shared subscription requires a session in the replicated state. If
    /// the cluster has not stored a session for the client yet, the broker postpones the SUBSCRIBE
    /// and asks the cluster to create one.
    pub(crate) fn handle_subscribe(
        &mut self,
        view: BrokerView<'_>,
        stream: StreamId,
        event: SubscribeEvent,
    ) {
        let Some(client) = self.clients.get_mut(&stream) else { return };
        let Some(identity) = &client.identity else { return };
        let requests = event.requests.iter();
        let mut shared =
            requests.filter(|(one, _)| one.as_ref().is_ok_and(|one| one.group.is_some()));
        if shared.clone().any(|(_, options)| options.no_local) {
            // MQTT 5.0 §3.8.3.1 forbids the No Local option in a shared subscription.
            return self.end(view, stream, ReasonCode::ProtocolError);
        }
        if shared.next().is_none() || client.fence.is_some() || !may_share(client) {
            return self.subscribe(view, stream, event);
        }
        let command = Command::OpenClientSession {
            client_id: identity.name.clone(),
            account: identity.account.name.clone(),
            clean_start: true,
            expiry_s: 0,
            node: self.config.node,
        };
        if !self.quorum || client.ordering.is_ending {
            return self.end(view, stream, ReasonCode::ServerUnavailable);
        }
        client.ordering.postponed.push_front(Event::Subscribe(event));
        self.propose_before_subscribe(stream, Waiter::Share(stream), command);
    }

    /// Called when the cluster has created a session for the client's shared subscriptions, or has
    /// refused to. On success, the broker resumes the client's postponed SUBSCRIBE.
    pub(crate) fn opened_for_sharing(
        &mut self,
        view: BrokerView<'_>,
        stream: StreamId,
        reply: &Reply,
    ) {
        let Reply::ClientSession { fence, .. } = reply else {
            return self.end(view, stream, ReasonCode::QuotaExceeded);
        };
        let Some(client) = self.clients.get_mut(&stream) else {
            return self.close_unwanted(view, *fence);
        };
        client.fence = Some(*fence);
        self.settle(view, stream);
    }

    /// Delivers a message to one connected member of each matching shared subscription group. This
    /// is used for messages that bypass the Raft log.
    pub(crate) fn deliver_shared(&mut self, view: BrokerView<'_>, message: &Arc<Message>) {
        for ShareGroup { share, members } in view.state.share_groups(&message.topic) {
            let own = self.config.node;
            let is_reached = |member: &&ClientSession| match member.node {
                Some(node) if node == own => self.names.contains_key(&member.client_id),
                node => self.relay.unmasked(view.now.instant).any(|other| Some(other) == node),
            };
            let turn = |member: &ClientSession| self.turns.last(member, &share);
            let origin = (message.topic.as_str(), &*message.publisher);
            let reached = members.into_iter().filter(is_reached);
            let Some(chosen) = view.state.share_strategy().choose(reached, origin, turn) else {
                continue;
            };
            self.turns.record(view.state, chosen, &share, self.tokens.issue());
            match chosen.node.filter(|node| *node != own) {
                Some(node) => self.forward(
                    view,
                    &[(node, None)].into(),
                    message,
                    Some((chosen.client_id.clone(), share)),
                ),
                None => self.deliver_to_member(view, message, &chosen.client_id, &share),
            }
        }
    }

    /// Delivers a message at QoS 0 to one member of the shared subscription `share`. `name`
    /// identifies the recipient's session (`account/client ID`).
    pub(crate) fn deliver_to_member(
        &mut self,
        view: BrokerView<'_>,
        message: &Arc<Message>,
        name: &str,
        share: &str,
    ) {
        let Some(stream) = self.names.get(name).copied() else { return };
        let client = self.clients.get(&stream);
        let Some(wanted) = client.and_then(|client| client.subscriptions.get(share)) else {
            return;
        };
        let found = Match {
            stream,
            qos: Qos::AtMostOnce,
            retain_as_published: wanted.options.retain_as_published,
            identifiers: wanted.identifier.into_iter().collect(),
        };
        self.deliver_to(view, message, found, Source::Client);
    }
}
