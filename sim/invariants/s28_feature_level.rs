//! S28, feature level: old data gets no command but those that start a node and raise its level.
//!
//! Below the level of the previous release, `apply` follows old rules, and a member that runs that
//! release refuses most commands. Its state would then differ from that of the others.
//!
//! Source: CONTRIBUTING.md, "Change what the log does".

use store::Command;
use store::limits::PREVIOUS_LEVEL;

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
    /// Returns whether the command comes before the level at which it may be logged.
    fn is_early(&mut self, command: &Command) -> bool {
        #[expect(clippy::wildcard_enum_match_arm, reason = "all other commands must wait")]
        match command {
            Command::Bootstrap { feature_level: Some(level), .. }
            | Command::RaiseFeatureLevel(level)
            | Command::RaiseWithoutOldMembers(level) => {
                self.level = self.level.max(*level);
                false
            }
            Command::Boot { .. }
            | Command::AdmitMember { .. }
            | Command::SetMemberStatus { .. } => false,
            _ => {
                self.cases.judge(Rule::Features);
                self.level < PREVIOUS_LEVEL
            }
        }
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
        let early = proposals.iter().filter(|proposal| self.is_early(&proposal.command));
        let text = || format!("entry {index} of {node} comes before the rise of the level");
        early.map(|_| violation("S28", seen, text())).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::super::fixtures::{judge, logged};
    use super::*;

    #[test]
    fn a_command_passes_once_the_level_has_risen() {
        let found = |level| {
            let commands = [Command::RaiseFeatureLevel(level), Command::DeleteDeviceBatch(vec![])];
            judge(&mut FeatureLevel::default(), [logged(1, commands)]).len()
        };
        assert_eq!(found(PREVIOUS_LEVEL - 1), 1);
        assert_eq!(found(PREVIOUS_LEVEL), 0);
    }
}
