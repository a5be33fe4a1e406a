//! The replicated part of the history: which members keep it, and how many copies they keep.
//! `apply/cluster/history.rs` has the rules.

use std::collections::{BTreeMap, BTreeSet};

use eventual_store::{CopyKind, Layout, TableId};
use minicbor::{Decode, Encode};

use crate::legacy::OldRule;
use crate::{NodeId, State};

/// The layout, and the choices from which it follows.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub(crate) struct HistoryLayout {
    #[n(0)]
    pub(crate) layout: Layout,
    /// `None` until an operator or a configuration has chosen one.
    #[n(1)]
    pub(crate) factor: Option<u8>,
    /// What operators have set. It stays while a member is left out of the layout.
    #[n(2)]
    pub(crate) copies: BTreeMap<NodeId, BTreeMap<TableId, CopyKind>>,
    #[n(3)]
    pub(crate) witnesses: BTreeSet<NodeId>,
}

/// A change of the layout that a node proposes by itself. Applying one twice changes nothing.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub enum LayoutUpdate {
    /// A member says whether it is a witness, which holds no partition.
    #[n(0)]
    Witness {
        /// The member.
        #[n(0)]
        node: NodeId,
        /// Whether it is one.
        #[n(1)]
        is_witness: bool,
    },
    /// The leader leaves a cleaned member out, so that tombstones no longer wait for it.
    #[n(1)]
    LeaveOut {
        /// The member.
        #[n(0)]
        node: NodeId,
        /// Its [`crate::Member::cleaned_at`]. If that has changed, the member was back meanwhile.
        #[n(1)]
        cleaned_at: u64,
    },
    /// The factor of a node's configuration. It counts only if none was chosen before, and may be
    /// above the number of members, because the others join later.
    #[n(2)]
    InitialFactor(#[n(0)] u8),
}

impl State {
    fn history(&self) -> Option<&HistoryLayout> {
        self.core.history.as_ref().filter(|_| !self.is_under(OldRule::NoHistory))
    }

    /// Returns the layout of the history.
    pub fn history_layout(&self) -> Layout {
        self.history().map(|history| history.layout.clone()).unwrap_or_default()
    }

    /// Returns the epoch of [`Self::history_layout`].
    pub fn history_epoch(&self) -> u64 {
        self.history().map_or(0, |history| history.layout.epoch)
    }

    /// Returns whether an operator or a configuration has chosen the replication factor.
    pub fn has_chosen_factor(&self) -> bool {
        self.history().is_some_and(|history| history.factor.is_some())
    }

    /// Returns whether a member has said that it is a witness.
    pub fn is_history_witness(&self, node: NodeId) -> bool {
        self.history().is_some_and(|history| history.witnesses.contains(&node))
    }
}
