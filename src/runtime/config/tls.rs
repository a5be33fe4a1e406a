//! Reads the TLS settings that HTTPS and MQTT share. Also reads the addresses of the optional
//! listeners.

use std::net::SocketAddr;

use tls::{BadFile, Tls, TlsFiles};

use super::{ConfigError, Source, addresses};

/// The settings of the listeners that need a certificate.
const WITH_TLS: [&str; 3] = ["listen.https", "listen.mqtt_tls", "listen.mqtt_wss"];

impl Source {
    /// Reads the certificates; `None` if no listener needs them.
    pub(super) fn tls(&self) -> Result<Option<Tls>, ConfigError> {
        if WITH_TLS.iter().all(|listener| self.text(listener).is_empty()) {
            return Ok(None);
        }
        let [certificate, key, client_ca] =
            ["tls.certificate", "tls.key", "mqtt.client_ca"].map(|name| self.text(name).to_owned());
        match Tls::new(TlsFiles { certificate, key, client_ca }) {
            Ok(tls) => Ok(Some(tls)),
            Err(BadFile { setting, why }) => self.read(setting, |_| Err(why)),
        }
    }

    /// Reads the address of a listener; `None` if the listener is off.
    ///
    /// * `offset`: the number that is added to the port.
    pub(super) fn listener(
        &self,
        setting: &str,
        offset: u16,
    ) -> Result<Option<SocketAddr>, ConfigError> {
        if self.text(setting).is_empty() {
            return Ok(None);
        }
        self.read(setting, |text| match addresses(text, offset)?[..] {
            [only] => Ok(Some(only)),
            _ => Err("one address is needed".to_owned()),
        })
    }
}
