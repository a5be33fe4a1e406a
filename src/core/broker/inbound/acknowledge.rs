//! Acknowledges or rejects the messages that clients publish.

use std::collections::BTreeMap;

use mqtt::{Packet, PacketId, ReasonCode, Version};

use crate::{Broker, BrokerView, StreamId};

/// Maximum number of sessions whose refused message the broker remembers.
const REFUSED_MAX: usize = 10_000;

/// The message for which each session was last disconnected, because it found no room.
/// Mosquitto's bridge sends such a message again without the DUP flag.
#[derive(Debug, Default)]
pub(crate) struct RefusedMessages(BTreeMap<String, PacketId>);

impl RefusedMessages {
    fn insert(&mut self, name: &str, packet_id: PacketId) {
        if self.0.len() >= REFUSED_MAX {
            self.0.pop_first();
        }
        self.0.insert(name.to_owned(), packet_id);
    }

    /// Returns whether this is the session's refused message, and forgets it if so.
    pub(crate) fn take(&mut self, name: &str, packet_id: PacketId) -> bool {
        let was_refused = self.0.get(name) == Some(&packet_id);
        if was_refused {
            self.0.remove(name);
        }
        was_refused
    }
}

impl Broker {
    /// Rejects a published message that the cluster could not store, for example because the disk
    /// is full. The client can keep resending the message until the cluster has space again,
    /// because the broker never silently drops it. MQTT 3.1.1 has no way to reject a PUBLISH, so
    /// the broker disconnects an MQTT 3.1.1 client instead. After reconnecting, the client resends
    /// the rejected message before any later messages. The client's messages therefore stay in
    /// order. Source: MQTT 3.1.1 §3.3.5.
    pub(crate) fn reject_for_quota(
        &mut self,
        view: BrokerView<'_>,
        stream: StreamId,
        packet_id: PacketId,
        qos: mqtt::Qos,
    ) {
        if let Some(client) = self.clients.get_mut(&stream) {
            client.retransmitted.remove(&packet_id);
        }
        self.acknowledge(view, stream, packet_id, qos, ReasonCode::QuotaExceeded);
    }

    /// Acknowledges or rejects a message that a client has published. If the cluster has no room to
    /// store the message, an MQTT 3.1.1 client is disconnected. The client resends the message
    /// after reconnecting. Each message causes at most one disconnect. If there is no room for the
    /// resent message either, the broker gives up and drops it. The broker acknowledges the dropped
    /// message so that the client stops retrying. Otherwise, an oversized message would trap the
    /// client in an endless loop of reconnecting and resending.
    pub(crate) fn acknowledge(
        &mut self,
        view: BrokerView<'_>,
        stream: StreamId,
        packet_id: PacketId,
        qos: mqtt::Qos,
        reason: ReasonCode,
    ) {
        let Some(client) = self.clients.get_mut(&stream) else { return };
        let retransmitted = client.retransmitted.remove(&packet_id);
        let is_v311 = client.connection.version() < Version::V5;
        if is_v311 && reason == ReasonCode::QuotaExceeded && !retransmitted {
            client.session.refuse_publish(packet_id);
            self.refused.insert(client.name(), packet_id);
            return self.end(view, stream, reason);
        }
        let packet = match qos {
            mqtt::Qos::AtMostOnce => return,
            mqtt::Qos::AtLeastOnce => Packet::Puback,
            mqtt::Qos::ExactlyOnce => {
                if reason.is_error() {
                    client.session.refuse_publish(packet_id);
                }
                Packet::Pubrec
            }
        };
        client.unacknowledged(qos).finish(packet_id, reason);
        while let Some(client) = self.clients.get_mut(&stream)
            && let Some((packet_id, reason)) = client.unacknowledged(qos).pop()
        {
            self.ack_publish(view, stream, packet(mqtt::Ack::new(packet_id, reason)));
        }
        self.settle(view, stream);
    }
}
