//! The topics of ChirpStack's MQTT Forwarder and Gateway Bridge: `[PREFIX/]gateway/EUI/...`.
//!
//! What a client publishes for a registered gateway goes to the node at once, and never into the
//! log, so that it needs no majority. A command goes to the one client that is the gateway's path.

use std::net::SocketAddr;
use std::sync::Arc;

use bytes::Bytes;
use lorawan::GatewayEui;
use mqtt::{Delivery, LOOKUP_BUDGET, Packet, PacketId, Publish, Qos, ReasonCode, TopicName};
use store::model::{CredentialCheck, MqttAccount, MqttScope, PasswordHash};
use store::{MqttAction, State};

use crate::connection::client::Identity;
use crate::message::Message;
use crate::{Broker, BrokerView, Incident, StreamId};

/// What the broker has for the node about a gateway.
#[derive(Debug)]
pub struct GatewayInput {
    /// The client's connection.
    pub stream: StreamId,
    /// The client's address.
    pub peer: SocketAddr,
    /// The gateway.
    pub gateway: GatewayEui,
    /// What has happened.
    pub what: GatewayNews,
    /// Set if the client waits for [`Broker::send_receipt`].
    pub receipt: Option<Receipt>,
}

/// The PUBACK or PUBREC that a gateway's message is owed.
#[derive(Clone, Copy, Debug)]
pub struct Receipt {
    /// The client's connection.
    pub stream: StreamId,
    packet_id: PacketId,
    qos: Qos,
}

/// See [`GatewayInput`].
#[derive(Debug)]
pub enum GatewayNews {
    /// The client has published an event or a state.
    Message {
        /// The last level of the topic.
        kind: String,
        /// The topic of downlinks, under the same prefix.
        command_topic: String,
        /// Whether the client has subscribed to it.
        is_subscribed: bool,
        /// The message.
        payload: Bytes,
    },
    /// The client no longer takes its commands.
    Unsubscribed,
    /// The client lacks its credentials.
    Refused(CredentialCheck),
}

/// A topic or a filter of a gateway.
struct GatewayTopic<'a> {
    /// Up to the EUI, and with it.
    root: &'a str,
    gateway: GatewayEui,
    is_command: bool,
    kind: &'a str,
}

impl<'a> GatewayTopic<'a> {
    fn parse(topic: &'a str) -> Option<Self> {
        let (rest, kind) = topic.rsplit_once('/')?;
        let (root, group) =
            rest.rsplit_once('/').filter(|(_, it)| ["event", "state", "command"].contains(it))?;
        let (before, eui) = root.rsplit_once('/').filter(|(_, eui)| eui.len() == 16)?;
        let gateway = eui.parse().ok().filter(|_| before.rsplit('/').next() == Some("gateway"))?;
        Some(Self { root, gateway, is_command: group == "command", kind })
    }
}

/// The account of a gateway that has logged in with its token, or of an anonymous client.
pub(crate) fn account_without_rights(name: String) -> Arc<MqttAccount> {
    Arc::new(MqttAccount {
        name,
        scope: MqttScope::Nothing,
        can_publish: false,
        password: PasswordHash::Phc(String::new()),
        created_at: clock::WallTime::UNIX_EPOCH,
        rules: None,
        updated_at: None,
        is_strict: None,
    })
}

/// Returns whether a topic belongs to a registered gateway.
pub(crate) fn is_of_gateway(state: &State, topic: &str) -> bool {
    GatewayTopic::parse(topic).is_some_and(|topic| state.gateway(topic.gateway).is_some())
}

impl Identity {
    /// Returns whether a filter names the commands of a gateway that this client may get to speak
    /// for. The forwarder repeats a refused subscription without a pause.
    pub(crate) fn takes_commands(&self, filter: &str) -> bool {
        GatewayTopic::parse(filter).is_some_and(|topic| {
            topic.is_command
                && (self.gateway.is_some_and(|(own, _)| own == topic.gateway)
                    || self.tenant().is_some())
        })
    }

