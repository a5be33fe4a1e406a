//! Handles messages published by clients: checks whether each message is allowed, and determines
//! its recipients.
//!
//! A message on `application/{id}/device/{eui}/command/down` is a downlink command, which the
//! cluster adds to the device's queue. Only the server is allowed to publish on
//! `application/{id}/device/{eui}/event/..`. An application can therefore trust that an event comes
//! from the device.

use std::sync::Arc;

use codec::Report;
use integration::command_down::{self, Payload};
use lorawan::DevEui;
use mqtt::{Delivery, Incoming, Publish, ReasonCode, TopicName};
use rand_chacha::rand_core::Rng;
use store::model::{ItemState, MqttAccount, QueueItem};
use store::{Command, DeviceLog, Feature, Id, LogCode, MqttAction, Qos2Publish, Refusal, Reply};

use crate::cluster::pending::Waiter;
use crate::connection::client::Identity;
use crate::delivery::deliver::wants_queue;
use crate::delivery::retained::delivered_at_commit;
use crate::inbound::encoding::encoded;
use crate::inbound::gateways::is_of_gateway;
use crate::message::Message;
use crate::session::qos2;
use crate::{Broker, BrokerView, Incident, StreamId};

const COMMAND_TOPICS: &str = "application/+/device/+/command/down";
/// How the `log` event about a refused command begins.
pub(crate) const REFUSED: &str = "the downlink is refused";

impl Broker {
    pub(crate) fn handle_publish(
        &mut self,
        view: BrokerView<'_>,
        stream: StreamId,
        publish: Publish,
        report: Option<Report>,
    ) {
        if !self.takes_frames && is_of_gateway(view.state, publish.topic.as_str()) {
            if publish.delivery.qos() != mqtt::Qos::AtMostOnce {
                return self.end(view, stream, ReasonCode::ServerShuttingDown);
            }
            self.shut_down(view, stream);
        }
        let Some(client) = self.clients.get_mut(&stream) else { return };
        let Some(identity) = client.identity.clone() else { return };
        let fence = client.fence.filter(|_| client.persistent);
        self.stats.count_received();
        let (qos, packet_id) = (publish.delivery.qos(), publish.delivery.packet_id());
        let was_refused = packet_id.is_some_and(|id| self.refused.take(&identity.name, id));
        if let (true, Some(packet_id)) = (publish.delivery.dup() || was_refused, packet_id) {
            client.retransmitted.insert(packet_id);
        }
        let replicated = packet_id.filter(|id| {
            qos == mqtt::Qos::ExactlyOnce
                && qos2::is_replicated(client)
                && !is_of_gateway(view.state, publish.topic.as_str())
                && !client.session.state().awaiting_rel.contains(id)
        });
        if !self.is_new(view, stream, publish.delivery, replicated.is_some()) {
            return;
        }
        if self.publish_for_gateway(view, stream, &identity, &publish) {
            return;
        }
        let check = match publish.retain && publish.payload.is_empty() {
            // It clears the topic, and is no command.
            true if self.authorize(view, &identity, &publish.topic) => PublishCheck::Plain,
            true => PublishCheck::Refused(ReasonCode::NotAuthorized),
            false => self.check_publish(view, &identity, &publish.topic, &publish.payload, report),
        };
        let downlink = match check {
            PublishCheck::BadCommand(refused) => {
                let packet = packet_id.map(|packet_id| (stream, packet_id, qos));
                return self.refuse_command(
                    view,
                    refused,
                    packet,
                    ReasonCode::PayloadFormatInvalid,
                );
            }
            PublishCheck::Refused(reason) => {
                if let Some(packet_id) = packet_id {
                    self.acknowledge(view, stream, packet_id, qos, reason);
                }
                return;
            }
            PublishCheck::Plain => None,
            PublishCheck::Downlink(downlink) => Some(downlink),
        };
        let message = Message::from_publish(view.now.wall, publish, &identity.name);
        if let Some(id) = replicated {
            let command = Command::PublishQos2(Box::new(Qos2Publish {
                message: message.to_stored(true, fence),
                packet_id: id.get(),
                downlink: downlink.map(|downlink| *downlink),
            }));
            return self.ack_or_propose(view, stream, packet_id, qos, Some(command));
        }
        let downlink = downlink.map(|downlink| enqueue(*downlink));
        // The fencing token lets the cluster reject messages from a client's old connection, which
        // the client then resends. A QoS 2 message gets no token here, because this node would
        // discard the resent message as a duplicate.
        let fence = fence.filter(|_| qos == mqtt::Qos::AtLeastOnce);
        let stored = self.fan_out(view, message, fence);
        // A PUBLISH that requests a LoRaWAN downlink is also delivered to subscribers, like any
        // other MQTT message. A single PUBLISH can result in two Raft commands. One command queues
        // the MQTT message for persistent sessions, and the other adds the downlink to the device's
        // queue. The broker acknowledges the PUBLISH after the cluster has committed the command
        // that enqueues the downlink.
        match (downlink, stored) {
            (Some(downlink), Some(stored)) => {
                let beside = packet_id.filter(|_| qos == mqtt::Qos::AtLeastOnce);
                let beside = beside.map(|packet_id| Waiter::BesideDownlink { stream, packet_id });
                self.propose_message(stream, beside.unwrap_or(Waiter::Nobody), stored);
                self.ack_or_propose(view, stream, packet_id, qos, Some(downlink));
            }
            (downlink, stored) => {
                self.ack_or_propose(view, stream, packet_id, qos, downlink.or(stored))
            }
        }
    }

