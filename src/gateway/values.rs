//! The input and output types that the listeners of all dialects share.

use std::net::SocketAddr;

use bytes::Bytes;
use clock::{Duration, Instant};
use lorawan::{GatewayEui, TxAck, Uplink};

use crate::semtech;

/// A node sends downlinks to a gateway only if the gateway has confirmed its address within the
/// last 60 s. Every packet forwarder confirms its address at least every 30 s, with a PULL_DATA.
pub const PATH_AGE_MAX: Duration = Duration::from_secs(60);

/// The datagrams from gateways that the listeners acknowledge.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Acknowledging {
    /// The listeners acknowledge PUSH_DATA and PULL_DATA.
    #[default]
    All,
    /// The listeners acknowledge only PUSH_DATA. Without answers to PULL_DATA, a packet forwarder
    /// or load balancer switches to another node.
    Frames,
    /// The listeners acknowledge no datagrams.
    Nothing,
}

/// The radio settings of one gateway in the registry.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct GatewaySettings {
    /// Antenna gain in dBi, minus the loss in the cable. The server subtracts this gain from the
    /// EIRP of a downlink.
    pub antenna_gain_db: i8,
    /// Maximum power that the server requests, in dBm at the antenna connector; `None` for no
    /// limit.
    pub power_max_dbm: Option<i8>,
    /// The RF chain that sends all downlinks; `None` if each downlink names its own chain.
    pub rf_chain: Option<u8>,
}

/// Why a downlink cannot be sent.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SendError {
    /// The gateway has never confirmed an address for its downlinks, or the last confirmation is
    /// too old.
    #[error("no gateway path: last confirmed {path_age:?} ago")]
    NoPath {
        /// How long ago the gateway confirmed its address; `None` if it never did.
        path_age: Option<Duration>,
    },
    /// Too many downlinks wait for an answer from this gateway, or from all gateways together.
    #[error("too many downlinks in flight")]
    TooManyInFlight,
    /// The payload is empty, or longer than a LoRa frame can be.
    #[error("a PHYPayload cannot have {0} bytes")]
    PayloadLength(usize),
    /// The modulation is LR-FHSS, which no gateway can send.
    #[error("a gateway cannot send LR-FHSS")]
    Modulation,
}

/// The data that a listener has about one gateway.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct KnownGateway {
    /// When the first datagram of the gateway arrived.
    pub first_seen: Instant,
    /// When the latest datagram of the gateway arrived.
    pub last_seen: Instant,
    /// The source address of the gateway's latest datagram.
    pub last_address: SocketAddr,
    /// Number of datagrams from the gateway, without its answers to downlinks.
    pub datagrams: u64,
    /// When the gateway last confirmed the address for its downlinks; `None` if it never did.
    pub path_at: Option<Instant>,
}

/// An output of [`Gateways`](crate::Gateways).
#[derive(Clone, Debug, PartialEq)]
pub enum Output {
    /// A datagram that the socket of a listener must send.
    Send {
        /// The number of the listener.
        listener: u8,
        /// The address of the receiver.
        to: SocketAddr,
        /// The datagram to send.
        bytes: Bytes,
    },
    /// A registered gateway has received a frame.
    Uplink(Uplink),
    /// A registered gateway has sent its statistics.
    Stat {
        /// The gateway that sent the statistics.
        gateway: GatewayEui,
    },
    /// A gateway has accepted or refused a downlink.
    TxAck(TxAck),
    /// A gateway did not answer a downlink in time, so the downlink has failed.
    TxSilent {
        /// The gateway that did not answer.
        gateway: GatewayEui,
        /// The identifier of the downlink.
        downlink_id: u32,
    },
    /// A gateway answered a downlink that this node has not sent. Another node may have sent the
    /// downlink.
    StrayTxAck {
        /// The gateway that sent the answer.
        gateway: GatewayEui,
        /// The complete datagram. The node that has sent the downlink gives it to
        /// [`Gateways::handle_stray_tx_ack`].
        ///
        /// [`Gateways::handle_stray_tx_ack`]: crate::Gateways::handle_stray_tx_ack
        datagram: Vec<u8>,
    },
    /// A gateway has told this node again at which network address it receives downlinks.
    PathConfirmed {
        /// The gateway that confirmed its address.
        gateway: GatewayEui,
        /// Time of the gateway's previous confirmation; `None` if this is the first one.
        before: Option<Instant>,
    },
    /// The address for a gateway's downlinks has changed.
    PathChanged {
        /// The gateway whose address has changed.
        gateway: GatewayEui,
        /// The new address for the gateway's downlinks.
        address: SocketAddr,
    },
    /// Two gateways have the same EUI. The listener reports each shared EUI only once. The answer
    /// to an uplink is sent to the gateway that received the uplink.
    Twins {
        /// The EUI of both gateways.
        gateway: GatewayEui,
        /// For each of the two gateways, the address to which its downlinks are sent. The address
        /// that was used last comes first.
        addresses: [SocketAddr; 2],
    },
    /// An unregistered gateway has sent a datagram and was not known before.
    UnregisteredGateway {
        /// Gateway EUI.
        gateway: GatewayEui,
        /// The source address of the datagram.
        from: SocketAddr,
    },
    /// A datagram or a part of it was refused.
    Refused {
        /// The source address of the refused datagram.
        from: SocketAddr,
        /// The gateway EUI in the datagram; `None` if the datagram contains none.
        gateway: Option<GatewayEui>,
        /// Why the datagram or the part was refused.
        refusal: Refusal,
    },
}

/// Why a message from a gateway was refused. Each dialect has its own reasons for a refusal.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Refusal {
    /// A listener for Semtech's UDP protocol has refused a datagram or a part of it.
    #[error(transparent)]
    Semtech(#[from] semtech::Refusal),
}

impl Refusal {
    /// Whether the message was refused because its gateway is not registered.
    pub const fn is_unregistered(&self) -> bool {
        let Self::Semtech(refusal) = self;
        matches!(refusal, semtech::Refusal::Unregistered { .. })
    }

    /// What an operator can change at the gateway to avoid this refusal; `None` if the gateway
    /// needs no change.
    pub const fn remedy(&self) -> Option<&'static str> {
        let Self::Semtech(refusal) = self;
        refusal.remedy()
    }

    /// The label of this refusal in the metric that counts refusals.
    pub const fn reason(&self) -> &'static str {
        let Self::Semtech(refusal) = self;
        refusal.reason().1
    }
}
