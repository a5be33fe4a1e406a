//! The actions (*effects*) that a node asks its host layer to perform. The host layer is the code
//! that drives the node's state machine and performs all of its I/O. It performs the effects in
//! order.

use std::net::SocketAddr;

use broker::StreamId;
use bytes::Bytes;
use secrets::Secret;
use store::{EventRecord, Proposal, Reply, RequestId};

use crate::history::HistoryInput;
use crate::input::Token;

/// An action that the node asks the I/O layer to perform, such as sending a datagram or writing to
/// disk.
#[derive(Debug)]
#[expect(clippy::large_enum_variant, reason = "proposals are frequent, and short-lived")]
pub enum Effect {
    /// Send a datagram to a gateway. If the datagram cannot be sent, drop it.
    SendDatagram {
        /// Index of the UDP socket to send the datagram from.
        listener: u8,
        /// Network address of the gateway.
        to: SocketAddr,
        /// Content of the datagram.
        bytes: Bytes,
    },
    /// Write bytes to an MQTT connection. The I/O layer must preserve the order of writes on each
    /// connection.
    Write {
        /// The MQTT connection to write to.
        stream: StreamId,
        /// The bytes to write.
        bytes: Bytes,
    },
    /// Pause or resume reading from an MQTT connection.
    PauseReading {
        /// The MQTT connection to pause or resume.
        stream: StreamId,
        /// True to pause reading, false to resume.
        pause: bool,
    },
    /// Finish all earlier writes to an MQTT connection, then close it.
    Close {
        /// The MQTT connection to close.
        stream: StreamId,
    },
    /// Finish all earlier writes to a connection, then end only its writing half.
    Shutdown {
        /// The connection.
        stream: StreamId,
    },
    /// Propose a command for the Raft log. If the command is committed, the node receives it in a
    /// log entry through [`crate::Node::apply`]. If the proposal fails, the node receives
    /// [`crate::Input::ProposalFailed`].
    Propose(Proposal),
    /// Cancel a pending Raft proposal. After the cancellation, the I/O layer must not append the
    /// proposal to the Raft log.
    Withdraw(RequestId),
    /// Write `value` under `key` in the node's table of local records on disk. After the fsync, the
    /// I/O layer must send [`crate::Input::RecordPersisted`] to the node. The I/O layer must not
    /// reorder writes to the same key.
    PersistRecord {
        /// A request ID, which the I/O layer passes back in [`crate::Input::RecordPersisted`].
        token: Token,
        /// The key of the record to write.
        key: Vec<u8>,
        /// The value of the record to write.
        value: Vec<u8>,
    },
    /// Delete a record from the node's table of local records. The deletion does not have to
    /// be made durable immediately.
    DeleteRecord {
        /// The key of the record to delete.
        key: Vec<u8>,
    },
    /// Read a local record whose write has ended, and send [`crate::Input::RecordRead`].
    ReadRecord {
        /// The key of the record.
        key: Vec<u8>,
    },
    /// Read a range of events from the event log on disk.
    ReadEvents {
        /// A request ID, which the I/O layer passes back in [`crate::Input::EventsRead`].
        token: broker::Token,
        /// Sequence number of the first record to read.
        from: u64,
        /// Maximum number of records to read.
        limit: usize,
    },
    /// Send a message to the state machine of another node. If there is no connection to the
    /// destination node, drop the message.
    SendPeer {
        /// Raft ID of the destination node.
        to: u64,
        /// The encoded message. The destination node receives the message as
        /// [`crate::Input::Peer`].
        bytes: Bytes,
    },
    /// The cluster's membership has changed, so reload the member list from the replicated state.
    MembersChanged,
    /// Pass this on to the history's task, without waiting for it.
    History(HistoryInput),
    /// If this node is the leader, transfer the leadership to another node.
    TransferLeadership,
    /// The node's graceful shutdown has completed or timed out. The process can now exit. The node
    /// emits this effect in response to every [`crate::Input::Stop`].
    Drained,
    /// Stop this node because of a fatal error, which the string describes.
    Fatal(String),
    /// Restart this node, keeping its data.
    Restart,
    /// Run the script of a payload codec outside the loop, and send [`crate::Input::ScriptRan`].
    RunScript {
        /// A request ID, which the I/O layer passes back.
        token: Token,
        /// The script and its input.
        job: Box<codec::Job>,
    },
    /// Post a message of the Backend Interfaces, once. Always send [`crate::Input::MessagePosted`].
    PostMessage {
        /// A request ID, which the I/O layer passes back.
        request: RequestId,
        /// The message, and where it goes.
        post: Box<integration::backend_post::Post>,
    },
    /// Verify a password against a hash in PHC string format. Password verification is deliberately
    /// slow.
    CheckPassword {
        /// A request ID, which the I/O layer passes back in [`crate::Input::PasswordChecked`].
        token: broker::Token,
        /// The plaintext password that the user entered.
        password: Secret,
        /// The stored password hash, in PHC string format.
        phc: String,
    },
}

/// The result of applying Raft log entries. The I/O layer stores the new event records together
/// with the index of the last applied entry.
#[derive(Debug, Default)]
pub struct AppliedEvents {
    /// New records for the event log.
    pub events: Vec<EventRecord>,
    /// Each of `events` as the event log stores it.
    pub encoded_events: Vec<Vec<u8>>,
    /// The I/O layer is allowed to delete all event records whose sequence number is below this
    /// value.
    pub drop_below: Option<u64>,
    /// Further records that can be deleted.
    pub thinned: Vec<store::Thinning>,
    /// The replicated state machine's replies to all proposals in the applied entries. The list
    /// covers proposals from all nodes, not only from this one.
    pub replies: Vec<(RequestId, Reply)>,
    /// The number of entries that were added to the queues of persistent sessions.
    pub queued: u64,
}
