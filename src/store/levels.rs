//! Describes each feature level for operators.

use crate::apply::IMPORT_LEVEL;
use crate::limits::{
    BROKER_LEVEL, CLOCKS_LEVEL, DISSOLVE_LEVEL, ITEM_OUTCOME_LEVEL, LATE_LEVEL, LOOKUP_LEVEL,
    MQTT_LIMITS_LEVEL, QOS2_LEVEL, RETURN_LEVEL, SESSION_BATCHES_LEVEL, SESSIONS_LEVEL,
    WILL_KEEP_ALIVE_LEVEL,
};

/// The instruction shown to an operator who tries to use a feature that the cluster has not enabled
/// yet.
pub const FINISH_FIRST: &str = "upgrade every node, then run `tern cluster upgrade finish`";

/// A description of each feature, paired with the feature level that enables it. This list must
/// describe at least one feature for every level above `RELEASED_LEVEL`.
const FEATURES: &[(u32, &str)] = &[
    (IMPORT_LEVEL, "importing and deleting many devices in one step"),
    (IMPORT_LEVEL, "gateway locations in events, and profile fields that Tern only stores"),
    (crate::limits::IMPORT_GUARD_LEVEL, "protection of a device that joins during an import"),
    (SESSIONS_LEVEL, "limits for each MQTT session, and MQTT 5 options for queued messages"),
    (LOOKUP_LEVEL, "the limit on the search for the subscribers of a topic"),
    (CLOCKS_LEVEL, "protection of the event log from a clock that jumps"),
    (CLOCKS_LEVEL, "skipping of downlink numbers after a start on a copied data folder"),
    (LATE_LEVEL, "frames that a cut-off node has kept, if newer ones of the device came first"),
    (RETURN_LEVEL, "cluster.autoclean, `tern cluster set`, and longer queues of MQTT sessions"),
    (BROKER_LEVEL, "MQTT rules, imported passwords, shared subscriptions and stored wills"),
    (QOS2_LEVEL, "QoS 2 exchanges of MQTT sessions that go on at another node"),
    (WILL_KEEP_ALIVE_LEVEL, "wills behind a silent node as soon as their keep-alive is over"),
    (DISSOLVE_LEVEL, "joining another cluster that discovery finds, while this one is empty"),
    (crate::limits::ABP_RESTART_LEVEL, "the receive windows of an ABP device that restarts"),
    (ITEM_OUTCOME_LEVEL, "downlinks that stay queued if they reached no gateway"),
    (SESSION_BATCHES_LEVEL, "ending many MQTT sessions without delaying frames"),
    (MQTT_LIMITS_LEVEL, "higher MQTT limits, and changing them with `tern cluster set`"),
    (crate::limits::MERGE_LEVEL, "counters, sessions and events of a node that joins with data"),
];

/// Returns the features that stay disabled until the cluster is upgraded beyond feature level
/// `level`.
pub fn switched_off(level: u32) -> impl Iterator<Item = &'static str> {
    FEATURES.iter().filter(move |(from, _)| *from > level).map(|(_, feature)| *feature)
}

/// Returns the error for a command that is rejected because it needs feature level `level`.
pub(crate) fn level_too_low(level: u32) -> crate::Refusal {
    crate::Refusal::Invalid(format!("this needs feature level {level}: {FINISH_FIRST}"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::limits::{FEATURE_LEVEL, RELEASED_LEVEL};

    #[test]
    fn every_feature_level_says_what_it_switches_on() {
        for level in RELEASED_LEVEL + 1..=FEATURE_LEVEL {
            let is_named = switched_off(level - 1).count() > switched_off(level).count();
            assert!(is_named, "FEATURES needs an entry for level {level}");
        }
        assert_eq!(switched_off(FEATURE_LEVEL).count(), 0);
    }
}
