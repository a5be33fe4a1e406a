//! The settings of an integration: where it delivers to, what and in which form.

use std::collections::BTreeMap;

use clock::Duration;
use mac::Sealed;
use secrets::Vault;
use serde::{Deserialize, Serialize};
use store::integrations::Integration;
use store::{EventRecord, Id};

use crate::url::Url;
use crate::{event_json, topic};

/// The kinds of event, as in their topics.
pub const EVENT_KINDS: [&str; 6] = ["up", "join", "ack", "txack", "status", "log"];
/// Stands for the id of an integration in the seal of the audit log's target.
pub const AUDIT_TARGET: Id = Id([0; 16]);
/// The Standard Webhooks specification recommends 15 to 30 s.
const TIMEOUT_DEFAULT_S: u32 = 30;
const TIMEOUT_MAX_S: u32 = 300;
const ARRAY_EVENTS_MAX: u32 = 1_000;
const CERTIFICATE_BYTES_MAX: usize = 32 << 10;
/// AMQP has one byte for the length of a name.
const NAME_BYTES_MAX: usize = 200;
const HEADERS_BYTES_MAX: usize = 8_192;
const OWN_HEADERS: [&str; 8] = [
    "host",
    "connection",
    "content-length",
    "transfer-encoding",
    "upgrade",
    "webhook-id",
    "webhook-timestamp",
    "webhook-signature",
];

/// What the target understands.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Kind {
    /// One POST for each event.
    #[default]
    Http,
    /// InfluxDB's line protocol.
    InfluxDb,
    /// The device API of ThingsBoard.
    ThingsBoard,
    /// Rows in ChirpStack's tables.
    PostgreSql,
    /// Another MQTT broker, which also brings downlinks.
    Mqtt,
    /// AMQP 0-9-1.
    Amqp,
    /// Kafka.
    Kafka,
}

impl Kind {
    /// Returns whether the target is reached by HTTP.
    pub const fn is_http(self) -> bool {
        matches!(self, Self::Http | Self::InfluxDb | Self::ThingsBoard)
    }

    const fn is_broker(self) -> bool {
        matches!(self, Self::Mqtt | Self::Amqp | Self::Kafka)
    }
}

/// The settings of an integration. They are stored sealed, because URL and headers hold secrets.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Target {
    /// What it understands.
    pub kind: Kind,
    /// Where it is, with the login unless it speaks HTTP.
    pub url: String,
    /// Further headers of each request.
    pub headers: BTreeMap<String, String>,
    /// The key for signatures, like `whsec_` and base64; empty for none.
    pub signing_secret: String,
    /// The kinds of event to deliver; empty for all.
    pub events: Vec<String>,
    /// Whether events are Protocol Buffers, and not JSON.
    pub is_protobuf: bool,
    /// The template of the topic, the routing key or the key; empty for ChirpStack's.
    pub topic: String,
    /// The template of the MQTT topic of downlinks; empty for ChirpStack's, or `off`.
    pub command_topic: String,
    /// The authorities to trust, as PEM; empty for those of the system.
    pub ca_certificate: String,
    /// The certificate to show to the target, with its chain, as PEM; empty for none.
    pub client_certificate: String,
    /// Its private key, as PEM.
    pub client_key: String,
    /// How long a request may take, in seconds; 0 for the default.
    pub timeout_s: u32,
    /// Whether events have only the fields that ChirpStack's have.
    pub is_strict: bool,
    /// Whether a broker gets the messages of [`crate::home_assistant`] in place of events. `topic`
    /// is then the discovery prefix.
    pub is_home_assistant: bool,
    /// A web hook gets arrays of up to so many events; 0 for single events.
    pub array_max: u32,
}

impl core::fmt::Debug for Target {
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        write!(f, "Target({:?})", self.kind)
    }
}

