//! Tests the HTTP API of a real node: under load, and over TLS.

mod audit;
mod files;
mod invitations;
mod load;
pub(crate) mod tls;
