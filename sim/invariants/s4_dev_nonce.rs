//! S4, DevNonce: a join-request creates at most one session, even if nodes receive it several
//! times. If a replayed join-request created a second session, the server could switch to session
//! keys that the device does not have.
//!
//! The checker observes every join-request, join-accept and new session. It verifies the following
//! rules:
//!
//! * Each combination of JoinEUI, DevEUI and DevNonce has at most one session. All join-accepts for
//!   the same join-request are byte-for-byte identical.
//! * A node without a quorum cannot know what the others have answered. It may answer a request
//!   once more, with one join-accept of its own, and that join has at most one event.
//! * Nodes create a session only for a join-request that the device really sent.
//! * In LoRaWAN 1.0.4 and later, each new session has a higher DevNonce than the device's previous
//!   session. The checker orders a device's sessions by the position of their join events in the
//!   event log. A device's DevNonce may fall once for each time that an operator has deleted the
//!   device, its keys or its DevNonce history.
//!
//! If the disks are wiped and a new cluster is created, the checker discards its record of earlier
//! sessions. A new cluster cannot know which DevNonces were used with the old cluster.
//!
//! Source: LoRaWAN 1.0.3 §6.2.4, 1.0.4 §6.2.5.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use lorawan::{DevAddr, DevEui, DevNonce, JoinEui};

use store::{Command, Proposal, RequestId};

use super::{Cases, Invariant, LocalJoins, Rule, Violation, violation};
use crate::oracle::{DeviceFact, Fact, Observation, deleted_by};

type Request = (JoinEui, DevEui, DevNonce);

/// Checks that a join-request creates at most one session (invariant S4).
#[derive(Debug, Default)]
pub struct DevNonceOnce {
    requests: BTreeSet<Request>,
    /// Maps each join-request to the session that it created. A session is identified by the
    /// position of its join event in the event log, and by its DevAddr.
    sessions: BTreeMap<Request, (u64, DevAddr)>,
    /// By request, and by the member that has answered it without a quorum.
    accepts: BTreeMap<(Request, Option<mac::NodeId>), Bytes>,
    /// The position of the event of each local join.
    local_events: BTreeMap<(DevEui, DevAddr), u64>,
    /// True if each device's DevNonce must increase with every join-request, as LoRaWAN 1.0.4
    /// requires.
    rising: bool,
    /// The devices with LoRaWAN 1.1, whose DevNonces always rise.
    with_1_1: BTreeSet<DevEui>,
    /// The DevNonces that each device has joined with. The inner map's key is the join event's
    /// position in the event log. The checker fills this map only if DevNonces are required to
    /// increase.
    order: BTreeMap<(JoinEui, DevEui), BTreeMap<u64, DevNonce>>,
    /// The requests by which an operator has deleted each device's DevNonce history.
    flushes: BTreeMap<DevEui, BTreeSet<RequestId>>,
    local: LocalJoins,
    cases: Cases,
}

impl DevNonceOnce {
    fn activated(&mut self, request: Request, session: (u64, DevAddr)) -> Option<String> {
        let first = *self.sessions.entry(request).or_insert(session);
        if first != session {
            // The same join event might be reported to the checker several times. All reports of
            // one join event must agree on the event's log position and on the DevAddr. Otherwise,
            // one join-request has created two sessions.
            return Some(format!("a second session {session:?} for {request:?}, after {first:?}"));
        }
        if !self.requests.contains(&request) {
            return Some(format!("session {session:?} for {request:?}, which no device asked for"));
        }
        self.rises(request, session.0)
    }

    fn rises(&mut self, (join_eui, dev_eui, nonce): Request, index: u64) -> Option<String> {
        let must_rise = self.rising || self.with_1_1.contains(&dev_eui);
        self.cases.judge(Rule::DevNonces);
        if !must_rise {
            return None;
        }
        let nonces = self.order.entry((join_eui, dev_eui)).or_default();
        let below = nonces.range(..index).next_back().map(|(_, nonce)| *nonce);
        let above = nonces.range(index + 1..).next().map(|(_, nonce)| *nonce);
        nonces.insert(index, nonce);
        let wrong = below.filter(|below| *below >= nonce).or(above.filter(|above| *above <= nonce));
        let falls = nonces.values().zip(nonces.values().skip(1)).filter(|(one, next)| one >= next);
        let flushes = self.flushes.get(&dev_eui).map_or(0, BTreeSet::len);
        let other = wrong.filter(|_| falls.count() > flushes)?;
        Some(format!("{dev_eui}: DevNonce {} at {index} does not rise, see {}", nonce.0, other.0))
    }

    fn handed(&mut self, request: Request, bytes: &Bytes, fact: &Fact) -> Option<String> {
        let first =
            self.accepts.entry((request, self.local.owner(fact))).or_insert_with(|| bytes.clone());
        (first != bytes).then(|| format!("{fact:02x?}, after {:02x?}", &first[..]))
    }

    fn proposed(&mut self, proposals: &[Proposal]) {
        for proposal in proposals {
            let mut devices = deleted_by(&proposal.command);
            if let Command::FlushDevNonces(dev_eui) | Command::DeleteDeviceKeys(dev_eui) =
                proposal.command
            {
                devices.push(dev_eui);
            }
            for dev_eui in devices {
                self.flushes.entry(dev_eui).or_default().insert(proposal.request);
            }
        }
    }
}

