//! The API's data types for the event log and the live view. ChirpStack's API has neither an event
//! log nor a live view.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::schema::Object;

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
