//! The API's data types for integrations.

use clock::WallTime;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::schema::{Time, needs};

/// What the target of an integration understands.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "SCREAMING_SNAKE_CASE")]
pub enum IntegrationKind {
    /// One POST for each event.
    #[default]
    Http,
    /// InfluxDB's line protocol, for the events `up` and `status`.
    InfluxDb,
    /// The device API of ThingsBoard, for the events `up` and `status`.
    ThingsBoard,
    /// Rows in ChirpStack's tables.
    Postgresql,
    /// Another MQTT broker, which also brings downlinks.
    Mqtt,
    /// AMQP 0-9-1, as RabbitMQ speaks it.
    Amqp,
    /// Kafka.
    Kafka,
}

/// Delivers the events of an application to another server.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
#[schemars(transform = needs("name"))]
pub struct Integration {
    /// ID of the integration.
    pub id: String,
    /// The application. It never changes.
    pub application_id: String,
    /// A name that no other integration of the application has.
    pub name: String,
    /// What the target understands.
    pub kind: IntegrationKind,
    /// Where the target is. A caller who may not change it sees only scheme and host.
    pub url: String,
    /// Further headers of each request. A caller who may not change them sees none.
    pub headers: super::Tags,
    /// The key that signs requests as Standard Webhooks, like `whsec_` and base64. Empty for none,
    /// and for a caller who may not change it.
    pub signing_secret: String,
    /// The kinds of event to deliver, like `up`. Empty for all.
    pub events: Vec<String>,
    /// `JSON` or `PROTOBUF`, for webhooks and brokers. Empty for `JSON`.
    #[serde(deserialize_with = "super::names::encoding")]
    pub encoding: String,
    /// The template of the MQTT topic, the AMQP routing key or the Kafka key. Empty for
    /// ChirpStack's.
    pub topic: String,
    /// The template of the MQTT topic of downlinks, or `off`. Empty for ChirpStack's.
    pub command_topic: String,
    /// The CAs to trust, as PEM. Empty for those of the system.
    pub ca_certificate: String,
    /// The certificate to show to the target, with its chain, as PEM. Empty for none.
    pub client_certificate: String,
    /// Its private key, as PEM. Empty for a caller who may not change it.
    pub client_key: String,
    /// How long a request may take, in seconds, up to 300. 0 for 30 s.
    pub timeout_seconds: u32,
    /// Whether events have only the fields that ChirpStack's have, for parsers that refuse others.
    pub is_strict: bool,
    /// Whether an MQTT broker gets Home Assistant's discovery messages and values in place of
    /// events. `topic` is then the discovery prefix, by default `homeassistant`.
    pub is_home_assistant: bool,
    /// A web hook gets JSON arrays of up to so many events, at most 1,000. 0 for single events.
    pub events_per_request: u32,
    /// Whether events wait in the event log.
    pub is_paused: bool,
    /// The site of the target; empty for none. Nodes with this `node.site` deliver uplinks also
    /// without a quorum. If the field is left out, the integration keeps its site.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(with = "String")]
    pub site: Option<String>,
}

impl core::fmt::Debug for Integration {
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        write!(f, "Integration({:?})", self.name)
    }
}

/// One integration, and how far it has come. The figures are about a second old.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct IntegrationDetails {
    /// Its settings.
    pub integration: Integration,
    /// When they were last changed.
    #[schemars(with = "Option<Time>")]
    pub updated_at: Option<WallTime>,
    /// The node that delivers; empty while none has begun.
    pub served_by: String,
    /// The sequence number of the first event that is not done.
    pub position: u64,
    /// The age of the oldest event that waits, in seconds.
    pub lag_seconds: u64,
    /// Why the last try has failed; empty if it has not.
    pub last_error: String,
    /// Number of events that the target has taken.
    pub delivered: u64,
    /// Number of events that were ever set aside, or skipped on request.
    pub skipped: u64,
    /// Number of events that are set aside now, and can be sent again.
    pub set_aside: u32,
    /// If more were set aside than the list takes: the time since which a replay sends those.
    #[schemars(with = "Option<Time>")]
    pub unlisted_since: Option<WallTime>,
    /// Number of set-aside events that the event log has dropped. To discard all clears it.
    pub expired: u64,
    /// Number of its application's events that were dropped undelivered, for lack of room.
    pub lost: u64,
    /// The latest 20 skipped events, oldest first.
    pub latest_skipped: Vec<SkippedEvent>,
}

