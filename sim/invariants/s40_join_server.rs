//! S40, join server: one node asks about a join-request, once, and only the join server's consent
//! to that very request makes a session.
//!
//! A join server refuses a second call as a replay. Nodes can agree on who asks only while they
//! hear each other, because no frame may reach the log before its MIC is checked (S13). So one more
//! call is excused for each node that has failed. While disks or links fail, any node may have lost
//! touch, and each may call once. A copy of a refused request counts as a new one after 30 s.
//!
//! Source: LoRaWAN Backend Interfaces 1.0, "Activation at Home".

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use bytes::Bytes;
use lorawan::{DevAddr, DevEui, DevNonce};
use store::Command;

use super::disturbances::Disturbances;
use super::{Cases, Invariant, Rule, Violation, violation};
use crate::oracle::{Fact, JoinServerFact, Observation};

const COPIES_WITHIN: Duration = Duration::from_secs(30);

/// Checks the calls to a join server, and the sessions that follow (invariant S40).
#[derive(Debug, Default)]
pub struct JoinServerCalls {
    /// For each join-request, its recent calls and their nodes.
    asked: BTreeMap<Bytes, Vec<(Duration, String)>>,
    /// When nodes have ended, or have been paused.
    changes: Vec<Duration>,
    agreed: BTreeSet<(DevEui, DevNonce, DevAddr)>,
    disturbances: Disturbances,
    cases: Cases,
}

impl JoinServerCalls {
    fn asked(&mut self, at: Duration, node: &str, frame: &Bytes) -> Option<String> {
        let calls = self.asked.entry(frame.clone()).or_default();
        calls.retain(|(then, _)| at < *then + COPIES_WITHIN);
        let first = calls.first().cloned();
        let is_again = calls.iter().any(|(_, other)| other == node);
        calls.push((at, node.to_owned()));
        let exemption = first.as_ref().and_then(|(then, _)| {
            let since = then.saturating_sub(COPIES_WITHIN);
            let failures = self.changes.iter().filter(|change| **change >= since).count();
            let of_nodes = self.disturbances.of_nodes(*then, at)?;
            let is_explained = calls.len() <= 1 + failures
                || !is_again && self.disturbances.of_links_or_disks(*then, at);
            is_explained.then_some(of_nodes)
        });
        let applies = self.cases.applies(Rule::JoinServerCalls, exemption);
        let (then, first) = first.filter(|_| applies)?;
        Some(format!("{node} asks about {frame:02x?}, as {first} did at {then:?}"))
    }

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
        self.disturbances.observe(seen);
        if matches!(
            seen.fact,
            Fact::Down { .. } | Fact::Fault { kind: scenario::FaultKind::Pause, begins: true, .. }
        ) {
            self.changes.push(seen.at);
        }
        #[expect(clippy::wildcard_enum_match_arm, reason = "three facts concern it")]
        let wrong = match &seen.fact {
            Fact::JoinServer(_, JoinServerFact::Asked { node, frame }) => {
                self.asked(seen.at, node, frame).into_iter().collect()
            }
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
    fn a_second_call_about_a_frame_is_caught() {
        let asked = |frame: &'static str| {
            let (node, frame) = ("n1".to_owned(), frame.into());
            Fact::JoinServer(device(1), JoinServerFact::Asked { node, frame })
        };
        assert!(judge(&mut JoinServerCalls::default(), ["a", "b"].map(asked)).is_empty());
        assert_eq!(judge(&mut JoinServerCalls::default(), ["a", "a"].map(asked)).len(), 1);
    }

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
