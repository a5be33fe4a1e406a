//! The work that the broker asks its node to do, in order.

use bytes::Bytes;
use secrets::Secret;
use store::{NodeId, Proposal, RequestId};

use crate::{AdminResponse, Envelope, QueryError, StreamId};

/// Matches a result of the I/O layer to the broker's request. Unique until the node restarts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Token(pub u64);

/// Issues tokens in ascending order.
#[derive(Debug, Default)]
pub(crate) struct Tokens {
    last: u64,
}

impl Tokens {
    pub(crate) fn issue(&mut self) -> Token {
        self.last += 1;
        Token(self.last)
    }
}

/// One piece of work, from [`crate::Broker::poll_effect`].
#[derive(Debug)]
#[expect(clippy::large_enum_variant, reason = "the node moves a proposal on at once, unboxed")]
pub enum Effect {
    /// Run a script, and pass its report to [`crate::Broker::handle_script_ran`].
    RunScript {
        /// Identifies the request.
        token: Token,
        /// The script and its input.
        job: Box<codec::Job>,
    },
    /// Write bytes to a connection, behind all earlier writes to it.
    Write {
        /// The connection.
        stream: StreamId,
        /// The bytes to write.
        bytes: Bytes,
    },
    /// Pause or resume reading from a connection.
    PauseReading {
        /// The connection.
        stream: StreamId,
        /// True to pause, false to resume.
        pause: bool,
    },
    /// Finish all earlier writes to a connection, then close it.
    Close {
        /// The connection.
        stream: StreamId,
    },
    /// Finish all earlier writes to a connection, then end only its writing half.
    Shutdown {
        /// The connection.
        stream: StreamId,
    },
    /// Propose a command for the Raft log.
    Propose(Proposal),
    /// Cancel a pending proposal.
    Withdraw(RequestId),
    /// Read from the event log, for [`crate::Broker::handle_events_read`].
    ReadEvents {
        /// Comes back with the events.
        token: Token,
        /// Sequence number of the first event.
        from: u64,
        /// Maximum number of events.
        limit: usize,
    },
    /// Verify a password, for [`crate::Broker::handle_password_checked`].
    CheckPassword {
        /// Comes back with the result.
        token: Token,
        /// The password that the client sent.
        password: Secret,
        /// The account's password hash.
        phc: String,
    },
    /// Send a message to the broker of another node. The message may be lost.
    Send {
        /// The other node.
        to: NodeId,
        /// The message.
        envelope: Envelope,
    },
    /// Respond to an operator's query.
    Reply {
        /// The number that was passed to [`crate::Broker::handle_call`].
        call: u64,
        /// The response.
        result: Result<AdminResponse, QueryError>,
    },
}