    /// Notes that a PUBLISH needs an acknowledgement, and returns whether its message is new. A
    /// repeated QoS 2 message is acknowledged as soon as the original is safe.
    ///
    /// * `replicated`: whether the cluster, instead of this node, remembers the packet id.
    fn is_new(
        &mut self,
        view: BrokerView<'_>,
        stream: StreamId,
        delivery: Delivery,
        replicated: bool,
    ) -> bool {
        let Some(client) = self.clients.get_mut(&stream) else { return false };
        let (qos, Some(id)) = (delivery.qos(), delivery.packet_id()) else { return true };
        let is_pending = qos == mqtt::Qos::ExactlyOnce && client.unacknowledged_qos2.is_pending(id);
        let is_new = if replicated {
            !is_pending && !qos2::awaits_rel(view.state, client, id)
        } else if let Ok(incoming) = client.session.handle_publish(delivery) {
            incoming == Incoming::New
        } else {
            self.end(view, stream, ReasonCode::ReceiveMaximumExceeded);
            return false;
        };
        if is_new || !is_pending {
            client.unacknowledged(qos).push(id);
        }
        if !is_new && !is_pending {
            let name = client.name().to_owned();
            if replicated || !self.proposals.is_uncommitted(stream, &name, id) {
                self.acknowledge(view, stream, id, qos, ReasonCode::Success);
            }
        }
        is_new
    }

    /// Publishes a client's will message, if the client's account is still allowed to publish that
    /// message.
    pub(crate) fn publish_will(
        &mut self,
        view: BrokerView<'_>,
        identity: &Identity,
        message: Message,
    ) {
        let Message { topic, payload, .. } = &message;
        let downlink = match self.check_publish(view, identity, topic, payload, None) {
            PublishCheck::Refused(_) => return,
            PublishCheck::BadCommand(refused) => {
                return self.refuse_command(view, refused, None, ReasonCode::PayloadFormatInvalid);
            }
            PublishCheck::Plain => None,
            PublishCheck::Downlink(downlink) => Some(enqueue(*downlink)),
        };
        let stored = self.fan_out(view, message, None);
        for command in stored.into_iter().chain(downlink) {
            self.propose_as(identity, Waiter::Nobody, command);
        }
    }

    /// Delivers a message to connected clients. A retained message is delivered only after the
    /// cluster has committed it.
    ///
    /// * `fence`: the fencing token, which identifies the publisher's current connection. See
    ///   [`Message::to_stored`].
    /// * Returns a Raft command if the cluster needs to store the message. The cluster stores
    ///   retained messages, and messages that are queued for persistent sessions.
    fn fan_out(
        &mut self,
        view: BrokerView<'_>,
        message: Message,
        fence: Option<u64>,
    ) -> Option<Command> {
        let lags = self.quorum && self.subscribed_at > view.state.applied_index();
        let queue = wants_queue(view.state, &message, lags);
        let is_lossy = message.qos == mqtt::Qos::AtMostOnce && !self.quorum;
        let is_stored = queue || (message.retain && !is_lossy);
        let command = is_stored.then(|| Command::PublishMessage(message.to_stored(queue, fence)));
        let message = Arc::new(message);
        if message.qos == mqtt::Qos::AtMostOnce {
            self.deliver_shared(view, &message);
        }
        self.deliver_in_order(view, message);
        command
    }

