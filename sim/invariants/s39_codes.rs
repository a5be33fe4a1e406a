//! S39, second factor: a code gives at most one login in the whole cluster.
//!
//! The simulated users send each code of their app, and each recovery code, to two nodes at once,
//! and then to a third.
//!
//! Source: RFC 6238 §5.2.

use std::collections::BTreeMap;

use super::{Cases, Invariant, Rule, Violation, violation};
use crate::oracle::{AdminStep, Fact, Observation};

/// Checks that a code of a second factor works once (invariant S39).
#[derive(Debug, Default)]
pub struct Codes {
    logins: BTreeMap<String, u32>,
    cases: Cases,
}

impl Invariant for Codes {
    fn name(&self) -> &'static str {
        "S39"
    }

    fn cases(&self) -> &Cases {
        &self.cases
    }

    fn observe(&mut self, seen: &Observation) -> Vec<Violation> {
        let Fact::Admin(AdminStep::CodeUsed { code, is_accepted }) = &seen.fact else {
            return Vec::new();
        };
        let logins = self.logins.entry(code.clone()).or_default();
        *logins += u32::from(*is_accepted);
        let is_again = *is_accepted && *logins > 1;
        self.cases.judge(Rule::Codes);
        if is_again {
            return vec![violation("S39", seen, format!("{code} has given a second login"))];
        }
        Vec::new()
    }
}

#[cfg(test)]
mod tests {
    use super::super::fixtures::judge;
    use super::*;

    #[test]
    fn each_code_gives_one_login() {
        let found = |uses: [(&str, bool); 2]| {
            let step = |(code, is_accepted): (&str, bool)| {
                Fact::Admin(AdminStep::CodeUsed { code: code.to_owned(), is_accepted })
            };
            judge(&mut Codes::default(), uses.map(step)).len()
        };
        assert_eq!(found([("a", true), ("a", false)]), 0);
        assert_eq!(found([("a", true), ("b", true)]), 0);
        assert_eq!(found([("a", true), ("a", true)]), 1);
    }
}
