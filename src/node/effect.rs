//! The actions (*effects*) that a node asks its host layer to perform. The host layer is the code
//! that drives the node's state machine and performs all of its I/O. The I/O code performs the
//! node's requested actions in order, and makes no decisions of its own.

use std::net::SocketAddr;

use api::{ApiError, CallId, ClusterRequest, ListRequest, Outcome, Scan};
use broker::StreamId;
use bytes::Bytes;
use secrets::Secret;
use store::{EventRecord, Proposal, Reply, RequestId};

use crate::history::HistoryInput;
use crate::input::Token;
use crate::mqtt_admin;
use crate::peers::PeerMessage;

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
    /// Send the response to an API call. Each API call receives exactly one response.
    Reply {
        /// The API call to respond to.
        call: CallId,
        /// The response to send.
        result: Result<Outcome, ApiError>,
    },
    /// Compute the response to an API call by calling the [`ListRequest::run`] method, and send
    /// the response to the client. Computing the response can be slow, so the I/O layer must do it
    /// outside the node's main loop.
    RunList {
        /// The API call to respond to.
        call: CallId,
        /// The API query, such as "list devices". The query carries all the data that is needed to
        /// compute its response.
        request: Box<ListRequest>,
    },
    /// Take the steps of a call that reads or writes the history, outside the node's main loop.
    HistoryCall {
        /// The call.
        call: CallId,
        /// The first step. The last one has the response.
        step: Box<api::HistoryStep>,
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
    /// Read a range of events from the event log on disk.
    ReadEvents {
        /// A request ID, which the I/O layer passes back in [`crate::Input::EventsRead`].
        token: Token,
        /// Sequence number of the first record to read.
        from: u64,
        /// Maximum number of records to read.
        limit: usize,
    },
    /// Read records from the event log for an API call, until [`Scan::next`] returns `None`. The
    /// I/O layer must read the records outside the node's main loop.
    ScanEvents {
        /// A request ID, which the I/O layer passes back in [`crate::Input::EventsScanned`].
        token: Token,
        /// Specifies which part of the event log to read, and for which caller.
        scan: Box<Scan>,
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
    /// Perform a cluster management operation, and respond to the API call that requested it. The
    /// node has already checked that the caller is authorised to perform the operation.
    Cluster {
        /// The API call to respond to.
        call: CallId,
        /// The operation to carry out.
        request: ClusterRequest,
    },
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
    /// Verify a password against a hash in PHC string format. Password verification is deliberately
    /// slow.
    CheckPassword {
        /// A request ID, which the I/O layer passes back in [`crate::Input::PasswordChecked`].
        token: Token,
        /// The plaintext password that the user entered.
        password: Secret,
        /// The stored password hash, in PHC string format.
        phc: String,
    },
    /// Hash a password with argon2id, which is deliberately slow.
    HashPassword {
        /// A request ID, which the I/O layer passes back in [`crate::Input::PasswordHashed`].
        token: Token,
        /// The plaintext password that the user entered.
        password: Secret,
        /// A random salt generated by the node.
        salt: [u8; 16],
    },
}

impl From<broker::Effect> for Effect {
    fn from(effect: broker::Effect) -> Self {
        match effect {
            broker::Effect::Write { stream, bytes } => Self::Write { stream, bytes },
            broker::Effect::PauseReading { stream, pause } => Self::PauseReading { stream, pause },
            broker::Effect::RunScript { token, job } => {
                Self::RunScript { token: Token::Broker(token), job }
            }
            broker::Effect::Close { stream } => Self::Close { stream },
            broker::Effect::Propose(proposal) => Self::Propose(proposal),
            broker::Effect::Withdraw(request) => Self::Withdraw(request),
            broker::Effect::ReadEvents { token, from, limit } => {
                Self::ReadEvents { token: Token::Broker(token), from, limit }
            }
            broker::Effect::CheckPassword { token, password, phc } => {
                Self::CheckPassword { token: Token::Broker(token), password, phc }
            }
            broker::Effect::Send { to, envelope } => {
                Self::SendPeer { to: to.0, bytes: PeerMessage::Broker(envelope).encode().into() }
            }
            broker::Effect::Reply { call, result } => {
                let result = result.map(mqtt_admin::outcome).map_err(mqtt_admin::error);
                Self::Reply { call: CallId(call), result }
            }
        }
    }
}

impl From<api::Effect> for Effect {
    fn from(effect: api::Effect) -> Self {
        match effect {
            api::Effect::Reply { call, result } => Self::Reply { call, result },
            api::Effect::RunList { call, request } => Self::RunList { call, request },
            api::Effect::HistoryCall { call, step } => Self::HistoryCall { call, step },
            api::Effect::Propose(proposal) => Self::Propose(proposal),
            api::Effect::ScanEvents { token, scan } => {
                Self::ScanEvents { token: Token::Api(token), scan }
            }
            api::Effect::Cluster { call, request } => Self::Cluster { call, request },
            api::Effect::RunScript { token, job } => {
                Self::RunScript { token: Token::Api(token), job }
            }
            api::Effect::TransferLeadership => Self::TransferLeadership,
            api::Effect::CheckPassword { token, password, phc } => {
                Self::CheckPassword { token: Token::Api(token), password, phc }
            }
            api::Effect::HashPassword { token, password, salt } => {
                Self::HashPassword { token: Token::Api(token), password, salt }
            }
        }
    }
}

/// The result of applying Raft log entries. The I/O layer stores the new event records together
/// with the index of the last applied entry.
#[derive(Debug, Default)]
pub struct AppliedEvents {
    /// New records for the event log.
    pub events: Vec<EventRecord>,
    /// The I/O layer is allowed to delete all event records whose sequence number is below this
    /// value.
    pub drop_below: Option<u64>,
    /// The replicated state machine's replies to all proposals in the applied entries. The list
    /// covers proposals from all nodes, not only from this one.
    pub replies: Vec<(RequestId, Reply)>,
}
