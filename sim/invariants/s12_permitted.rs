//! S12, permitted: a node sends a downlink, join-accept, acknowledgement or event only if a
//! committed Raft log entry authorizes it. After a node has acted on a log entry, the cluster never
//! loses that entry.
//!
//! The checker records what the nodes send to gateways and clients. After the run, the simulator
//! reads the Raft log from the nodes' disks and replays it. Every message sent to a gateway or
//! client must be authorized by an entry in the replayed log. For example, if a node sent a
//! join-accept, the log must show that the cluster accepted the join-request. If a message has no
//! matching entry in the replayed log, the cluster might have lost the entry after a node acted on
//! it.
//!
//! During a network partition, a node is allowed to acknowledge an uplink that is buffered on disk
//! but not yet committed. Such early acknowledgements are checked by invariant S7 instead. It may
//! also answer a join that it has written to disk, and use the first frame counters of its session.
//!
//! Source: Ongaro, "Consensus: Bridging Theory and Practice", 2014, §3.5.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use lorawan::{DevAddr, DevEui, DevNonce, FCntKind, JoinEui, JoinNonce};

use super::buffered::BufferedUplinks;
use super::{Cases, Invariant, LocalJoins, Rule, Violation, violation};
use crate::oracle::{Event, Fact, Observation, Permits, Reading};

/// A message that a node sends to a gateway or client. A node is allowed to send the message only
/// after the cluster has committed the corresponding Raft log entry.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Effect {
    FCntDown(DevEui, DevAddr, FCntKind, u32),
    Rejoin(DevEui, JoinNonce),
    Join(JoinEui, DevEui, DevNonce, JoinNonce),
    Acknowledgement(Reading),
    Delivery(Event),
}

/// Checks invariant S12: a Raft log entry must authorize every outgoing downlink, join-accept,
/// acknowledgement and event.
#[derive(Debug, Default)]
pub struct Permitted {
    /// Maps each outgoing message to the time at which a node first sent it.
    effects: BTreeMap<Effect, Duration>,
    buffered: BufferedUplinks,
    local: LocalJoins,
    /// The sessions whose local join has values of AFCntDown, too.
    with_a_range: BTreeSet<(DevEui, DevAddr)>,
    cases: Cases,
}

impl Permitted {
    fn left(&mut self, at: Duration, effect: Effect) {
        self.effects.entry(effect).or_insert(at);
    }

    fn judge(&self, permits: &Permits) -> Vec<String> {
        let readings: BTreeSet<&Reading> = permits.uplinks.values().collect();
        let permitted = |effect: &Effect| match effect {
            Effect::Rejoin(device, join_nonce) => permits.rejoins.contains(&(*device, *join_nonce)),
            Effect::FCntDown(device, address, counter, number) => {
                permits.f_cnts.contains(&(*device, *address, *counter, *number))
            }
            Effect::Join(join_eui, device, dev_nonce, join_nonce) => {
                permits.joins.contains(&(*join_eui, *device, *dev_nonce, *join_nonce))
                    || permits.outside_joins.contains(&(*join_eui, *device, *dev_nonce))
            }
            Effect::Acknowledgement(reading) => readings.contains(reading),
            Effect::Delivery(event) => permits.uplinks.get(&event.id) == Some(&event.reading),
        };
        let wrong = self.effects.iter().filter(|(effect, _)| !permitted(effect));
        wrong
            .map(|(effect, at)| {
                let at = at.as_secs_f64();
                format!("no entry of the log that remains permits {effect:?}, left at {at:.6}s")
            })
            .collect()
    }
}

