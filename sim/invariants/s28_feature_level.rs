//! S28, feature level: no command enters the Raft log before its feature level is switched on.
//!
//! A member that runs the previous release could not read such an entry. The checker knows the
//! commands of conditional changes, batches, logouts, rejoins, local joins, multicast, firmware
//! updates, access control and the audit log.
//!
//! Source: CONTRIBUTING.md, "Change what the log does".

use store::{Command, Feature};

use super::{Cases, Invariant, Rule, Violation, violation};
use crate::oracle::{Fact, Observation};

/// Checks that the log holds only commands that all members can read (invariant S28).
#[derive(Debug, Default)]
pub struct FeatureLevel {
    /// The highest level that a log entry has set.
    level: u32,
    cases: Cases,
}

impl FeatureLevel {
    /// Returns the feature that a command needs, if that feature is switched off.
    fn lacks(&mut self, command: &Command) -> Option<Feature> {
        #[expect(clippy::wildcard_enum_match_arm, reason = "few commands concern it")]
        let feature = match command {
            Command::Bootstrap { feature_level: Some(level), .. }
            | Command::RaiseFeatureLevel(level) => {
                self.level = self.level.max(*level);
                return None;
            }
            Command::UpdateIfUnchanged { .. } => Feature::ConditionalUpdates,
            Command::MoveDevices { .. } | Command::DeleteDeviceBatch(_) => Feature::DeviceBatches,
            Command::SetTimeForward(_) => Feature::ClockSteps,
            Command::LogOut { .. } => Feature::Logouts,
            Command::SetReplicationFactor(_)
            | Command::SetCopy { .. }
            | Command::UpdateLayout(_) => Feature::History,
            Command::SetMemberSite(..) => Feature::Sites,
            Command::Multicast(_) => Feature::Multicast,
            Command::Fuota(_) => Feature::Fuota,
            Command::AcceptLocalJoin(_) => Feature::LocalJoins,
            Command::AcceptLocalQueue(_) | Command::ReserveRanges(..) => Feature::LocalDownlinks,
            Command::ForceRejoin(..) => Feature::LoRaWan1_1,
            Command::Access(_) => Feature::AccessControl,
            Command::Audit(_) => Feature::AuditLog,
            _ => return None,
        };
        self.cases.judge(Rule::Features);
        (!feature.is_in(self.level)).then_some(feature)
    }
}

impl Invariant for FeatureLevel {
    fn name(&self) -> &'static str {
        "S28"
    }

    fn cases(&self) -> &Cases {
        &self.cases
    }

    fn observe(&mut self, seen: &Observation) -> Vec<Violation> {
        let Fact::Logged { node, index, proposals } = &seen.fact else { return Vec::new() };
        let describe = |feature: Feature| {
            violation("S28", seen, format!("entry {index} of {node} needs {feature:?}"))
        };
        proposals.iter().filter_map(|one| self.lacks(&one.command)).map(describe).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::super::fixtures::{judge, logged};
    use super::*;

    #[test]
    fn a_command_passes_from_its_level_on() {
        let found = |level| {
            let commands = [Command::RaiseFeatureLevel(level), Command::DeleteDeviceBatch(vec![])];
            judge(&mut FeatureLevel::default(), [logged(1, commands)]).len()
        };
        assert_eq!(found(Feature::DeviceBatches.level_before()), 1);
        assert_eq!(found(Feature::DeviceBatches.level()), 0);
    }
}
