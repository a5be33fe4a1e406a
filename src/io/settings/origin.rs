//! Parses origins: those of servers that a node calls, and those of web pages that call a node.

use std::sync::Arc;

use cluster::identity::PeerAddress;
use hyper::Uri;

/// The scheme, host and port of a server.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Origin {
    /// Whether the scheme is `https`.
    pub is_tls: bool,
    /// The host and the port.
    pub address: PeerAddress,
}

impl Origin {
    /// Parses a URL without a path, like `https://10.0.0.1:6443`.
    pub(crate) fn parse(url: &str) -> Result<Self, String> {
        let wrong = || format!("`{url}` is not a URL like https://10.0.0.1:6443, without a path");
        let (scheme, rest) = url.split_once("://").ok_or_else(wrong)?;
        let (is_tls, usual_port) = match &*scheme.to_lowercase() {
            "http" => (false, 80),
            "https" => (true, 443),
            _ => return Err(wrong()),
        };
        let rest = rest.trim_end_matches('/');
        let address = PeerAddress::parse_with_port(rest, usual_port).map_err(|_| wrong())?;
        Ok(Self { is_tls, address })
    }
}

impl std::fmt::Display for Origin {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}://{}", if self.is_tls { "https" } else { "http" }, self.address)
    }
}

/// The web pages that can log in with a client certificate (`mqtt.origins`).
#[derive(Clone, Debug, Default)]
pub struct Origins {
    /// In the form in which browsers send them: lower case, without the default port.
    allowed: Arc<[String]>,
}

impl Origins {
    /// Parses a list of origins.
    pub fn parse<'a>(texts: impl IntoIterator<Item = &'a str>) -> Result<Self, String> {
        let origin = |text: &str| {
            serialize(text)
                .ok_or_else(|| format!("`{text}` is not an origin like https://panel.example.org"))
        };
        let allowed = texts.into_iter().map(origin).collect::<Result<_, _>>()?;
        Ok(Self { allowed })
    }

    /// Returns whether the list has the origin that `text` names.
    pub fn contains(&self, text: &str) -> bool {
        serialize(text).is_some_and(|origin| self.allowed.contains(&origin))
    }
}

/// Returns an origin in the form of RFC 6454 §6.2, or `None` if `text` is not an origin.
fn serialize(text: &str) -> Option<String> {
    let uri: Uri = text.to_ascii_lowercase().parse().ok()?;
    let (scheme, authority) = (uri.scheme_str()?, uri.authority()?.as_str());
    let default_port = if scheme == "http" { ":80" } else { ":443" };
    let authority = authority.strip_suffix(default_port).unwrap_or(authority);
    let is_bare = uri.path() == "/" && uri.query().is_none() && !authority.contains(['*', '@']);
    is_bare.then(|| format!("{scheme}://{authority}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_url_has_a_scheme_a_host_and_perhaps_a_port() {
        for (url, read) in [
            ("http://127.0.0.1:2379", "http://127.0.0.1:2379"),
            ("HTTPS://Kubernetes.default.svc/", "https://kubernetes.default.svc:443"),
            ("https://[fd00::1]", "https://[fd00::1]:443"),
        ] {
            assert_eq!(Origin::parse(url).unwrap().to_string(), read);
        }
        for url in ["", "10.0.0.1:2379", "ftp://h", "http://", "http://h/v3", "http://u:p@h"] {
            assert!(Origin::parse(url).is_err(), "{url}");
        }
    }

    #[test]
    fn the_setting_takes_only_origins() {
        for wrong in ["*", "panel.example.org", "https://*.example.org", "https://a.example/b"] {
            assert!(Origins::parse([wrong]).unwrap_err().contains(wrong));
        }
    }
}
