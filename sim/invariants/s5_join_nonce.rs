//! S5, JoinNonce: no two join-accepts for a device have the same JoinNonce. If the server used a
//! JoinNonce twice, two sessions could get the same keys.
//!
//! The JoinNonces of committed joins rise, and so do those that one member uses without a quorum.
//! The sides of a partition cannot keep an order between them.
//!
//! The checker examines every join-accept that a node sends to a gateway. The invariant must hold
//! across node restarts and snapshots. A node is allowed to repeat an earlier join-accept with the
//! same bytes. A network partition between two nodes can delay a join-accept until its receive
//! window has closed. A join-accept that misses its receive window never reaches the device. The
//! checker therefore allows a late join-accept to have an out-of-order JoinNonce. If the disks are
//! wiped and a new cluster is created, that cluster is allowed to reuse earlier JoinNonce values.
//!
//! Source: LoRaWAN 1.0.4 §6.2.6.

use std::collections::BTreeMap;

use bytes::Bytes;
use lorawan::{DevEui, JoinNonce};
use mac::NodeId;

use super::lateness::Lateness;
use super::{Cases, Exemption, Invariant, LocalJoins, Rule, Violation, violation};
use crate::oracle::{Fact, Observation};

#[derive(Debug, Default)]
struct Accepts {
    /// By the member that has answered without a quorum; `None` stands for the log.
    last: BTreeMap<Option<NodeId>, JoinNonce>,
    seen: BTreeMap<JoinNonce, Bytes>,
}

/// Checks that each device's JoinNonce increases with every new join-accept (invariant S5).
#[derive(Debug, Default)]
pub struct JoinNonceRises {
    devices: BTreeMap<DevEui, Accepts>,
    lateness: Lateness,
    local: LocalJoins,
    cases: Cases,
}

impl JoinNonceRises {
    fn left(
        &mut self,
        device: DevEui,
        (nonce, bytes): (JoinNonce, &Bytes),
        owner: Option<NodeId>,
        is_late: bool,
    ) -> Option<String> {
        let accepts = self.devices.entry(device).or_default();
        if let Some(first) = accepts.seen.insert(nonce, bytes.clone()) {
            return (first != bytes).then(|| format!("{device} gets JoinNonce {} twice", nonce.0));
        }
        if is_late {
            return None;
        }
        let last = accepts.last.entry(owner).or_insert(nonce);
        *last = nonce.max(*last);
        (nonce < *last).then(|| {
            format!("a join-accept for {device} with JoinNonce {} after {}", nonce.0, last.0)
        })
    }
}

impl Invariant for JoinNonceRises {
    fn name(&self) -> &'static str {
        "S5"
    }

    fn cases(&self) -> &Cases {
        &self.cases
    }

    fn observe(&mut self, seen: &Observation) -> Vec<Violation> {
        self.local.observe(&seen.fact);
        self.lateness.observe(seen);
        #[expect(clippy::wildcard_enum_match_arm, reason = "two facts concern it")]
        let wrong = match &seen.fact {
            Fact::JoinAcceptSent { how, dev_eui, join_nonce, bytes, .. } => {
                let late = Exemption::MissedWindow.when(self.lateness.is_late(seen.at, how));
                let is_late = !self.cases.applies(Rule::JoinNonces, late);
                self.left(*dev_eui, (*join_nonce, bytes), self.local.owner(&seen.fact), is_late)
            }
            Fact::DiskLost { wiped: true, .. } => {
                self.devices.clear();
                None
            }
            _ => None,
        };
        wrong.map(|text| violation("S5", seen, text)).into_iter().collect()
    }
}

#[cfg(test)]
mod tests {
    use super::super::fixtures::{disk_lost, heard_at, join_accept, judge, transmission};
    use super::*;

    #[test]
    fn rising_nonces_and_copies_pass_also_after_a_newer_one() {
        let history = [
            join_accept(7, 1, b"one"),
            join_accept(7, 1, b"one"),
            join_accept(8, 2, b"two"),
            join_accept(7, 1, b"one"),
            join_accept(9, 5, b"five"),
        ];
        assert!(judge(&mut JoinNonceRises::default(), history).is_empty());
        let anew = [join_accept(7, 9, b"nine"), disk_lost(true), join_accept(8, 0, b"zero")];
        assert!(judge(&mut JoinNonceRises::default(), anew).is_empty());
    }

    #[test]
    fn what_leaves_when_its_window_is_over_passes() {
        let how = transmission();
        for (counter, found) in [(0, 1), (how.tmst.unwrap(), 0)] {
            let history = [
                join_accept(8, 5, b"five"),
                heard_at(how.gateway, counter),
                join_accept(7, 4, b"four"),
            ];
            assert_eq!(judge(&mut JoinNonceRises::default(), history).len(), found);
        }
    }

    #[test]
    fn a_nonce_that_does_not_rise_is_caught() {
        for nonce in [4, 5] {
            let history = [join_accept(7, 5, b"five"), join_accept(8, nonce, b"other")];
            assert_eq!(judge(&mut JoinNonceRises::default(), history).len(), 1, "{nonce}");
        }
        let replaced = [join_accept(7, 9, b"nine"), disk_lost(false), join_accept(8, 0, b"zero")];
        assert_eq!(judge(&mut JoinNonceRises::default(), replaced).len(), 1);
    }
}
