//! The work that a node gives to its host. The host is the program that runs the node's state
//! machine and does all I/O for it. The host does the work in the given order, and makes no
//! decisions.

use std::net::SocketAddr;

use bytes::Bytes;
use store::{EventRow, Proposal, Reply, RequestId};

use crate::api::{ApiError, Outcome, Question, Scan};
use crate::input::{CallId, StreamId, Token};

/// One piece of work for the host.
#[derive(Debug)]
pub enum Effect {
    /// Send a datagram to a gateway. If the network does not accept the datagram, drop it.
    SendDatagram {
        /// Number of the socket that sends the datagram.
        listener: u8,
        /// Network address of the gateway.
        to: SocketAddr,
        /// Content of the datagram.
        bytes: Bytes,
    },
    /// Write bytes to an MQTT connection. The host must keep the order of all writes to one
    /// connection.
    Write {
        /// The MQTT connection to write to.
        stream: StreamId,
        /// The bytes to write.
        bytes: Bytes,
    },
    /// Stop reading from an MQTT connection, or continue to read.
    PauseReading {
        /// The MQTT connection from which the host reads.
        stream: StreamId,
        /// True to stop reading, false to continue.
        pause: bool,
    },
    /// Finish all earlier writes to an MQTT connection, then close it.
    Close {
        /// The MQTT connection to close.
        stream: StreamId,
    },
    /// Answer a call of the API. Each call gets exactly one answer.
    Reply {
        /// The call to answer.
        call: CallId,
        /// The answer to the call.
        result: Result<Outcome, ApiError>,
    },
    /// Answer a call of the API with [`Question::answer`]. The host must compute the answer outside
    /// the node's main loop, because this can take long.
    Look {
        /// The call to answer.
        call: CallId,
        /// The requested list operation, with all data for its answer.
        question: Box<Question>,
    },
    /// Propose this command to the log. The node gets the decision in a log entry through
    /// [`crate::Node::apply`], or a failure through [`crate::Input::ProposalFailed`].
    Propose(Proposal),
    /// Withdraw a proposal that the node no longer wants. From now on, the host must not write the
    /// proposal into the log.
    Withdraw(RequestId),
    /// Write `value` under `key` to the table of cursors on the disk. After the fsync, report
    /// [`crate::Input::CursorPersisted`]. The host must not reorder writes to the same key.
    PersistCursor {
        /// The host returns this token in [`crate::Input::CursorPersisted`].
        token: Token,
        /// The key of the cursor.
        key: Vec<u8>,
        /// The value of the cursor.
        value: Vec<u8>,
    },
    /// Delete a cursor from the disk. The deletion need not be durable at once.
    ForgetCursor {
        /// The key of the cursor.
        key: Vec<u8>,
    },
    /// Read rows of the event log.
    ReadEvents {
        /// The host returns this token in [`crate::Input::EventsRead`].
        token: Token,
        /// Sequence number of the first row to read.
        from: u64,
        /// Maximum number of rows to read.
        limit: usize,
    },
    /// Read rows of the event log for a caller of the API, until [`Scan::next`] returns `None`. The
    /// host must read the rows outside the node's main loop.
    ScanEvents {
        /// The host returns this token in [`crate::Input::EventsScanned`].
        token: Token,
        /// The part of the event log to read, and the reader who wants it.
        scan: Box<Scan>,
    },
    /// Send a message to the state machine of another node. If there is no link to the other node,
    /// drop the message.
    Tell {
        /// Raft id of the other node.
        to: u64,
        /// The message. The other node receives the message as [`crate::Input::Peer`].
        bytes: Bytes,
    },
    /// Read the list of members from the state again, because the list has changed.
    MembersChanged,
    /// Carry out an operation on the cluster, and answer the call that has asked for it. The node
    /// has already checked that the caller is allowed to ask for this operation.
    Cluster {
        /// The call to answer.
        call: CallId,
        /// The operation to carry out.
        ask: ClusterAsk,
    },
    /// If this node is the leader, transfer the leadership to another node.
    HandOver,
    /// The node has drained, or its time limit for the drain has passed. The process can end now.
    /// This effect answers each [`crate::Input::Stop`].
    Drained,
    /// Stop this node, for the given reason.
    Fatal(String),
    /// Start this node anew, with the same data.
    Restart,
    /// Check a password against a PHC string. The password check is slow on purpose.
    CheckPassword {
        /// The host returns this token in [`crate::Input::PasswordChecked`].
        token: Token,
        /// The password as the user has given it.
        password: Secret,
        /// The PHC string against which the password is checked.
        phc: String,
    },
    /// Hash a password with argon2id, which is slow on purpose.
    HashPassword {
        /// The host returns this token in [`crate::Input::PasswordHashed`].
        token: Token,
        /// The password as the user has given it.
        password: Secret,
        /// Random salt, which the node has generated.
        salt: [u8; 16],
    },
}

/// The operations on the cluster that a call of the API can ask for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ClusterAsk {
    /// List the members of the cluster and the state of each member.
    Describe,
    /// Connect to the addresses that discovery gives, and describe the results.
    DescribeDiscovery,
    /// Turn discovery on again after this node has left a cluster.
    EnableDiscovery,
    /// Bring this node and another node into one cluster.
    Join {
        /// The other node, as `name@host`, `name@host:port` or `host:port`.
        target: String,
        /// Whether this node is allowed to give up its own devices in order to join. A node that
        /// gives up its devices keeps their old data on its disk.
        discard_local: bool,
        /// Whether the other node must join the cluster of this node. If `attach` is not set, this
        /// node can join the cluster of the other node.
        attach: bool,
    },
    /// Show how far an upgrade is.
    Upgrade {
        /// Whether to finish the upgrade first.
        finish: bool,
    },
    /// Change the cookie of all members.
    RotateCookie(cluster::rotation::Order),
    /// Leave the cluster.
    Leave,
    /// Create a new cluster on a node that has left its old cluster.
    StandAlone,
    /// Remove another node from the cluster.
    Remove {
        /// Name or raft id of the node to remove.
        member: String,
    },
    /// Let this node continue alone, because its cluster has permanently lost the majority.
    Recover {
        /// Whether all devices must activate again.
        end_sessions: bool,
    },
}

/// A secret text, which is never printed and is wiped from memory when it is dropped.
#[derive(Clone, PartialEq, Eq, zeroize::Zeroize, zeroize::ZeroizeOnDrop)]
pub struct Secret(String);

impl Secret {
    /// Wraps a text that must stay secret.
    pub const fn new(text: String) -> Self {
        Self(text)
    }

    /// Returns the secret text. Only ciphers and hashes are allowed to use the text, and it must
    /// never appear in a log line.
    pub fn expose(&self) -> &str {
        &self.0
    }
}

impl core::fmt::Debug for Secret {
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        f.write_str("Secret(..)")
    }
}

/// The result of applying log entries. The host stores the rows in the event log, together with the
/// index of the last applied entry.
#[derive(Debug, Default)]
pub struct AppliedRows {
    /// New rows for the event log.
    pub rows: Vec<EventRow>,
    /// The host can delete rows of the event log with sequence numbers below this one.
    pub drop_below: Option<u64>,
    /// The replies of the log to all proposals in the applied entries. The list also contains
    /// replies to proposals of other nodes.
    pub replies: Vec<(RequestId, Reply)>,
}
