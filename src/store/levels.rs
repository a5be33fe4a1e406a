//! Says in an operator's words what each feature level of the log switches on.

use crate::apply::IMPORT_LEVEL;
use crate::limits::{
    BROKER_LEVEL, CLOCKS_LEVEL, DISSOLVE_LEVEL, LATE_LEVEL, LOOKUP_LEVEL, RETURN_LEVEL,
    SESSIONS_LEVEL,
};

/// What an operator must do before the cluster can use something of a higher feature level.
pub const FINISH_FIRST: &str = "upgrade every node, then run `tern cluster upgrade finish`";

/// Each feature, behind the level from which the cluster has it. Every level needs an entry.
const FEATURES: &[(u32, &str)] = &[
    (IMPORT_LEVEL, "importing and deleting many devices in one step"),
    (IMPORT_LEVEL, "gateway locations in events, and profile fields that Tern only stores"),
    (SESSIONS_LEVEL, "limits for each MQTT session, and MQTT 5 options for queued messages"),
    (LOOKUP_LEVEL, "the limit on the search for the subscribers of a topic"),
    (CLOCKS_LEVEL, "protection of the event log from a clock that jumps"),
    (CLOCKS_LEVEL, "skipping of downlink numbers after a start on a copied data folder"),
    (LATE_LEVEL, "frames that a cut-off node has kept, if newer ones of the device came first"),
    (RETURN_LEVEL, "cluster.autoclean, `tern cluster set`, and longer queues of MQTT sessions"),
    (BROKER_LEVEL, "MQTT rules, imported passwords, shared subscriptions and stored wills"),
    (DISSOLVE_LEVEL, "joining another cluster that discovery finds, while this one is empty"),
];

/// Returns the features of this version that a cluster at the feature level `level` does not use.
pub fn switched_off(level: u32) -> impl Iterator<Item = &'static str> {
    FEATURES.iter().filter(move |(from, _)| *from > level).map(|(_, feature)| *feature)
}

/// Returns the refusal of a command that needs the feature level `level`.
pub(crate) fn lacking(level: u32) -> crate::Refusal {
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
