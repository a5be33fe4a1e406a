//! The API's data types for alerts. MQTT messages and the web hook carry the same [`Alert`].

use std::collections::BTreeMap;

use clock::WallTime;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::schema::Time;

/// What is wrong.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum AlertKind {
    /// No node hears a gateway.
    #[default]
    GatewaySilent,
    /// A device has sent nothing for three of its uplink intervals.
    DeviceSilent,
    /// A device reports a charge below 20 percent.
    BatteryLow,
    /// The join-requests of a device are refused.
    JoinsRefused,
    /// The leader does not reach a member.
    MemberDown,
    /// A node is not in contact with a majority of the voters.
    NoMajority,
    /// A member's disk hangs, is full, or has more than 80 % in use.
    Disk,
    /// A member's clock is wrong.
    Clock,
    /// A member's TLS certificate is overdue for renewal, or has expired.
    Certificate,
    /// The history has too few copies.
    HistoryCopies,
    /// Integrations of a tenant fail, or the event log will drop what they have not delivered.
    IntegrationBehind,
    /// A member drops or delays frames because it cannot keep up.
    Overloaded,
    /// A gateway has no air time left for answers in a sub-band.
    GatewayAirtime,
    /// Integrations of a tenant have set aside events that their targets did not take.
    IntegrationSetAside,
    /// Payload codecs of a tenant keep failing.
    CodecFailing,
    /// A member has dropped frames in the last ten minutes.
    FramesDropped,
    /// A decoded value of a device has passed a threshold of its application.
    ValueOutOfRange,
    /// Gateways send without being registered.
    GatewayUnknown,
    /// No running node has ever heard some gateways of a tenant.
    GatewayNotConnected,
    /// Devices of a tenant have neither root keys nor a session.
    DeviceWithoutKeys,
    /// More than a tenth of a tenant's recent downlinks were not sent.
    DownlinksFailing,
    /// A member has dropped MQTT messages or other data in the last ten minutes.
    DataDropped,
    /// A member does not hear another one that runs.
    LinkDown,
    /// A member's scheduled backup has failed.
    BackupFailed,
    /// A restored or recovered node has found a node of the cluster that it was made from.
    SplitBrain,
    /// Three uplinks of a device in a row were refused.
    UplinksRefused,
    /// Records of the audit log wait for its target, or for the history.
    AuditBehind,
    /// A tenant has used up its quota of downlinks, or of time for its codecs.
    QuotaReached,
    /// The heartbeats of some relay gateways of a tenant have stopped.
    RelayGatewaySilent,
    /// A relay hears a device of its application that is not among its devices.
    RelayUnknownDevice,
    /// Calls to some roaming partners fail.
    RoamingFailing,
    /// Queued downlinks of some devices of a tenant have failed, or are too long to be sent.
    CommandsFailing,
}

/// How urgent an alert is.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum AlertSeverity {
    /// Look at it soon.
    #[default]
    Warning,
    /// Frames are being lost, or the cluster is in danger.
    Critical,
}

/// What an alert is about.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum AlertSubject {
    /// A gateway.
    #[default]
    Gateway,
    /// A device.
    Device,
    /// Many devices or gateways of one tenant.
    Group,
    /// A member.
    Node,
    /// The cluster.
    Cluster,
}

/// One alert.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct Alert {
    /// The same on every node, and in the alert's all-clear.
    pub id: String,
    /// What is wrong.
    pub kind: AlertKind,
    /// How urgent it is.
    pub severity: AlertSeverity,
    /// What it is about.
    pub subject: AlertSubject,
    /// The gateway's EUI, the DevEUI, the tenant's id or the raft id; `cluster` for the cluster.
    pub subject_id: String,
    /// The name of the gateway, device, tenant, node or cluster when the alert was raised.
    pub name: String,
    /// The tenant; empty for an alert that only global administrators see.
    pub tenant_id: String,
    /// What is wrong, in one line.
    pub title: String,
    /// What was seen, and what to do.
    pub detail: String,
    /// The number of devices or gateways of a group; otherwise 1.
    pub count: u32,
    /// When the problem was first seen.
    #[schemars(with = "Time")]
    pub since: WallTime,
    /// When the alert ended; null while it is open.
    #[schemars(with = "Option<Time>")]
    pub ended_at: Option<WallTime>,
    /// Who attends to it. Only lists of the API have it.
    pub acknowledgement: Option<Acknowledgement>,
    /// Whether the caller may acknowledge it.
    pub can_acknowledge: bool,
}

