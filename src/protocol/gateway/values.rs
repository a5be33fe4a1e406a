//! The protocol-independent input and output types used by all gateway listeners.

use std::net::SocketAddr;

use bytes::Bytes;
use clock::{Duration, Instant};
use lorawan::{GatewayEui, TxAck, Uplink};

use crate::{Failure, Link, semtech};

/// A node sends downlinks to a gateway only if a PULL_DATA has arrived from that gateway within the
/// last 60 s. Every packet forwarder sends a PULL_DATA at least every 30 s to keep its downlink
/// address valid.
pub const PATH_AGE_MAX: Duration = Duration::from_secs(60);

/// How a listener treats the gateway that a datagram names.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum GatewayKind {
    /// Its frames and its status reports are taken.
    Registered,
    /// It is not registered, but its frames are taken because of where they come from.
    Foreign,
    /// Its frames are refused, and it is listed for the operator.
    Unregistered,
}

/// Selects which gateway datagrams the listeners acknowledge.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Acknowledging {
    /// The node acknowledges both PUSH_DATA and PULL_DATA.
    #[default]
    All,
    /// All but the PUSH_DATA of [`GatewayKind::Unregistered`].
    Registered,
    /// The node acknowledges PUSH_DATA, but not PULL_DATA. When PULL_DATA goes unacknowledged, a
    /// packet forwarder or load balancer switches to another node.
    Frames,
    /// The node acknowledges no datagrams.
    Nothing,
}

/// The radio settings of one gateway in the registry.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct GatewaySettings {
    /// Antenna gain in dBi, minus the loss in the cable. The server subtracts this gain from the
    /// EIRP of a downlink.
    pub antenna_gain_db: i8,
    /// Maximum transmit power that the server requests, in dBm at the antenna connector, or `None`
    /// for no limit.
    pub power_max_dbm: Option<i8>,
    /// The RF chain to use for all downlinks, or `None` to use the chain specified in each
    /// downlink.
    pub rf_chain: Option<u8>,
}

/// The reason why a downlink cannot be sent.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SendError {
    /// No valid downlink address is known, because the gateway has never sent a PULL_DATA or its
    /// last PULL_DATA is too old.
    #[error("no gateway path: last confirmed {path_age:?} ago")]
    NoPath {
        /// Time since the gateway's last PULL_DATA, or `None` if the gateway has never sent a
        /// PULL_DATA.
        path_age: Option<Duration>,
    },
    /// Too many downlinks are awaiting a TX_ACK, either for this gateway or for all gateways
    /// combined.
    #[error("too many downlinks in flight")]
    TooManyInFlight,
    /// The payload is empty or exceeds the maximum length of a LoRa frame.
    #[error("a PHYPayload cannot have {0} bytes")]
    PayloadLength(usize),
    /// The downlink uses LR-FHSS modulation, which gateways cannot transmit.
    #[error("a gateway cannot send LR-FHSS")]
    Modulation,
    /// A gateway with a connection would drop the downlink without a word.
    #[error("the gateway would drop it: {0:?}")]
    Dropped(lorawan::TxStatus),
}

/// The information that a listener keeps about one gateway.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct KnownGateway {
    /// The arrival time of the gateway's first datagram.
    pub first_seen: Instant,
    /// The arrival time of the gateway's latest datagram.
    pub last_seen: Instant,
    /// The source address of the gateway's latest datagram.
    pub last_address: SocketAddr,
    /// Number of datagrams received from the gateway, not counting TX_ACK datagrams.
    pub datagrams: u64,
    /// The arrival time of the gateway's latest PULL_DATA, or `None` if the gateway has never sent
    /// one.
    pub path_at: Option<Instant>,
    /// Its latest connection, or `None` if it sends datagrams.
    pub link: Option<Link>,
}

impl KnownGateway {
    /// Returns the time since its path was confirmed, which is zero while its connection is open.
    pub fn path_age(&self, now: Instant) -> Option<Duration> {
        let at = self.path_at?;
        Some(if self.link.is_some() { Duration::ZERO } else { now.since(at) })
    }
}

