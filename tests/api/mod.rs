//! Tests the HTTP API of a real node: under load, and over TLS.

mod files;
mod load;
pub(crate) mod tls;
