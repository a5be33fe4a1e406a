//! Reads the URL of a target (RFC 3986), and tells public addresses from private ones.
//!
//! The crate `url` does not fit: it follows the WHATWG's standard for browsers, which rewrites
//! host, path and query, and refuses Kafka's list of servers.

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, percent_decode_str, utf8_percent_encode};

use crate::target::Kind;

const BYTES_MAX: usize = 2_048;
const RESERVED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'_').remove(b'.').remove(b'~');

/// The first are libpq's. Those from `connect_timeout` on are in the URLs that hosted databases
/// hand out, and change nothing here.
const POSTGRESQL_PARAMETERS: &[(&str, &[&str])] = &[
    ("sslmode", &["disable", "allow", "prefer", "require", "verify-ca", "verify-full"]),
    ("ssl", &["true"]),
    ("sslrootcert", &["system"]),
    ("channel_binding", &["disable", "prefer", "require"]),
    ("options", &[]),
    ("application_name", &[]),
    ("connect_timeout", &[]),
    ("target_session_attrs", &["any", "read-write", "primary"]),
    ("gssencmode", &["disable", "prefer"]),
    ("keepalives", &[]),
    ("keepalives_idle", &[]),
    ("pgbouncer", &[]),
    ("supa", &[]),
    ("connection_limit", &[]),
    ("pool_timeout", &[]),
];

/// The parts of a URL.
#[derive(Clone, PartialEq, Eq)]
pub struct Url {
    /// The scheme, in lower case.
    pub scheme: String,
    /// Whether scheme or query ask for TLS.
    pub is_tls: bool,
    /// Whether PostgreSQL is asked for TLS, and used without it if it has none.
    pub prefers_tls: bool,
    /// The user, decoded; empty for none.
    pub user: String,
    /// The password, decoded.
    pub password: String,
    /// A name, or an IP address without brackets.
    pub host: String,
    /// The port.
    pub port: u16,
    /// Host and port as the URL has them. Kafka can have several, with commas between them.
    pub authority: String,
    /// Path and query as the URL has them, beginning with `/`.
    pub path_and_query: String,
    /// The parameters of the query, decoded.
    pub query: BTreeMap<String, String>,
}

impl core::fmt::Debug for Url {
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        f.write_str(&self.origin())
    }
}

impl Kind {
    /// Returns whether a scheme of this kind means TLS, and its usual port.
    fn scheme(self, scheme: &str) -> Option<(bool, u16)> {
        Some(match (self, scheme) {
            (_, "http") if self.is_http() => (false, 80),
            (_, "https") if self.is_http() => (true, 443),
            (Self::PostgreSql, "postgres" | "postgresql") => (false, 5432),
            (Self::Mqtt, "mqtt" | "tcp") => (false, 1883),
            (Self::Mqtt, "mqtts" | "ssl") => (true, 8883),
            (Self::Amqp, "amqp") => (false, 5672),
            (Self::Amqp, "amqps") => (true, 5671),
            (Self::Kafka, "kafka") => (false, 9092),
            (Self::Kafka, "kafkas") => (true, 9093),
            _ => return None,
        })
    }

    const fn example(self) -> &'static str {
        match self {
            Self::Http => "https://example.org/events",
            Self::InfluxDb => "http://HOST:8086/write?db=NAME",
            Self::ThingsBoard => "https://HOST",
            Self::PostgreSql => "postgres://USER:PASSWORD@HOST/DATABASE",
            Self::Mqtt => "mqtt://USER:PASSWORD@HOST",
            Self::Amqp => "amqp://USER:PASSWORD@HOST/VHOST",
            Self::Kafka => "kafka://HOST:9092/TOPIC",
        }
    }

    /// Returns the parameters that a query may have, each with its values if they are few.
    const fn parameters(self) -> Option<&'static [(&'static str, &'static [&'static str])]> {
        Some(match self {
            Self::Http | Self::InfluxDb => return None,
            Self::ThingsBoard => &[],
            Self::PostgreSql => POSTGRESQL_PARAMETERS,
            Self::Mqtt => &[("version", &["5", "3.1.1"]), ("client_id", &[]), ("alpn", &[])],
            Self::Amqp => &[("exchange", &[])],
            Self::Kafka => &[("mechanism", &["plain", "scram-sha-256", "scram-sha-512"])],
        })
    }
}

