//! Who takes part, and who holds which partition.
//!
//! The texts of [`Shortage`] and [`FactorError`] are those of EliasDB (github.com/krotik/eliasdb,
//! `cluster/distributedstorage.go` and the distribution table beside it).

use core::cmp::Reverse;
use std::collections::BTreeMap;

use minicbor::{Decode, Encode};

use crate::MemberId;
use crate::row::mix;
use crate::table::{Table, TableId};

/// Where a member keeps its part of a table. The names are those of Mnesia.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
#[cbor(index_only)]
pub enum CopyKind {
    /// In memory alone. After a restart it is copied from the others.
    #[n(0)]
    Ram,
    /// In the file and in memory. Reads do not touch the file.
    #[n(1)]
    Disc,
    /// In the file alone.
    #[n(2)]
    DiscOnly,
    /// The member holds no partition. What it writes waits in its file for the holders.
    #[n(3)]
    None,
}

impl CopyKind {
    pub(crate) const fn is_in_memory(self) -> bool {
        matches!(self, Self::Ram | Self::Disc)
    }
}

/// One member of a [`Layout`].
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct Member {
    /// The epoch from which it has been in every layout. Tombstones are kept only for members of
    /// the layout. A member whose `since` rises therefore drops the tables whose rows do not
    /// expire, and copies them anew.
    #[n(0)]
    pub since: u64,
    /// Whether it holds nothing for now, because it leaves or has been down for long.
    #[n(1)]
    pub is_drained: bool,
    /// The kinds of copy that differ from [`Table::default_copy`].
    #[n(2)]
    pub copies: BTreeMap<TableId, CopyKind>,
    /// Members of one site can be lost together. One without a site is a site of its own.
    #[n(3)]
    pub site: Option<String>,
}

/// The members and the replication factor. The caller agrees on it by other means, like a log.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct Layout {
    /// Rises with each change. Two layouts of one epoch are equal.
    #[n(0)]
    pub epoch: u64,
    /// On how many members each partition lies, if there are as many.
    #[n(1)]
    pub factor: u8,
    /// The members.
    #[n(2)]
    pub members: BTreeMap<MemberId, Member>,
}

/// Why rows have fewer copies than they should. The store goes on all the same.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Shortage {
    /// Fewer members can hold the table than the factor asks for.
    #[error("Not enough members ({members}) for given replication factor: {factor}")]
    NotEnoughMembers {
        /// The members that can hold it.
        members: usize,
        /// The replication factor.
        factor: u8,
    },
    /// So many members are out of reach that a partition may have no holder left.
    #[error(
        "Storage disabled: Too many members failed (total: {total}, failed: {failed}, \
         replication: {factor})"
    )]
    TooManyFailed {
        /// The members that can hold the table.
        total: usize,
        /// Those of them that are out of reach.
        failed: usize,
        /// The replication factor.
        factor: u8,
    },
}

/// Why an operator's replication factor is refused.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum FactorError {
    /// It is 0.
    #[error("Replication factor must be > 0")]
    Zero,
    /// It is above the number of members.
    #[error(transparent)]
    TooHigh(Shortage),
}

impl Layout {
    /// Checks a factor that an operator wants to set.
    pub fn check_factor(&self, factor: u8) -> Result<(), FactorError> {
        let members = self.members.values().filter(|member| !member.is_drained).count();
        match usize::from(factor) {
            0 => Err(FactorError::Zero),
            wanted if wanted > members => {
                Err(FactorError::TooHigh(Shortage::NotEnoughMembers { members, factor }))
            }
            _ => Ok(()),
        }
    }

    /// Returns the kind of copy that `member` has of `table`.
    pub fn copy(&self, member: MemberId, table: &Table) -> CopyKind {
        self.members.get(&member).map_or(CopyKind::None, |member| {
            member.copies.get(&table.id).copied().unwrap_or(table.default_copy)
        })
    }

    /// Returns the holders of a partition, by falling score. The score does not depend on the
    /// table, so that the rows of one subject lie together. No site gets a further copy while
    /// another site has fewer and a member to spare.
    pub fn holders(&self, table: &Table, partition: u8) -> Vec<MemberId> {
        let mut ranked: Vec<_> = self.candidates(table).collect();
        ranked.sort_by_key(|member| Reverse(mix(mix(*member) ^ u64::from(partition))));
        let site = |member: MemberId| self.members[&member].site.as_deref();
        let mut holders = ranked.clone();
        // The sort is stable, so the score decides among the best members of the sites.
        holders.sort_by_key(|&member| {
            let Some(own) = site(member) else { return 0 };
            let better = ranked.iter().take_while(|other| **other != member);
            better.filter(|other| site(**other) == Some(own)).count()
        });
        holders.truncate(usize::from(self.factor.max(1)));
        holders
    }

    pub(crate) fn shortage(
        &self,
        table: &Table,
        is_reachable: impl Fn(MemberId) -> bool,
    ) -> Option<Shortage> {
        let (total, factor) = (self.candidates(table).count(), self.factor.max(1));
        let failed = self.candidates(table).filter(|member| !is_reachable(*member)).count();
        if total < usize::from(factor) {
            return Some(Shortage::NotEnoughMembers { members: total, factor });
        }
        (failed >= usize::from(factor)).then_some(Shortage::TooManyFailed { total, failed, factor })
    }

    fn candidates(&self, table: &Table) -> impl Iterator<Item = MemberId> {
        let staying = self.members.iter().filter(|(_, member)| !member.is_drained);
        staying.map(|(id, _)| *id).filter(|id| self.copy(*id, table) != CopyKind::None)
    }
}
