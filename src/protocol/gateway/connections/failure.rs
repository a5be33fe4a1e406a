//! Why the connection of a gateway fails, and what helps.

use std::net::SocketAddr;

use clock::Instant;

/// The cause of a refused or lost connection, or of a refused message.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Failure {
    /// The registry lacks the gateway.
    #[error("the gateway is not registered")]
    Unregistered,
    /// It has credentials, and shows none.
    #[error("it shows no token or certificate")]
    NoCredentials,
    /// What it shows is not its own.
    #[error("its token or certificate is not that of this gateway")]
    WrongCredentials,
    /// An MQTT client logs in as a gateway that has no credentials.
    #[error("it logs in with its EUI, but has no token")]
    NoToken,
    /// Its credentials are revoked.
    #[error("its credentials are revoked")]
    Revoked,
    /// A datagram names a gateway that has credentials.
    #[error("it has credentials, so UDP cannot speak for it")]
    Udp,
    /// No `router_config` can be made.
    #[error("{0}")]
    Plan(String),
    /// The TLS alert `unknown_ca`.
    #[error("the station does not trust this server's certificate")]
    Trust,
    /// The TLS alert `bad_certificate`.
    #[error("this server's certificate lacks the name in the station's address")]
    Name,
    /// Any other failure of TLS, HTTP or WebSocket.
    #[error("{0}")]
    Transport(String),
    /// It has connected, and said nothing.
    #[error("it has connected, and said nothing")]
    Silent,
    /// It has stopped to answer pings, or to read.
    #[error("it no longer answers")]
    NoAnswer,
    /// The same gateway has connected again.
    #[error("a newer connection of the same gateway replaces this one")]
    Replaced,
    /// It connects again and again.
    #[error("it has connected five times within a minute")]
    Flapping,
    /// A message cannot be read.
    #[error("a message cannot be read: {0}")]
    Unreadable(String),
    /// The payload of an MQTT message names another gateway than its topic.
    #[error("topic and payload name different gateways")]
    OtherGateway,
    /// Its MQTT client would not get downlinks.
    #[error("its client has not subscribed to {0}, so it gets no downlinks")]
    NoSubscription(String),
}

impl Failure {
    /// The label in metrics.
    pub const fn reason(&self) -> &'static str {
        match self {
            Self::Unregistered => "connection_unregistered",
            Self::NoCredentials => "no_credentials",
            Self::WrongCredentials | Self::NoToken => "wrong_credentials",
            Self::Revoked => "revoked",
            Self::Udp => "udp_with_credentials",
            Self::Plan(_) => "channel_plan",
            Self::Trust => "tls_trust",
            Self::Name => "tls_name",
            Self::Transport(_) => "transport",
            Self::Silent => "silent",
            Self::NoAnswer => "no_answer",
            Self::Replaced => "replaced",
            Self::Flapping => "flapping",
            Self::Unreadable(_) => "unreadable_message",
            Self::OtherGateway => "other_gateway",
            Self::NoSubscription(_) => "no_subscription",
        }
    }

    /// What an operator can do.
    pub const fn remedy(&self) -> Option<&'static str> {
        Some(match self {
            Self::Unregistered => "register it with `tern gateway add`",
            Self::NoCredentials => {
                "a station needs wss:// and tc.trust; an MQTT client logs in with EUI and token"
            }
            Self::WrongCredentials | Self::Revoked => {
                "give it new ones with `tern gateway credentials --replace`"
            }
            Self::NoToken => "make one with `tern gateway credentials`, or use an MQTT account",
            Self::Udp => {
                "connect it as `tern gateway config` says, or `tern gateway revoke --open`"
            }
            Self::Plan(_) => "choose one with `tern gateway update EUI --channel-plan PLAN`",
            Self::Trust => "give it the tc.trust of `tern gateway config`, and check its clock",
            Self::Name => {
                "name that host in station.public_address, or as DNS:HOST in your own certificate"
            }
            Self::Replaced | Self::Flapping => {
                "see its log, and whether two gateways have this EUI"
            }
            Self::NoSubscription(_) => {
                "it must subscribe to that topic by name, under the prefix of its events"
            }
            Self::Transport(_)
            | Self::Silent
            | Self::NoAnswer
            | Self::Unreadable(_)
            | Self::OtherGateway => return None,
        })
    }

    /// Quotes the error of a parser, which can contain a whole message.
    pub(crate) fn unreadable(error: impl ToString) -> Self {
        Self::Unreadable(error.to_string().chars().take(120).collect())
    }
}

/// The latest failure of one kind.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Failed {
    /// When it happened.
    pub at: Instant,
    /// Where the connection came from.
    pub from: SocketAddr,
    /// The cause.
    pub failure: Failure,
    pub(super) logged_at: Instant,
}