/// An event that an integration has not delivered.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct SkippedEvent {
    /// Its sequence number in the event log.
    pub sequence: u64,
    /// Why it was skipped.
    pub reason: String,
}

/// An event that an integration has set aside, because its target did not take it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct SetAsideEvent {
    /// Its sequence number in the event log.
    pub sequence: u64,
    /// Its time.
    #[schemars(with = "Option<Time>")]
    pub time: Option<WallTime>,
    /// Its device.
    pub dev_eui: String,
    /// Why its last try has failed.
    pub reason: String,
    /// Whether it waits to be sent again.
    pub is_requested: bool,
}

/// Chooses among the events that an integration has set aside.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct SetAsideChoice {
    /// The sequence number of one event. Leave it out for all.
    pub sequence: Option<u64>,
}

/// Asks an integration to deliver events again.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
#[schemars(transform = needs("since"))]
pub struct Replay {
    /// The time of the first event. The event log must still have it.
    #[schemars(with = "Option<Time>")]
    pub since: Option<WallTime>,
    /// If given, only these uplinks are delivered again, with what their codec makes of them now.
    pub redecode: Option<super::CodecSubject>,
}

/// Asks an integration to give up on the event that it is stuck at.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
#[schemars(transform = needs("position"))]
pub struct Skip {
    /// The `position` that you have read.
    pub position: u64,
}

/// The integrations named `http`, `http-2` and so on, in the form of ChirpStack.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct HttpIntegration {
    /// ID of the application.
    pub application_id: String,
    /// Further headers of each request. A caller who may not change them sees none.
    pub headers: super::Tags,
    /// `JSON` or `PROTOBUF`.
    #[serde(deserialize_with = "super::names::encoding")]
    pub encoding: String,
    /// Where events are posted: one URL, or several with commas between them.
    pub event_endpoint_url: String,
}

impl core::fmt::Debug for HttpIntegration {
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        write!(f, "HttpIntegration({:?})", self.application_id)
    }
}

/// An application's HTTP integration.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct HttpIntegrationDetails {
    /// Its settings.
    pub integration: HttpIntegration,
}

/// A kind of integration that an application has, in the form of ChirpStack.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct IntegrationListItem {
    /// `MQTT_GLOBAL`, which every application has, `HTTP`, `INFLUX_DB` or `THINGS_BOARD`.
    pub kind: String,
}

/// The integration named `influxdb`, in the form of ChirpStack. A caller who may not change it
/// sees only scheme and host.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct InfluxDbIntegration {
    /// ID of the application.
    pub application_id: String,
    /// The write endpoint, without a query.
    pub endpoint: String,
    /// `INFLUXDB_1`, `INFLUXDB_2` or `INFLUXDB_3`.
    #[serde(deserialize_with = "super::names::influxdb_version")]
    pub version: String,
    /// The database, in versions 1 and 3.
    pub db: String,
    /// The user, in version 1.
    pub username: String,
    /// The password, in version 1.
    pub password: String,
    /// The retention policy, in version 1.
    pub retention_policy_name: String,
    /// The token, in versions 2 and 3.
    pub token: String,
    /// The organization, in version 2.
    pub organization: String,
    /// The bucket, in version 2.
    pub bucket: String,
}

impl core::fmt::Debug for InfluxDbIntegration {
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        write!(f, "InfluxDbIntegration({:?})", self.application_id)
    }
}

/// An application's InfluxDB integration.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct InfluxDbIntegrationDetails {
    /// Its settings.
    pub integration: InfluxDbIntegration,
}

/// The integration named `thingsboard`, in the form of ChirpStack.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct ThingsBoardIntegration {
    /// ID of the application.
    pub application_id: String,
    /// The URL of the server.
    pub server: String,
}

/// An application's ThingsBoard integration.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct ThingsBoardIntegrationDetails {
    /// Its settings.
    pub integration: ThingsBoardIntegration,
}
