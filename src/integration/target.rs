//! Where an integration delivers to, and the HTTP request that an event becomes.
//!
//! Sources: `chirpstack/src/integration/http.rs` of chirpstack/chirpstack for the query, and
//! standard-webhooks/standard-webhooks, `spec/standard-webhooks.md`, for the signature.

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use clock::WallTime;
use hmac::{Hmac, KeyInit as _, Mac as _};
use mac::Sealed;
use secrets::Vault;
use serde::{Deserialize, Serialize};
use sha2::Sha256;
use store::integrations::Integration;
use store::{EventRecord, Id};

use crate::{event_json, line_protocol};

/// The kinds of event, as in their topics.
pub const EVENT_KINDS: [&str; 6] = ["up", "join", "ack", "txack", "status", "log"];
const URL_BYTES_MAX: usize = 2_048;
const HEADERS_BYTES_MAX: usize = 8_192;
const OWN_HEADERS: [&str; 8] = [
    "host",
    "connection",
    "content-length",
    "transfer-encoding",
    "upgrade",
    "webhook-id",
    "webhook-timestamp",
    "webhook-signature",
];

/// What the target understands.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Kind {
    /// The JSON of an event.
    Http,
    /// InfluxDB's line protocol.
    InfluxDb,
}

/// The settings of an integration. They are stored sealed, because URL and headers hold secrets.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Target {
    /// What it understands.
    pub kind: Kind,
    /// Where events are posted.
    pub url: String,
    /// Further headers of each request.
    pub headers: BTreeMap<String, String>,
    /// The key for signatures, like `whsec_` and base64; empty for none.
    pub signing_secret: String,
    /// The kinds of event to deliver; empty for all.
    pub events: Vec<String>,
}

/// The server of a URL.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Origin {
    /// Whether the scheme is `https`.
    pub is_tls: bool,
    /// A name, or an IP address without brackets.
    pub host: String,
    /// The port.
    pub port: u16,
    /// Host and port as the URL has them.
    pub authority: String,
}

/// One POST.
#[derive(PartialEq, Eq)]
pub struct Request {
    /// Path and query.
    pub path: String,
    /// The headers, by their name in lower case.
    pub headers: BTreeMap<String, String>,
    /// The body.
    pub body: Vec<u8>,
}

impl core::fmt::Debug for Target {
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        write!(f, "Target({:?})", self.kind)
    }
}

impl core::fmt::Debug for Request {
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        write!(f, "Request({} bytes)", self.body.len())
    }
}

impl Target {
    /// Errors: the name of a field in the API, and what is wrong with it. No secret is quoted.
    pub fn check(&self) -> Result<(), (&'static str, String)> {
        let (_, path) = split(&self.url).map_err(|why| ("url", why.to_owned()))?;
        let mut query = path.split(['?', '&']).filter_map(|pair| pair.strip_prefix("precision="));
        if self.kind == Kind::InfluxDb && query.any(|unit| !unit.starts_with('n')) {
            return Err(("url", "times are sent in nanoseconds: leave out `precision`".into()));
        }
        self.check_headers().map_err(|why| ("headers", why))?;
        if !self.signing_secret.is_empty() && self.signing_key().is_none() {
            return Err(("signingSecret", "`whsec_` and the base64 of 24 to 64 bytes".into()));
        }
        let is_known = |kind: &String| EVENT_KINDS.contains(&kind.as_str());
        if self.events.len() > EVENT_KINDS.len() || !self.events.iter().all(is_known) {
            return Err(("events", format!("some of {}", EVENT_KINDS.join(", "))));
        }
        Ok(())
    }

    fn check_headers(&self) -> Result<(), String> {
        let bytes: usize = self.headers.iter().map(|(name, value)| name.len() + value.len()).sum();
        if bytes > HEADERS_BYTES_MAX {
            return Err(format!("at most {HEADERS_BYTES_MAX} bytes in all"));
        }
        let is_token = |byte: u8| byte.is_ascii_alphanumeric() || b"-_.".contains(&byte);
        for (name, value) in &self.headers {
            if name.is_empty() || !name.bytes().all(is_token) {
                return Err("a name has only letters, digits, `-`, `_` and `.`".into());
            } else if OWN_HEADERS.contains(&name.to_ascii_lowercase().as_str()) {
                return Err(format!("the server sets `{name}` itself"));
            } else if !value.bytes().all(|byte| (b' '..=b'~').contains(&byte)) {
                return Err(format!("the value of `{name}` must be one line of ASCII"));
            }
        }
        Ok(())
    }

