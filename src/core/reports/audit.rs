//! A record of the audit log, as the API and the log's target show it.

use clock::WallTime;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use store::Id;
use store::audit::{ActorKind, Channel, Outcome, Record};

use crate::schema::Time;

/// Who has done what to which object.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct AuditRecord {
    /// Its UUID. A target that gets a record twice can tell by it.
    pub id: String,
    /// When it happened.
    #[schemars(with = "Time")]
    pub time: WallTime,
    /// `user`, `api_key`, `local` for the socket in the data folder, `mqtt_user`, `integration`,
    /// `anonymous`, or `server` for the cluster itself.
    pub actor_kind: String,
    /// The UUID of the user, key or integration.
    pub actor_id: String,
    /// Its name at that time. An anonymous caller has only claimed it.
    pub actor_name: String,
    /// `rest`, `page`, `grpc`, `socket`, `mqtt` or `internal`.
    pub channel: String,
    /// The caller's IP address. Behind a proxy it is that of the proxy.
    pub address: String,
    /// The node that has served the caller.
    pub node: String,
    /// What was done, like `delete_device`.
    pub action: String,
    /// The kind of object, like `device`.
    pub object_kind: String,
    /// Its UUID or EUI.
    pub object_id: String,
    /// Its name at that time.
    pub object_name: String,
    /// The UUID of its tenant; empty if it has none.
    pub tenant_id: String,
    /// The first 512 devices of an action on several.
    pub dev_euis: Vec<String>,
    /// The names of the fields that have changed.
    pub fields: Vec<String>,
    /// `done`, `refused`, or `begun` if the record was written before the action could end.
    pub outcome: String,
    /// What else there is to know, such as why it was refused.
    pub detail: String,
}

/// Returns the name of a channel in the API.
pub const fn channel_name(channel: Channel) -> &'static str {
    match channel {
        Channel::Internal => "internal",
        Channel::Rest => "rest",
        Channel::Page => "page",
        Channel::Grpc => "grpc",
        Channel::Socket => "socket",
        Channel::Mqtt => "mqtt",
    }
}

/// Returns the name of an outcome in the API.
pub const fn outcome_name(outcome: Outcome) -> &'static str {
    match outcome {
        Outcome::Done => "done",
        Outcome::Refused => "refused",
        Outcome::Begun => "begun",
    }
}

const fn actor_name(kind: ActorKind) -> &'static str {
    match kind {
        ActorKind::Server => "server",
        ActorKind::User => "user",
        ActorKind::ApiKey => "api_key",
        ActorKind::Local => "local",
        ActorKind::MqttAccount => "mqtt_user",
        ActorKind::Integration => "integration",
        ActorKind::Anonymous => "anonymous",
    }
}

impl From<Record> for AuditRecord {
    fn from(record: Record) -> Self {
        let Record { id, time, order: _, origin, action, object, fields, outcome, detail } = record;
        Self {
            id: Id(id).to_string(),
            time,
            actor_kind: actor_name(origin.kind).to_owned(),
            actor_id: origin.id,
            actor_name: origin.name,
            channel: channel_name(origin.channel).to_owned(),
            address: origin.address,
            node: origin.node,
            action,
            object_kind: object.kind,
            object_id: object.id,
            object_name: object.name,
            tenant_id: object.tenant.map(|id| Id(id).to_string()).unwrap_or_default(),
            dev_euis: object.devices.iter().map(ToString::to_string).collect(),
            fields,
            outcome: outcome_name(outcome).to_owned(),
            detail,
        }
    }
}
