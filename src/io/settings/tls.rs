//! Reads the TLS settings that HTTPS and MQTT share.

use tls::{BadFile, Tls, TlsFiles};

use super::{ConfigError, Values};

impl Values<'_> {
    /// Reads the certificates; `None` if no listener needs them.
    pub(super) fn tls(&self) -> Result<Option<Tls>, ConfigError> {
        let listeners = [self.https, self.listen_mqtt_tls, self.listen_mqtt_wss];
        let of_stations = self.listen_station_tls.is_set() && self.station_trust.is_set();
        if !of_stations && !listeners.iter().any(|listener| listener.is_set()) {
            return Ok(None);
        }
        let files = [self.tls_certificate, self.tls_key, self.mqtt_client_ca];
        let [certificate, key, client_ca] = files.map(|file| file.text.to_owned());
        match Tls::new(TlsFiles { certificate, key, client_ca }) {
            Ok(tls) => Ok(Some(tls)),
            Err(BadFile { setting, why }) => {
                let file = files.into_iter().find(|file| file.name == setting);
                file.expect("only these files are read").read(|_| Err(why))
            }
        }
    }
}
