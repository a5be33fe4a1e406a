//! What a gateway must be given so that it connects: its channels, and its files.

use gateway::certificate_authority::pem;
use gateway::{BeaconPlan, RadioPlan};
use serde_json::{Map, Value, json};
use store::State;
use store::model::{CredentialKind, Gateway};

use crate::wire::{GatewayProtocol, GatewaySetup, SetupItem};
use node::{NetworkSettings, uses_class_b};

/// The secret of a credential that has just been made.
pub(crate) enum Secret {
    Token(String),
    Certificate { certificate: String, key: String },
}

/// What the set-ups of a gateway are made from.
pub(crate) struct Setups<'a> {
    pub(crate) state: &'a State,
    pub(crate) gateway: &'a Gateway,
    pub(crate) settings: &'a NetworkSettings,
    /// The name or address of the server, as the gateway knows it.
    pub(crate) host: &'a str,
    pub(crate) udp_port: u16,
    pub(crate) plan: Result<RadioPlan, String>,
    pub(crate) trust: Option<Vec<u8>>,
    /// Whether it needs credentials, and which kind it has.
    pub(crate) credential: Option<Option<CredentialKind>>,
    pub(crate) secret: Option<Secret>,
}

fn items<const N: usize>(pairs: [(&str, String); N]) -> Vec<SetupItem> {
    pairs.map(|(name, value)| SetupItem { name: name.to_owned(), value }).into()
}

impl Setups<'_> {
    pub(crate) fn all(&self) -> Vec<GatewaySetup> {
        let setup = |protocol, made: Result<(_, _), String>| {
            let obstacle = made.as_ref().err().cloned().unwrap_or_default();
            let (values, files) = made.unwrap_or_default();
            GatewaySetup { protocol, obstacle, values, files }
        };
        vec![
            setup(GatewayProtocol::Udp, self.udp()),
            setup(GatewayProtocol::Station, self.station()),
            setup(GatewayProtocol::Mqtt, self.mqtt()),
        ]
    }

    fn token(&self) -> &str {
        match &self.secret {
            Some(Secret::Token(token)) => token,
            Some(Secret::Certificate { .. }) | None => "TOKEN",
        }
    }

    /// The packet forwarder's settings for beacons, if class B is in use.
    fn beacon(&self) -> Option<Map<String, Value>> {
        let plan = self.plan.as_ref().ok().filter(|plan| uses_class_b(self.state, plan.region))?;
        Some(BeaconPlan::of(plan.region)?.gateway_conf(plan.max_eirp_dbm))
    }

    fn udp(&self) -> Result<(Vec<SetupItem>, Vec<SetupItem>), String> {
        if self.credential.is_some() {
            return Err("UDP cannot speak for a gateway that has credentials".into());
        }
        let (id, port) = (self.gateway.gateway_id.to_string(), self.udp_port);
        let mut file = json!({"gateway_conf": {"gateway_ID": id,
            "server_address": self.host, "serv_port_up": port, "serv_port_down": port}});
        for (name, value) in self.beacon().unwrap_or_default() {
            file["gateway_conf"][name] = value;
        }
        let values = [
            ("Server address", self.host.to_owned()),
            ("Port up and down", port.to_string()),
            ("Gateway EUI", id),
        ];
        Ok((items(values), items([("local_conf.json", format!("{file:#}\n"))])))
    }

    fn station(&self) -> Result<(Vec<SetupItem>, Vec<SetupItem>), String> {
        let (stations, host) = (&self.settings.stations, self.host);
        self.plan.as_ref().map_err(Clone::clone).and_then(gateway::station::check_plan)?;
        let own = stations.tls_port.map(|port| format!("wss://{host}:{port}"));
        let own = own.or_else(|| stations.port.map(|port| format!("ws://{host}:{port}")));
        let lns = stations
            .public_address(true)
            .map(str::to_owned)
            .or(own)
            .ok_or("this node has no listen.station")?;
        let cups = lns.replacen("ws", "http", 1);
        let mut values = items([("LNS address", lns.clone()), ("CUPS address", cups.clone())]);
        let mut own = Vec::new();
        if lns.starts_with("wss:") {
            let trust = self
                .trust
                .as_ref()
                .ok_or("name the authority of the proxy's certificate in station.trust")?;
            own.push(("trust", pem("CERTIFICATE", trust)));
        } else if self.credential.is_some() {
            return Err(
                "a station shows its credentials only over TLS: set listen.station_tls".into()
            );
        }
        match (self.credential, &self.secret) {
            (Some(None), _) => return Err("its credentials are revoked".into()),
            (_, Some(Secret::Certificate { certificate, key })) => {
                own.extend([("crt", certificate.clone()), ("key", key.clone())])
            }
            (_, Some(Secret::Token(token))) => {
                // A station sends the file as it is, so the line must end as in HTTP.
                own.push(("key", format!("Authorization: Bearer {token}\r\n")));
                values.extend(items([("Token", token.clone())]));
            }
            (Some(_), None) => values.extend(items([(
                "Credentials",
                "those that were shown when they were made".into(),
            )])),
            (None, None) => {}
        }
        let files = [("tc", lns), ("cups", cups)].into_iter().flat_map(|(name, uri)| {
            let all = [("uri", uri)].into_iter().chain(own.clone());
            all.map(move |(ending, value)| SetupItem { name: format!("{name}.{ending}"), value })
        });
        Ok((values, files.collect()))
    }

    fn mqtt(&self) -> Result<(Vec<SetupItem>, Vec<SetupItem>), String> {
        let (user, password) = match self.credential {
            Some(None) => return Err("its credentials are revoked".into()),
            Some(Some(CredentialKind::Certificate)) => {
                return Err("over MQTT a gateway logs in with a token".into());
            }
            Some(Some(CredentialKind::Token)) => {
                (self.gateway.gateway_id.to_string(), self.token())
            }
            None => ("MQTT_ACCOUNT".to_owned(), "PASSWORD"),
        };
        let server = format!("tcp://{}:{}", self.host, self.settings.mqtt_port);
        let prefix =
            self.plan.as_ref().map_or("lora".to_owned(), |plan| plan.region.name.to_lowercase());
        let file = format!(
            "[mqtt]\nserver = \"{server}\"\ntopic_prefix = \"{prefix}\"\n\
             username = \"{user}\"\npassword = \"{password}\"\n"
        );
        let values = [
            ("Server", server),
            ("Topic prefix", prefix),
            ("User name", user),
            ("Password", password.to_owned()),
        ];
        let mut files = items([("chirpstack-mqtt-forwarder.toml", file)]);
        if let Some(beacon) = self.beacon() {
            let file = json!({"gateway_conf": beacon});
            files.extend(items([("local_conf.json", format!("{file:#}\n"))]));
        }
        Ok((items(values), files))
    }
}
