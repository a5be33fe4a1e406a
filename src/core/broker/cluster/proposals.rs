//! Submits the broker's Raft proposals, and passes the results to the clients that wait for them.
//!
//! If the cluster fails to commit an MQTT message, either the broker or the publishing client
//! retries. Retries preserve order: a retried message reaches the Raft log before any messages
//! published after it. The broker acknowledges such a message only after the cluster has committed
//! or rejected it.

use mqtt::{PacketId, ReasonCode, Version};
use rand_chacha::rand_core::Rng;
use store::audit::Caller;
use store::model::QueueItem;
use store::{Command, DeviceLog, LogCode, ProposalError, Refusal, Reply, RequestId};

use crate::cluster::pending::{Waiter, is_resent};
use crate::connection::client::Identity;
use crate::inbound::publish::{REFUSED, reason_of};
use crate::{Broker, BrokerView, Effect, Incident, StreamId};

/// Returns whether the broker drops `command` instead of retrying it after a failed proposal. The
/// broker never retries a QoS 0 message. A late retry of a retained QoS 0 message could overwrite a
/// newer retained message on the same topic.
fn is_lossy(command: &Command) -> bool {
    matches!(command, Command::PublishMessage(message) if message.qos == 0)
}

/// Returns whether the audit log records `command`, and therefore needs its caller.
fn has_downlink(command: &Command) -> bool {
    downlink_of(command).is_some()
}

fn downlink_of(command: &Command) -> Option<(lorawan::DevEui, &QueueItem)> {
    if let Command::Enqueue { dev_eui, item } = command {
        return Some((*dev_eui, item));
    }
    let Command::PublishQos2(publish) = command else { return None };
    publish.downlink.as_ref().map(|(dev_eui, item)| (*dev_eui, item))
}

impl Broker {
    /// Handles the reply to a committed proposal, if that is the broker's.
    pub fn handle_reply(&mut self, view: BrokerView<'_>, request: RequestId, reply: &Reply) {
        let Some((waiting, command)) = self.proposals.finish(request) else { return };
        if matches!(reply, Reply::Refused(why) if *why != Refusal::Fenced)
            && self.is_last_attempt(&waiting)
        {
            self.deliver_unstored(view, &command);
        }
        if let (Waiter::Nobody, Command::Enqueue { dev_eui, .. }, Reply::Refused(why)) =
            (&waiting, &command, reply)
        {
            self.incidents
                .push(Incident::QuotaExceeded { name: dev_eui.to_string(), why: why.to_string() });
        }
        let refused = self.final_refusal(view, &waiting, &command, reply);
        self.handle_result(view, waiting, reply, refused);
        self.retained_failed(view, request, &command);
        self.resume_after(view, request);
    }

    /// Returns the event about a refused downlink, unless that is queued already or comes again.
    fn final_refusal(
        &self,
        view: BrokerView<'_>,
        waiting: &Waiter,
        command: &Command,
        reply: &Reply,
    ) -> Option<DeviceLog> {
        let (Some((dev_eui, item)), Reply::Refused(why)) = (downlink_of(command), reply) else {
            return None;
        };
        let comes_again = matches!(why, Refusal::LimitReached(_))
            && matches!(waiting, Waiter::Publish { stream, .. } if self.is_v311(*stream))
            && !self.is_last_attempt(waiting);
        let is_taken = matches!(why, Refusal::AlreadyExists(_));
        let is_another = |queued: &QueueItem| {
            queued.id == item.id && (queued.f_port, &queued.data) != (item.f_port, &item.data)
        };
        let is_repeat = is_taken && !view.state.device(dev_eui)?.queue.iter().any(is_another);
        // With the id, the event would pass for the outcome of the item that has it.
        let id = (!is_taken).then_some(item.id);
        (!comes_again && !is_repeat && *why != Refusal::Fenced).then(|| {
            DeviceLog::of_refusal(dev_eui, id, LogCode::Unknown, &format!("{REFUSED}: {why}"))
        })
    }

    pub(crate) fn is_v311(&self, stream: StreamId) -> bool {
        self.clients.get(&stream).is_some_and(|client| client.connection.version() < Version::V5)
    }

