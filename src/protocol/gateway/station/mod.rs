//! The LNS and CUPS protocols of Basics Station.
//!
//! The I/O layer does TLS, HTTP and WebSocket, and presents a connection as [`Line`]s, of which the
//! first is a [`Request`]. Source: lorabasics/basicstation 2.0.6, `src/s2e.c`, `tc.c`, `cups.c` and
//! `sx130xconf.c`.

pub(crate) mod bands;
pub(crate) mod cups;
pub(crate) mod discovery;
pub(crate) mod dnmsg;
mod line;
mod request;
pub(crate) mod router_config;
pub(crate) mod upstream;

use clock::Duration;

pub use self::cups::identity;
pub use self::line::Line;
pub use self::request::Request;
pub use self::router_config::check_plan;

/// Longest message of a station, in bytes. A real one sends less than 1 KiB.
pub const MESSAGE_BYTES_MAX: usize = 16 << 10;
/// The first byte of the context of a station's uplink. `rctx` and `xtime` follow.
pub(crate) const CONTEXT_TAG: u8 = 0xFE;

/// How stations reach a node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StationSettings {
    /// The node's own name or address.
    pub host: String,
    /// The port without TLS.
    pub port: Option<u16>,
    /// The port with TLS.
    pub tls_port: Option<u16>,
    /// The addresses that stations are given, like `wss://lora.example.org:443`.
    pub public_addresses: Vec<String>,
    /// The certificate that stations trust, as DER, instead of the cluster's authority.
    pub trust: Option<Vec<u8>>,
    /// Time between two pings.
    pub ping_interval: Duration,
}

impl Default for StationSettings {
    fn default() -> Self {
        Self {
            host: String::new(),
            port: None,
            tls_port: None,
            public_addresses: Vec::new(),
            trust: None,
            ping_interval: Duration::from_secs(30),
        }
    }
}

impl StationSettings {
    /// Returns the public address with or without TLS, or else the other one.
    pub fn public_address(&self, has_tls: bool) -> Option<&str> {
        let all = self.public_addresses.iter();
        all.min_by_key(|address| address.starts_with("wss:") != has_tls).map(String::as_str)
    }

    /// Returns the public address for a request. A station is never led out of TLS, nor into TLS
    /// from the node's plain port, where it may have nothing to trust.
    pub(crate) fn address_for(&self, request: &Request) -> Option<&str> {
        let is_direct = self.port.is_some_and(|port| request.host.ends_with(&format!(":{port}")));
        self.public_address(request.has_tls).filter(|address| {
            if address.starts_with("wss:") {
                request.has_tls || !is_direct
            } else {
                !request.has_tls
            }
        })
    }
}

/// Returns whether a context is that of a station's uplink.
pub(crate) fn is_own(context: &[u8]) -> bool {
    context.first() == Some(&CONTEXT_TAG)
}
