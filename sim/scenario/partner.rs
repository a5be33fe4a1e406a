//! The table `[partner]` of a scenario: another network, with which this one roams in both roles.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::value::{NumberRange, Share, SpanRange};

/// The table `[partner]` of a scenario.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct Partner {
    /// Whether there is one. Its gateway hears the devices that listen only after their uplinks.
    pub enabled: bool,
    /// Those of them that no other gateway hears.
    pub abroad: Option<NumberRange>,
    /// Time between two frames of its own devices, which the registered packet forwarders hear.
    pub visits_every: SpanRange,
    /// Share of the runs in which both networks answer asynchronously.
    pub asynchronous: Share,
    /// Share of the runs in which both networks give a Lifetime.
    pub stateful: Share,
    /// Share of the calls to it that fail: refused, with an error page, or without an answer.
    pub failures: Share,
}

impl Default for Partner {
    fn default() -> Self {
        Self {
            enabled: false,
            abroad: None,
            visits_every: SpanRange::ms(2_000, 8_000),
            asynchronous: Share(0.5),
            stateful: Share(0.5),
            failures: Share(0.1),
        }
    }
}

impl Partner {
    /// Returns whether only the partner hears the device with this index, if it hears it at all.
    pub fn is_abroad(&self, place: u32) -> bool {
        self.enabled && crate::capabilities::selects(&self.abroad, place)
    }
}
