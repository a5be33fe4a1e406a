//! Parses the settings of the MQTT broker, including its optional TLS and WebSocket listeners.

use tls::Tls;
use user_text::duration;

use super::parse::{items, optional_address};
use super::{ConfigError, Values};
use crate::listeners::{MqttListener, MqttOptions, Origins, Transport};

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