    /// Returns whether this was the publisher's last attempt to send the message. If the cluster
    /// refuses to store a message, an MQTT 3.1.1 client gets only one retry. If the retry fails
    /// too, the broker acknowledges the message anyway, to stop the client from resending it
    /// forever.
    fn is_last_attempt(&self, waiting: &Waiter) -> bool {
        match waiting {
            Waiter::Nobody => true,
            Waiter::Publish { stream, packet_id, .. } => {
                self.clients.get(stream).is_some_and(|client| {
                    let is_v311 = client.connection.version() < Version::V5;
                    is_v311 && client.retransmitted.contains(packet_id)
                })
            }
            Waiter::Open(_)
            | Waiter::Will(_)
            | Waiter::Share(_)
            | Waiter::Left { .. }
            | Waiter::Subscribe { .. }
            | Waiter::Qos2 { .. }
            | Waiter::BesideDownlink { .. } => false,
        }
    }

    fn handle_result(
        &mut self,
        view: BrokerView<'_>,
        waiting: Waiter,
        reply: &Reply,
        refused: Option<DeviceLog>,
    ) {
        match waiting {
            Waiter::Open(stream) => self.session_committed(view, stream, reply),
            Waiter::Will(stream) => self.will_committed(view, stream),
            Waiter::Share(stream) => self.opened_for_sharing(view, stream, reply),
            Waiter::Publish { stream, .. } if *reply == Reply::Refused(Refusal::Fenced) => {
                self.end(view, stream, ReasonCode::SessionTakenOver);
            }
            Waiter::Publish { stream, packet_id, qos } => {
                let reason = reason_of(reply);
                if reason.is_error() {
                    self.incidents.push(Incident::PublishRefused { reason });
                }
                if let (Reply::Refused(why), Some(client)) = (reply, self.clients.get(&stream)) {
                    let (name, why) = (client.name().to_owned(), why.to_string());
                    self.incidents.push(Incident::QuotaExceeded { name, why });
                }
                return match refused {
                    Some(refused) => {
                        self.refuse_command(view, refused, Some((stream, packet_id, qos)), reason);
                    }
                    None => self.acknowledge(view, stream, packet_id, qos, reason),
                };
            }
            Waiter::Subscribe { stream, ack, retained } => {
                self.subscribe_committed(view, stream, *ack, retained, reply);
            }
            Waiter::Qos2 { stream, ack } => self.qos2_committed(view, stream, ack, reply),
            Waiter::Left { name, packet_id } if matches!(reply, Reply::Refused(_)) => {
                self.forget_received(&name, packet_id);
            }
            Waiter::Left { .. } | Waiter::BesideDownlink { .. } | Waiter::Nobody => {}
        }
        if let Some(refused) = refused {
            self.refuse_command(view, refused, None, reason_of(reply));
        }
    }

    /// Handles the failure of a proposal, if that is the broker's.
    pub fn handle_proposal_failed(
        &mut self,
        view: BrokerView<'_>,
        request: RequestId,
        why: ProposalError,
    ) {
        let Some((waiting, command)) = self.proposals.finish(request) else { return };
        self.handle_rejected(view, request, waiting, command.clone(), why);
        if !self.proposals.contains(request) {
            self.retained_failed(view, request, &command);
        }
        self.resume_after(view, request);
    }

    /// Gives up a downlink that may have been stored outside the log, where a repetition could
    /// double it. Neither answer would be true, so its client is disconnected.
    pub fn abandon_downlink(&mut self, view: BrokerView<'_>, request: RequestId) {
        let Some((waiting, _)) = self.proposals.finish(request) else { return };
        if let Waiter::Publish { stream, .. } = waiting {
            self.end(view, stream, ReasonCode::ServerUnavailable);
        }
        self.resume_after(view, request);
    }

