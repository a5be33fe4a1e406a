//! The broker's uncommitted proposals: who waits for each, and which are to be retried.

use std::collections::{BTreeMap, BTreeSet};

use clock::{Duration, Instant};
use mqtt::{Packet, PacketId, Qos};
use store::audit::Caller;
use store::{Command, Proposal, Qos2Ack, RequestId};

use crate::StreamId;
use crate::delivery::retained_delivery::PendingRetained;

/// Delay before the broker retries a failed Raft proposal.
const RETRY_AFTER: Duration = Duration::from_millis(200);

/// Says which MQTT client, if any, is waiting for the result of a Raft proposal.
#[derive(Debug)]
pub(crate) enum Waiter {
    /// A client is waiting for the cluster to open its session.
    Open(StreamId),
    /// A connecting client is waiting for the cluster to store its will.
    Will(StreamId),
    /// A client without a persistent session has requested a shared subscription. The client is
    /// waiting for the cluster to create a session for it in the replicated state.
    Share(StreamId),
    /// A client is waiting for the broker to acknowledge its PUBLISH.
    Publish { stream: StreamId, packet_id: PacketId, qos: Qos },
    /// A client published a QoS 2 message, but disconnected while the message was waiting to be
    /// committed. The client's session outlives the connection.
    Left { name: String, packet_id: PacketId },
    /// A client is waiting for the broker to acknowledge its SUBSCRIBE or UNSUBSCRIBE.
    Subscribe { stream: StreamId, ack: Box<Packet>, retained: Vec<PendingRetained> },
    /// A client has requested a LoRaWAN downlink with a QoS 1 PUBLISH. The pending proposal adds
    /// the MQTT message to the queues of persistent sessions. A separate proposal adds the downlink
    /// to the device's queue. The client's PUBACK depends on the result of the proposal that queues
    /// the downlink.
    BesideDownlink { stream: StreamId, packet_id: PacketId },
    /// A client is waiting for the answer to its PUBREL or PUBREC.
    Qos2 { stream: StreamId, ack: Qos2Ack },
    /// No client is waiting for the result. If the cluster fails to commit the proposal, the broker
    /// retries it.
    Nobody,
}

impl Waiter {
    /// Returns the client that is waiting for the result of a Raft proposal, if any.
    const fn stream(&self) -> Option<StreamId> {
        match self {
            Self::Open(stream)
            | Self::Will(stream)
            | Self::Share(stream)
            | Self::Publish { stream, .. }
            | Self::Subscribe { stream, .. }
            | Self::Qos2 { stream, .. }
            | Self::BesideDownlink { stream, .. } => Some(*stream),
            Self::Left { .. } | Self::Nobody => None,
        }
    }
}

/// Returns whether the publisher, rather than the broker, repeats a message that was not committed.
/// A QoS 2 message whose packet id only this node knows would be taken for a duplicate.
pub(crate) fn is_resent(qos: Qos, command: &Command) -> bool {
    qos == Qos::AtLeastOnce || matches!(command, Command::PublishQos2(_))
}

/// The proposals that have no result yet.
#[derive(Debug, Default)]
pub(crate) struct PendingProposals {
    waiting: BTreeMap<RequestId, (Waiter, Command)>,
    /// Who has asked for downlinks. An entry outlasts [`Self::finish`], which a retry may follow.
    callers: BTreeMap<RequestId, Caller>,
    /// The proposals that postponed packets wait for, with the client that sent the packets.
    awaited: BTreeMap<RequestId, StreamId>,
    /// The proposals that are waiting to be retried. While any retry is pending, new proposals are
    /// appended to this list too, so that proposals stay in order. When the retry delay expires,
    /// the broker submits all the listed proposals to Raft, in order.
    retries: Vec<RequestId>,
    retry_at: Option<Instant>,
}

impl PendingProposals {
    /// Adds a proposal. Returns it for submission, unless it must wait behind retries.
    pub(crate) fn add(
        &mut self,
        request: RequestId,
        waiter: Waiter,
        command: Command,
        caller: Option<Caller>,
    ) -> Option<Proposal> {
        if self.callers.len() > 2 * self.waiting.len() {
            self.callers.retain(|request, _| self.waiting.contains_key(request));
        }
        self.callers.extend(caller.map(|caller| (request, caller)));
        self.waiting.insert(request, (waiter, command.clone()));
        if self.is_retrying() {
            self.retries.push(request);
            return None;
        }
        Some(self.proposal(request, command))
    }

    fn proposal(&self, request: RequestId, command: Command) -> Proposal {
        Proposal { request, command, caller: self.callers.get(&request).cloned().map(Box::new) }
    }

    /// Removes a proposal that has succeeded or failed.
    pub(crate) fn finish(&mut self, request: RequestId) -> Option<(Waiter, Command)> {
        self.waiting.remove(&request)
    }

    /// Puts a failed proposal back, to be submitted again after a delay.
    pub(crate) fn retry(
        &mut self,
        now: Instant,
        request: RequestId,
        waiter: Waiter,
        command: Command,
    ) {
        self.waiting.insert(request, (waiter, command));
        self.retries.push(request);
        self.retry_at.get_or_insert(now + RETRY_AFTER);
    }

    pub(crate) fn poll_timeout(&self) -> Option<Instant> {
        self.retry_at
    }

