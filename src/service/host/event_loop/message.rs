//! Messages between the parts of one node: the main loop, the Raft log, the task that submits
//! proposals, the socket tasks, and API callers.
//!
//! See [`crate::raft::machine`] for the requests that the Raft layer sends to the node's main loop.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use backend::NodeJob;
use broker::StreamId;
use bytes::Bytes;
use node::Input;
use store::{Id, Proposal, ProposalError, Reply, RequestId, State};

use crate::env::mailbox::Mailbox;
use crate::env::runtime::{OnceTx, WatchRx, WatchSender, WatchTx, watched};
use crate::event_loop::datagram_queue::Datagram;
use crate::peer::message::Response;

/// A committed log entry.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Entry {
    /// Index of the log entry. The index grows by one with each entry.
    pub index: u64,
    /// Term of the leader that appended the entry. The term never decreases from one entry to the
    /// next.
    pub term: u64,
    /// The content of the log entry.
    pub content: Content,
}

/// The content of a log entry.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Content {
    /// An empty entry, which a new leader appends at the beginning of its term.
    Blank,
    /// A command in its encoded form.
    Command(Bytes),
    /// A membership change, which lists the new voters and learners.
    Members {
        /// Raft ids of the voters. During a membership change (joint consensus), the set contains
        /// both the old and the new voters.
        voters: BTreeSet<u64>,
        /// Raft ids of the learners, which receive the log but have no vote.
        learners: BTreeSet<u64>,
    },
}

/// An input that one of this node's tasks sends to the node's main loop. Sending an input to the
/// main loop never blocks the sending task.
pub(crate) enum Local {
    /// An input to pass on to [`node::Node`]. Most inputs report the result of an operation that
    /// the node requested earlier.
    Input(Input),
    /// Read records from the event log. The `u64` is the sequence number of the first record to
    /// read, and the `usize` is the maximum number of records.
    ReadEvents(broker::Token, u64, usize),
    /// Read the local record with this key.
    ReadRecord(Vec<u8>),
    /// Propose a membership command, and send the state machine's reply to the given channel.
    Commit(Box<Proposal>, OnceTx<Reply>),
    /// A message from another node.
    PeerMessage {
        /// Raft id of the node that sent the message.
        from: u64,
        /// The message, in an encoding that only [`node::Node`] reads.
        bytes: Bytes,
    },
    /// A snapshot has been decoded. An error says why it is unreadable.
    Restored(Result<Box<State>, String>),
    /// Call this function with the current replicated state.
    WithState(Box<dyn FnOnce(&State) + Send>),
    /// Call this function with the node, and then perform the node's effects.
    WithNode(NodeJob),
    /// Archive this node's current data, and then join another cluster.
    Join {
        /// Address of the node to ask for admission.
        target: String,
        /// The id of the cluster to join, as reported by the node at address `target`.
        cluster: Option<Id>,
        /// Whether the operator has allowed this node to give up what it holds.
        discard_local: bool,
    },
    /// Stop the node for the given reason.
    End(StopReason),
    /// Drain the node before shutdown: stop accepting new work, and finish processing the uplinks
    /// and messages that the node has already acknowledged. The channel is notified when the node
    /// has finished draining.
    Drain(OnceTx<()>),
    /// Write the uncommitted frames to disk. The channel is notified when they are durable.
    BufferFrames(OnceTx<()>),
    /// The log is open, and what was committed before the start has been applied again.
    Replayed,
    /// Stop the node's main loop.
    Stop,
}

/// A message to the proposer, the task that submits this node's proposals to the Raft leader.
pub(crate) enum ProposerMessage {
    /// The main loop asks the proposer task to submit this proposal to the Raft leader. The number
    /// is the work of applying it: see [`State::steps_of`].
    Propose(Box<Proposal>, usize),
    /// The cluster has committed the proposals with these request ids.
    Committed(Vec<RequestId>),
    /// The node has withdrawn the proposal with this request id.
    Withdrawn(RequestId),
    /// Another node has forwarded these proposals, because it believes that this node is the
    /// leader.
    Forwarded(Vec<Proposal>, OnceTx<Response>),
    /// The result of sending a batch of proposals to the leader. The batch covers the sequence
    /// numbers from `first` to `last`.
    ForwardResult { first: u64, last: u64, result: Result<(), ForwardError> },
}

