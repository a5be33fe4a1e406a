//! Keeps full ranges reserved for a session whose profile has local downlinks.

use super::{RANGE_MAX, SKIPPED_MAX, reserve_range};
use crate::{DeviceSession, DownlinkCounter, FCntRange, NodeId};

impl DeviceSession {
    /// Returns the range of AFCntDown, if it was reserved ahead. A range of one counter may belong
    /// to an item of the log, whose node has kept no record of using it.
    #[must_use]
    pub fn a_range_ahead(&self) -> Option<FCntRange> {
        self.a_f_cnt_down.range.filter(|range| range.hi - range.lo > 1)
    }
}

/// Returns NFCntDown and AFCntDown with full ranges. They go to the node that has the range of
/// NFCntDown, or else to `claimant`.
#[must_use]
pub fn with_ranges_ahead(session: &DeviceSession, claimant: NodeId) -> [DownlinkCounter; 2] {
    let (mut n, mut a) = (session.n_f_cnt_down, session.a_f_cnt_down);
    let owner = n.range.map_or(claimant, |range| range.owner);
    let fill = |counter: &mut DownlinkCounter, kept: Option<FCntRange>| {
        if counter.skipped < Some(SKIPPED_MAX) {
            reserve_range(counter, owner, kept.map(|range| range.lo), RANGE_MAX);
        }
    };
    fill(&mut n, session.n_f_cnt_down.range);
    if session.mac_version.is_1_1() && n.range.is_some() {
        fill(&mut a, session.a_range_ahead());
    }
    [n, a]
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::MacVersion;
    use crate::fixtures::{OWNER, profile, session};

    #[test]
    fn a_range_ahead_lies_above_an_assigned_counter_and_respects_the_skipped_ones() {
        let mut one = session(&profile("EU868"));
        one.mac_version = MacVersion::V1_1_0;
        reserve_range(&mut one.a_f_cnt_down, OWNER, None, 1);
        let full = with_ranges_ahead(&one, OWNER);
        assert_eq!(full[1].range.map(|range| (range.lo, range.hi)), Some((1, 257)));
        one.n_f_cnt_down.skipped = Some(SKIPPED_MAX);
        assert_eq!(with_ranges_ahead(&one, OWNER), [one.n_f_cnt_down, one.a_f_cnt_down]);
        [one.n_f_cnt_down, one.a_f_cnt_down] = full;
        assert_eq!(with_ranges_ahead(&one, NodeId(99)), full, "the holder keeps them");
    }
}
