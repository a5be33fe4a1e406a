//! A node's inputs: the external events that the I/O layer reports to the node. The node receives
//! the same kinds of inputs in production and in the simulator.

use std::net::SocketAddr;

use broker::{Origin, StreamId};
use bytes::Bytes;
use store::{EventRecord, ProposalError, RequestId};

/// Identifies a request from the node to the I/O layer, so that the node can match the result to
/// the request. The variant says which part of the node made the request. These request IDs are
/// unique until the node restarts, and are used only between the node and its I/O layer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Token {
    /// Identifies a request made by the MQTT broker.
    Broker(broker::Token),
    /// Identifies a request made by the `mac` crate, which handles LoRaWAN frames.
    Mac(u64),
    /// Identifies a request to buffer an uplink on disk until the cluster can commit it.
    Buffer(u64),
    /// Identifies the write of a join that is answered without a quorum.
    Join(lorawan::DevEui, mac::SessionEpoch),
    /// The write of a local queue that this request has changed.
    QueueEdit(RequestId),
    /// The write that freezes the local queue with this id.
    QueueFrozen(RequestId),
    /// The write of a page of the inbox.
    Inbox(crate::PageId),
    /// Marks a write for which nothing waits.
    Unawaited,
    /// Identifies the uplink that a script decodes.
    Decode(mac::FrameId),
    /// Identifies the committed uplink that a script decodes.
    HeldEvent(store::held_events::HeldKey),
}

/// How the I/O layer keeps up with the gateways.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Load {
    /// It passes their frames on as they come.
    Normal,
    /// New frames wait, so those in the inbox must wait, too. A stop waits for all of them.
    Backlog,
    /// The frames that it passes on now have waited too long, and belong into the inbox.
    Deferring,
}

/// What has become of a damaged event.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DamageOutcome {
    /// Another member had it.
    Repaired,
    /// No member had it.
    Lost,
}

/// An external event, for example a datagram from a gateway.
#[derive(Debug)]
pub enum Input {
    /// A script has run, or has been given up.
    ScriptRan {
        /// The request ID that the node passed in [`crate::Effect::RunScript`].
        token: Token,
        /// What became of it.
        report: Box<codec::Report>,
    },
    /// A call to a join server or to a roaming partner has ended.
    MessagePosted {
        /// The request ID that the node passed in [`crate::Effect::PostMessage`].
        request: RequestId,
        /// The response, or why there is none.
        response: Result<backend_interfaces::HttpAnswer, String>,
    },
    /// The node has received a datagram from a gateway.
    Datagram {
        /// Index of the UDP socket that received the datagram. The gateway sockets are indexed in
        /// the order in which they appear in the configuration.
        listener: u8,
        /// Network address of the sender.
        from: SocketAddr,
        /// Content of the datagram.
        bytes: Bytes,
    },
    /// A datagram that has waited too long for an answer: in an overload, or in its socket.
    DeferredDatagram {
        /// As in [`Self::Datagram`].
        listener: u8,
        /// Network address of the sender.
        from: SocketAddr,
        /// Content of the datagram.
        bytes: Bytes,
        /// The time since its arrival.
        waited: clock::Duration,
    },
    /// The I/O layer has accepted an MQTT connection.
    StreamOpened {
        /// The new connection.
        stream: StreamId,
        /// The connection's listener, remote address and client certificate name.
        origin: Origin,
    },
    /// An MQTT client has sent bytes.
    StreamBytes {
        /// The MQTT connection on which the bytes arrived.
        stream: StreamId,
        /// The received bytes, in order and without gaps.
        bytes: Bytes,
    },
    /// Some of the bytes from an [`crate::Effect::Write`] have been written to the socket.
    StreamDrained {
        /// The MQTT connection that the bytes were written to.
        stream: StreamId,
        /// Number of bytes that were written to the socket.
        bytes: usize,
    },
    /// An MQTT connection has closed. The I/O layer reports every closed connection, whether the
    /// client or the node closed it.
    StreamClosed {
        /// The MQTT connection that has closed.
        stream: StreamId,
    },
    /// A Raft proposal has failed.
    ProposalFailed {
        /// The request id of the failed proposal.
        request: RequestId,
        /// The reason why the proposal failed.
        why: ProposalError,
    },
    /// A record that the node asked to persist is now durable on disk. The node sends a downlink
    /// only after the I/O layer has confirmed that the downlink's frame counter is recorded on
    /// disk.
    RecordPersisted {
        /// The request ID that the node passed in [`crate::Effect::PersistRecord`].
        token: Token,
    },
    /// The I/O layer has read the record of an [`crate::Effect::ReadRecord`].
    RecordRead {
        /// Its value; empty if there is no such record.
        value: Bytes,
    },
    /// The I/O layer has read the events that the node requested from the event log.
    EventsRead {
        /// The request ID that the node passed in [`crate::Effect::ReadEvents`].
        token: broker::Token,
        /// The event records, ordered by sequence number.
        events: Vec<EventRecord>,
    },
    /// Some records of the event log have not been copied to this node's disk yet. A Raft snapshot
    /// does not include the event log. Before the node installs a snapshot, the I/O layer tells it
    /// which event records will be missing. The I/O layer sends an updated `EventsMissing` after it
    /// has fetched some event records from another node.
    EventsMissing {
        /// The missing records as ranges of sequence numbers. Each range is `(start, end)`, where
        /// `end` is exclusive.
        missing: Vec<(u64, u64)>,
    },
    /// The I/O layer has finished verifying a password.
    PasswordChecked {
        /// The request ID that the node passed in [`crate::Effect::CheckPassword`].
        token: broker::Token,
        /// Whether the password is correct.
        is_correct: bool,
    },
    /// Reports a change in whether the cluster can accept Raft proposals.
    Quorum {
        /// Whether the Raft log currently accepts proposals. The cluster needs a quorum and free
        /// disk space in order to accept proposals, and this node must have caught up.
        available: bool,
        /// Whether the node's disk has less free space than the configured reserve.
        disk_full: bool,
        /// Raft id of the leader, if one is known.
        leader: Option<u64>,
    },
    /// The node's disk has begun to hang or crawl, or keeps up again.
    DiskStalled {
        /// Whether it hangs or crawls.
        is_stalled: bool,
    },
    /// Reports the room on the node's disk.
    FreeSpace {
        /// Without the reserve.
        bytes: u64,
    },
    /// Suspends or resumes this node's service to gateways. A node in a restored or recovered
    /// cluster stops serving gateways if it discovers a second cluster that manages the same
    /// devices.
    Halt {
        /// True to stop serving gateways, false to resume.
        halted: bool,
    },
    /// The link to another node was established or lost.
    PeerLink {
        /// Raft id of the other node.
        node: u64,
        /// Whether the other node is responding on the link.
        up: bool,
        /// Approximate one-way network delay between the two nodes.
        transit: clock::Duration,
    },
    /// Another node has sent nothing for several seconds, although its connection is still open.
    PeerSilent {
        /// Raft id of the other node.
        node: u64,
    },
    /// A message from another node has arrived.
    Peer {
        /// Raft id of the other node.
        from: u64,
        /// The encoded message, exactly as the sending node passed it to
        /// [`crate::Effect::SendPeer`].
        bytes: Bytes,
    },
    /// Begin a graceful shutdown. The node finishes processing everything that it has acknowledged,
    /// and then emits [`crate::Effect::Drained`].
    Stop,
    /// The node is about to restart without a drain. It stops taking frames, and writes those that
    /// are not committed yet to its disk.
    BufferFrames,
}
