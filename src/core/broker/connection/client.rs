//! The state of one MQTT client: its connection, its session, and the topics that it can see.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::sync::Arc;

use clock::{Instant, WallTime};
use mqtt::{Connect, Connection, PacketId, Qos, Session, SubscribeOptions, TopicFilter};
use store::audit::{ActorKind, Caller, Channel};
use store::model::MqttAccount;
use store::{MqttAction, Stamp, State, client_id_in};

use crate::cluster::delayed_acks::PendingAck;
use crate::connection::order::{PacketOrder, Unacknowledged};
use crate::delivery::retained_delivery::PendingRetained;
use crate::message::QueuedMessage;
use crate::relay::Tickets;
use crate::session::qos2::Uncommitted;
use crate::session::wills::LastWill;
use crate::{Incident, Origin};

/// Limit on the unsent bytes in a client's socket write buffer. At this limit, the broker stops
/// passing more data to the I/O layer.
pub(crate) const UNSENT_BYTES_MAX: usize = 64 * 1024;

/// The current stage of a client's login.
#[derive(Debug)]
pub(crate) enum LoginPhase {
    /// The client has not sent its CONNECT yet.
    Silent,
    /// After wrong passwords, the client waits until this time for its own to be looked at.
    Waiting(Box<Connect>, Instant),
    /// The client's password is being verified.
    Checking(Box<Connect>),
    /// The CONNACK is delayed until the cluster commits the client's persistent session or will
    /// message.
    Opening(Box<Connect>),
    /// The client is logged in.
    Open,
}

/// The identity of a client that has logged in.
#[derive(Clone, Debug)]
pub(crate) struct Identity {
    /// The client's account. If the account is modified or deleted, the broker disconnects the
    /// client.
    pub(crate) account: Arc<MqttAccount>,
    /// Name of the session. The session name combines the account name and the client ID, so that a
    /// client cannot take over another account's session.
    pub(crate) name: String,
    pub(crate) peer: SocketAddr,
    pub(crate) stamp: Stamp,
    /// The gateway that has logged in, and the SHA-256 of its token.
    pub(crate) gateway: Option<(lorawan::GatewayEui, [u8; 32])>,
}

impl Identity {
    /// Returns the client ID from the CONNECT packet.
    pub(crate) fn client_id(&self) -> &str {
        client_id_in(&self.name, &self.account.name)
    }

    /// Returns the client as the audit log names it.
    pub(crate) fn caller(&self) -> Caller {
        let origin = store::audit::Origin {
            kind: ActorKind::MqttAccount,
            name: self.account.name.clone(),
            channel: Channel::Mqtt,
            address: self.peer.ip().to_canonical().to_string(),
            ..Default::default()
        };
        Caller { origin, sealed_fields: Vec::new() }
    }

    /// Returns the incident for an action on a topic that the client has no right to.
    pub(crate) fn denied(&self, action: &'static str, topic: &str) -> Incident {
        let (account, topic) = (self.account.name.clone(), Some(topic.to_owned()));
        Incident::Denied { peer: self.peer, account, action, topic }
    }

    /// Returns whether the client is allowed to receive messages on this topic.
    pub(crate) fn reads(&self, state: &State, topic: &str) -> bool {
        state.mqtt_allows(&self.account, self.client_id(), MqttAction::Subscribe, topic)
    }
}

/// One subscription of a connected client.
#[derive(Clone, Debug)]
pub(crate) struct ClientSubscription {
    pub(crate) filter: TopicFilter,
    pub(crate) options: SubscribeOptions,
    pub(crate) identifier: Option<u32>,
}

