//! Holds back MQTT acknowledgements. When a client publishes, subscribes or unsubscribes, the
//! broker waits for the other nodes to confirm the operation before acknowledging it.
//!
//! By the time a client receives a SUBACK, every responsive node has a route for the new
//! subscription. By the time a client receives a PUBACK or PUBREC, the message has reached every
//! responsive node that has a subscriber. A crash of this node therefore cannot lose the message.

use clock::{Duration, Instant};
use mqtt::Packet;
use sabotage::Bug;

use super::relay::Tickets;
use super::retained_delivery::WantsRetained;
use super::{Broker, BrokerView};
use crate::input::StreamId;

/// A SUBACK is delayed until the other nodes confirm the new subscription. This constant is the
/// maximum delay.
const SUBACK_WAITS: Duration = Duration::from_secs(1);
/// The broker stops reading from a client while this many acknowledgements to that client are
/// pending.
pub(super) const ANSWERS_MAX: usize = 256;

/// An acknowledgement that has not been sent to the MQTT client yet. The broker first waits for the
/// other nodes to confirm the client's publish, subscribe or unsubscribe operation.
#[derive(Debug)]
pub(crate) struct Answer {
    packet: Packet,
    tickets: Tickets,
    /// The deadline for sending a SUBACK or UNSUBACK. PUBACK and PUBREC packets have no deadline,
    /// so this is `None` for them.
    pub(super) until: Option<Instant>,
    retained: Vec<WantsRetained>,
}

impl Broker {
    /// Sends a PUBACK or PUBREC as soon as all destination nodes have received the published
    /// message. The acknowledgement also waits until the client's earlier messages have reached
    /// their destination nodes.
    pub(super) fn answer_publish(
        &mut self,
        view: BrokerView<'_>,
        stream: StreamId,
        packet: Packet,
    ) {
        let Some(client) = self.clients.get_mut(&stream) else { return };
        let tickets = core::mem::take(&mut client.tickets);
        self.hold(view, stream, Answer { packet, tickets, until: None, retained: Vec::new() });
    }

    /// Sends a SUBACK or UNSUBACK as soon as the other nodes have received this node's latest
    /// subscription changes. Matching retained messages are sent right after the SUBACK.
    pub(super) fn answer_subscribe(
        &mut self,
        view: BrokerView<'_>,
        stream: StreamId,
        packet: Packet,
        retained: Vec<WantsRetained>,
    ) {
        let mut tickets = self.relay.tickets();
        if sabotage::planted(Bug::SubackBeforeRoute) {
            tickets.clear();
        }
        let until = Some(view.now.instant + SUBACK_WAITS);
        self.hold(view, stream, Answer { packet, tickets, until, retained });
    }

    fn hold(&mut self, view: BrokerView<'_>, stream: StreamId, answer: Answer) {
        let Some(client) = self.clients.get_mut(&stream) else { return };
        if client.answers.is_empty() && self.relay.is_confirmed(view.now.instant, &answer.tickets) {
            return self.give(view, stream, answer);
        }
        client.answers.push(answer);
        self.answering.insert(stream);
    }

    fn give(&mut self, view: BrokerView<'_>, stream: StreamId, answer: Answer) {
        if let Packet::Suback(ack) | Packet::Unsuback(ack) = &answer.packet
            && let Some(client) = self.clients.get_mut(&stream)
        {
            client.order.subscribing.remove(&ack.packet_id);
        }
        self.send(view, stream, answer.packet);
        self.send_retained(view, stream, &answer.retained);
    }

    /// Sends the delayed acknowledgements that are ready. An acknowledgement is ready when the
    /// other nodes have confirmed receipt of the client's message or subscription change. If a
    /// SUBACK or UNSUBACK reaches its deadline, the broker stops waiting for the other nodes and
    /// sends it anyway. PUBACKs and PUBRECs keep their order, and SUBACKs and UNSUBACKs keep
    /// theirs, but neither group waits for the other.
    pub(super) fn release_answers(&mut self, view: BrokerView<'_>) {
        let now = view.now.instant;
        for stream in self.answering.iter().copied().collect::<Vec<_>>() {
            let Some(client) = self.clients.get_mut(&stream) else { continue };
            let mut is_open = [true; 2];
            let ready = client.answers.extract_if(.., |answer| {
                let is_open = &mut is_open[usize::from(answer.until.is_some())];
                let is_late = answer.until.is_some_and(|until| until <= now);
                *is_open = *is_open && (is_late || self.relay.is_confirmed(now, &answer.tickets));
                *is_open
            });
            let ready: Vec<Answer> = ready.collect();
            if client.answers.is_empty() {
                client.answers = Vec::new();
                self.answering.remove(&stream);
            }
            if !ready.is_empty() {
                ready.into_iter().for_each(|answer| self.give(view, stream, answer));
                self.settle(view, stream);
            }
        }
    }
}