    fn signing_key(&self) -> Option<Vec<u8>> {
        let text = self.signing_secret.strip_prefix("whsec_").unwrap_or(&self.signing_secret);
        lenient::base64(text).filter(|key| (24..=64).contains(&key.len()))
    }

    /// Returns the server; `None` if the target was never checked.
    pub fn origin(&self) -> Option<Origin> {
        split(&self.url).ok().map(|(origin, _)| origin)
    }

    /// Seals the target of the integration `id`.
    pub fn seal(&self, vault: &Vault, id: Id, nonce: [u8; 24]) -> Sealed {
        vault.seal(&aad(id), nonce, &serde_json::to_vec(self).expect("a target has text keys"))
    }

    /// Returns the target of an integration; `None` under another data key.
    pub fn open(vault: &Vault, integration: &Integration) -> Option<Self> {
        serde_json::from_slice(&vault.open(&aad(integration.id), &integration.target)?).ok()
    }

    /// Returns whether events of this kind are delivered.
    pub fn takes(&self, record: &EventRecord) -> bool {
        let kind = event_json::kind(&record.event);
        (self.kind == Kind::Http || matches!(kind, "up" | "status"))
            && (self.events.is_empty() || self.events.iter().any(|one| one == kind))
    }

    /// Returns the request that delivers an event.
    pub fn request(&self, now: WallTime, record: &EventRecord) -> Request {
        let mut path = split(&self.url).map(|(_, path)| path).unwrap_or_default();
        let (content_type, body) = match self.kind {
            Kind::Http => {
                let mark = if path.contains('?') { '&' } else { '?' };
                path = format!("{path}{mark}event={}", event_json::kind(&record.event));
                ("application/json", event_json::topic_and_json(record).1)
            }
            Kind::InfluxDb => {
                let lines = line_protocol::lines(&event_json::body(record), record.time);
                ("text/plain; charset=utf-8", lines.into_bytes())
            }
        };
        let (id, seconds) = (record.id.to_string(), (now.unix_micros() / 1_000_000).to_string());
        let signed = self.signing_key().map(|key| signature(&key, &id, &seconds, &body));
        let own = [("content-type", content_type.to_owned()), ("webhook-id", id)].into_iter();
        let own = own.chain([("webhook-timestamp", seconds)]);
        let own = own.chain(signed.map(|signed| ("webhook-signature", signed)));
        let mut headers: BTreeMap<_, _> = own.map(|(name, value)| (name.into(), value)).collect();
        headers.extend(self.headers.iter().map(|(name, it)| (name.to_lowercase(), it.clone())));
        Request { path, headers, body }
    }
}

fn aad(id: Id) -> Vec<u8> {
    [b"integration:".as_slice(), &id.0].concat()
}

fn signature(key: &[u8], id: &str, seconds: &str, body: &[u8]) -> String {
    let mut hmac = Hmac::<Sha256>::new_from_slice(key).expect("HMAC takes a key of any length");
    hmac.update(format!("{id}.{seconds}.").as_bytes());
    hmac.update(body);
    format!("v1,{}", STANDARD.encode(hmac.finalize().into_bytes()))
}

