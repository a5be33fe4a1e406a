//! The table `[integrations]` of a scenario: the targets that get the events of the devices.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::value::{Share, Span, SpanRange};

/// The table `[integrations]` of a scenario.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct Integrations {
    /// Number of integrations (0 to 4). With any, the devices also have a payload codec.
    pub count: u32,
    /// Share of the requests that fail: before or after the event has arrived, or by hanging.
    pub failures: Share,
    /// Time between two outages of a target.
    pub away_every: SpanRange,
    /// Length of an outage.
    pub away_for: SpanRange,
    /// The only node that ever reaches the targets. Without it, each node of a cluster has outages
    /// of its own, beside those of the target.
    pub only_from: Option<String>,
    /// The site of the first integration, one of `nodes.sites`.
    pub site: Option<String>,
    /// The time in which that integration must get an uplink that a node of its site buffers. With
    /// it, no target fails, and an early copy must have the time of its final event.
    pub local_within: Option<Span>,
}

impl Default for Integrations {
    fn default() -> Self {
        Self {
            count: 0,
            failures: Share(0.05),
            away_every: SpanRange::ms(10_000, 60_000),
            away_for: SpanRange::ms(1_000, 15_000),
            only_from: None,
            site: None,
            local_within: None,
        }
    }
}
