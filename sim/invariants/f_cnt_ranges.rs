//! Tracks which downlink frame counters the cluster has reserved for which node.

use std::collections::BTreeMap;

use lorawan::{DevAddr, DevEui, FCntKind};
use mac::FCntRange;

/// The map key under which the checkers track a session's downlink frame counters. The key consists
/// of the DevEUI, the session's DevAddr and the counter.
pub(super) type SessionId = (DevEui, DevAddr, FCntKind);

/// Identifies a reservation of downlink frame counters. The first element is the Raft id of the
/// node that reserved the frame counters. The second element is the reservation's epoch number
/// (`owner_epoch`). The node that owns the reserved frame counters is called the device's owner.
/// Each new reservation starts a new epoch, but extending an existing reservation does not.
pub(super) type Owner = (u64, u32);

/// Returns the pair that identifies a reservation of frame counters: the owning node's Raft id and
/// the epoch number.
pub(super) const fn owner_of(range: &FCntRange) -> Owner {
    (range.owner.0, range.owner_epoch)
}

/// The ranges of downlink frame counters that the cluster has reserved for one session. The map is
/// keyed by the first frame counter of each range. Each map entry stores the exclusive end of a
/// frame counter range and the node that owns the range.
#[derive(Debug, Default)]
pub(super) struct FCntRanges(BTreeMap<u32, (u32, Owner)>);

impl FCntRanges {
    /// Adds a reserved range of frame counters. Adjacent ranges of frame counters are merged if the
    /// same node reserved them in the same epoch.
    ///
    /// Errors: some of the frame counters already belong to another reservation. The error value
    /// holds the `owner_epoch` of the conflicting reservation and the Raft id of the node that owns
    /// it.
    pub(super) fn add(&mut self, range: &FCntRange) -> Result<(), Owner> {
        let (mut lo, mut hi) = (range.lo, range.hi);
        let owner = owner_of(range);
        let touching = self.0.range(..=hi).rev().take_while(|(_, (end, _))| *end >= lo);
        let touching: Vec<(u32, u32, Owner)> =
            touching.map(|(from, (end, whose))| (*from, *end, *whose)).collect();
        let other = touching
            .iter()
            .find(|(from, end, whose)| *whose != owner && *from < range.hi && *end > range.lo);
        if let Some((_, _, whose)) = other {
            return Err(*whose);
        }
        for (from, end, _) in touching.iter().filter(|(_, _, whose)| *whose == owner) {
            self.0.remove(from);
            (lo, hi) = (lo.min(*from), hi.max(*end));
        }
        if lo < hi {
            self.0.insert(lo, (hi, owner));
        }
        Ok(())
    }

    /// Looks up the reserved range that contains the given frame counter. Returns the Raft id of
    /// the node that reserved the frame counter, together with the `owner_epoch` field of that
    /// reservation.
    pub(super) fn owner(&self, f_cnt: u32) -> Option<Owner> {
        let (_, (end, owner)) = self.0.range(..=f_cnt).next_back()?;
        (f_cnt < *end).then_some(*owner)
    }
}

#[cfg(test)]
mod tests {
    use mac::NodeId;

    use super::*;

    fn range(owner: u64, owner_epoch: u32, lo: u32, hi: u32) -> FCntRange {
        FCntRange { owner: NodeId(owner), owner_epoch, lo, hi }
    }

    #[test]
    fn a_range_grows_and_shrinks_from_below_and_keeps_its_owner() {
        let mut ranges = FCntRanges::default();
        for one in
            [range(1, 1, 0, 16), range(1, 1, 9, 25), range(2, 2, 25, 26), range(1, 1, 30, 30)]
        {
            assert_eq!(ranges.add(&one), Ok(()));
        }
        let owners = [0, 24, 25, 26].map(|f_cnt| ranges.owner(f_cnt));
        assert_eq!(owners, [Some((1, 1)), Some((1, 1)), Some((2, 2)), None]);
        assert_eq!(ranges.add(&range(1, 3, 25, 41)), Err((2, 2)));
        assert_eq!(ranges.add(&range(1, 3, 26, 42)), Ok(()));
    }
}