    fn tenant(&self) -> Option<store::Id> {
        let MqttScope::Tenant(tenant) = self.account.scope else { return None };
        self.account.can_publish.then_some(tenant)
    }

    fn may(&self, state: &State, action: MqttAction, topic: &str) -> bool {
        self.gateway.is_none() && state.mqtt_allows(&self.account, self.client_id(), action, topic)
    }

    /// Checks whether this client may speak for a gateway; `None` if its account has no right to.
    fn check(
        &self,
        state: &State,
        id: GatewayEui,
        (action, topic): (MqttAction, &str),
    ) -> Option<CredentialCheck> {
        let gateway = state.gateway(id)?;
        match self.gateway {
            Some((own, token)) => (own == id).then(|| gateway.check(Some(token), None)),
            None => {
                let is_own = self.tenant() == Some(gateway.tenant_id)
                    && !self.account.denies(self.client_id(), action, topic);
                (is_own || self.may(state, action, topic)).then(|| gateway.check(None, None))
            }
        }
    }

    fn is_admitted(&self, check: CredentialCheck) -> bool {
        check
            == if self.gateway.is_some() {
                CredentialCheck::Current
            } else {
                CredentialCheck::NotNeeded
            }
    }
}

impl Broker {
    /// Returns the next thing that has come for a gateway.
    pub fn poll_gateway_input(&mut self) -> Option<GatewayInput> {
        self.gateway_inputs.pop_front()
    }

    /// Acknowledges a gateway's message. If it is not kept, the client is told to send it again.
    pub fn send_receipt(&mut self, view: BrokerView<'_>, receipt: Receipt, is_kept: bool) {
        let reason = if is_kept { ReasonCode::Success } else { ReasonCode::QuotaExceeded };
        self.acknowledge(view, receipt.stream, receipt.packet_id, receipt.qos, reason);
    }

    /// Sets whether the node delivers frames. If it does not, a gateway that publishes one is
    /// disconnected without an acknowledgement, and so sends it again. One at QoS 0 does not, so
    /// its frames still reach the node, which keeps them.
    pub const fn set_taking_frames(&mut self, takes_frames: bool) {
        self.takes_frames = takes_frames;
    }

    pub(crate) fn tell_gateway(
        &mut self,
        stream: StreamId,
        gateway: GatewayEui,
        what: GatewayNews,
        receipt: Option<Receipt>,
    ) {
        if let Some(peer) = self.clients.get(&stream).map(|client| client.peer) {
            self.gateway_inputs.push_back(GatewayInput { stream, peer, gateway, what, receipt });
        }
    }

    pub(crate) fn note_unsubscribed(&mut self, stream: StreamId, filter: &str) {
        if let Some(topic) = GatewayTopic::parse(filter).filter(|topic| topic.is_command) {
            self.tell_gateway(stream, topic.gateway, GatewayNews::Unsubscribed, None);
        }
    }

    /// Handles a message on a topic of a registered gateway. Any other message is an ordinary one,
    /// and gives false.
    pub(crate) fn publish_for_gateway(
        &mut self,
        view: BrokerView<'_>,
        stream: StreamId,
        identity: &Identity,
        publish: &Publish,
    ) -> bool {
        let (name, state, qos) = (publish.topic.as_str(), view.state, publish.delivery.qos());
        let Some(topic) = GatewayTopic::parse(name) else { return false };
        let is_ordinary = identity.may(state, MqttAction::Publish, name);
        if state.gateway(topic.gateway).is_none() {
            if !topic.is_command && (is_ordinary || identity.tenant().is_some()) {
                self.pass_on(stream, &topic, publish, None);
            }
            return false;
        }
        let packet_id = publish.delivery.packet_id();
        let mut receipt = packet_id.map(|packet_id| Receipt { stream, packet_id, qos });
        let reason = match identity.check(state, topic.gateway, (MqttAction::Publish, name)) {
            _ if topic.is_command && is_ordinary => ReasonCode::Success,
            Some(check) if !topic.is_command && identity.is_admitted(check) => {
                self.pass_on(stream, &topic, publish, receipt.take());
                ReasonCode::Success
            }
            Some(check) if !topic.is_command => {
                self.tell_gateway(stream, topic.gateway, GatewayNews::Refused(check), None);
                ReasonCode::NotAuthorized
            }
            Some(_) | None => {
                let (name, topic) = (identity.name.clone(), name.to_owned());
                self.incidents.push(Incident::NotAllowed { name, topic });
                ReasonCode::NotAuthorized
            }
        };
        // Those who subscribe to such topics go on seeing what an ordinary account publishes.
        if is_ordinary && reason == ReasonCode::Success {
            let message = Message::from_publish(view.now.wall, publish.clone(), &identity.name);
            let message = Arc::new(Message { qos: Qos::AtMostOnce, retain: false, ..message });
            self.deliver_shared(view, &message);
            self.deliver_in_order(view, message);
        }
        if let Some(Receipt { packet_id, .. }) = receipt {
            self.acknowledge(view, stream, packet_id, qos, reason);
        }
        true
    }

