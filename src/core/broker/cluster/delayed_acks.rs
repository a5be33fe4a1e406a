//! Holds back MQTT acknowledgements. When a client publishes, subscribes or unsubscribes, the
//! broker waits for the other nodes to confirm the operation before acknowledging it.
//!
//! By the time a client receives a SUBACK, every responsive node has a route for the new
//! subscription. By the time a client receives a PUBACK or PUBREC, the message has reached every
//! responsive node that has a subscriber. A crash of this node therefore cannot lose the message.

use clock::{Duration, Instant};
use mqtt::Packet;
use planted_bugs::Bug;

use crate::delivery::retained_delivery::PendingRetained;
use crate::relay::Tickets;
use crate::{Broker, BrokerView, StreamId};

/// A SUBACK is delayed until the other nodes confirm the new subscription. This constant is the
/// maximum delay.
const SUBACK_WAIT_MAX: Duration = Duration::from_secs(1);
/// The broker stops reading from a client while this many acknowledgements to that client are
/// pending.
pub(crate) const PENDING_ACKS_MAX: usize = 256;

/// An acknowledgement that has not been sent to the MQTT client yet. The broker first waits for the
/// other nodes to confirm the client's publish, subscribe or unsubscribe operation.
#[derive(Debug)]
pub(crate) struct PendingAck {
    packet: Packet,
    tickets: Tickets,
    /// The deadline for sending a SUBACK or UNSUBACK. PUBACK and PUBREC packets have no deadline,
    /// so this is `None` for them.
    pub(crate) until: Option<Instant>,
    retained: Vec<PendingRetained>,
}

impl Broker {
    /// Sends a PUBACK or PUBREC as soon as all destination nodes have received the published
    /// message. The acknowledgement also waits until the client's earlier messages have reached
    /// their destination nodes.
    pub(crate) fn ack_publish(&mut self, view: BrokerView<'_>, stream: StreamId, packet: Packet) {
        let Some(client) = self.clients.get_mut(&stream) else { return };
        let tickets = core::mem::take(&mut client.tickets);
        self.delay_ack(
            view,
            stream,
            PendingAck { packet, tickets, until: None, retained: Vec::new() },
        );
    }

    /// Sends a SUBACK or UNSUBACK as soon as the other nodes have received this node's latest
    /// subscription changes. Matching retained messages are sent right after the SUBACK.
    pub(crate) fn ack_subscribe(
        &mut self,
        view: BrokerView<'_>,
        stream: StreamId,
        packet: Packet,
        retained: Vec<PendingRetained>,
    ) {
        let mut tickets = self.relay.tickets();
        if planted_bugs::planted(Bug::SubackBeforeRoute) {
            tickets.clear();
        }
        let until = Some(view.now.instant + SUBACK_WAIT_MAX);
        self.delay_ack(view, stream, PendingAck { packet, tickets, until, retained });
    }

    fn delay_ack(&mut self, view: BrokerView<'_>, stream: StreamId, pending: PendingAck) {
        let Some(client) = self.clients.get_mut(&stream) else { return };
        if client.pending_acks.is_empty()
            && self.relay.is_confirmed(view.now.instant, &pending.tickets)
        {
            return self.send_ack(view, stream, pending);
        }
        client.pending_acks.push(pending);
        self.awaiting_acks.insert(stream);
    }

    fn send_ack(&mut self, view: BrokerView<'_>, stream: StreamId, pending: PendingAck) {
        if let Packet::Suback(ack) | Packet::Unsuback(ack) = &pending.packet
            && let Some(client) = self.clients.get_mut(&stream)
        {
            client.ordering.subscribing.remove(&ack.packet_id);
        }
        self.send(view, stream, pending.packet);
        self.send_retained(view, stream, &pending.retained);
    }

    /// Sends the delayed acknowledgements that are ready. An acknowledgement is ready when the
    /// other nodes have confirmed receipt of the client's message or subscription change. If a
    /// SUBACK or UNSUBACK reaches its deadline, the broker stops waiting for the other nodes and
    /// sends it anyway. PUBACKs and PUBRECs keep their order, and SUBACKs and UNSUBACKs keep
    /// theirs, but neither group waits for the other.
    pub(crate) fn release_acks(&mut self, view: BrokerView<'_>) {
        let now = view.now.instant;
        for stream in self.awaiting_acks.iter().copied().collect::<Vec<_>>() {
            let Some(client) = self.clients.get_mut(&stream) else { continue };
            let mut is_open = [true; 2];
            let ready = client.pending_acks.extract_if(.., |pending| {
                let is_open = &mut is_open[usize::from(pending.until.is_some())];
                let is_late = pending.until.is_some_and(|until| until <= now);
                *is_open = *is_open && (is_late || self.relay.is_confirmed(now, &pending.tickets));
                *is_open
            });
            let ready: Vec<PendingAck> = ready.collect();
            if client.pending_acks.is_empty() {
                client.pending_acks = Vec::new();
                self.awaiting_acks.remove(&stream);
            }
            if !ready.is_empty() {
                ready.into_iter().for_each(|pending| self.send_ack(view, stream, pending));
                self.settle(view, stream);
            }
        }
    }
}