    /// Checks whether a client is allowed to publish a message, and whether the message is a
    /// downlink. The check uses the account's current permissions. The broker checks permissions
    /// for a PUBLISH packet when the packet arrives. The broker checks a Last Will twice: when the
    /// client connects, and just before publishing the message.
    fn check_publish(
        &mut self,
        view: BrokerView<'_>,
        identity: &Identity,
        topic: &TopicName,
        payload: &[u8],
        report: Option<Report>,
    ) -> PublishCheck {
        if !self.authorize(view, identity, topic) {
            return PublishCheck::Refused(ReasonCode::NotAuthorized);
        }
        if !mqtt::filter_matches(COMMAND_TOPICS, topic.as_str()) {
            return PublishCheck::Plain;
        }
        let topic = topic.as_str().to_owned();
        let Some(named @ (application, dev_eui)) = command_down::parse_topic(&topic) else {
            let error = "the topic must have the application's id and the DevEUI".to_owned();
            self.incidents.push(Incident::BadCommand { topic, error });
            return PublishCheck::Refused(ReasonCode::TopicNameInvalid);
        };
        if view.state.device(dev_eui).is_none_or(|device| device.application_id != application) {
            let error = format!("application {application} has no device {dev_eui}");
            self.incidents.push(Incident::BadCommand { topic, error });
            let id = command_down::id_of(payload);
            return PublishCheck::BadCommand(DeviceLog::of_unknown_device(
                application,
                dev_eui,
                id,
            ));
        }
        match self.downlink(view, named, payload, report) {
            Ok(item) => PublishCheck::Downlink(Box::new((dev_eui, item))),
            Err(refused) => {
                let field = if refused.code == LogCode::DownlinkCodec { "object: " } else { "" };
                let error = format!("{field}{}", refused.description);
                self.incidents.push(Incident::BadCommand { topic, error });
                PublishCheck::BadCommand(refused)
            }
        }
    }

    /// Tells the application of a command that is not queued, and answers its PUBLISH.
    ///
    /// A PUBACK of MQTT 3.1.1 cannot say that, so it waits until the event is stored.
    pub(crate) fn refuse_command(
        &mut self,
        view: BrokerView<'_>,
        refused: DeviceLog,
        mut packet: Option<(StreamId, mqtt::PacketId, mqtt::Qos)>,
        reason: ReasonCode,
    ) {
        if view.state.supports(Feature::DeviceLogs) {
            let held = packet.take_if(|(stream, _, qos)| {
                self.quorum && *qos == mqtt::Qos::AtLeastOnce && self.is_v311(*stream)
            });
            let waiter =
                held.map(|(stream, packet_id, qos)| Waiter::Publish { stream, packet_id, qos });
            self.propose(waiter.unwrap_or(Waiter::Nobody), refused.into());
        } else {
            self.incidents.push(Incident::Unlogged(refused));
        }
        if let Some((stream, packet_id, qos)) = packet {
            self.acknowledge(view, stream, packet_id, qos, reason);
        }
    }

    /// Returns whether an account may publish on a topic, and notes an incident if not.
    pub(crate) fn authorize(
        &mut self,
        view: BrokerView<'_>,
        identity: &Identity,
        topic: &TopicName,
    ) -> bool {
        let may_publish = |account: &MqttAccount| {
            let client_id = identity.client_id();
            view.state.mqtt_allows(account, client_id, MqttAction::Publish, topic.as_str())
        };
        if !view.state.mqtt_account(&identity.account.name).is_some_and(may_publish) {
            let (name, topic) = (identity.name.clone(), topic.as_str().to_owned());
            self.incidents.push(identity.denied("publish", &topic));
            self.incidents.push(Incident::NotAllowed { name, topic });
            return false;
        }
        true
    }