impl Target {
    /// Errors: the name of a field in the API, and what is wrong with it. No secret is quoted.
    pub fn check(&self) -> Result<(), (&'static str, String)> {
        self.check_url().map_err(|why| ("url", why))?;
        let kind = self.kind;
        for (field, is_set, is_used) in [
            ("headers", !self.headers.is_empty(), kind.is_http()),
            ("signingSecret", !self.signing_secret.is_empty(), kind.is_http()),
            ("encoding", self.is_protobuf, kind == Kind::Http || kind.is_broker()),
            ("topic", !self.topic.is_empty(), kind.is_broker()),
            ("commandTopic", !self.command_topic.is_empty(), kind == Kind::Mqtt),
            ("isHomeAssistant", self.is_home_assistant, kind == Kind::Mqtt),
            ("encoding", self.is_protobuf, !self.is_home_assistant),
            ("isStrict", self.is_strict, !self.is_home_assistant),
            ("eventsPerRequest", self.array_max > 0, kind == Kind::Http && !self.is_protobuf),
        ] {
            if is_set && !is_used {
                return Err((field, "this kind of integration has no use for it".into()));
            }
        }
        self.check_headers().map_err(|why| ("headers", why))?;
        if !self.signing_secret.is_empty() && self.signing_key().is_none() {
            return Err(("signingSecret", "`whsec_` and the base64 of 24 to 64 bytes".into()));
        }
        let kinds = self.event_kinds();
        let is_known = |kind: &String| kinds.contains(&kind.as_str());
        if self.events.len() > EVENT_KINDS.len() || !self.events.iter().all(is_known) {
            return Err(("events", format!("some of {}", kinds.join(", "))));
        }
        if self.timeout_s > TIMEOUT_MAX_S {
            return Err(("timeoutSeconds", format!("up to {TIMEOUT_MAX_S}")));
        }
        if self.array_max > ARRAY_EVENTS_MAX {
            return Err(("eventsPerRequest", format!("up to {ARRAY_EVENTS_MAX}")));
        }
        self.check_certificates()?;
        topic::check(self)
    }

    fn check_certificates(&self) -> Result<(), (&'static str, String)> {
        for (field, pem, mark, what) in [
            ("caCertificate", &self.ca_certificate, "BEGIN CERTIFICATE", "certificates"),
            ("clientCertificate", &self.client_certificate, "BEGIN CERTIFICATE", "certificates"),
            ("clientKey", &self.client_key, "PRIVATE KEY", "a private key"),
        ] {
            if pem.len() > CERTIFICATE_BYTES_MAX || !pem.is_empty() && !pem.contains(mark) {
                return Err((field, format!("up to 32 KiB of {what} in PEM form")));
            }
        }
        if self.client_certificate.is_empty() != self.client_key.is_empty() {
            return Err((
                "clientKey",
                "a client certificate and its key are given together".into(),
            ));
        }
        Ok(())
    }

    /// Returns whether any setting needs TLS.
    pub const fn has_certificates(&self) -> bool {
        !self.ca_certificate.is_empty() || !self.client_certificate.is_empty()
    }

    /// Returns how long a request may take.
    pub fn timeout(&self) -> Duration {
        Duration::from_secs(
            if self.timeout_s == 0 { TIMEOUT_DEFAULT_S } else { self.timeout_s }.into(),
        )
    }

    fn check_url(&self) -> Result<(), String> {
        let url = self.url()?;
        let name = url.name();
        let names = [&name, &url.user].into_iter().chain(url.query.values());
        if !self.kind.is_http() && names.into_iter().any(|it| it.len() > NAME_BYTES_MAX) {
            Err(format!("a name has up to {NAME_BYTES_MAX} bytes"))
        } else if self.kind == Kind::Kafka && name.is_empty() {
            Err("name the topic, like kafka://HOST:9092/TOPIC".into())
        } else if self.kind == Kind::PostgreSql && url.user.is_empty() {
            Err("name the user, like postgres://USER:PASSWORD@HOST/DATABASE".into())
        } else if self.kind == Kind::Mqtt && !name.is_empty() {
            Err("this URL has no path: the topic is a setting of its own".into())
        } else if !url.is_tls && !url.prefers_tls && self.has_certificates() {
            Err("a certificate is given, but this URL does not ask for TLS".into())
        } else {
            Ok(())
        }
    }

