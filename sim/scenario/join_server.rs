//! The table `[join_server]` of a scenario: an outside join server, and the devices that it serves.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::Scenario;
use crate::capabilities::selects;
use crate::value::{NumberRange, Share, SpanRange};

/// The table `[join_server]` of a scenario.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct JoinServer {
    /// The devices whose root keys only the join server has. Those that take firmware updates or
    /// send rejoin-requests keep theirs in the cluster.
    pub devices: Option<NumberRange>,
    /// The time from a call to its answer.
    pub takes: SpanRange,
    /// Share of the calls that fail: refused, with an error, without an answer, or with the answer
    /// to another call.
    pub failures: Share,
}

impl Default for JoinServer {
    fn default() -> Self {
        Self { devices: None, takes: SpanRange::ms(20, 2_500), failures: Share(0.1) }
    }
}

impl Scenario {
    /// Returns whether the device with this index joins through the join server, if it joins.
    pub fn joins_outside(&self, place: u32) -> bool {
        let (can, rules) = (self.capabilities(place), &self.lorawan_1_1);
        let rejoins =
            can.lorawan_1_1 && (rules.rejoin_every.is_some() || rules.max_count_n.is_some());
        selects(&self.join_server.devices, place) && !can.fuota && !rejoins
    }
}