    pub(crate) fn downlink(
        &mut self,
        view: BrokerView<'_>,
        (application, dev_eui): (Id, DevEui),
        payload: &[u8],
        report: Option<Report>,
    ) -> Result<QueueItem, DeviceLog> {
        let down = command_down::parse(dev_eui, payload).map_err(|error| {
            let id = command_down::id_of(payload);
            DeviceLog::of_refusal(dev_eui, id, LogCode::Unknown, &format!("{REFUSED}: {error}"))
        })?;
        let (f_port, data) = match down.payload {
            Payload::Data { f_port, data } => (f_port, data),
            Payload::Object { f_port, object } => {
                let device =
                    view.state.device(dev_eui).filter(|it| it.application_id == application);
                let unknown = || DeviceLog::of_unknown_device(application, dev_eui, down.id);
                encoded(view, device.ok_or_else(unknown)?, f_port, object, report).map_err(
                    |why| DeviceLog::of_refusal(dev_eui, down.id, LogCode::DownlinkCodec, &why),
                )?
            }
        };
        let mut drawn = [0; 16];
        self.rng.fill_bytes(&mut drawn);
        Ok(QueueItem {
            id: down.id.unwrap_or(Id::from_random(drawn)),
            f_port,
            confirmed: down.confirmed,
            data,
            encrypted_f_cnt: None,
            expires_at: down.expires_at,
            state: ItemState::Queued,
            created_at: view.now.wall,
            timeouts: None,
            too_long_since: None,
            lifetime: None,
        })
    }

    /// Acknowledges a PUBLISH, either now or after a Raft commit. If the message requires a Raft
    /// command, the broker proposes the command and acknowledges the message after the commit. If
    /// no Raft command is required, the broker acknowledges the message without waiting for a
    /// commit.
    fn ack_or_propose(
        &mut self,
        view: BrokerView<'_>,
        stream: StreamId,
        packet_id: Option<mqtt::PacketId>,
        qos: mqtt::Qos,
        command: Option<Command>,
    ) {
        match (command, packet_id) {
            (Some(command), Some(packet_id)) => {
                self.propose_message(stream, Waiter::Publish { stream, packet_id, qos }, command);
            }
            (Some(command), None) => self.propose_message(stream, Waiter::Nobody, command),
            (None, Some(packet_id)) => {
                self.acknowledge(view, stream, packet_id, qos, ReasonCode::Success);
            }
            (None, None) => {}
        }
    }

    fn propose_message(&mut self, stream: StreamId, waiting: Waiter, command: Command) {
        if delivered_at_commit(&command).is_some() {
            self.propose_before_subscribe(stream, waiting, command);
        } else {
            self.submit(waiting, command, Some(stream));
        }
    }
}

fn enqueue((dev_eui, item): (DevEui, QueueItem)) -> Command {
    Command::Enqueue { dev_eui, item }
}

/// The result of checking a message that a client has published.
enum PublishCheck {
    /// The message is invalid or not allowed, so the broker drops it.
    Refused(ReasonCode),
    /// The message is a downlink command that cannot be queued.
    BadCommand(DeviceLog),
    /// The message is an ordinary MQTT message, not a downlink command.
    Plain,
    /// The message is a downlink command. The broker enqueues the downlink and also delivers the
    /// message to subscribers.
    Downlink(Box<(DevEui, QueueItem)>),
}

/// Maps the replicated state machine's reply to an MQTT reason code.
pub(crate) const fn reason_of(reply: &Reply) -> ReasonCode {
    match reply {
        Reply::Refused(Refusal::LimitReached(_)) => ReasonCode::QuotaExceeded,
        Reply::Refused(Refusal::Fenced) => ReasonCode::SessionTakenOver,
        Reply::Refused(_) => ReasonCode::PayloadFormatInvalid,
        Reply::Uplink(_)
        | Reply::Join(_)
        | Reply::Plan(_)
        | Reply::Done
        | Reply::ClientSession { .. }
        | Reply::FCnt(_)
        | Reply::Local(_)
        | Reply::Admitted(_) => ReasonCode::Success,
    }
}