    fn check_headers(&self) -> Result<(), String> {
        let bytes: usize = self.headers.iter().map(|(name, value)| name.len() + value.len()).sum();
        if bytes > HEADERS_BYTES_MAX {
            return Err(format!("at most {HEADERS_BYTES_MAX} bytes in all"));
        }
        let is_token = |byte: u8| byte.is_ascii_alphanumeric() || b"-_.".contains(&byte);
        for (name, value) in &self.headers {
            if name.is_empty() || !name.bytes().all(is_token) {
                return Err("a name has only letters, digits, `-`, `_` and `.`".into());
            } else if OWN_HEADERS.contains(&name.to_ascii_lowercase().as_str()) {
                return Err(format!("the server sets `{name}` itself"));
            } else if !value.bytes().all(|byte| (b' '..=b'~').contains(&byte)) {
                return Err(format!("the value of `{name}` must be one line of ASCII"));
            }
        }
        Ok(())
    }

    pub(crate) fn signing_key(&self) -> Option<Vec<u8>> {
        let text = self.signing_secret.strip_prefix("whsec_").unwrap_or(&self.signing_secret);
        user_text::base64(text).filter(|key| (24..=64).contains(&key.len()))
    }

    /// Returns the parts of the URL.
    pub fn url(&self) -> Result<Url, String> {
        Url::parse(self.kind, &self.url)
    }

    /// Returns whether both reach the same place, so that who vouches for one does for the other.
    pub fn has_place_of(&self, other: &Self) -> bool {
        (self.kind, &self.url, &self.topic, &self.command_topic)
            == (other.kind, &other.url, &other.topic, &other.command_topic)
            && self.is_home_assistant == other.is_home_assistant
    }

    /// Returns the names in the API of the fields in which `new` differs.
    pub fn changed_fields(&self, new: &Self) -> Vec<String> {
        let fields = [
            ("kind", self.kind != new.kind),
            ("url", self.url != new.url),
            ("headers", self.headers != new.headers),
            ("signingSecret", self.signing_secret != new.signing_secret),
            ("events", self.events != new.events),
            ("encoding", self.is_protobuf != new.is_protobuf),
            ("topic", self.topic != new.topic),
            ("commandTopic", self.command_topic != new.command_topic),
            ("caCertificate", self.ca_certificate != new.ca_certificate),
            ("clientCertificate", self.client_certificate != new.client_certificate),
            ("clientKey", self.client_key != new.client_key),
            ("timeoutSeconds", self.timeout_s != new.timeout_s),
            ("isStrict", self.is_strict != new.is_strict),
            ("isHomeAssistant", self.is_home_assistant != new.is_home_assistant),
            ("eventsPerRequest", self.array_max != new.array_max),
        ];
        fields.into_iter().filter(|(_, differs)| *differs).map(|(name, _)| name.into()).collect()
    }

    /// Seals the target of the integration `id`.
    pub fn seal(&self, vault: &Vault, id: Id, nonce: [u8; 24]) -> Sealed {
        vault.seal(&aad(id), nonce, &serde_json::to_vec(self).expect("a target has text keys"))
    }

    /// Returns the target of an integration; `None` under another data key.
    pub fn open(vault: &Vault, integration: &Integration) -> Option<Self> {
        serde_json::from_slice(&vault.open(&aad(integration.id), &integration.target)?).ok()
    }

    /// Returns the target of the audit log, which was sealed under [`AUDIT_TARGET`].
    pub fn of_audit_log(vault: &Vault, state: &store::State) -> Option<Self> {
        let sealed = &state.audit_target()?.target;
        serde_json::from_slice(&vault.open(&aad(AUDIT_TARGET), sealed)?).ok()
    }

    const fn event_kinds(&self) -> &'static [&'static str] {
        if self.is_home_assistant {
            &["up"]
        } else if matches!(self.kind, Kind::InfluxDb | Kind::ThingsBoard) {
            &["up", "status"]
        } else {
            &EVENT_KINDS
        }
    }

    /// Returns whether both get the same events in the same form.
    pub(crate) fn takes_events_of(&self, other: &Self) -> bool {
        (self.kind, &self.events, self.is_strict) == (other.kind, &other.events, other.is_strict)
            && self.is_home_assistant == other.is_home_assistant
            && self.array_max == other.array_max
    }

    /// Returns whether events of this kind are delivered.
    pub fn takes(&self, record: &EventRecord) -> bool {
        let kind = event_json::kind(&record.event);
        self.event_kinds().contains(&kind)
            && (self.events.is_empty() || self.events.iter().any(|one| one == kind))
    }
}

fn aad(id: Id) -> Vec<u8> {
    [b"integration:".as_slice(), &id.0].concat()
}