impl Invariant for Permitted {
    fn name(&self) -> &'static str {
        "S12"
    }

    fn cases(&self) -> &Cases {
        &self.cases
    }

    fn observe(&mut self, seen: &Observation) -> Vec<Violation> {
        self.local.observe(&seen.fact);
        self.buffered.observe(&seen.fact);
        #[expect(clippy::wildcard_enum_match_arm, reason = "few facts concern it")]
        match &seen.fact {
            Fact::FCntsReserved {
                index: 0,
                counter: FCntKind::Application,
                device,
                dev_addr,
                ..
            } => {
                self.with_a_range.insert((*device, *dev_addr));
            }
            Fact::DownlinkSent { device, dev_addr, f_cnt, counter, acknowledges, .. } => {
                let is_local = self.local.has_session(*device, *dev_addr)
                    && (*counter == FCntKind::Network
                        || self.with_a_range.contains(&(*device, *dev_addr)))
                    && *f_cnt < mac::FCntRange::of_local_join(mac::NodeId::default()).hi;
                if !is_local {
                    self.left(seen.at, Effect::FCntDown(*device, *dev_addr, *counter, *f_cnt));
                }
                if let Some(reading) = acknowledges
                    && self.buffered.is_accepted(&reading.into())
                {
                    self.left(seen.at, Effect::Acknowledgement(reading.clone()));
                }
            }
            Fact::JoinAcceptSent { .. } if self.local.owner(&seen.fact).is_some() => {
                self.cases.judge(Rule::Effects);
            }
            Fact::JoinAcceptSent { dev_eui, join_nonce, rejoin: Some(_), .. } => {
                self.left(seen.at, Effect::Rejoin(*dev_eui, *join_nonce));
            }
            Fact::JoinAcceptSent { join_eui, dev_eui, dev_nonce, join_nonce, .. } => {
                let join = Effect::Join(*join_eui, *dev_eui, *dev_nonce, *join_nonce);
                self.left(seen.at, join);
            }
            Fact::Delivered { event, .. } => self.left(seen.at, Effect::Delivery(event.clone())),
            Fact::Audited(permits) => {
                self.cases.count(Rule::Effects, None, self.effects.len());
                let wrong = self.judge(permits).into_iter();
                return wrong.map(|text| violation("S12", seen, text)).collect();
            }
            _ => {}
        }
        Vec::new()
    }
}

#[cfg(test)]
mod tests {
    use super::super::fixtures::{
        ADDRESS, acknowledgement, device, event, join_accept, judge, reading, taken,
    };
    use super::*;

    fn effects() -> [Fact; 4] {
        [
            taken(&reading(1, "21.5")),
            join_accept(7, 1, b"one"),
            acknowledgement(4, reading(1, "21.5")),
            Fact::Delivered { client: "app".to_owned(), event: event("a", reading(1, "21.5")) },
        ]
    }

    fn permits() -> Permits {
        Permits {
            f_cnts: BTreeSet::from([(device(1), ADDRESS, FCntKind::Network, 4)]),
            joins: BTreeSet::from([(JoinEui::default(), device(1), DevNonce(7), JoinNonce(1))]),
            uplinks: BTreeMap::from([("a".to_owned(), reading(1, "21.5"))]),
            ..Permits::default()
        }
    }

    fn found(permits: Permits) -> Vec<String> {
        let history = effects().into_iter().chain([Fact::Audited(permits)]);
        judge(&mut Permitted::default(), history)
    }

    #[test]
    fn what_the_log_permits_passes() {
        assert!(found(permits()).is_empty());
    }

    #[test]
    fn an_acknowledgement_before_the_decision_needs_no_entry() {
        let before = [acknowledgement(4, reading(1, "21.5"))];
        let permits = Permits { uplinks: BTreeMap::new(), ..permits() };
        let history = before.into_iter().chain([Fact::Audited(permits)]);
        assert!(judge(&mut Permitted::default(), history).is_empty());
    }

    #[test]
    fn every_kind_of_effect_without_its_entry_is_caught() {
        let without_number = Permits { f_cnts: BTreeSet::new(), ..permits() };
        assert_eq!(found(without_number).len(), 1);
        let without_join = Permits { joins: BTreeSet::new(), ..permits() };
        assert_eq!(found(without_join).len(), 1);
        let without_uplink = Permits { uplinks: BTreeMap::new(), ..permits() };
        let texts = found(without_uplink);
        assert_eq!(texts.len(), 2, "acknowledged, and delivered: {texts:?}");
        let other = BTreeMap::from([("a".to_owned(), reading(1, "21.6"))]);
        assert_eq!(found(Permits { uplinks: other, ..permits() }).len(), 2);
        let renamed = BTreeMap::from([("b".to_owned(), reading(1, "21.5"))]);
        assert_eq!(found(Permits { uplinks: renamed, ..permits() }).len(), 1);
    }
}