    /// Returns the proposals to submit again, in order, if the delay has expired.
    pub(crate) fn take_due_retries(&mut self, now: Instant) -> Vec<Proposal> {
        if self.retry_at.take_if(|at| *at <= now).is_none() {
            return Vec::new();
        }
        let retries = core::mem::take(&mut self.retries);
        // Retry a proposal only if it has not been committed in the meantime.
        let proposal = |request| Some(self.proposal(request, self.command(request)?.clone()));
        retries.into_iter().filter_map(proposal).collect()
    }

    pub(crate) fn len(&self) -> usize {
        self.waiting.len()
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.waiting.is_empty()
    }

    pub(crate) fn is_retrying(&self) -> bool {
        !self.retries.is_empty()
    }

    pub(crate) fn contains(&self, request: RequestId) -> bool {
        self.waiting.contains_key(&request)
    }

    pub(crate) fn command(&self, request: RequestId) -> Option<&Command> {
        self.waiting.get(&request).map(|(_, command)| command)
    }

    pub(crate) fn waiting_clients(&self) -> BTreeSet<StreamId> {
        self.waiting.values().filter_map(|(waiter, _)| waiter.stream()).collect()
    }

    /// Notes that the postponed packets of a client wait for a proposal.
    pub(crate) fn block(&mut self, request: RequestId, stream: StreamId) {
        self.awaited.insert(request, stream);
    }

    /// Returns the client whose postponed packets have waited for a proposal.
    pub(crate) fn unblock(&mut self, request: RequestId) -> Option<StreamId> {
        self.awaited.remove(&request)
    }

    /// Removes and returns the proposals for the messages that a disconnected client will resend.
    pub(crate) fn withdraw(&mut self, gone: StreamId) -> Vec<(RequestId, Command)> {
        let unacknowledged = |waiting: &Waiter, command: &Command| {
            if let Waiter::Publish { stream, packet_id, qos } = waiting
                && *stream == gone
                && is_resent(*qos, command)
            {
                return Some(*packet_id);
            }
            None
        };
        let packets: BTreeSet<_> = self
            .waiting
            .values()
            .filter_map(|(waiting, command)| unacknowledged(waiting, command))
            .collect();
        let goes_with_it = |waiting: &Waiter| {
            matches!(waiting, Waiter::BesideDownlink { stream, packet_id }
                if *stream == gone && packets.contains(packet_id))
        };
        let removed = self.waiting.extract_if(.., |_, (waiting, command)| {
            unacknowledged(waiting, command).is_some() || goes_with_it(waiting)
        });
        let mut withdrawn = Vec::new();
        for (request, (_, command)) in removed {
            self.retries.retain(|retry| *retry != request);
            self.awaited.remove(&request);
            withdrawn.push((request, command));
        }
        withdrawn
    }

    /// Makes the broker responsible for a disconnected client's uncommitted messages. From now on,
    /// the broker retries these messages itself instead of relying on the client to resend them.
    /// Call this after a DISCONNECT: the client has sent these messages before it, and might never
    /// come back.
    pub(crate) fn adopt(&mut self, gone: StreamId) {
        for (waiting, _) in self.waiting.values_mut() {
            if let Waiter::Publish { stream, .. } | Waiter::BesideDownlink { stream, .. } = waiting
                && *stream == gone
            {
                *waiting = Waiter::Nobody;
            }
        }
    }

    /// Ties the pending QoS 2 messages of a closed connection to the session `name`, which goes on.
    pub(crate) fn keep_qos2(&mut self, gone: StreamId, name: &str) {
        for (waiting, _) in self.waiting.values_mut() {
            if let Waiter::Publish { stream, packet_id, qos: Qos::ExactlyOnce } = waiting
                && *stream == gone
            {
                *waiting = Waiter::Left { name: name.to_owned(), packet_id: *packet_id };
            }
        }
    }

    /// Returns whether the original of a resent QoS 2 message is still waiting to be committed. In
    /// that case, the broker waits until the cluster has committed or rejected the original
    /// message, and then acknowledges the resent copy.
    pub(crate) fn is_uncommitted(&mut self, of: StreamId, name: &str, packet: PacketId) -> bool {
        for (waiting, _) in self.waiting.values_mut() {
            match waiting {
                Waiter::Publish { stream, packet_id, qos: Qos::ExactlyOnce }
                    if (*stream, *packet_id) == (of, packet) =>
                {
                    return true;
                }
                Waiter::Left { name: left, packet_id }
                    if (&**left, *packet_id) == (name, packet) =>
                {
                    let qos = Qos::ExactlyOnce;
                    *waiting = Waiter::Publish { stream: of, packet_id: packet, qos };
                    return true;
                }
                Waiter::Open(_)
                | Waiter::Will(_)
                | Waiter::Share(_)
                | Waiter::Publish { .. }
                | Waiter::Left { .. }
                | Waiter::Subscribe { .. }
                | Waiter::Qos2 { .. }
                | Waiter::BesideDownlink { .. }
                | Waiter::Nobody => {}
            }
        }
        false
    }

    pub(crate) fn is_unacknowledged(&self, of: StreamId, packet: PacketId) -> bool {
        self.waiting.values().any(|(waiting, _)| {
            matches!(waiting, Waiter::Publish { stream, packet_id, .. }
                if (*stream, *packet_id) == (of, packet))
        })
    }
}
