//! The HTTP request with which a station's connection begins, and the ways to write its EUI.

use std::net::Ipv6Addr;

use lorawan::GatewayEui;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use sha2::{Digest as _, Sha256};

use crate::{Failure, Proof};

/// What the I/O layer has learnt before the first message.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Request {
    /// The path, without a query.
    pub path: String,
    /// The header `Host`.
    pub host: String,
    /// Whether the station speaks TLS, to the node or to a proxy.
    pub has_tls: bool,
    /// The header `Authorization`.
    pub authorization: Option<String>,
    /// The SHA-256 of the station's certificate.
    pub certificate: Option<[u8; 32]>,
    /// The body of a POST, which is CUPS. A WebSocket has none.
    pub body: Option<String>,
}

impl core::fmt::Debug for Request {
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        write!(f, "Request({})", self.path)
    }
}

impl Request {
    /// Writes the first line of a connection.
    pub fn encode(&self) -> Vec<u8> {
        super::Line::encode(&serde_json::json!(self).to_string())
    }

    pub(crate) fn token(&self) -> Option<&str> {
        self.authorization.as_deref()?.split_whitespace().next_back()
    }

    pub(crate) fn proof(&self) -> Proof {
        Proof {
            token: self.token().map(|it| Sha256::digest(it).into()),
            certificate: self.certificate,
        }
    }

    /// Returns the gateway whose frames the connection is for; `None` for discovery.
    pub(crate) fn gateway(&self) -> Result<Option<GatewayEui>, Failure> {
        let gateway = self.path.strip_prefix("/gateway/").and_then(|eui| parse_router(&eui.into()));
        if gateway.is_none() && self.path != "/router-info" {
            return Err(Failure::Transport("the address in tc.uri must not have a path".into()));
        }
        Ok(gateway)
    }

    /// Returns the address that the station has asked for, always with a port.
    pub(crate) fn address(&self) -> String {
        let (scheme, port) = if self.has_tls { ("wss", ":443") } else { ("ws", ":80") };
        let has_port = self.host.rsplit(']').next().is_some_and(|end| end.contains(':'));
        format!("{scheme}://{}{}", self.host, if has_port { "" } else { port })
    }
}

/// Reads an EUI as an integer, in hexadecimal with or without separators, or as ID6.
pub(crate) fn parse_router(value: &Value) -> Option<GatewayEui> {
    let of = |number: u64| GatewayEui::from_be_bytes(number.to_be_bytes());
    let Some(text) = value.as_str() else {
        return value.as_u64().or(value.as_i64().map(i64::cast_unsigned)).map(of);
    };
    // ID6 is the lower half of an IPv6 address. In front of a leading `::`, no colon is added.
    let whole =
        if text.starts_with(':') { format!("1:0:0:0{text}") } else { format!("1:0:0:0:{text}") };
    let id6 = whole.parse::<Ipv6Addr>().ok().and_then(|it| it.octets().last_chunk().copied());
    id6.map(GatewayEui::from_be_bytes).or_else(|| text.parse().ok())
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn an_eui_is_read_in_every_form() {
        for (written, eui) in [
            (json!("16:c001:ff10:a235"), "0016c001ff10a235"),
            (json!("::1"), "0000000000000001"),
            (json!("1::"), "0001000000000000"),
            (json!("f::a:b"), "000f0000000a000b"),
            (json!("::0"), "0000000000000000"),
            (json!("00-16-C0-01-FF-10-A2-35"), "0016c001ff10a235"),
            (json!("0016C001FF10A235"), "0016c001ff10a235"),
            (json!(258), "0000000000000102"),
            (json!(-1), "ffffffffffffffff"),
        ] {
            assert_eq!(parse_router(&written), eui.parse().ok(), "{written}");
        }
        assert_eq!(parse_router(&json!("1:2:3:4:5")), None);
    }
}
