//! Translates gateway protocols to and from the protocol-independent types [`lorawan::Uplink`],
//! [`lorawan::Downlink`] and [`lorawan::TxAck`].
//!
//! [`Gateways`] owns all that a node has of gateways, and gives the same [`Output`] for each
//! protocol. [`semtech`] is the UDP protocol of Semtech's packet forwarder. [`station`] and
//! [`mqtt`] run over [`Connections`]. This crate opens no socket and reads no clock: its
//! callers pass bytes and times as arguments.

pub mod certificate_authority;
pub mod mqtt;
pub mod semtech;
pub mod station;

mod beacon;
mod connections;
mod gateways;
mod lenient_json;
mod values;

pub use beacon::BeaconPlan;
pub use connections::{
    Admission, Blocked, Connections, Failed, Failure, Link, Proof, Protocol, RadioPlan, Registry,
};
pub use gateways::Gateways;
pub use values::{
    Acknowledging, GatewayKind, GatewaySettings, KnownGateway, MeshHeartbeat, Output, PATH_AGE_MAX,
    Refusal, SendError,
};

/// Returns whether a station or an MQTT client has brought an uplink, and not a datagram.
pub fn is_from_connection(uplink: &lorawan::Uplink) -> bool {
    matches!(uplink.context.first(), Some(&(mqtt::CONTEXT_TAG | station::CONTEXT_TAG)))
}