/// An output of [`Gateways`](crate::Gateways).
#[derive(Clone, Debug, PartialEq)]
pub enum Output {
    /// A datagram that the caller must send from a listener's socket.
    Send {
        /// The index of the listener.
        listener: u8,
        /// The address of the receiver.
        to: SocketAddr,
        /// The datagram to send.
        bytes: Bytes,
    },
    /// Bytes for the connection of a station.
    Write {
        /// The connection.
        stream: u64,
        /// Whole lines, or an HTTP response.
        bytes: Bytes,
    },
    /// The connection of a station is to be closed, after what was written.
    Close {
        /// The connection.
        stream: u64,
    },
    /// Write no more to a station, and tell it so. Go on reading until it closes the connection.
    Shutdown {
        /// The connection.
        stream: u64,
    },
    /// A command for one MQTT client, at QoS 0.
    Publish {
        /// The client's connection.
        stream: u64,
        /// The gateway that is to send the downlink.
        gateway: GatewayEui,
        /// The topic.
        topic: String,
        /// The message.
        payload: Vec<u8>,
    },
    /// The other nodes should learn at once what [`KnownGateway::link`] now says.
    LinkChanged {
        /// The gateway.
        gateway: GatewayEui,
    },
    /// A station has connected with the credentials that CUPS has given it.
    NextCredentialUsed {
        /// The gateway.
        gateway: GatewayEui,
    },
    /// A connection, or a message on it, is refused or has failed.
    Failed {
        /// Where it comes from.
        from: SocketAddr,
        /// The gateway, if it has named itself.
        gateway: Option<GatewayEui>,
        /// The cause.
        failure: Failure,
        /// Whether the same was reported within the last minute.
        is_repeat: bool,
    },
    /// A downlink has gone out in its first window, so the second is free again.
    SecondWindowUnused {
        /// The gateway.
        gateway: GatewayEui,
        /// The identifier of the second window.
        downlink_id: u32,
    },
    /// A registered gateway has received a frame.
    Uplink(Uplink),
    /// A registered gateway has sent its statistics.
    Stat {
        /// The gateway that sent the statistics.
        gateway: GatewayEui,
        /// What the gateway reports.
        stat: semtech::Stat,
    },
    /// A border gateway has passed on the heartbeat of a relay gateway.
    Heartbeat {
        /// The border gateway.
        gateway: GatewayEui,
        /// The heartbeat.
        heartbeat: MeshHeartbeat,
    },
    /// A gateway has accepted or rejected a downlink.
    TxAck(TxAck),
    /// A gateway did not send a TX_ACK in time, so the downlink has failed.
    TxAckTimeout {
        /// The gateway that did not respond.
        gateway: GatewayEui,
        /// The identifier of the downlink.
        downlink_id: u32,
    },
    /// The listener has received a TX_ACK that it was not waiting for. The TX_ACK might belong to a
    /// downlink that another node sent.
    StrayTxAck {
        /// The gateway that sent the TX_ACK.
        gateway: GatewayEui,
        /// The complete datagram. The caller should forward this TX_ACK to the node that sent the
        /// downlink. That node then calls [`Gateways::handle_stray_tx_ack`].
        ///
        /// [`Gateways::handle_stray_tx_ack`]: crate::Gateways::handle_stray_tx_ack
        datagram: Vec<u8>,
    },
    /// A gateway has sent a PULL_DATA keepalive, which confirms the network address at which the
    /// gateway receives downlinks.
    PathConfirmed {
        /// The gateway that sent the PULL_DATA.
        gateway: GatewayEui,
        /// The arrival time of the gateway's previous PULL_DATA, or `None` if this is its first
        /// PULL_DATA.
        before: Option<Instant>,
    },
    /// The address for a gateway's downlinks has changed.
    PathChanged {
        /// The gateway whose address has changed.
        gateway: GatewayEui,
        /// The new address for the gateway's downlinks.
        address: SocketAddr,
    },
    /// Two gateways have the same EUI. The listener reports a duplicate gateway EUI only once, not
    /// for every datagram. A downlink that responds to an uplink is sent to the gateway that
    /// received that uplink.
    DuplicateEui {
        /// The EUI that two different gateways are mistakenly both using.
        gateway: GatewayEui,
        /// The IP address and port at which each of the two gateways receives downlinks. The most
        /// recently used address comes first.
        addresses: [SocketAddr; 2],
    },
    /// A datagram has arrived from an unregistered gateway that was not seen before. The listener
    /// emits this event only once per gateway, unless the gateway drops out of the list of recently
    /// seen gateways.
    UnregisteredGateway {
        /// Gateway EUI.
        gateway: GatewayEui,
        /// The source address of the datagram.
        from: SocketAddr,
    },
    /// All or part of a datagram was rejected.
    Refused {
        /// The source address of the rejected datagram.
        from: SocketAddr,
        /// The gateway EUI in the datagram; `None` if the datagram contains none.
        gateway: Option<GatewayEui>,
        /// The reason for the rejection.
        refusal: Refusal,
    },
}

/// The reason why a message from a gateway was rejected. Each gateway protocol defines its own
/// rejection reasons.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Refusal {
    /// A listener for Semtech's UDP protocol has rejected all or part of a datagram.
    #[error(transparent)]
    Semtech(#[from] semtech::Refusal),
}

impl Refusal {
    /// Returns whether the message was rejected because the sending gateway is not registered.
    pub const fn is_unregistered(&self) -> bool {
        let Self::Semtech(refusal) = self;
        matches!(refusal, semtech::Refusal::Unregistered { .. })
    }

    /// Returns advice on how an operator can reconfigure the gateway to avoid this rejection, or
    /// `None` if the gateway needs no change.
    pub const fn remedy(&self) -> Option<&'static str> {
        let Self::Semtech(refusal) = self;
        refusal.remedy()
    }

    /// Returns the label under which this rejection is counted in the metric of rejected gateway
    /// messages.
    pub const fn reason(&self) -> &'static str {
        let Self::Semtech(refusal) = self;
        refusal.reason().1
    }
}

/// Returns a fine timestamp in nanoseconds since the GPS epoch. A gateway counts `nanos` from the
/// last full second, and says -1 or `u32::MAX` if it has none.
pub(crate) fn fine_time(gps_micros: u64, nanos: u64) -> Option<u64> {
    const SECOND: u64 = 1_000_000_000;
    (gps_micros / 1_000_000).checked_mul(SECOND)?.checked_add(nanos).filter(|_| nanos < SECOND)
}

/// The sign of life of a relay gateway in a Gateway Mesh.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MeshHeartbeat {
    /// The relay gateway that has sent it.
    pub relay_id: lorawan::RelayId,
    /// The relay gateways that have repeated it, in their order.
    pub path: Vec<lorawan::RelayId>,
}
