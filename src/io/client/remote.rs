//! Parses the URL of a remote server. Source: RFC 9110 §4.2 (URLs) and §7.2 (the `Host` header).

use super::CliError;

/// Scheme, host and port of a server. Two URLs that refer to the same server parse to equal values.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Remote {
    /// Whether the scheme is `https`.
    pub is_https: bool,
    /// The host name or IP address, in lower case. An IPv6 address includes the enclosing brackets.
    host: String,
    pub(crate) port: u16,
}

impl Remote {
    /// Parses a server URL. The scheme defaults to `http`. The port defaults to 8080 for `http` and
    /// to 443 for `https`.
    pub fn parse(url: &str) -> Result<Self, CliError> {
        let wrong = || {
            CliError::Usage(format!(
                "{url}: this is no address of a server, like http://10.0.0.5:8080 or \
                 https://lora.example.org"
            ))
        };
        let lower = url.trim().to_ascii_lowercase();
        let (scheme, rest) = lower.split_once("://").unwrap_or(("http", &lower));
        let is_https = scheme == "https";
        let rest = rest.trim_end_matches('/');
        let (host, port) = match rest.rsplit_once(':').filter(|_| !rest.ends_with(']')) {
            Some((host, port)) => (host, port.parse().map_err(|_| wrong())?),
            None => (rest, if is_https { 443 } else { 8080 }),
        };
        if host.is_empty() || host.contains(['/', '@', '?', ' ']) || !(is_https || scheme == "http")
        {
            return Err(wrong());
        }
        Ok(Self { is_https, host: host.to_owned(), port })
    }

    /// Returns the host name or IP address, without the brackets around an IPv6 address.
    pub fn host(&self) -> &str {
        self.host.trim_matches(['[', ']'])
    }

    /// Returns the value of the `Host` header, which a reverse proxy uses to choose the backend
    /// server.
    pub(crate) fn authority(&self) -> String {
        match (self.is_https, self.port) {
            (true, 443) => self.host.clone(),
            (_, port) => format!("{}:{port}", self.host),
        }
    }
}

impl std::fmt::Display for Remote {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}://{}", if self.is_https { "https" } else { "http" }, self.authority())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_url_gives_scheme_host_and_port() {
        for (url, meant, port) in [
            ("http://10.0.0.5:8080", "http://10.0.0.5:8080", 8080),
            ("10.0.0.5", "http://10.0.0.5:8080", 8080),
            ("http://[::1]:9000/", "http://[::1]:9000", 9000),
            ("HTTPS://Lora.Example.org/", "https://lora.example.org", 443),
            ("https://lora.example.org:443", "https://lora.example.org", 443),
            ("https://[::1]", "https://[::1]", 443),
            ("https://n1:8443", "https://n1:8443", 8443),
        ] {
            let remote = Remote::parse(url).unwrap();
            assert_eq!((remote.to_string().as_str(), remote.port), (meant, port));
        }
        for url in ["https://", "http://", "http://a/b", "http://u@h", "ftp://h", "h:70000"] {
            assert!(Remote::parse(url).is_err(), "{url}");
        }
        assert_eq!(Remote::parse("[::1]:9000").unwrap().host(), "::1");
    }
}
