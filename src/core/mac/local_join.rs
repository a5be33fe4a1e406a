//! The numbers of a *local join*: a join that a node answers without a quorum.
//!
//! Session keys follow from the JoinNonce, so two nodes must never use the same one, even if they
//! cannot talk. Each member therefore has a *lane*, and uses only the JoinNonces whose low four
//! bits are that lane. This needs no reservation, so it covers devices that were never heard.

use lorawan::JoinNonce;
use planted_bugs::Bug;

use crate::{FCntRange, NodeId, SessionEpoch};

/// A node stays less than this far above the next JoinNonce of its replicated state, which allows
/// 128 joins of one device. So the log can skip all JoinNonces that an absent node may have used.
pub const LOCAL_NONCE_WINDOW: u32 = 128 * JoinLane::COUNT;
/// The downlink frame counters below this value belong to the node that has answered a local join.
/// The device sees its counter jump to this value when the partition has healed.
const LOCAL_F_CNTS: u32 = 1_024;
/// The log counts its epochs up from 1, and never reaches this bit.
const LOCAL_EPOCH: u32 = 1 << 31;

/// The low four bits of the JoinNonces and DevAddrs that one member gives out without a quorum.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct JoinLane(pub u32);

impl JoinLane {
    /// The number of lanes, with that of the log.
    pub const COUNT: u32 = 16;
    /// The lane of the joins that are committed before they are answered.
    pub const LOG: Self = Self(0);

    /// Returns the lane's first JoinNonce that is not below `lowest`.
    #[must_use]
    pub fn first_from(self, lowest: JoinNonce) -> JoinNonce {
        if planted_bugs::planted(Bug::JoinLanesShared) {
            return lowest;
        }
        JoinNonce(lowest.0.saturating_add(self.0.wrapping_sub(lowest.0) % Self::COUNT))
    }
}

impl SessionEpoch {
    /// Returns the epoch of a local join's session. The log keeps it, so that the ids of the
    /// session's events are known before the commit.
    #[must_use]
    pub const fn local(join_nonce: JoinNonce) -> Self {
        Self(LOCAL_EPOCH | join_nonce.0)
    }

    /// Returns whether a local join has begun the session. Such an epoch does not tell whether the
    /// session is older or newer than another.
    #[must_use]
    pub const fn is_local(self) -> bool {
        self.0 & LOCAL_EPOCH != 0
    }
}

impl FCntRange {
    /// Returns the range that a node has without a reservation, in the session of its local join.
    #[must_use]
    pub const fn of_local_join(owner: NodeId) -> Self {
        Self { owner, owner_epoch: 1, lo: 0, hi: LOCAL_F_CNTS }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_lane_has_every_sixteenth_join_nonce() {
        let first = |lane, lowest| JoinLane(lane).first_from(JoinNonce(lowest)).0;
        assert_eq!([1, 3, 4, 19, 20].map(|lowest| first(3, lowest)), [3, 3, 19, 19, 35]);
        assert_eq!([1, 16, 17].map(|lowest| first(0, lowest)), [16, 16, 32]);
    }
}
