//! S11, one owner: only one node at a time is allowed to assign frame counters to a device's
//! downlinks. All nodes agree on which node assigns a device's frame counters.
//!
//! The node that assigns frame counters to a device's downlinks is called the device's owner.
//! The cluster reserves ranges of the device's downlink frame counters for that node to use. Each
//! new reservation of frame counters gets a higher epoch number (`owner_epoch`). The checker
//! watches which frame counters are reserved and which downlinks are sent:
//!
//! * Nodes that have applied the same Raft log entry agree on which node owns each reserved frame
//!   counter.
//! * Two different nodes never hold reservations for the same device with the same `owner_epoch`.
//! * A node stops using its reserved frame counters when it learns that the cluster has made a
//!   newer reservation for the same device. The node has a grace period of 2 s to finish sending
//!   downlinks that are already in flight.
//!
//! When a new node takes over a device, the old node might not learn of this right away. Until it
//! does, the old node is allowed to keep using its frame counters. No frame counter is used twice,
//! because the node that takes over always receives higher frame counters than the old node. After
//! the device has received a downlink from the new node, it ignores the old node's downlinks,
//! because their frame counters are too low. The checker ignores downlinks that a node sends too
//! late for the receive window. This invariant is no longer checked after a majority of the nodes
//! have lost data from their disks.
//!
//! Source: LoRaWAN 1.0.3 §4.3.1.5.

use std::collections::BTreeMap;
use std::time::Duration;

use mac::FCntRange;

use lorawan::{DevAddr, DevEui};

use super::f_cnt_ranges::{FCntRanges, Owner, SessionId, owner_of};
use super::lateness::Lateness;
use super::rollbacks::Rollbacks;
use super::{Cases, Exemption, Invariant, Rule, Violation, violation};
use crate::oracle::{Fact, Observation, RaftStep};

/// The maximum delay from the moment a node decides to send a downlink until the node sends the
/// datagram to the gateway. A slow disk can delay the datagram that carries a downlink. The
/// downlink is useless after RX2, which opens 2 s after the uplink.
const SEND_DELAY_MAX: Duration = Duration::from_secs(2);

#[derive(Debug, Default)]
struct SessionView {
    reserved: FCntRanges,
    /// Maps a Raft log index to the frame counter ranges that the log entry reserved. The ranges
    /// are listed in the order in which they were reserved.
    at: BTreeMap<u64, Vec<FCntRange>>,
    owners: BTreeMap<u32, u64>,
    left: std::collections::BTreeSet<u32>,
    /// For each cluster member, records when the member first learned of each reservation of frame
    /// counters. Members are identified by their Raft id, and reservations by their `owner_epoch`.
    applied: BTreeMap<u64, BTreeMap<u32, Duration>>,
}

/// Checks that only one node at a time assigns frame counters to a device's downlinks (invariant
/// S11).
#[derive(Debug, Default)]
pub struct OneOwner {
    counters: BTreeMap<SessionId, SessionView>,
    members: BTreeMap<String, u64>,
    /// One Raft log entry can reserve several frame counter ranges for the same session. This map
    /// counts how many of the entry's ranges each node has reported so far for each session. The
    /// map's values are pairs of the log index and the number of ranges.
    under_way: BTreeMap<(String, SessionId), (u64, usize)>,
    lateness: Lateness,
    rollbacks: Rollbacks<(DevEui, DevAddr)>,
    cases: Cases,
}

impl OneOwner {
    fn reserved(
        &mut self,
        (at, node): (Duration, &str),
        index: u64,
        of: SessionId,
        range: &FCntRange,
    ) -> Option<String> {
        let place = self.under_way.entry((node.to_owned(), of)).or_insert((index, 0));
        if place.0 != index {
            *place = (index, 0);
        }
        let nth = place.1;
        place.1 += 1;
        let known = self.counters.entry(of).or_default();
        // `add` fails only if two reserved frame counter ranges overlap. Ignore the error here,
        // because the `FCntOnce` checker (invariant S2) already reports frame counters that are
        // reserved twice.
        let _ = known.reserved.add(range);
        if let Some(member) = self.members.get(node) {
            let epochs = known.applied.entry(*member).or_default();
            epochs.entry(range.owner_epoch).or_insert(at);
        }
        let (owner, epoch) = owner_of(range);
        let first = *known.owners.entry(epoch).or_insert(owner);
        if first != owner {
            return Some(format!("{of:?}: epoch {epoch} is {owner}'s, and was {first}'s"));
        }
        let all = known.at.entry(index).or_default();
        match all.get(nth) {
            // The checker has seen this log entry before, either on a different node or before this
            // node restarted.
            Some(other) if other != range => {
                Some(format!("{of:?} at {index}: {node} has {range:?}, another {other:?}"))
            }
            Some(_) => None,
            None => {
                all.push(*range);
                None
            }
        }
    }

