//! What the broker reports about its clients.

use std::net::SocketAddr;

use mqtt::{CloseCause, ReasonCode};

/// A notification about an MQTT client, which is reported in the live view (`tern watch`) and in
/// the metrics.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Incident {
    /// A downlink command is refused, and the cluster cannot write its event before its upgrade.
    Unlogged(store::DeviceLog),
    /// A client's connection has closed.
    Ended {
        /// Network address of the client.
        peer: SocketAddr,
        /// The name of the client's session (`account/client ID`). The name is empty if the client
        /// never logged in.
        name: String,
        /// Why the connection closed.
        cause: CloseCause,
    },
    /// A client lacked the password or the right. This is for the audit log.
    Denied {
        /// Network address of the client.
        peer: SocketAddr,
        /// The user name that it has given.
        account: String,
        /// `log_in`, `publish` or `subscribe`.
        action: &'static str,
        /// The topic or the filter; `None` for a login.
        topic: Option<String>,
    },
    /// A client tried to publish to a topic that its account is not allowed to use.
    NotAllowed {
        /// The name of the client's session (`account/client ID`).
        name: String,
        /// The topic that the client tried to publish to.
        topic: String,
    },
    /// The broker rejected a client's subscription.
    NotGranted {
        /// The name of the client's session (`account/client ID`).
        name: String,
        /// The requested topic filter or, if the filter is invalid, the error message.
        wanted: String,
        /// The reason code that the broker sent to the client.
        reason: ReasonCode,
    },
    /// The broker has started dropping messages for a client because the client reads too slowly.
    NotReading {
        /// The name of the client's session (`account/client ID`).
        name: String,
    },
    /// The cluster refused to open a session for a client.
    NoSession {
        /// The name of the client's session (`account/client ID`).
        name: String,
        /// Why the session was rejected.
        why: String,
    },
    /// The cluster refused to store a message that a client published.
    QuotaExceeded {
        /// The name of the client's session (`account/client ID`).
        name: String,
        /// The reason for rejecting the message.
        why: String,
    },
    /// The broker acknowledges a client's message with an error, because the cluster refused it.
    PublishRefused {
        /// The reason code of the refusal.
        reason: ReasonCode,
    },
    /// A client published an invalid downlink command.
    BadCommand {
        /// The topic that the downlink command was published to.
        topic: String,
        /// An error message that explains why the downlink command is invalid.
        error: String,
    },
}
