//! S5, JoinNonce: no two join-accepts for a device have the same JoinNonce. If the server used a
//! JoinNonce twice, two sessions could get the same keys.
//!
//! The checker examines every join-accept that a node sends to a gateway. A node may repeat one
//! with the same bytes. If the disks are wiped, the new cluster cannot know the earlier JoinNonces.
//!
//! From LoRaWAN 1.0.4 on, a device refuses a JoinNonce that does not rise, which V7 would show.
//!
//! Source: LoRaWAN 1.0.4 §6.2.6.

use std::collections::BTreeMap;

use bytes::Bytes;
use lorawan::{DevEui, JoinNonce};

use super::{Cases, Invariant, Rule, Violation, violation};
use crate::oracle::{Fact, Observation};

/// Checks that no JoinNonce serves twice (invariant S5).
#[derive(Debug, Default)]
pub struct JoinNonceOnce {
    accepts: BTreeMap<(DevEui, JoinNonce), Bytes>,
    cases: Cases,
}

impl Invariant for JoinNonceOnce {
    fn name(&self) -> &'static str {
        "S5"
    }

    fn cases(&self) -> &Cases {
        &self.cases
    }

    fn observe(&mut self, seen: &Observation) -> Vec<Violation> {
        if let Fact::DiskLost { wiped: true, .. } = seen.fact {
            self.accepts.clear();
        }
        let Fact::JoinAcceptSent { dev_eui, join_nonce, bytes, .. } = &seen.fact else {
            return Vec::new();
        };
        self.cases.judge(Rule::JoinNonces);
        let earlier = self.accepts.insert((*dev_eui, *join_nonce), bytes.clone());
        if earlier.is_none_or(|earlier| earlier == bytes) {
            return Vec::new();
        }
        vec![violation("S5", seen, format!("{dev_eui} gets JoinNonce {} twice", join_nonce.0))]
    }
}

#[cfg(test)]
mod tests {
    use super::super::fixtures::{disk_lost, join_accept, judge};
    use super::*;

    #[test]
    fn a_join_nonce_serves_one_join_accept_in_each_cluster() {
        let found = |between: Fact, second: &'static [u8]| {
            let history = [join_accept(7, 5, b"five"), between, join_accept(7, 5, second)];
            judge(&mut JoinNonceOnce::default(), history).len()
        };
        assert_eq!(found(join_accept(8, 6, b"six"), b"five"), 0);
        assert_eq!(found(join_accept(8, 6, b"six"), b"other"), 1);
        assert_eq!(found(disk_lost(false), b"other"), 1);
        assert_eq!(found(disk_lost(true), b"other"), 0);
    }
}
