//! The QoS 2 exchanges of a client, in both directions.
//!
//! For a persistent session, each step is committed before the broker answers it, so that the
//! client can continue on any node:
//!
//! | from the client | the cluster records | answer |
//! |---|---|---|
//! | PUBLISH | the message together with its packet id | PUBREC |
//! | PUBREL | that the packet id is free | PUBCOMP |
//! | PUBREC | that the message leaves the queue, and that its packet id needs a PUBREL | PUBREL |
//! | PUBCOMP | later, in a batch: that no PUBREL is needed any more | |
//!
//! A transient session keeps this state in the memory of the client's node. Source: MQTT 5.0
//! §4.3.3, §4.4.

use std::collections::BTreeSet;

use mqtt::{Ack, Inflight, Packet, PacketId, Qos, Queued, ReasonCode, SessionState, Stage};
use store::{Command, Qos2Ack, Reply, State};

use crate::cluster::pending::Waiter;
use crate::connection::client::Client;
use crate::delivery::deliver::mark_acked;
use crate::message::QueuedMessage;
use crate::{Broker, BrokerView, DEQUEUE_AFTER, StreamId};

/// A client's acknowledgements that the cluster has not committed yet.
#[derive(Debug, Default)]
pub(crate) struct Uncommitted {
    pub(crate) pubrels: BTreeSet<PacketId>,
    pubrecs: BTreeSet<PacketId>,
    /// The PUBCOMPs that the client's next proposal carries.
    pubcomps: Vec<Qos2Ack>,
}

/// Whether the cluster replicates the QoS 2 exchanges of this client.
pub(crate) fn is_replicated(client: &Client) -> bool {
    client.persistent && client.fence.is_some()
}

/// Whether the cluster has a message of this client that is not released yet.
pub(crate) fn awaits_rel(state: &State, client: &Client, packet_id: PacketId) -> bool {
    state.client_session(client.name()).is_some_and(|one| one.qos2.awaits_rel(packet_id.get()))
}

/// Adds the deliveries that need a PUBREL, according to the cluster, to a session that is resumed.
pub(crate) fn resume(session: &mut SessionState<QueuedMessage>, awaiting_comp: &[u16]) {
    let has_id = |one: &Inflight<QueuedMessage>| awaiting_comp.contains(&one.packet_id.get());
    let (replaced, kept): (Vec<_>, Vec<_>) = session.inflight.drain(..).partition(has_id);
    for replaced in replaced.into_iter().rev() {
        // Another node has used this packet id meanwhile, so the message needs a new one.
        if let Stage::AwaitPuback(message) = replaced.stage {
            session.queue.push_front(Queued { message, qos: Qos::AtLeastOnce });
        }
    }
    let ids = awaiting_comp.iter().filter_map(|id| PacketId::new(*id));
    let inflight = ids.map(|packet_id| Inflight { packet_id, stage: Stage::AwaitPubcomp });
    session.inflight.extend(inflight.chain(kept));
}

impl Broker {
    pub(crate) fn handle_pubrel(&mut self, view: BrokerView<'_>, stream: StreamId, id: PacketId) {
        let Some(client) = self.clients.get_mut(&stream) else { return };
        let is_local = client.session.state().awaiting_rel.contains(&id);
        let is_in_log = !is_local
            && is_replicated(client)
            && (awaits_rel(view.state, client, id) || client.unacknowledged_qos2.is_pending(id));
        if !is_in_log {
            let pubcomp = client.session.handle_pubrel(id);
            self.send(view, stream, Packet::Pubcomp(pubcomp));
        } else if client.qos2.pubrels.insert(id) {
            self.propose_qos2(stream, Some(Qos2Ack::Pubrel(id.get())));
        }
    }

    pub(crate) fn handle_pubrec(&mut self, view: BrokerView<'_>, stream: StreamId, ack: &Ack) {
        let Some(client) = self.clients.get_mut(&stream) else { return };
        let id = ack.packet_id;
        if is_replicated(client) && !ack.reason.is_error() {
            let is_unsent = |queued: &Queued<QueuedMessage>| {
                queued.qos == Qos::ExactlyOnce && queued.message.stable_packet_id() == Some(id)
            };
            match client.session.stage(id) {
                Some(Stage::AwaitPubrec(queued)) => {
                    let pubrec = Qos2Ack::Pubrec(id.get(), queued.position);
                    if client.qos2.pubrecs.insert(id) {
                        self.propose_qos2(stream, Some(pubrec));
                    }
                    return;
                }
                // Some clients repeat a PUBREC when they reconnect. A PUBREL now would make them
                // take the PUBLISH that follows for a new message.
                None if client.session.state().queue.iter().any(is_unsent) => return,
                Some(Stage::AwaitPuback(_) | Stage::AwaitPubcomp) | None => {}
            }
        }
        let acked = client.session.handle_pubrec(id, ack.reason);
        if let Some(pubrel) = acked.pubrel {
            let _ = client.connection.send(view.now.instant, Packet::Pubrel(pubrel));
            let position = acked.released.and_then(|queued| queued.position);
            return client.releasing.extend(position.map(|position| (id, position)));
        }
        self.acked(view, stream, |_| acked.released);
    }

    pub(crate) fn handle_pubcomp(&mut self, view: BrokerView<'_>, stream: StreamId, id: PacketId) {
        let Some(client) = self.clients.get_mut(&stream) else { return };
        if client.session.handle_pubcomp(id).is_ok() && is_replicated(client) {
            client.qos2.pubcomps.push(Qos2Ack::Pubcomp(id.get()));
            client.dequeue_at.get_or_insert(view.now.instant + DEQUEUE_AFTER);
        }
        let position = client.releasing.remove(&id);
        mark_acked(client, position, view.now.instant);
        self.acked(view, stream, |_| None);
    }

    /// Proposes the client's collected PUBCOMPs, and then `ack`, whose answer waits for the commit.
    pub(crate) fn propose_qos2(&mut self, stream: StreamId, ack: Option<Qos2Ack>) {
        let Some(client) = self.clients.get_mut(&stream) else { return };
        let mut acks = core::mem::take(&mut client.qos2.pubcomps);
        acks.extend(ack);
        let (Some(fence), false) = (client.fence, acks.is_empty()) else { return };
        let command = Command::AckQos2 { client_id: client.name().to_owned(), fence, acks };
        self.propose(ack.map_or(Waiter::Nobody, |ack| Waiter::Qos2 { stream, ack }), command);
    }

    /// Answers a client's PUBREL or PUBREC after the cluster has committed it.
    pub(crate) fn qos2_committed(
        &mut self,
        view: BrokerView<'_>,
        stream: StreamId,
        ack: Qos2Ack,
        reply: &Reply,
    ) {
        if *reply != Reply::Done {
            return self.end(view, stream, ReasonCode::SessionTakenOver);
        }
        let Some(client) = self.clients.get_mut(&stream) else { return };
        let packet = match ack {
            Qos2Ack::Pubrel(id) => PacketId::new(id).map(|id| {
                client.qos2.pubrels.remove(&id);
                Packet::Pubcomp(Ack::new(id, ReasonCode::Success))
            }),
            Qos2Ack::Pubrec(id, _) => PacketId::new(id).and_then(|id| {
                client.qos2.pubrecs.remove(&id);
                client.session.handle_pubrec(id, ReasonCode::Success).pubrel.map(Packet::Pubrel)
            }),
            Qos2Ack::Pubcomp(_) => None,
        };
        packet.into_iter().for_each(|packet| self.send(view, stream, packet));
        self.settle(view, stream);
    }
}
