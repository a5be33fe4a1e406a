//! Parses the settings of the MQTT broker, including its optional TLS and WebSocket listeners.

use std::net::SocketAddr;

use tls::Tls;
use user_text::duration;

use super::parse::{items, optional_address};
use super::{ConfigError, Origins, Values};

/// Selects whether an MQTT listener uses TLS, WebSocket, or both. The default is plain TCP.
#[derive(Clone, Debug, Default)]
pub struct Transport {
    /// The certificates, if the listener speaks TLS.
    pub tls: Option<Tls>,
    /// Whether the listener speaks WebSocket.
    pub websocket: bool,
    /// The web pages that can use a client certificate over WebSocket.
    pub origins: Origins,
}

/// An additional MQTT listener, which uses TLS, WebSocket or both instead of plain TCP.
#[derive(Clone, Debug)]
pub struct MqttListener {
    /// Name of the setting that contains the listener's address, such as `listen.mqtt_ws`.
    pub setting: &'static str,
    /// TCP address of the listener.
    pub address: SocketAddr,
    /// The protocols of the listener.
    pub transport: Transport,
}

/// Optional MQTT broker features. All of them are disabled by default.
#[derive(Clone, Debug, Default)]
pub struct MqttOptions {
    /// The MQTT listeners that use TLS or WebSocket. Listener index 0 is the plain TCP listener, so
    /// the first entry in this list has listener index 1.
    pub listeners: Vec<MqttListener>,
    /// Indexes of the listeners that accept clients without a user name.
    pub anonymous: Vec<u8>,
    /// Maximum keep-alive interval for MQTT 5 clients, in seconds.
    pub keep_alive_max_s: Option<u16>,
    /// Whether `routing.mode` is `ring`.
    pub shards_routes: bool,
}

impl Values<'_> {
    /// * `offset`: the offset to add to each port number.
    /// * `tls`: the certificates returned by [`Self::tls`].
    pub(super) fn mqtt_options(
        &self,
        offset: u16,
        tls: Option<&Tls>,
    ) -> Result<MqttOptions, ConfigError> {
        let origins = self.mqtt_origins.read(|text| Origins::parse(items(text)))?;
        let mut listeners = Vec::new();
        for (value, has_tls, websocket) in [
            (self.listen_mqtt_tls, true, false),
            (self.listen_mqtt_ws, false, true),
            (self.listen_mqtt_wss, true, true),
        ] {
            let Some(address) = value.read(|text| optional_address(text, offset))? else {
                continue;
            };
            let tls = has_tls.then(|| tls.expect("a listener with TLS has its files").clone());
            let wrapping = Transport { tls, websocket, origins: origins.clone() };
            listeners.push(MqttListener { setting: value.name, address, transport: wrapping });
        }
        let open =
            [self.mqtt.name].into_iter().chain(listeners.iter().map(|listener| listener.setting));
        let open: Vec<&str> = open.map(short).collect();
        let index = |name: &str| {
            let found = (0..).zip(&open).find(|(_, one)| one.eq_ignore_ascii_case(short(name)));
            let unknown = || format!("`{name}` is none of the open listeners: {}", open.join(", "));
            found.map(|(index, _)| index).ok_or_else(unknown)
        };
        let anonymous = self.mqtt_anonymous.read(|text| items(text).map(index).collect())?;
        let keep_alive_max_s = self.mqtt_keep_alive_max.read(|text| {
            if text.is_empty() {
                return Ok(None);
            }
            let secs = u16::try_from(duration(text)?.as_secs()).ok().filter(|secs| *secs > 0);
            secs.map(Some).ok_or_else(|| "1s to 18h is needed".to_owned())
        })?;
        let shards_routes = self.routing_mode.read(|text| match &*text.to_lowercase() {
            "full" => Ok(false),
            "ring" => Ok(true),
            _ => Err(format!("`{text}` is neither full nor ring")),
        })?;
        Ok(MqttOptions { listeners, anonymous, keep_alive_max_s, shards_routes })
    }
}

fn short(setting: &str) -> &str {
    setting.trim_start_matches("listen.")
}