impl Url {
    /// Errors: what is wrong. No secret is quoted.
    pub fn parse(kind: Kind, url: &str) -> Result<Self, String> {
        let wrong = || format!("a URL like {} is needed", kind.example());
        let (scheme, rest) = url.split_once("://").ok_or_else(wrong)?;
        let scheme = scheme.to_ascii_lowercase();
        let (is_tls, usual_port) = kind.scheme(&scheme).ok_or_else(wrong)?;
        let is_plain = |byte: u8| byte.is_ascii_graphic() && !b"#\"<>`\\".contains(&byte);
        if url.len() > BYTES_MAX || !url.bytes().all(is_plain) {
            return Err(
                "up to 2048 bytes, with spaces, `#` and other letters written like %20".into()
            );
        } else if rest.contains(",http://") || rest.contains(",https://") {
            return Err("one URL: make an integration for each".into());
        }
        let (authority, path) = rest.split_at(rest.find(['/', '?']).unwrap_or(rest.len()));
        if kind.is_http() && authority.contains('@') {
            return Err("a login belongs into the header Authorization".into());
        } else if !kind.is_http() && path.contains('@') {
            return Err("in a password, write `/` as %2F and `?` as %3F".into());
        }
        let (login, authority) = authority.rsplit_once('@').unwrap_or(("", authority));
        let (user, password) = login.split_once(':').unwrap_or((login, ""));
        let servers: Option<Vec<_>> =
            authority.split(',').map(|it| server(it, usual_port)).collect();
        let servers = servers.filter(|all| all.len() == 1 || kind == Kind::Kafka);
        let (host, port) = servers.ok_or_else(wrong)?.swap_remove(0);
        let pairs = path.split_once('?').into_iter().flat_map(|(_, query)| query.split('&'));
        let pairs =
            pairs.filter(|it| !it.is_empty()).map(|it| it.split_once('=').unwrap_or((it, "")));
        let query: BTreeMap<_, _> = pairs.map(|(name, it)| (decode(name), decode(it))).collect();
        check_query(kind, &query)?;
        let ssl_mode = (kind == Kind::PostgreSql).then(|| ssl_mode(&query));
        let prefers_tls = matches!(ssl_mode.as_deref(), Some("allow" | "prefer"));
        let is_required = ssl_mode.is_some_and(|mode| mode != "disable") && !prefers_tls;
        Ok(Self {
            scheme,
            is_tls: is_tls || is_required,
            prefers_tls,
            user: decode(user),
            password: decode(password),
            host,
            port,
            authority: authority.to_owned(),
            path_and_query: if path.starts_with('/') { path.into() } else { format!("/{path}") },
            query,
        })
    }

    /// Returns scheme and server, which are no secret.
    pub fn origin(&self) -> String {
        format!("{}://{}", self.scheme, self.authority)
    }

    /// Returns the path without its first `/`, decoded: a database, a virtual host or a topic.
    pub fn name(&self) -> String {
        decode(self.path_and_query[1..].split('?').next().unwrap_or_default())
    }

    /// Returns each server as `HOST:PORT`.
    pub fn servers(&self) -> Vec<String> {
        let usual = Kind::Kafka.scheme(&self.scheme).map_or(self.port, |(_, port)| port);
        let has_port = |one: &str| one.contains(':') && !one.ends_with(']');
        let whole = |one: &str| if has_port(one) { one.into() } else { format!("{one}:{usual}") };
        self.authority.split(',').map(whole).collect()
    }
}

/// As in libpq, `prefer` is the default, and `ssl` and `sslrootcert=system` ask for more.
fn ssl_mode(query: &BTreeMap<String, String>) -> String {
    let is_implied = query.contains_key("ssl") || query.contains_key("sslrootcert");
    let unnamed = if is_implied { "require" } else { "prefer" };
    query.get("sslmode").map_or(unnamed, String::as_str).to_ascii_lowercase()
}

fn check_query(kind: Kind, query: &BTreeMap<String, String>) -> Result<(), String> {
    if kind == Kind::InfluxDb && query.get("precision").is_some_and(|it| !it.starts_with('n')) {
        return Err("times are sent in nanoseconds: leave out `precision`".into());
    }
    let is_file = |name: &&str| query.get(*name).is_some_and(|value| value != "system");
    if kind == Kind::PostgreSql
        && let Some(name) = ["sslrootcert", "sslcert", "sslkey"].into_iter().find(is_file)
    {
        return Err(format!(
            "`{name}` names a file, which other nodes lack: give its content as the integration's \
             CA certificate, client certificate or client key"
        ));
    }
    let Some(known) = kind.parameters() else { return Ok(()) };
    for (name, value) in query {
        let Some((_, values)) = known.iter().find(|(known, _)| known == name) else {
            let names: String = known.iter().map(|(name, _)| format!(" `{name}`")).collect();
            let names = if names.is_empty() { String::new() } else { format!(" but{names}") };
            return Err(format!("the query takes no parameter{names}"));
        };
        if !values.is_empty() && !values.contains(&value.to_ascii_lowercase().as_str()) {
            return Err(format!("`{name}` is one of {}", values.join(", ")));
        }
    }
    Ok(())
}

