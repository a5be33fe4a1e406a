//! The API's data types for the event log and the live view. ChirpStack's API has neither an event
//! log nor a live view.

use clock::WallTime;
use lorawan::{DevAddr, DevEui, GatewayEui};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::schema::{Object, Time};

/// One entry in the event log. The content is the same as in the event's MQTT message.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct EventItem {
    /// Sequence number of the event in the event log. Pass this number as `after` to fetch the
    /// events that follow.
    pub sequence: u64,
    /// Kind of the event: `up`, `join`, `status`, `ack`, `txack` or `log`.
    #[schemars(extend("enum" = ["up", "join", "status", "ack", "txack", "log"]))]
    pub event: String,
    /// MQTT topic of the event.
    pub topic: String,
    /// Content of the event as JSON.
    #[schemars(with = "Object")]
    pub body: serde_json::Value,
}

/// One page of events.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct EventPage {
    /// The events in this page of results.
    pub events: Vec<EventItem>,
    /// The value to pass as `after` to fetch the next page. This cursor also advances past events
    /// that did not match the filter, so they are not scanned again. This field is null if the
    /// request had no `after` parameter and timed out before any event arrived. With `newestFirst`
    /// it is the value to pass as `before`, or 0 if there is no older event.
    #[schemars(with = "Option<u64>")]
    pub next: u64,
}

/// The severity of a line in the live view (`tern watch`).
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema,
)]
#[serde(rename_all = "lowercase")]
pub enum WatchLevel {
    /// Normal operation.
    Good,
    /// For information only.
    #[default]
    Note,
    /// A problem that the operator should fix.
    Bad,
}

impl From<crate::watch::WatchLevel> for WatchLevel {
    fn from(level: crate::watch::WatchLevel) -> Self {
        match level {
            crate::watch::WatchLevel::Good => Self::Good,
            crate::watch::WatchLevel::Note => Self::Note,
            crate::watch::WatchLevel::Bad => Self::Bad,
        }
    }
}

/// One line of the live view, which `tern watch` prints. Each line says what happened and how the
/// server handled it, and can suggest an action to the operator.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct WatchLine {
    /// Time of the event that the line describes.
    #[schemars(with = "Time")]
    pub time: WallTime,
    /// Subject of the line: `uplink`, `join`, `downlink`, `gateway`, `mqtt`, `node` or `http`.
    pub kind: String,
    /// The severity of this line.
    pub level: WatchLevel,
    /// EUI of the gateway involved in the reported activity.
    #[schemars(with = "Option<String>")]
    pub gateway_id: Option<GatewayEui>,
    /// DevEUI of the device involved in the reported activity.
    #[schemars(with = "Option<String>")]
    pub dev_eui: Option<DevEui>,
    /// Address (DevAddr) of the device involved in the reported activity.
    #[schemars(with = "Option<String>")]
    pub dev_addr: Option<DevAddr>,
    /// A human-readable message that says what happened and how the server handled it. Example:
    /// "join from 70b3d57ed0001234: unknown DevEUI".
    pub verdict: String,
    /// A suggested action for the operator. Example: "tern device add 70b3d57ed0001234 --app-key
    /// KEY".
    pub remedy: Option<String>,
}

impl From<&crate::watch::WatchLine> for WatchLine {
    fn from(line: &crate::watch::WatchLine) -> Self {
        Self {
            time: line.time,
            kind: line.kind.to_owned(),
            level: line.level.into(),
            gateway_id: line.gateway_id,
            dev_eui: line.dev_eui,
            dev_addr: line.dev_addr,
            verdict: line.verdict.clone(),
            remedy: line.remedy.clone(),
        }
    }
}

/// One line of `tern watch` output, with its sequence number.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct WatchItem {
    /// Sequence number of this line of `tern watch` output. Sequence numbers start at 1 each time
    /// the node boots.
    pub sequence: u64,
    /// The content of the line.
    #[serde(flatten)]
    pub line: WatchLine,
}

/// One page of `tern watch` output, ordered by sequence number.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct WatchPage {
    /// The lines in this page of results.
    pub lines: Vec<WatchItem>,
    /// The value to pass as `after` to fetch the next page. The `next` field is null if a request
    /// without an `after` parameter timed out before there was any activity to report.
    #[schemars(with = "Option<u64>")]
    pub next: u64,
    /// Number of lines that the client missed because the node had already discarded them from its
    /// buffer.
    pub missed: u64,
}
