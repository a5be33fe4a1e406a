//! S15, unauthenticated peers: nodes send no data to a host that does not know the cluster cookie
//! (the shared secret). A host without the cookie never becomes a cluster member.
//!
//! In every multi-node simulation, a simulated attacker connects to the port that the nodes use to
//! talk to each other. The code and the reports call the simulated attacker "the stranger". The
//! attacker sends random bytes, a truncated handshake, an oversized handshake, or a recorded
//! handshake with one bit flipped. Nodes must not respond to any malformed handshake. The attacker
//! can get a response only by replaying the exact first message of a genuine handshake. After
//! responding to a replayed message, the node sends nothing more, because the attacker cannot
//! complete the handshake. The cluster must admit only the simulation's legitimate nodes as
//! members, never the attacker.
//!
//! Source: Noise Protocol Framework, revision 34, §9.

use std::collections::BTreeSet;

use store::Command;

use super::{Cases, Invariant, Rule, Violation, violation};
use crate::oracle::{Fact, Observation};

/// Length in bytes of a node's handshake response, including the two-byte length prefix.
const HANDSHAKE_LEN: usize = 2 + 96;

/// Checks that nodes never send data to an unauthenticated peer or admit such a peer as a member
/// (invariant S15).
#[derive(Debug, Default)]
pub struct UnauthenticatedPeer {
    /// The names of the simulated machines on which a node has been started.
    nodes: BTreeSet<String>,
    cases: Cases,
}

impl Invariant for UnauthenticatedPeer {
    fn name(&self) -> &'static str {
        "S15"
    }

    fn cases(&self) -> &Cases {
        &self.cases
    }

    fn observe(&mut self, seen: &Observation) -> Vec<Violation> {
        #[expect(clippy::wildcard_enum_match_arm, reason = "three facts concern it")]
        match &seen.fact {
            Fact::Started { node } => {
                self.nodes.insert(node.clone());
            }
            Fact::StrangerConnected { node, how, genuine, answered } => {
                self.cases.judge(Rule::Strangers);
                if *answered > if *genuine { HANDSHAKE_LEN } else { 0 } {
                    let text = format!("{node} answers {answered} bytes to {how}");
                    return vec![violation("S15", seen, text)];
                }
            }
            Fact::Logged { node, index, proposals } => {
                let admitted = proposals.iter().filter_map(|one| {
                    let (Command::AdmitMember { identity, .. }
                    | Command::AdmitRamMember { identity, .. }) = &one.command
                    else {
                        return None;
                    };
                    Some(identity.name.as_str())
                });
                let known = |name: &str| {
                    self.nodes.contains(name.split_once('@').map_or(name, |(host, _)| host))
                };
                let strange = admitted.filter(|name| !known(name));
                let describe =
                    |name| format!("entry {index} of {node} admits {name}, who is no node");
                return strange.map(|name| violation("S15", seen, describe(name))).collect();
            }
            _ => {}
        }
        Vec::new()
    }
}

#[cfg(test)]
mod tests {
    use store::NodeIdentity;

    use super::super::fixtures::{judge, logged};
    use super::*;

    fn knocked(genuine: bool, answered: usize) -> Fact {
        Fact::StrangerConnected { node: "n1".to_owned(), how: "words", genuine, answered }
    }

    fn admits(name: &str) -> Fact {
        let identity = NodeIdentity { key: [1; 32], name: name.to_owned(), address: String::new() };
        logged(1, [Command::AdmitMember { identity, feature_level: 1, replaces: None }])
    }

    #[test]
    fn silence_and_a_machine_that_joins_pass_an_answer_and_a_stranger_do_not() {
        let started = Fact::Started { node: "n4".to_owned() };
        let fine = [started.clone(), knocked(false, 0), knocked(true, 98), admits("n4@10.0.0.4")];
        assert!(judge(&mut UnauthenticatedPeer::default(), fine).is_empty());
        assert_eq!(judge(&mut UnauthenticatedPeer::default(), [knocked(true, 99)]).len(), 1);
        let strange = [knocked(false, 96), started, admits("n5@10.0.0.5")];
        let found = judge(&mut UnauthenticatedPeer::default(), strange);
        assert!(found.len() == 2 && found[0].contains("96 bytes") && found[1].contains("n5"));
    }
}
