//! S38, audit log: each committed change has exactly one record, which names who has asked.
//!
//! Every node is looked at after each change that it applies, also when a new leader commits a
//! retry of the same request, and when a node replays its log after a restart.
//!
//! * A change that takes effect has one record, and its actor is not the cluster itself.
//! * A change that is refused has no record that says it was done.
//!
//! Source: docs/operate/audit.md.

use store::audit::ActorKind;

use super::{Cases, Invariant, Rule, Violation, violation};
use crate::oracle::{AdminStep, Fact, Observation};

/// Checks that the audit log has one record of each change (invariant S38).
#[derive(Debug, Default)]
pub struct AuditRecords {
    cases: Cases,
}

impl Invariant for AuditRecords {
    fn name(&self) -> &'static str {
        "S38"
    }

    fn cases(&self) -> &Cases {
        &self.cases
    }

    fn observe(&mut self, seen: &Observation) -> Vec<Violation> {
        let Fact::Admin(AdminStep::Applied(change)) = &seen.fact else { return Vec::new() };
        self.cases.judge(Rule::Records);
        let what = match (change.is_refused, change.actors.as_slice()) {
            (false, [ActorKind::Server]) => "a record without an actor",
            (false, [_]) | (true, []) => return Vec::new(),
            (false, []) => "no record",
            (false, _) => "several records",
            (true, _) => "a record, although it was refused",
        };
        let text = format!("at {}, the change {:?} has {what}", change.node, change.request);
        vec![violation("S38", seen, text)]
    }
}

#[cfg(test)]
mod tests {
    use store::RequestId;

    use super::super::fixtures::judge;
    use super::*;
    use crate::oracle::AppliedChange;

    #[test]
    fn only_a_change_that_takes_effect_has_a_record_and_only_one() {
        let found = |is_refused, actors: &[ActorKind]| {
            let (node, request, actors) = ("n1".to_owned(), RequestId([1; 16]), actors.to_vec());
            let step = AdminStep::Applied(AppliedChange { node, request, is_refused, actors });
            judge(&mut AuditRecords::default(), [Fact::Admin(step)]).len()
        };
        assert_eq!([found(false, &[ActorKind::User]), found(true, &[])], [0, 0]);
        assert_eq!([found(false, &[]), found(false, &[ActorKind::User; 2])], [1, 1]);
        assert_eq!([found(false, &[ActorKind::Server]), found(true, &[ActorKind::User])], [1, 1]);
    }
}
