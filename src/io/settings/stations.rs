//! Parses the settings for Basics Stations.

use std::net::SocketAddr;

use gateway::station::StationSettings;
use hyper::Uri;
use tls::Tls;

use super::parse::{self, items, optional_address};
use super::{ConfigError, Values};

/// A station has room for 127 bytes, and the path takes 25.
const ADDRESS_BYTES_MAX: usize = 102;

/// The settings for Basics Stations.
#[derive(Clone, Debug, Default)]
pub struct StationOptions {
    /// `listen.station`.
    pub plain: Option<SocketAddr>,
    /// Whether that is the default, which another program may have taken.
    pub is_default: bool,
    /// `listen.station_tls`.
    pub secure: Option<SocketAddr>,
    /// The certificate for `secure`, instead of those of the cluster's authority.
    pub own_certificate: Option<Tls>,
    /// Maximum number of connections.
    pub connections_max: usize,
    /// What the node tells stations.
    pub settings: StationSettings,
}

impl Values<'_> {
    /// * `node`: the address at which other nodes reach this one.
    pub(super) fn stations(
        &self,
        offset: u16,
        tls: Option<&Tls>,
        node: &str,
    ) -> Result<StationOptions, ConfigError> {
        let plain = self.listen_station.read(|text| optional_address(text, offset))?;
        let secure = self.listen_station_tls.read(|text| optional_address(text, offset))?;
        let trust = self.station_trust.read(|path| match path {
            "" => Ok(None),
            path => match &tls::certificates(path)?[..] {
                [root] => Ok(Some(root.to_vec())),
                _ => Err("CUPS carries one certificate: give only the root".to_owned()),
            },
        })?;
        let ping_interval = self.station_ping_interval.read(|text| {
            let time =
                Some(user_text::duration(text)?).filter(|it| (1..=3_600).contains(&it.as_secs()));
            time.ok_or_else(|| "1s to 1h is needed".to_owned())
        })?;
        let host = node.rsplit_once(':').filter(|(_, port)| port.parse::<u16>().is_ok());
        Ok(StationOptions {
            plain,
            is_default: self.listen_station.text == "0.0.0.0:3001",
            secure,
            own_certificate: tls.filter(|_| trust.is_some()).cloned(),
            connections_max: self.station_connections_max.read(parse::number)?,
            settings: StationSettings {
                host: host.map_or(node, |(host, _)| host).to_owned(),
                port: plain.map(|address| address.port()),
                tls_port: secure.map(|address| address.port()),
                public_addresses: self
                    .station_public_address
                    .read(|text| items(text).map(public_address).collect())?,
                trust,
                ping_interval,
            },
        })
    }
}

/// Adds the port, without which a station takes no address.
fn public_address(text: &str) -> Result<String, String> {
    let wrong = || format!("`{text}` is not an address like wss://lora.example.org:443");
    let uri: Uri = text.to_lowercase().parse().map_err(|_| wrong())?;
    let (scheme, port) = match uri.scheme_str() {
        Some("ws" | "http") => ("ws", 80),
        Some("wss" | "https") => ("wss", 443),
        Some(_) | None => return Err(wrong()),
    };
    let host = uri.host().filter(|_| uri.path() == "/").ok_or_else(wrong)?;
    let address = format!("{scheme}://{host}:{}", uri.port_u16().unwrap_or(port));
    Some(address)
        .filter(|it| it.len() <= ADDRESS_BYTES_MAX)
        .ok_or_else(|| "it is too long for a station".to_owned())
}