    fn handle_rejected(
        &mut self,
        view: BrokerView<'_>,
        request: RequestId,
        waiting: Waiter,
        command: Command,
        why: ProposalError,
    ) {
        match waiting {
            Waiter::Open(stream) => self.refuse(view, stream, ReasonCode::ServerUnavailable),
            Waiter::Will(stream) => self.will_committed(view, stream),
            // The broker disconnects the client. After reconnecting, the client resends this
            // message and all later unacknowledged messages in order. The broker must leave the
            // retry to the client. If the broker retried this message itself, the client's later
            // messages might be committed during the retry delay and overtake it.
            Waiter::Publish { stream, qos, .. }
                if is_resent(qos, &command)
                    && matches!(why, ProposalError::NoQuorum | ProposalError::Unknown) =>
            {
                self.end(view, stream, ReasonCode::ServerUnavailable);
            }
            Waiter::Publish { stream, packet_id, qos } => match why {
                // The cluster might still commit the failed proposal. The broker retries with the
                // same request ID, so the message is applied at most once. The broker acknowledges
                // the message after the cluster has committed or rejected it.
                ProposalError::Unknown | ProposalError::NoQuorum => {
                    let waiting = Waiter::Publish { stream, packet_id, qos };
                    self.proposals.retry(view.now.instant, request, waiting, command);
                }
                ProposalError::DiskFull | ProposalError::Stopping => {
                    self.reject_for_quota(view, stream, packet_id, qos);
                }
                ProposalError::TooLarge => {
                    if self.is_last_attempt(&waiting) {
                        self.deliver_unstored(view, &command);
                    }
                    self.acknowledge(view, stream, packet_id, qos, ReasonCode::QuotaExceeded);
                }
            },
            Waiter::Left { name, packet_id } if why == ProposalError::TooLarge => {
                self.forget_received(&name, packet_id);
            }
            Waiter::Left { .. } | Waiter::Qos2 { .. } => {
                self.proposals.retry(view.now.instant, request, waiting, command);
            }
            Waiter::Subscribe { stream, .. } | Waiter::Share(stream) => {
                self.end(view, stream, ReasonCode::ServerUnavailable);
            }
            Waiter::BesideDownlink { stream, packet_id }
                if self.proposals.is_unacknowledged(stream, packet_id) =>
            {
                self.end(view, stream, ReasonCode::ServerUnavailable);
            }
            Waiter::BesideDownlink { .. } | Waiter::Nobody
                if why != ProposalError::Stopping && !is_lossy(&command) =>
            {
                self.proposals.retry(view.now.instant, request, Waiter::Nobody, command);
            }
            // If the cluster commits the message after all, the broker delivers it at that point.
            Waiter::BesideDownlink { .. } | Waiter::Nobody if why == ProposalError::Unknown => {}
            Waiter::BesideDownlink { .. } | Waiter::Nobody => self.deliver_unstored(view, &command),
        }
    }

    /// Cancels the pending Raft proposals for the messages that a client resends after it has lost
    /// its connection (see [`is_resent`]). If the proposals were not cancelled, a message from the
    /// old connection could be committed after the resent messages, which would break the message
    /// order.
    pub(crate) fn withdraw(&mut self, view: BrokerView<'_>, gone: StreamId) {
        for (request, command) in self.proposals.withdraw(gone) {
            self.retained_failed(view, request, &command);
            self.effects.push_back(Effect::Withdraw(request));
        }
    }

    /// Removes a QoS 2 message's packet ID from the publisher's session. Called when the cluster
    /// refuses to store a QoS 2 message whose publisher has already disconnected. If the client
    /// resends the message, the broker treats it as a new message.
    fn forget_received(&mut self, name: &str, packet_id: PacketId) {
        self.offline.forget_received(name, packet_id);
        let stream = self.names.get(name);
        if let Some(client) = stream.and_then(|stream| self.clients.get_mut(stream)) {
            client.session.refuse_publish(packet_id);
        }
    }

    /// Proposes a command to the cluster with a new request ID. If failed proposals are waiting to
    /// be retried, the new proposal is queued behind them. This keeps the proposals in order. For
    /// example, the cluster must close a client's old connection before it records the client's new
    /// connection.
    pub(crate) fn propose(&mut self, waiting: Waiter, command: Command) {
        self.submit(waiting, command, None);
    }

    /// Like [`Self::propose`], for a client that may be gone.
    pub(crate) fn propose_as(&mut self, identity: &Identity, waiting: Waiter, command: Command) {
        let caller = has_downlink(&command).then(|| identity.caller());
        self.submit_as(waiting, command, caller);
    }

    /// Proposes a command that must take effect before the client's next SUBSCRIBE or UNSUBSCRIBE.
    pub(crate) fn propose_before_subscribe(
        &mut self,
        stream: StreamId,
        waiting: Waiter,
        command: Command,
    ) {
        let request = self.submit(waiting, command, Some(stream));
        if let Some(client) = self.clients.get_mut(&stream) {
            client.ordering.awaits = Some(request);
        }
    }

    /// * `from`: the client that has asked for it.
    pub(crate) fn submit(
        &mut self,
        waiting: Waiter,
        command: Command,
        from: Option<StreamId>,
    ) -> RequestId {
        let client = from.filter(|_| has_downlink(&command)).and_then(|it| self.clients.get(&it));
        let caller = client.and_then(|client| Some(client.identity.as_ref()?.caller()));
        self.submit_as(waiting, command, caller)
    }

    fn submit_as(
        &mut self,
        waiting: Waiter,
        command: Command,
        caller: Option<Caller>,
    ) -> RequestId {
        let mut name = [0; 16];
        self.rng.fill_bytes(&mut name);
        let request = RequestId(name);
        self.retained.proposed(request, &command);
        self.effects
            .extend(self.proposals.add(request, waiting, command, caller).map(Effect::Propose));
        request
    }
}