impl Invariant for DevNonceOnce {
    fn name(&self) -> &'static str {
        "S4"
    }

    fn cases(&self) -> &Cases {
        &self.cases
    }

    fn observe(&mut self, seen: &Observation) -> Vec<Violation> {
        self.local.observe(&seen.fact);
        #[expect(clippy::wildcard_enum_match_arm, reason = "few facts concern it")]
        let wrong = match &seen.fact {
            Fact::Begins(setting) => {
                self.rising = setting.nonces_rise;
                None
            }
            Fact::Device(device, DeviceFact::Registered(can)) if can.lorawan_1_1 => {
                self.with_1_1.insert(*device);
                None
            }
            Fact::JoinRequestSent { join_eui, dev_eui, dev_nonce, rejoin: None } => {
                self.requests.insert((*join_eui, *dev_eui, *dev_nonce));
                None
            }
            Fact::Activated { index, join_eui, dev_eui, dev_nonce, dev_addr } => {
                self.activated((*join_eui, *dev_eui, *dev_nonce), (*index, *dev_addr))
            }
            Fact::JoinAcceptSent { join_eui, dev_eui, dev_nonce, rejoin: None, bytes, .. } => {
                self.handed((*join_eui, *dev_eui, *dev_nonce), bytes, &seen.fact)
            }
            Fact::Device(device, DeviceFact::JoinedLocally(index, dev_addr)) => {
                self.cases.judge(Rule::DevNonces);
                let first = *self.local_events.entry((*device, *dev_addr)).or_insert(*index);
                (first != *index).then(|| format!("{dev_addr} has joined at {first} and {index}"))
            }
            Fact::Logged { proposals, .. } => {
                self.proposed(proposals);
                None
            }
            Fact::DiskLost { wiped: true, .. } => {
                self.sessions.clear();
                self.accepts.clear();
                self.local_events.clear();
                self.order.clear();
                None
            }
            _ => None,
        };
        wrong.map(|text| violation("S4", seen, text)).into_iter().collect()
    }
}

#[cfg(test)]
mod tests {
    use super::super::fixtures::{
        SETTING, device, disk_lost, join_accept, join_request, judge, logged,
    };
    use super::*;
    use crate::oracle::Setting;

    fn activated(index: u64, nonce: u16, dev_addr: u32) -> Fact {
        Fact::Activated {
            index,
            join_eui: JoinEui::default(),
            dev_eui: device(1),
            dev_nonce: DevNonce(nonce),
            dev_addr: DevAddr::from_u32(dev_addr),
        }
    }

    fn found(history: impl IntoIterator<Item = Fact>) -> usize {
        judge(&mut DevNonceOnce::default(), history).len()
    }

    #[test]
    fn one_session_a_nonce_and_identical_accepts_pass() {
        let history = [
            join_request(8),
            activated(10, 8, 1),
            join_accept(8, 1, b"one"),
            join_accept(8, 1, b"one"),
            activated(10, 8, 1),
            join_request(7),
            activated(11, 7, 2),
            join_accept(7, 2, b"two"),
        ];
        assert_eq!(found(history), 0, "nonces of 1.0.3 are random");
        let anew = [join_request(7), activated(10, 7, 1), disk_lost(true), activated(3, 7, 2)];
        assert_eq!(found(anew), 0, "a new cluster cannot know");
    }

    #[test]
    fn a_second_session_another_accept_and_an_unasked_session_are_caught() {
        assert_eq!(found([join_request(7), activated(10, 7, 1), activated(11, 7, 2)]), 1);
        assert_eq!(found([join_request(7), activated(10, 7, 1), activated(10, 7, 2)]), 1);
        let other = [join_request(7), join_accept(7, 1, b"one"), join_accept(7, 1, b"two")];
        assert_eq!(found(other), 1);
        assert_eq!(found([activated(10, 7, 1)]), 1);
    }

    #[test]
    fn from_1_0_4_on_nonces_rise_in_the_order_of_the_log() {
        let rising = Fact::Begins(Setting { nonces_rise: true, ..SETTING });
        let asked = || [join_request(7), join_request(8), join_request(9)];
        let history = |sessions: [Fact; 3]| {
            [rising.clone()].into_iter().chain(asked()).chain(sessions).collect::<Vec<_>>()
        };
        let risen = [activated(1, 7, 1), activated(3, 9, 3), activated(2, 8, 2)];
        assert_eq!(found(history(risen)), 0, "in whatever order they are told");
        let fallen = [activated(1, 8, 1), activated(2, 9, 2), activated(3, 7, 3)];
        assert_eq!(found(history(fallen)), 1);
        let between = [activated(1, 7, 1), activated(3, 8, 3), activated(2, 9, 2)];
        assert_eq!(found(history(between)), 1);
        let mut flushed = history([activated(1, 9, 1), activated(2, 7, 2), activated(3, 8, 3)]);
        flushed.insert(5, logged(9, [Command::FlushDevNonces(device(1))]));
        assert_eq!(found(flushed.clone()), 0);
        flushed[5] = logged(9, [Command::DeleteDeviceBatch(vec![(device(1), store::Id([0; 16]))])]);
        assert_eq!(found(flushed), 0);
        let mut twice = history([activated(1, 9, 1), activated(2, 8, 2), activated(3, 7, 3)]);
        twice.insert(5, logged(9, [Command::FlushDevNonces(device(1))]));
        assert_eq!(found(twice), 1, "one flush allows one fall");
    }
}
