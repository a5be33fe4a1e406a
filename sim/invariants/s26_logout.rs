//! S26, logout: an acknowledged logout holds on every node that has caught up.
//!
//! The simulated administrators log in at one node, and log out at another. They use the token at
//! all nodes, at once and again much later, in a call that first waits for all committed entries.
//!
//! * No node accepts the token after the logout was acknowledged.
//! * A logout without an answer holds from the first time that a node refuses the token.
//! * No node refuses a token whose logout was refused, or not asked for.
//!
//! The same holds for the right to an application that is taken away.
//!
//! Source: CWE-613; docs/reference/api.md.

use std::collections::BTreeMap;

use super::{Cases, Invariant, Rule, Violation, violation};
use crate::oracle::{AdminStep, CallOutcome, Fact, Observation};

/// Checks that a logout holds on all nodes, and ends no other login (invariant S26).
#[derive(Debug, Default)]
pub struct Logouts {
    /// The outcome of each login's logout.
    outcomes: BTreeMap<String, CallOutcome>,
    cases: Cases,
}

impl Logouts {
    fn used(&mut self, login: &str, is_accepted: bool) -> Option<&'static str> {
        match (self.outcomes.get(login).copied(), is_accepted) {
            (Some(CallOutcome::Done), true) => Some("accepts the ended login"),
            (None | Some(CallOutcome::Refused), false) => Some("refuses the valid login"),
            (Some(CallOutcome::Unknown), false) => {
                self.outcomes.insert(login.to_owned(), CallOutcome::Done);
                None
            }
            (Some(CallOutcome::Done), false)
            | (None | Some(CallOutcome::Refused | CallOutcome::Unknown), true) => None,
        }
    }
}

impl Invariant for Logouts {
    fn name(&self) -> &'static str {
        "S26"
    }

    fn cases(&self) -> &Cases {
        &self.cases
    }

    fn observe(&mut self, seen: &Observation) -> Vec<Violation> {
        if let Fact::Admin(AdminStep::LoggedOut(login, outcome)) = &seen.fact {
            self.outcomes.insert(login.clone(), *outcome);
        }
        let Fact::Admin(AdminStep::TokenUsed { login, node, is_accepted }) = &seen.fact else {
            return Vec::new();
        };
        self.cases.judge(Rule::Tokens);
        let wrong = self.used(login, *is_accepted);
        let describe = |what| violation("S26", seen, format!("{node} {what} {login}"));
        wrong.map(describe).into_iter().collect()
    }
}

#[cfg(test)]
mod tests {
    use super::super::fixtures::judge;
    use super::*;

    fn found(outcome: CallOutcome, answers: &[bool]) -> usize {
        let used = |is_accepted: &bool| AdminStep::TokenUsed {
            login: "a".to_owned(),
            node: "n1".to_owned(),
            is_accepted: *is_accepted,
        };
        let steps = [used(&true), AdminStep::LoggedOut("a".to_owned(), outcome)];
        let steps = steps.into_iter().chain(answers.iter().map(used));
        judge(&mut Logouts::default(), steps.map(Fact::Admin)).len()
    }

    #[test]
    fn a_token_is_refused_if_and_only_if_its_logout_has_taken_effect() {
        assert_eq!(found(CallOutcome::Done, &[false, false]), 0);
        assert_eq!(found(CallOutcome::Done, &[false, true]), 1);
        assert_eq!(found(CallOutcome::Refused, &[true, false]), 1);
        assert_eq!(found(CallOutcome::Unknown, &[true, false, false]), 0);
        assert_eq!(found(CallOutcome::Unknown, &[false, true]), 1);
    }
}
