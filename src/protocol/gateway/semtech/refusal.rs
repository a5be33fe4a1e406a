//! The reasons for rejecting all or part of a gateway's datagram, with advice for the operator on
//! fixing the gateway.

use super::datagram::DatagramError;
use super::rxpk::RxpkError;

/// The reason for rejecting a datagram, or a part of a datagram.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Refusal {
    /// The whole datagram was refused.
    #[error("datagram: {0}")]
    Datagram(#[from] DatagramError),
    /// One frame of the datagram was refused.
    #[error("frame: {0}")]
    Rxpk(#[from] RxpkError),
    /// The gateway's statistics (the `stat` object) could not be decoded.
    #[error("stat: {0}")]
    Stat(DatagramError),
    /// The listener did not expect the TX_ACK. Either the TX_ACK is late, duplicated or forged, or
    /// it acknowledges a downlink that a different node sent.
    #[error("unexpected TX_ACK with token {token:#06x}")]
    UnknownToken {
        /// The token of the TX_ACK.
        token: u16,
    },
    /// The datagram contains frames of an unregistered gateway.
    #[error("{frames} frames of an unregistered gateway")]
    Unregistered {
        /// Number of frames in the datagram.
        frames: usize,
    },
}

impl Refusal {
    /// Returns advice for the operator on how to fix the gateway, or `None` if the gateway needs no
    /// change.
    pub const fn remedy(&self) -> Option<&'static str> {
        Some(match self {
            Self::Datagram(DatagramError::Eui(_)) => {
                "set gateway_ID in the configuration of its packet forwarder"
            }
            Self::Datagram(
                DatagramError::TooShort { .. }
                | DatagramError::TooLong { .. }
                | DatagramError::Version(_)
                | DatagramError::Kind(_),
            ) => "point only Semtech UDP packet forwarders at this port",
            Self::Rxpk(RxpkError::CrcBad) => {
                "set forward_crc_error to false in the configuration of its packet forwarder"
            }
            Self::Datagram(_) | Self::Stat(_) | Self::Rxpk(_) => {
                "update its packet forwarder, or choose the Semtech UDP protocol there"
            }
            Self::UnknownToken { .. } | Self::Unregistered { .. } => return None,
        })
    }

    /// Returns two metric labels for counting this error: the part of the datagram that was
    /// rejected, and the reason.
    pub const fn reason(&self) -> (&'static str, &'static str) {
        match self {
            Self::Datagram(error) => ("datagram", error.reason()),
            Self::Rxpk(error) => ("rxpk", error.reason()),
            Self::Stat(error) => ("stat", error.reason()),
            Self::UnknownToken { .. } => ("tx_ack", "unknown_token"),
            Self::Unregistered { .. } => ("rxpk", "unregistered_gateway"),
        }
    }
}