/// An MQTT client that is connected to this node.
#[derive(Debug)]
pub(crate) struct Client {
    pub(crate) peer: SocketAddr,
    /// Index of the listener that accepted the connection.
    pub(crate) listener: u8,
    /// The name in the client's verified certificate.
    pub(crate) certified: Option<String>,
    pub(crate) connected_at: Option<WallTime>,
    pub(crate) connection: Connection,
    pub(crate) phase: LoginPhase,
    pub(crate) identity: Option<Arc<Identity>>,
    /// Whether the server assigned the client ID.
    pub(crate) assigned: bool,
    /// Whether the session is persistent. For a persistent session, the cluster replicates all
    /// subscriptions. For a non-persistent session, the cluster replicates only shared
    /// subscriptions.
    pub(crate) persistent: bool,
    /// The fencing token that identifies this connection as the owner of its replicated session.
    /// `None` if the client has no replicated session. The state machine rejects commands with a
    /// stale fencing token, so an old connection cannot modify the session.
    pub(crate) fence: Option<u64>,
    /// The session expiry interval, in seconds.
    pub(crate) expiry_s: u32,
    pub(crate) session: Session<QueuedMessage>,
    pub(crate) subscriptions: BTreeMap<String, ClientSubscription>,
    pub(crate) will: Option<Box<LastWill>>,
    /// Whether it publishes for a gateway at QoS 0, and so never sends a frame again.
    pub(crate) sends_frames_once: bool,
    /// When the connection is closed, if the node has ended its writing half.
    pub(crate) closes_at: Option<Instant>,
    /// The sequence numbers of the messages that the broker has just forwarded to other nodes for
    /// this client. Each destination node uses these sequence numbers to confirm receipt. The
    /// client's next acknowledgement is delayed until all of these forwarded messages are
    /// confirmed.
    pub(crate) tickets: Tickets,
    /// Acknowledgements that the broker has not sent to this client yet, oldest first. An
    /// acknowledgement stays pending until the other nodes have confirmed the corresponding
    /// publish, subscribe or unsubscribe operation.
    pub(crate) pending_acks: Vec<PendingAck>,
    pub(crate) ordering: PacketOrder,
    pub(crate) unacknowledged_qos1: Unacknowledged,
    pub(crate) unacknowledged_qos2: Unacknowledged,
    pub(crate) qos2: Uncommitted,
    /// Whether the client is on the broker's list of connections that have output to flush.
    pub(crate) unflushed: bool,
    /// How many small QoS 1 messages may be in flight beyond the session's limit.
    pub(crate) extra_inflight: u8,
    /// Number of messages that were dropped because the client read too slowly.
    pub(crate) dropped: u64,
    /// Position of the next message that the broker loads from the session's replicated queue.
    pub(crate) next_position: u64,
    /// Whether a disk read is in progress to load the events that are queued for this client.
    pub(crate) loading: bool,
    /// Packet IDs of messages that the client has retransmitted and the broker has not acknowledged
    /// yet.
    pub(crate) retransmitted: BTreeSet<PacketId>,
    /// Queue positions of messages that the client has acknowledged. The broker has not yet asked
    /// the cluster to remove these messages from the session's queue.
    pub(crate) acked: Vec<u64>,
    /// The positions of acknowledged messages in the session's queue. The broker has already asked
    /// the cluster to remove these messages from the session's queue. The cluster might not have
    /// committed the removal yet.
    pub(crate) dequeuing: BTreeSet<u64>,
    /// The queue position of each QoS 2 message that awaits the PUBCOMP of a transient session. The
    /// message stays queued until then, because some clients pass a message to the application only
    /// when the PUBREL arrives.
    pub(crate) releasing: BTreeMap<PacketId, u64>,
    /// The retained messages that the broker has yet to send for new subscriptions, keyed by topic
    /// filter.
    pub(crate) pending_retained: BTreeMap<String, PendingRetained>,
    /// Whether the client waits in line for the next slice of retained messages.
    pub(crate) awaits_slice: bool,
    /// The time at which the broker will ask the cluster to remove acknowledged messages from the
    /// session's queue.
    pub(crate) dequeue_at: Option<Instant>,
    /// Whether the broker is currently processing this connection's events.
    pub(crate) settling: bool,
    /// Number of bytes that the I/O layer has buffered for this client but has not sent yet.
    pub(crate) unsent_bytes: usize,
    /// Whether the broker has asked the I/O layer to stop reading from this connection.
    pub(crate) paused: bool,
    /// Whether the broker is dropping messages for this client because the client reads too slowly.
    pub(crate) not_reading: bool,
}

impl Client {
    pub(crate) fn new(
        origin: Origin,
        connection: Connection,
        session: Session<QueuedMessage>,
    ) -> Self {
        Self {
            peer: origin.peer,
            listener: origin.listener,
            certified: origin.certified,
            connected_at: None,
            connection,
            phase: LoginPhase::Silent,
            identity: None,
            assigned: false,
            persistent: false,
            fence: None,
            expiry_s: 0,
            session,
            subscriptions: BTreeMap::new(),
            will: None,
            sends_frames_once: false,
            closes_at: None,
            tickets: Tickets::new(),
            pending_acks: Vec::new(),
            ordering: PacketOrder::default(),
            unacknowledged_qos1: Unacknowledged::default(),
            unacknowledged_qos2: Unacknowledged::default(),
            qos2: Uncommitted::default(),
            unflushed: false,
            extra_inflight: 0,
            dropped: 0,
            next_position: 0,
            loading: false,
            retransmitted: BTreeSet::new(),
            acked: Vec::new(),
            dequeuing: BTreeSet::new(),
            releasing: BTreeMap::new(),
            pending_retained: BTreeMap::new(),
            awaits_slice: false,
            dequeue_at: None,
            settling: false,
            unsent_bytes: 0,
            paused: false,
            not_reading: false,
        }
    }

    /// Returns the name of the client's session (`account/client ID`), or an empty string if the
    /// client has not logged in yet.
    pub(crate) fn name(&self) -> &str {
        self.identity.as_ref().map_or("", |identity| &identity.name)
    }

    /// Returns the timestamp that the broker's logical clock assigned when the client logged in. If
    /// the client logs in on two nodes, the timestamps determine which login is newer. Returns
    /// `None` if the client has not logged in yet.
    pub(crate) fn stamp(&self) -> Option<Stamp> {
        self.identity.as_ref().map(|identity| identity.stamp)
    }

    /// Returns the client's unacknowledged messages of QoS 1 or 2.
    pub(crate) fn unacknowledged(&mut self, qos: Qos) -> &mut Unacknowledged {
        match qos {
            Qos::AtMostOnce | Qos::AtLeastOnce => &mut self.unacknowledged_qos1,
            Qos::ExactlyOnce => &mut self.unacknowledged_qos2,
        }
    }

    /// Returns the time of the client's next timeout.
    pub(crate) fn deadline(&self) -> Option<Instant> {
        let connection = self.connection.poll_timeout().map(|(at, _)| at);
        let pending = self.pending_acks.iter().find_map(|pending| pending.until);
        let turn = if let LoginPhase::Waiting(_, at) = self.phase { Some(at) } else { None };
        [connection, self.dequeue_at, pending, self.closes_at, turn].into_iter().flatten().min()
    }
}
