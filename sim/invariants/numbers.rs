//! Tracks which downlink frame counters the cluster has reserved for which node.

use std::collections::BTreeMap;

use lorawan::{DevAddr, DevEui};
use mac::Grant;

/// The map key under which the checkers track a session's downlink frame counters. The key consists
/// of the DevEUI and the session's DevAddr.
pub(super) type Counter = (DevEui, DevAddr);

/// Identifies a reservation of downlink frame counters. The first element is the Raft id of the
/// node that reserved the frame counters. The second element is the reservation's epoch number
/// (`home_epoch`). The node that owns the reserved frame counters is called the device's home node.
/// Each new reservation starts a new epoch, but extending an existing reservation does not.
pub(super) type Home = (u64, u32);

/// Returns the pair that identifies a reservation of frame counters: the owning node's Raft id and
/// the epoch number.
pub(super) const fn home_of(grant: &Grant) -> Home {
    (grant.home.0, grant.home_epoch)
}

/// The ranges of downlink frame counters that the cluster has reserved for one session. The map is
/// keyed by the first frame counter of each range. Each map entry stores the exclusive end of a
/// frame counter range and the node that owns the range.
#[derive(Debug, Default)]
pub(super) struct Ranges(BTreeMap<u32, (u32, Home)>);

impl Ranges {
    /// Adds a reserved range of frame counters. Adjacent ranges of frame counters are merged if the
    /// same node reserved them in the same epoch.
    ///
    /// Errors: some of the frame counters already belong to another reservation. The error value
    /// holds the `home_epoch` of the conflicting reservation and the Raft id of the node that owns
    /// it.
    pub(super) fn add(&mut self, grant: &Grant) -> Result<(), Home> {
        let (mut lo, mut hi) = (grant.lo, grant.hi);
        let home = home_of(grant);
        let touching = self.0.range(..=hi).rev().take_while(|(_, (end, _))| *end >= lo);
        let touching: Vec<(u32, u32, Home)> =
            touching.map(|(from, (end, whose))| (*from, *end, *whose)).collect();
        let other = touching
            .iter()
            .find(|(from, end, whose)| *whose != home && *from < grant.hi && *end > grant.lo);
        if let Some((_, _, whose)) = other {
            return Err(*whose);
        }
        for (from, end, _) in touching.iter().filter(|(_, _, whose)| *whose == home) {
            self.0.remove(from);
            (lo, hi) = (lo.min(*from), hi.max(*end));
        }
        if lo < hi {
            self.0.insert(lo, (hi, home));
        }
        Ok(())
    }

    /// Looks up the reserved range that contains the given frame counter. Returns the Raft id of
    /// the node that reserved the frame counter, together with the `home_epoch` field of that
    /// reservation.
    pub(super) fn home(&self, number: u32) -> Option<Home> {
        let (_, (end, home)) = self.0.range(..=number).next_back()?;
        (number < *end).then_some(*home)
    }
}

#[cfg(test)]
mod tests {
    use mac::NodeId;

    use super::*;

    fn grant(home: u64, home_epoch: u32, lo: u32, hi: u32) -> Grant {
        Grant { home: NodeId(home), home_epoch, lo, hi }
    }

    #[test]
    fn a_range_grows_and_shrinks_from_below_and_stays_its_homes() {
        let mut ranges = Ranges::default();
        for one in
            [grant(1, 1, 0, 16), grant(1, 1, 9, 25), grant(2, 2, 25, 26), grant(1, 1, 30, 30)]
        {
            assert_eq!(ranges.add(&one), Ok(()));
        }
        let homes = [0, 24, 25, 26].map(|number| ranges.home(number));
        assert_eq!(homes, [Some((1, 1)), Some((1, 1)), Some((2, 2)), None]);
        assert_eq!(ranges.add(&grant(1, 3, 25, 41)), Err((2, 2)));
        assert_eq!(ranges.add(&grant(1, 3, 26, 42)), Ok(()));
    }
}
