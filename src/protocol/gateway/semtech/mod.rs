//! Implements both sides of the Semtech packet forwarder's UDP protocol, versions 1 and 2
//! (PROTOCOL.TXT of packet_forwarder 4.0.1).
//!
//! * Decoder: [`parse_upstream`] parses the PUSH_DATA ([`PushData`]), PULL_DATA and TX_ACK
//!   ([`TxReply`]) datagrams that a packet forwarder sends. Encoder: [`encode_ack`] and
//!   [`Txpk::encode`] build the datagrams that the server sends. The gateway's side of the protocol
//!   consists of [`PushData::encode`], [`encode_pull_data`], [`TxReply::encode`] and
//!   [`parse_downstream`]. These functions are used only in tests and in the simulated forwarder
//!   (crate `emulator`).
//! * State machine: [`Server`] implements the protocol logic of one UDP listener, and leaves all
//!   socket I/O to the caller. The server acknowledges datagrams, and remembers the source address
//!   of each gateway's PULL_DATA. The server also assigns a token to each downlink, and reports
//!   each downlink's outcome.
//!
//! Every reason for rejecting all or part of a datagram is a variant of [`DatagramError`],
//! [`RxpkError`] or [`Refusal`]. Each error's `reason()` method returns the label used for that
//! error in metrics.

mod context;
mod datagram;
mod fields;
mod in_flight;
pub(crate) mod power;
mod preview;
mod push_data;
pub(crate) mod radio;
mod refusal;
mod return_address;
mod rxpk;
pub(crate) mod schedule;
mod seen;
mod server;
mod stat;
mod tx_ack;
mod txpk;

#[cfg(test)]
mod tests;

pub use datagram::{
    AckKind, DATAGRAM_LEN_MAX, DatagramError, Downstream, Header, Upstream, Version, encode_ack,
    encode_pull_data, parse_downstream, parse_upstream,
};
pub use in_flight::{ACK_TIMEOUT, IN_FLIGHT_MAX, IN_FLIGHT_PER_GATEWAY_MAX};
pub use preview::Preview;
pub use push_data::{PushData, RXPK_MAX};
pub use radio::PHY_PAYLOAD_LEN_MAX;
pub use refusal::Refusal;
pub use rxpk::{Rxpk, RxpkError};
pub use seen::{Path, SeenGateway};
pub(crate) use server::RETRY_LEAD_MIN;
pub use server::{DatagramStats, FOREIGN_MAX, Output, REGISTERED_MAX, Server, UNREGISTERED_MAX};
pub use stat::Stat;
pub use tx_ack::TxReply;
pub use txpk::{TxTiming, Txpk, TxpkError};

pub use crate::values::{GatewaySettings, SendError};
