//! TLS for servers and clients, on rustls: PEM files, the certificates that all listeners share and
//! their renewal, which servers this program trusts, and mutual TLS between nodes.

mod client;
mod expiry;
mod peer;
mod peer_files;
mod peer_verify;
mod pem;
mod renewal;
mod server;
mod station;

use std::time::Duration;

pub use client::{client_config, client_config_of_pem, explain};
pub use expiry::Expiry;
pub use peer::PeerTls;
pub use peer_files::{PeerFiles, RoleFiles};
pub use peer_verify::check_node_name;
pub use pem::{certificates, unreadable};
pub use server::{BadFile, Failures, NOT_TLS, Tls, TlsFiles, begins_with_tls, common_name};
pub use station::{StationTls, StationTlsError};

/// Combined timeout for the TLS and WebSocket handshakes of a connection.
pub const HANDSHAKE_MAX: Duration = Duration::from_secs(10);
