//! S40, join server: only the join server's consent to that very request makes a session.
//!
//! A join server refuses a second call as a replay. Nodes can agree on who asks only while they
//! hear each other, so further calls are measured, as `called_again`.
//!
//! Source: LoRaWAN Backend Interfaces 1.0, "Activation at Home".

use std::collections::BTreeSet;

use lorawan::{DevAddr, DevEui, DevNonce};
use store::Command;

use super::{Cases, Invariant, Rule, Violation, violation};
use crate::oracle::{Fact, JoinServerFact, Observation};

/// Checks the sessions that follow from calls to a join server (invariant S40).
#[derive(Debug, Default)]
pub struct JoinServerCalls {
    agreed: BTreeSet<(DevEui, DevNonce, DevAddr)>,
    cases: Cases,
}

impl JoinServerCalls {
    fn logged(&mut self, command: &Command) -> Option<String> {
        let Command::AcceptJoin(join) = command else { return None };
        join.outside.as_ref()?;
        self.cases.judge(Rule::OutsideSessions);
        let session = (join.dev_eui, join.dev_nonce, join.dev_addr);
        (!self.agreed.contains(&session))
            .then(|| format!("the join server has never agreed to {session:?}"))
    }
}

impl Invariant for JoinServerCalls {
    fn name(&self) -> &'static str {
        "S40"
    }

    fn cases(&self) -> &Cases {
        &self.cases
    }

    fn observe(&mut self, seen: &Observation) -> Vec<Violation> {
        #[expect(clippy::wildcard_enum_match_arm, reason = "two facts concern it")]
        let wrong = match &seen.fact {
            Fact::JoinServer(device, JoinServerFact::Agreed(nonce, address)) => {
                self.agreed.insert((*device, *nonce, *address));
                Vec::new()
            }
            Fact::Logged { proposals, .. } => {
                proposals.iter().filter_map(|one| self.logged(&one.command)).collect()
            }
            _ => Vec::new(),
        };
        wrong.into_iter().map(|text| violation("S40", seen, text)).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::super::fixtures::{accept_join, device, judge, logged};
    use super::*;

    #[test]
    fn a_session_needs_the_consent_to_its_own_request() {
        let Command::AcceptJoin(mut join) = accept_join(7, 1) else { panic!("a join") };
        join.outside = Some(mac::OutsideJoin { context: None });
        let found = |nonce| {
            let agreed = JoinServerFact::Agreed(DevNonce(nonce), join.dev_addr);
            let entry = logged(2, [Command::AcceptJoin(join.clone())]);
            judge(&mut JoinServerCalls::default(), [Fact::JoinServer(device(1), agreed), entry])
                .len()
        };
        assert_eq!([found(7), found(8)], [0, 1]);
    }
}
