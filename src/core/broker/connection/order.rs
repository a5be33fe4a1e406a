//! Makes a client's packets take effect in the order in which the client sent them.
//!
//! A packet that depends on an unfinished earlier one is postponed, with all packets behind it,
//! and the broker stops reading from the client meanwhile:
//!
//! | packet | waits for |
//! |---|---|
//! | PUBLISH | the SUBACK or UNSUBACK of each earlier SUBSCRIBE or UNSUBSCRIBE |
//! | PUBLISH with QoS 2 | the PUBCOMP of the previous message with its packet id |
//! | SUBSCRIBE, UNSUBSCRIBE | the commit of each earlier retained message |
//!
//! Packets of one kind do not wait for each other, because the Raft log keeps their order. The
//! client's acknowledgements never wait. Source: MQTT 5.0 §4.6.

use std::collections::{BTreeSet, VecDeque};

use mqtt::{Event, PacketId, ReasonCode};
use store::RequestId;

use crate::connection::client::Client;
use crate::inbound::encoding::Encoding;
use crate::{Broker, BrokerView, StreamId};

/// The postponed packets of one client, and what they wait for.
#[derive(Debug, Default)]
pub(crate) struct PacketOrder {
    pub(crate) postponed: VecDeque<Event>,
    /// Packet ids of the SUBSCRIBE and UNSUBSCRIBE packets that are not acknowledged yet.
    pub(crate) subscribing: BTreeSet<PacketId>,
    /// The proposal that the next SUBSCRIBE or UNSUBSCRIBE waits for, until it succeeds or fails.
    pub(crate) awaits: Option<RequestId>,
    /// Whether the broker is ending the connection. Nothing waits then, because a new connection
    /// of the client might follow at once.
    pub(crate) is_ending: bool,
    pub(crate) encoding: Option<Encoding>,
}

/// The client's messages of one QoS that are not acknowledged yet, oldest first. A message that
/// needs no commit must not be acknowledged before an earlier one that does.
#[derive(Debug, Default)]
pub(crate) struct Unacknowledged(VecDeque<(PacketId, Option<ReasonCode>)>);

impl Unacknowledged {
    pub(crate) fn push(&mut self, packet_id: PacketId) {
        self.0.push_back((packet_id, None));
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Whether a message with this packet id has no result yet.
    pub(crate) fn is_pending(&self, packet_id: PacketId) -> bool {
        self.0.contains(&(packet_id, None))
    }

    /// Records the result of a message.
    pub(crate) fn finish(&mut self, packet_id: PacketId, reason: ReasonCode) {
        match self.0.iter_mut().find(|one| **one == (packet_id, None)) {
            Some((_, result)) => *result = Some(reason),
            None => self.0.push_back((packet_id, Some(reason))),
        }
    }

    /// Removes the oldest message if it has a result.
    pub(crate) fn pop(&mut self) -> Option<(PacketId, ReasonCode)> {
        let (packet_id, result) = *self.0.front()?;
        let reason = result?;
        self.0.pop_front();
        Some((packet_id, reason))
    }
}

fn must_wait(client: &Client, event: &Event) -> bool {
    let order = &client.ordering;
    let waits = match event {
        Event::Publish(publish) => {
            let is_reused = |id: PacketId| client.qos2.pubrels.contains(&id);
            matches!(order.encoding, Some(Encoding::Running))
                || !order.subscribing.is_empty()
                || publish.delivery.packet_id().is_some_and(is_reused)
        }
        Event::Subscribe(_) | Event::Unsubscribe { .. } => order.awaits.is_some(),
        Event::Connect(_)
        | Event::Puback(_)
        | Event::Pubrec(_)
        | Event::Pubrel(_)
        | Event::Pubcomp(_)
        | Event::Closed(_) => false,
    };
    waits && !order.is_ending
}

impl Broker {
    /// Returns the client's next event that can take effect now.
    pub(crate) fn next_event(&mut self, view: BrokerView<'_>, stream: StreamId) -> Option<Event> {
        loop {
            let client = self.clients.get_mut(&stream)?;
            client.ordering.awaits.take_if(|request| !self.proposals.contains(*request));
            if client.ordering.postponed.front().is_some_and(|first| !must_wait(client, first)) {
                return client.ordering.postponed.pop_front();
            }
            let is_first = client.ordering.postponed.is_empty();
            let Some(event) = client.connection.poll_event() else {
                if is_first {
                    client.ordering.postponed.shrink_to_fit();
                } else if let Some(request) = client.ordering.awaits {
                    self.proposals.block(request, stream);
                }
                return None;
            };
            let is_ack = matches!(event, Event::Puback(_) | Event::Pubrec(_) | Event::Pubcomp(_));
            if is_ack || is_first && !must_wait(client, &event) {
                return Some(event);
            }
            // A DISCONNECT discards the will at once. Otherwise, the client's next connection to
            // another node could trigger it.
            let is_void = matches!(&event, Event::Closed(closed) if !closed.publish_will);
            client.ordering.postponed.push_back(event);
            if let Some(last) = client.will.take_if(|_| is_void) {
                self.end_will(view, *last, false);
            }
        }
    }

    /// Resumes the client whose packets wait for a proposal that has just succeeded or failed.
    pub(crate) fn resume_after(&mut self, view: BrokerView<'_>, request: RequestId) {
        let Some(stream) = self.proposals.unblock(request) else { return };
        if let Some(client) = self.clients.get_mut(&stream) {
            client.ordering.awaits.take_if(|awaited| *awaited == request);
        }
        self.settle(view, stream);
    }
}