/// Somebody's word that they know of an alert.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct Acknowledgement {
    /// The user's login name; empty for an API key or a command on the node's machine.
    pub author: String,
    /// What they wrote.
    pub comment: String,
    /// When, by the clock of the node that took it.
    #[schemars(with = "Time")]
    pub written_at: WallTime,
}

/// One page of alerts, the newest first.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct AlertList {
    /// Number of alerts on all pages.
    pub total_count: u32,
    /// How many of them are not acknowledged.
    pub unacknowledged: u32,
    /// How many of those are critical.
    pub critical: u32,
    /// The alerts of this page.
    pub result: Vec<Alert>,
    /// Why alerts or acknowledgements may be outdated or missing.
    pub warnings: Vec<String>,
}

/// What is wrong now, the worst first.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct ProblemList {
    /// Number of all problems.
    pub total_count: u32,
    /// Up to five of each kind. One that has not become an alert yet has an empty `id`.
    pub result: Vec<Alert>,
    /// By kind, how many more there are.
    pub omitted: BTreeMap<String, u32>,
    /// What could not be checked.
    pub warnings: Vec<String>,
}

/// Who gets a tenant's alerts by e-mail.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct AlertRecipients {
    /// Up to ten e-mail addresses.
    pub addresses: Vec<String>,
    /// Whether the responding node has a mail server that it may use for tenants.
    pub has_mail_server: bool,
    /// Number of changes that the limit or an error holds back.
    pub waiting: u32,
    /// When the last mail was sent; after a test, the time of the test if it has passed.
    #[schemars(with = "Option<Time>")]
    pub sent_at: Option<WallTime>,
    /// Why the last try, or the test, has failed; empty if it has not.
    pub error: String,
}

/// The response to an acknowledgement, or to taking one back.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct AlertReceipt {
    /// Names the members that do not know of it yet.
    pub warnings: Vec<String>,
}

/// Where notifications go, by the settings of the responding node.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct AlertChannels {
    /// Name of the responding node.
    pub node: String,
    /// Whether this node looks for problems: the setting `alerts.enabled`.
    pub is_enabled: bool,
    /// MQTT, e-mail and the web hook.
    pub channels: Vec<AlertChannel>,
}

/// One way by which notifications leave the cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct AlertChannel {
    /// `mqtt`, `mail`, `hook`, or `tenants` for the mail to their own recipients, if there are any.
    #[schemars(extend("enum" = ["mqtt", "mail", "hook", "tenants"]))]
    pub name: String,
    /// The topics, the recipients, or the hook's server; empty if the channel is not set up.
    pub target: String,
    /// Number of changes that the limit or an error holds back.
    pub waiting: u32,
    /// When the last notification was sent; after a test, the time of the test if it has passed.
    #[schemars(with = "Option<Time>")]
    pub sent_at: Option<WallTime>,
    /// Why the last try, or the test, has failed; empty if it has not.
    pub error: String,
}

/// A registered device whose join-requests or uplinks a node has refused.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
#[schemars(rename = "RefusedJoins")]
pub struct RefusedFrames {
    /// The DevEUI.
    pub dev_eui: String,
    /// Why the last one was refused.
    pub reason: String,
}

/// A tenant for which a node has often failed to send downlinks in the last ten minutes.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct FailingDownlinks {
    /// The tenant.
    pub tenant_id: String,
    /// Downlinks that were due but not sent.
    pub failed: u64,
    /// Downlinks that a gateway accepted.
    pub sent: u64,
}
