//! Translates gateway protocols to and from the protocol-independent types [`lorawan::Uplink`],
//! [`lorawan::Downlink`] and [`lorawan::TxAck`].
//!
//! [`Gateways`] owns all listeners of a node. Each listener speaks one gateway protocol, but every
//! listener produces the same [`Output`] type. Each protocol has its own module. The [`semtech`]
//! module implements the UDP protocol of Semtech's packet forwarder. Another protocol over UDP
//! needs a module and a variant of the `Listener` enum in `gateways.rs`. Basics Station needs more:
//! it runs over a WebSocket, and [`Gateways`] has no inputs or outputs for connections. This crate
//! opens no socket and reads no clock: its callers pass datagrams and times as arguments.

pub mod semtech;

mod gateways;
mod values;

pub use gateways::Gateways;
pub use values::{
    Acknowledging, GatewaySettings, KnownGateway, Output, PATH_AGE_MAX, Refusal, SendError,
};
