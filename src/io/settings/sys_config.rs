//! Translates the `sys.config` of lorawan-server into settings.
//!
//! Source: `lorawan_server.config` in the gotthardp/lorawan-server repository.

use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::path::Path;

use super::erlang_terms::{self, Term};
use super::{ConfigError, RawSettings};

const SERVER: &str = "lorawan_server";
/// The keys with a single value: application, key, setting, and the unit that the key implies.
const VALUES: [(&str, &str, &str, &str); 5] = [
    (SERVER, "db_master", "db_master", ""),
    (SERVER, "deduplication_delay", "uplink.deduplication", "ms"),
    (SERVER, "gateway_delay", "downlink.gateway_delay", "ms"),
    ("kernel", "inet_dist_listen_min", "node.dist_listen_min", ""),
    ("kernel", "inet_dist_listen_max", "node.dist_listen_max", ""),
];
const UNUSED_WARNING: &str = "of sys.config, only db_master, packet_forwarder_listen, \
    http_admin_listen, http_admin_listen_ssl, deduplication_delay, gateway_delay and the kernel's \
    inet_dist_listen_min and _max have an effect; http_admin_credentials has none";
const NO_HTTPS_WARNING: &str =
    "the certfile or keyfile of http_admin_listen_ssl does not exist, so it opens no HTTPS port";
const LISTENER: &str = "write a list like [{port, 8080}] or [{port, 8080}, {ip, {127,0,0,1}}]";

impl RawSettings {
    /// Adds the settings of a whole `sys.config`.
    pub(super) fn add_sys_config(&mut self, place: &str, text: &str) -> Result<(), ConfigError> {
        let error = |why: String| ConfigError::File { path: place.into(), why };
        let file = erlang_terms::parse(text).map_err(|why| error(why.to_string()))?;
        if file.get(SERVER).or(file.get("kernel")).is_none() {
            let why = "this is no sys.config of lorawan-server: write \
                       [{lorawan_server, [{db_master, lorawan@host}]}]. or `name = value` lines";
            return Err(error(why.to_owned()));
        }
        for (application, keys) in file.pairs() {
            // A node that overlooks this key would begin a cluster of its own.
            let is_master = |key: &str| strsim::damerau_levenshtein(key, "db_master") <= 2;
            let is_stray =
                |key: &str| is_master(key) && (application, key) != (SERVER, "db_master");
            if is_master(application) || keys.pairs().any(|(key, _)| is_stray(key)) {
                let why = "write {db_master, lorawan@host} into the list of lorawan_server";
                return Err(error(why.to_owned()));
            }
            for (key, value) in keys.pairs() {
                let settings = self.translate(application, key, value);
                for (name, text) in settings.map_err(|why| error(format!("{key}: {why}")))? {
                    self.add(place, name, text)?;
                }
            }
        }
        Ok(())
    }

    /// Returns the settings that one key stands for.
    fn translate(
        &mut self,
        application: &str,
        key: &str,
        value: &Term,
    ) -> Result<Vec<(&'static str, String)>, &'static str> {
        let is_off = value.text() == Some("undefined") || *value == Term::List(Vec::new());
        let listener = || address(value).map(|address| address.to_string()).ok_or(LISTENER);
        let single = VALUES.into_iter().find(|one| one.0 == application && one.1 == key);
        Ok(match (application, key, single) {
            // Tern always has an HTTP port.
            (SERVER, "http_admin_listen", _) if is_off => {
                vec![("listen.http", "127.0.0.1:8080".to_owned())]
            }
            _ if is_off => Vec::new(),
            (_, _, Some((_, _, setting, unit))) => {
                let text = value.text().ok_or("write one value, without brackets")?;
                vec![(setting, format!("{text}{unit}"))]
            }
            (SERVER, "packet_forwarder_listen", _) => vec![("listen.gateways", listener()?)],
            (SERVER, "http_admin_listen", _) => vec![("listen.http", listener()?)],
            (SERVER, "http_admin_listen_ssl", _) => {
                let file = |key| {
                    let path = value.get(key).and_then(Term::text);
                    path.filter(|path| Path::new(path).exists()).map(str::to_owned)
                };
                let (Some(certificate), Some(key)) = (file("certfile"), file("keyfile")) else {
                    self.warn(NO_HTTPS_WARNING);
                    return Ok(Vec::new());
                };
                let https = listener()?;
                vec![("listen.https", https), ("tls.certificate", certificate), ("tls.key", key)]
            }
            _ => {
                if !self.warnings.contains(&UNUSED_WARNING) {
                    self.warn(UNUSED_WARNING);
                }
                Vec::new()
            }
        })
    }
}

/// Reads the socket options `port` and `ip`.
fn address(options: &Term) -> Option<SocketAddr> {
    let ip = match options.get("ip") {
        None => IpAddr::V4(Ipv4Addr::UNSPECIFIED),
        Some(Term::Tuple(parts)) if parts.len() == 4 => IpAddr::from(numbers::<u8, 4>(parts)?),
        Some(Term::Tuple(parts)) => IpAddr::from(numbers::<u16, 8>(parts)?),
        Some(other) => other.text()?.parse().ok()?,
    };
    Some(SocketAddr::new(ip, options.get("port")?.text()?.parse().ok()?))
}

fn numbers<T: std::str::FromStr, const N: usize>(parts: &[Term]) -> Option<[T; N]> {
    let all: Option<Vec<T>> = parts.iter().map(|part| part.text()?.parse().ok()).collect();
    all?.try_into().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_whole_file_gives_its_master_and_its_ports() {
        let text = r#"[ % the server
            {lorawan_server, [{db_master, lorawan@first}, {deduplication_delay, 150},
                {packet_forwarder_listen, [{port, 1681}]},
                {http_admin_listen, [{port, 8081}, {ip, {127,0,0,1}}]},
                {http_admin_listen_ssl, [{port, 8443}, {certfile, "none"}, {keyfile, "none"}]},
                {http_admin_credentials, {<<"a">>, <<"b">>}}]},
            {lager, [{colored, true}]}]."#;
        let mut source = RawSettings::defaults();
        source.add_toml("sys.config", text).unwrap();
        assert_eq!(source.value("db_master").text, "lorawan@first");
        let config = source.finish().unwrap();
        assert_eq!(config.serve.gateways[0].to_string(), "0.0.0.0:1681");
        assert_eq!(config.serve.http.to_string(), "127.0.0.1:8081");
        assert_eq!(config.serve.dedup.as_millis(), 150);
        assert_eq!(config.warnings, [NO_HTTPS_WARNING, UNUSED_WARNING]);
    }

    #[test]
    fn a_mistake_is_answered_with_what_to_write() {
        for (text, wanted) in [
            ("[{lorawan_server, []}, {db_master, a@b}].", "into the list of lorawan_server"),
            ("[{lorawan_server, [{dbmaster, a@b}]}].", "write {db_master,"),
            ("[{lorawan_server, [{http_admin_listen, 80}]}].", "[{port, 8080}]"),
            ("[{server, []}].", "no sys.config"),
            ("-sname lorawan", "node.name = NAME"),
        ] {
            let error = RawSettings::defaults().add_toml("file", text).unwrap_err().to_string();
            assert!(error.contains(wanted), "{error}");
        }
    }
}
