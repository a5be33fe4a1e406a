//! Chooses a node's first Raft proposal after booting. The node makes this proposal before it
//! accepts any traffic.

use clock::WallTime;
use rand_chacha::rand_core::Rng as _;
use store::{Feature, Id};

use crate::machine::Node;
use crate::membership::proposals::Housekeeping;

impl Node {
    /// Tells the node whether it booted from an earlier copy of its data folder, such as a disk
    /// snapshot. `copied_at` is the time at which the folder was copied, according to the cluster's
    /// wall clock. Pass `None` if the data folder is not a copy. A copied data folder might not
    /// record the downlink frame counters that the cluster used most recently.
    pub fn set_copied_at(&mut self, copied_at: Option<WallTime>) {
        self.copied_at = copied_at;
    }

    /// Returns the first Raft proposal to make after booting. Normally the first proposal is
    /// `Boot`, which announces that the node has booted. A node that boots from a copied data
    /// folder might not know which downlink frame counters were already used. To avoid reusing a
    /// frame counter, the node first proposes a `SkipFCnts` command, and only then announces its
    /// boot. `SkipFCnts` advances the downlink frame counters. Proposing the same `SkipFCnts`
    /// command twice is harmless, because the counters advance only the first time.
    pub(crate) fn first_report(&self) -> Housekeeping {
        let can_skip = self.state.supports(Feature::SkipFCnts);
        self.copied_at.filter(|_| can_skip).map_or(Housekeeping::Boot, Housekeeping::SkipFCnts)
    }

    pub(crate) fn random_id(&mut self) -> Id {
        let mut drawn = [0; 16];
        self.rng.fill_bytes(&mut drawn);
        Id::from_random(drawn)
    }
}
