//! The messages of passive roaming.
//!
//! The forwarding network (fNS) lends its gateways, and the serving network (sNS) keeps the keys
//! and the MAC state. An answer is the HTTP response, or else a later POST in the other direction.
//! Unknown fields and result codes are accepted, and `null` counts as absent.
//!
//! Sources: `chirpstack/src/api/backend/mod.rs` and `backend/src/lib.rs` of chirpstack/chirpstack.

mod answer;
mod downlink;
mod fields;
mod message;
#[cfg(test)]
mod tests;
mod uplink;

pub use answer::{Answer, ResultCode};
pub use downlink::{DownlinkData, RxWindow};
pub use fields::{Malformed, TOKEN_BYTES_MAX};
pub use message::{Body, Header, Kind, Message, Request};
pub use uplink::{GATEWAYS_MAX, GatewayInfo, UplinkData};