    fn handed(&mut self, at: Duration, of: SessionId, f_cnt: u32, is_late: bool) -> Option<String> {
        let known = self.counters.get_mut(&of)?;
        // Remember the frame counter even if the downlink missed its receive window. Otherwise, a
        // second attempt in RX2 would look like a new downlink.
        let exemption = Exemption::MissedWindow.when(is_late);
        if !known.left.insert(f_cnt) || !self.cases.applies(Rule::Owners, exemption) {
            return None;
        }
        let (owner, epoch): Owner = known.reserved.owner(f_cnt)?;
        let applied = known.applied.get(&owner)?;
        let (newer, since) = applied.range(epoch + 1..).next()?;
        (at > *since + SEND_DELAY_MAX).then(|| {
            let since = since.as_secs_f64();
            format!(
                "{f_cnt} of {of:?} leaves under epoch {epoch}: its owner {owner} has known of \
                 {newer} since {since:.6}s"
            )
        })
    }
}

impl Invariant for OneOwner {
    fn name(&self) -> &'static str {
        "S11"
    }

    fn cases(&self) -> &Cases {
        &self.cases
    }

    fn observe(&mut self, seen: &Observation) -> Vec<Violation> {
        self.rollbacks.observe(seen);
        if let Fact::FCntsReserved { device, dev_addr, .. }
        | Fact::DownlinkSent { device, dev_addr, .. } = seen.fact
            && let Some(exemption) = self.rollbacks.of((device, dev_addr), seen.at)
        {
            let is_case = matches!(seen.fact, Fact::DownlinkSent { .. });
            self.cases.count(Rule::Owners, Some(exemption), is_case.into());
            return Vec::new();
        }
        self.lateness.observe(seen);
        #[expect(clippy::wildcard_enum_match_arm, reason = "three facts concern it")]
        let wrong = match &seen.fact {
            Fact::Raft { node, step: RaftStep::Started(member) } => {
                self.members.insert(node.clone(), *member);
                self.under_way.retain(|(other, _), _| other != node);
                None
            }
            Fact::FCntsReserved { node, index, device, dev_addr, counter, range } => {
                let of = (*device, *dev_addr, *counter);
                self.reserved((seen.at, node), *index, of, range)
            }
            Fact::DownlinkSent { device, dev_addr, f_cnt, counter, how, .. } => {
                let is_late = self.lateness.is_late(seen.at, how);
                self.handed(seen.at, (*device, *dev_addr, *counter), *f_cnt, is_late)
            }
            _ => None,
        };
        wrong.map(|text| violation("S11", seen, text)).into_iter().collect()
    }
}

#[cfg(test)]
mod tests {
    use super::super::fixtures::{disk_lost, frame, judge, reserved, reserved_at};
    use super::*;

    fn sent_with(node: &str, member: u64) -> Fact {
        Fact::Raft { node: node.to_owned(), step: RaftStep::Started(member) }
    }

    fn found(history: impl IntoIterator<Item = Fact>) -> Vec<String> {
        let begin = [sent_with("n1", 1), sent_with("n2", 2)];
        judge(&mut OneOwner::default(), begin.into_iter().chain(history))
    }

    /// Returns simulation events in which node n2 takes over a device's downlinks from node n1.
    /// Node n1 applies the Raft log entry that hands the device to n2 only if `first_knows` is
    /// true. The sequence of events ends with 3 s of idle time.
    fn taken_over(first_knows: bool) -> Vec<Fact> {
        let second = (2, 2, 16, 32);
        let learns = first_knows.then(|| reserved_at("n1", 2, second));
        let begin = [reserved(1, 1, 0, 16), reserved_at("n2", 2, second)];
        begin.into_iter().chain(learns).chain((0..3).map(|_| Fact::Calm)).collect()
    }

    #[test]
    fn an_owner_that_does_not_know_goes_on_and_one_that_knows_does_not() {
        let then = |first_knows, fact| found(taken_over(first_knows).into_iter().chain([fact]));
        assert!(then(false, frame(3, b"three")).is_empty());
        assert!(then(true, frame(16, b"sixteen")).is_empty());
        let old = then(true, frame(3, b"three"));
        assert!(old.len() == 1 && old[0].contains("leaves under epoch 1"), "{old:?}");
        let copy = [reserved(1, 1, 0, 16), frame(3, b"three")];
        let copy = copy.into_iter().chain(taken_over(true)).chain([frame(3, b"three")]);
        assert!(found(copy).is_empty(), "the same bytes once more");
    }

    #[test]
    fn one_entry_with_two_outcomes_and_an_epoch_of_two_owners_are_caught() {
        let apart = [reserved_at("n1", 1, (1, 1, 0, 16)), reserved_at("n2", 1, (1, 1, 0, 17))];
        assert!(found(apart)[0].contains("another"));
        let same = [reserved_at("n1", 1, (1, 1, 0, 16)), reserved_at("n2", 1, (1, 1, 0, 16))];
        assert!(found(same).is_empty());
        let both = [reserved_at("n1", 1, (1, 1, 0, 16)), reserved_at("n1", 2, (2, 1, 16, 32))];
        assert!(found(both)[0].contains("epoch 1 is 2's, and was 1's"));
        let lost = [disk_lost(true), reserved_at("n1", 1, (1, 1, 0, 16))];
        assert!(found(lost).is_empty());
    }
}