fn server(text: &str, usual_port: u16) -> Option<(String, u16)> {
    let (host, port) = match text.rsplit_once(':').filter(|(_, port)| !port.ends_with(']')) {
        Some((host, port)) => (host, port.parse().ok().filter(|port| *port != 0)?),
        None => (text, usual_port),
    };
    let is_name = |byte: u8| byte.is_ascii_alphanumeric() || b"-_.".contains(&byte);
    match host.strip_prefix('[').and_then(|host| host.strip_suffix(']')) {
        Some(address) if address.parse::<Ipv6Addr>().is_ok() => Some((address.to_owned(), port)),
        None if !host.is_empty() && host.bytes().all(is_name) => Some((host.to_owned(), port)),
        Some(_) | None => None,
    }
}

fn decode(text: &str) -> String {
    percent_decode_str(text).decode_utf8_lossy().into_owned()
}

/// Writes text so that it is one part of a path or a query.
pub fn encode(text: &str) -> String {
    utf8_percent_encode(text, RESERVED).to_string()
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
    fn a_url_is_split_or_refused() {
        let parts =
            |url| Url::parse(Kind::Http, url).map(|it| (it.host, it.port, it.path_and_query));
        assert_eq!(parts("HTTPS://example.org"), Ok(("example.org".into(), 443, "/".into())));
        assert_eq!(parts("http://[::1]:81?a=b"), Ok(("::1".into(), 81, "/?a=b".into())));
        assert_eq!(parts("http://[::1]/x"), Ok(("::1".into(), 80, "/x".into())));
        for url in ["a", "ftp://a", "http://", "http://u:p@a", "http://a/\r\nb", "http://a:99999"] {
            assert!(parts(url).is_err(), "{url}");
        }
    }

    #[test]
    fn a_url_is_sent_as_it_was_written() {
        let url = Url::parse(Kind::Http, "http://Example.org:80/a/../{b}?q='c+d'").unwrap();
        assert_eq!(url.authority, "Example.org:80");
        assert_eq!(url.path_and_query, "/a/../{b}?q='c+d'");
        assert_eq!(url.query["q"], "'c+d'");
    }

    #[test]
    fn a_login_is_decoded_and_is_no_part_of_the_origin() {
        let url =
            Url::parse(Kind::PostgreSql, "postgres://a%20b:p@s%2F@db/x?sslmode=require").unwrap();
        assert_eq!((url.user.as_str(), url.password.as_str(), url.is_tls), ("a b", "p@s/", true));
        assert_eq!([url.origin(), url.name()], ["postgres://db", "x"]);
        assert!(Url::parse(Kind::PostgreSql, "postgres://user:12/34@db/x").is_err());
        assert!(Url::parse(Kind::PostgreSql, "postgres://db/x?host=/run").is_err());
        let kafka = Url::parse(Kind::Kafka, "kafka://a:1,b,[::1]/t").unwrap();
        assert_eq!(kafka.servers(), ["a:1", "b:9092", "[::1]:9092"]);
    }

    #[test]
    fn the_urls_of_hosted_databases_say_whether_tls_is_required_or_preferred() {
        for (query, expected) in [
            ("", Ok((false, true))),
            ("sslmode=DISABLE", Ok((false, false))),
            ("sslmode=prefer&connect_timeout=10", Ok((false, true))),
            ("sslmode=require&channel_binding=require", Ok((true, false))),
            ("ssl=true", Ok((true, false))),
            ("sslrootcert=system", Ok((true, false))),
            ("sslmode=verify-full&sslrootcert=ca.pem", Err(true)),
        ] {
            let url = Url::parse(Kind::PostgreSql, &format!("postgres://a@db/x?{query}"));
            let tls = url.map(|url| (url.is_tls, url.prefers_tls));
            assert_eq!(tls.map_err(|why| why.contains("CA certificate")), expected, "{query}");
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