/// The reason why proposals could not be sent to the leader.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ForwardError {
    /// The leader appended none of the proposals to the Raft log, so the proposer must resend all
    /// of them.
    Again,
    /// The proposals might or might not be in the Raft log, so the proposer must resend them with
    /// the same request ids.
    Unknown,
    /// The proposals failed with a permanent error, so a retry would not help.
    For(ProposalError),
}

/// An input that a network task sends to the node's main loop.
pub(crate) enum Event {
    /// A datagram from a gateway.
    Datagram(Datagram),
    /// The kernel has dropped so many more datagrams of a gateway socket.
    KernelDrops(u64),
    /// An input from an MQTT connection, other than its bytes.
    Stream(Input),
    /// The bytes of a connection. The main loop drops `guard` when it has handled them.
    StreamRead {
        stream: StreamId,
        bytes: Bytes,
        /// When the reader last had to wait for bytes. None of these has arrived before that.
        since: clock::Instant,
        guard: OnceTx<()>,
    },
    /// The node has accepted a new MQTT connection.
    StreamOpened {
        /// Id of the new MQTT connection.
        stream: StreamId,
        /// Where the connection comes from.
        origin: broker::Origin,
        /// The channels through which the node's main loop controls the connection.
        control: StreamControl,
    },
    /// The node has closed a new MQTT connection, because too many connections were open.
    ConnectionRefused {
        /// Address of the MQTT client.
        peer: SocketAddr,
    },
}

/// The channels through which the node's main loop controls one MQTT connection.
pub(crate) struct StreamControl {
    /// The queue for the task that writes to the connection.
    pub(crate) outbox: Mailbox<Outgoing>,
    /// True while the task that reads from the connection must pause.
    pub(crate) pause: WatchTx<bool>,
    /// True from the connection's first frame on.
    pub(crate) is_gateway: Arc<AtomicBool>,
}

/// An instruction from the node's main loop to the task that writes to a connection.
pub(crate) enum Outgoing {
    /// Send these bytes to the client.
    Bytes(Bytes),
    /// Close the connection after all queued bytes have been sent.
    Close,
    /// End the writing half after all queued bytes have been sent, and go on reading.
    Shutdown,
}

/// The reason why a running node has stopped.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum StopReason {
    /// The node has failed; the text describes the error.
    Failed(String),
    /// The node was removed from its cluster.
    Removed,
    /// The node must restart with empty storage in order to join another cluster.
    Rejoin,
    /// The node has lost data that it acknowledged earlier. The node must restart with the same
    /// storage, and ask the other members about their logs before it takes part in Raft again.
    Again,
    /// The node's cluster has permanently lost its quorum, so the node must restart and form a new
    /// cluster from its existing data.
    Recover,
    /// The node must restart with the same storage, and merge its data into the cluster that it
    /// then joins.
    Merge,
}

/// A handle through which any task can stop the node and report the reason. If several tasks report
/// a reason, only the first reason is kept.
#[derive(Clone)]
pub(crate) struct Fatal(WatchTx<Option<StopReason>>);

impl Fatal {
    /// Returns a new handle, and the channel on which the reason arrives.
    pub(crate) fn open() -> (Self, WatchRx<Option<StopReason>>) {
        let (first, reason) = watched(None);
        (Self(first), reason)
    }

    /// Stops the node, and records the given reason. Only the first call has any effect.
    pub(crate) fn raise(&self, ended: StopReason) {
        self.0.send_if_modified(|first| {
            let is_first = first.is_none();
            if is_first {
                *first = Some(ended);
            }
            is_first
        });
    }
}
