//! The LoRaWAN Backend Interfaces (TS002), versions 1.0 and 1.1, as far as a network server needs
//! them to ask a join server, and for passive [`roaming`]. A message is JSON in an HTTP POST.
//!
//! Sources: `pkg/interop` and `pkg/joinserver/http_interop.go` of TheThingsNetwork/lorawan-stack,
//! `backend/joinserver` of brocaar/lorawan, and `backend/src/lib.rs` of chirpstack/chirpstack.

mod answer;
mod envelope;
mod request;
pub mod roaming;
#[cfg(test)]
mod tests;

pub use answer::{ANSWER_BYTES_MAX, AnswerError, HttpAnswer, JoinAns, JoinServerContext};
pub use envelope::{Kek, Keks, KeyEnvelope, LABEL_BYTES_MAX, ParseKekError, UnwrapError};
pub use request::JoinReq;