    fn pass_on(
        &mut self,
        stream: StreamId,
        topic: &GatewayTopic<'_>,
        publish: &Publish,
        receipt: Option<Receipt>,
    ) {
        let command_topic = format!("{}/command/down", topic.root);
        let is_subscribed = TopicName::parse(&command_topic).is_ok_and(|name| {
            self.routes.lookup(&name, LOOKUP_BUDGET).matches.iter().any(|(one, _)| *one == stream)
        });
        // A forwarder has one QoS for all its messages, and tells its state before its first frame.
        if let Some(client) = self.clients.get_mut(&stream) {
            client.sends_frames_once |= publish.delivery == Delivery::AtMostOnce;
        }
        let (kind, payload) = (topic.kind.to_owned(), publish.payload.clone());
        let message = GatewayNews::Message { kind, command_topic, is_subscribed, payload };
        self.tell_gateway(stream, topic.gateway, message, receipt);
    }

    /// Sends a command to one client at QoS 0. Returns false if that cannot or may not get it.
    pub fn send_command(
        &mut self,
        view: BrokerView<'_>,
        (stream, gateway): (StreamId, GatewayEui),
        topic: &str,
        payload: Vec<u8>,
    ) -> bool {
        let Some(client) = self.clients.get_mut(&stream) else { return false };
        let may = |identity: &Arc<Identity>| {
            let check = identity.check(view.state, gateway, (MqttAction::Subscribe, topic));
            check.is_some_and(|check| identity.is_admitted(check))
        };
        let Ok(topic) = TopicName::parse(topic) else { return false };
        let is_writable = client.connection.is_writable() && client.closes_at.is_none();
        if !client.identity.as_ref().is_some_and(may) || !is_writable {
            return false;
        }
        let (payload, properties) = (payload.into(), mqtt::MessageProperties::default());
        let publish = Publish {
            topic,
            payload,
            delivery: Delivery::AtMostOnce,
            retain: false,
            properties,
            subscription_ids: Vec::new(),
        };
        let is_sent = client.connection.send(view.now.instant, Packet::Publish(publish)).is_ok();
        self.stats.count_sent(u64::from(is_sent));
        self.flush(stream);
        is_sent
    }

    /// Disconnects the clients whose token is no longer that of a gateway.
    pub fn handle_gateway_changed(&mut self, view: BrokerView<'_>, gateway: GatewayEui) {
        let named = self.names.range(format!("{gateway}/")..format!("{gateway}0"));
        for stream in named.map(|(_, stream)| *stream).collect::<Vec<_>>() {
            let login =
                self.clients.get(&stream).and_then(|client| client.identity.as_ref()?.gateway);
            let check = |token| view.state.gateway(gateway).map(|one| one.check(Some(token), None));
            if login.is_some_and(|(_, token)| check(token) != Some(CredentialCheck::Current)) {
                self.end(view, stream, ReasonCode::NotAuthorized);
            }
        }
    }
}