/// Returns the server of a URL, and its path with the query.
fn split(url: &str) -> Result<(Origin, String), &'static str> {
    const WRONG: &str = "a URL like https://example.org/events is needed";
    let (scheme, rest) = url.split_once("://").ok_or(WRONG)?;
    let (is_tls, usual_port) = match scheme.to_ascii_lowercase().as_str() {
        "http" => (false, 80),
        "https" => (true, 443),
        _ => return Err(WRONG),
    };
    let is_plain = |byte: u8| byte.is_ascii_graphic() && !b"#\"<>`\\".contains(&byte);
    if url.len() > URL_BYTES_MAX || !url.bytes().all(is_plain) {
        return Err("up to 2048 bytes, with spaces, `#` and other letters written like %20");
    } else if rest.contains(",http://") || rest.contains(",https://") {
        return Err("one URL: make an integration for each");
    }
    let (authority, path) = rest.split_at(rest.find(['/', '?']).unwrap_or(rest.len()));
    if authority.contains('@') {
        return Err("a login belongs into the header Authorization");
    }
    let (host, port) = match authority.rsplit_once(':').filter(|(_, port)| !port.ends_with(']')) {
        Some((host, port)) => (host, port.parse().ok().filter(|port| *port != 0).ok_or(WRONG)?),
        None => (authority, usual_port),
    };
    let is_name = |byte: u8| byte.is_ascii_alphanumeric() || b"-_.".contains(&byte);
    let host = match host.strip_prefix('[').and_then(|host| host.strip_suffix(']')) {
        Some(address) if address.parse::<Ipv6Addr>().is_ok() => address,
        None if !host.is_empty() && host.bytes().all(is_name) => host,
        Some(_) | None => return Err(WRONG),
    };
    let origin = Origin { is_tls, host: host.to_owned(), port, authority: authority.to_owned() };
    Ok((origin, if path.starts_with('/') { path.to_owned() } else { format!("/{path}") }))
}

/// Returns whether an address belongs to the internet, and not to a machine or a site (RFC 6890).
pub fn is_public(address: IpAddr) -> bool {
    match address.to_canonical() {
        IpAddr::V4(address) => {
            let [a, b, c, _] = address.octets();
            let is_special = matches!((a, b, c), (0 | 127 | 224.., ..) | (100, 64..128, _))
                || matches!((a, b, c), (192, 0, 0) | (198, 18 | 19, _));
            !(is_special || address.is_private() || address.is_link_local())
        }
        // NAT64 carries an IPv4 address at the end, and 6to4 behind its prefix.
        IpAddr::V6(address) => match address.segments() {
            [0x64, 0xff9b, 0, 0, 0, 0, high, low] | [0x2002, high, low, ..] => {
                is_public(Ipv4Addr::from(u32::from(high) << 16 | u32::from(low)).into())
            }
            [first, ..] => first & 0xe000 == 0x2000,
        },
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_signature_is_that_of_the_specification() {
        let key = lenient::base64("MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw").unwrap();
        let signed = signature(
            &key,
            "msg_p5jXN8AQM9LWM0D4loKWxJek",
            "1614265330",
            br#"{"test": 2432232314}"#,
        );
        assert_eq!(signed, "v1,g0hM9SsE+OTPJTGt/tmIKtSyZlE3uFJELVlNIOLJ1OE=");
    }

    #[test]
    fn a_url_is_split_or_refused() {
        let parts = |url| split(url).map(|(origin, path)| (origin.host, origin.port, path));
        assert_eq!(parts("HTTPS://example.org"), Ok(("example.org".into(), 443, "/".into())));
        assert_eq!(parts("http://[::1]:81?a=b"), Ok(("::1".into(), 81, "/?a=b".into())));
        assert_eq!(parts("http://[::1]/x"), Ok(("::1".into(), 80, "/x".into())));
        for url in ["a", "ftp://a", "http://", "http://u:p@a", "http://a/\r\nb", "http://a:99999"] {
            assert!(parts(url).is_err(), "{url}");
        }
    }

    #[test]
    fn only_addresses_of_the_internet_are_public() {
        let own = "0.0.0.0 127.0.0.2 10.1.1.1 172.16.0.1 192.168.0.1 169.254.0.1 100.64.0.1 \
                   224.0.0.1 :: ::1 ::ffff:10.0.0.1 fd00::1 fe80::1 64:ff9b::a00:1 2002:a00:1::";
        for (addresses, expected) in [(own, false), ("192.0.2.1 2001:db8::1", true)] {
            for address in addresses.split(' ') {
                assert_eq!(is_public(address.parse().unwrap()), expected, "{address}");
            }
        }
    }
}
