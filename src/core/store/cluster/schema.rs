//! Where a member keeps the log and the state. Mnesia calls this the copy of the table `schema`.
//! `apply/cluster/schema.rs` has the rules.

use minicbor::{Decode, Encode};

use crate::{Member, State};

/// Maximum number of members whose schema is in RAM, beside [`crate::limits::MEMBERS_MAX`]. Each
/// member has a link to each other one, and the leader sends the log to all.
pub const RAM_MEMBERS_MAX: usize = 16;

/// Where a member keeps the log. A raft id never changes its storage: a node that changes is
/// admitted anew, and replaces the member that it was.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Encode, Decode)]
#[cbor(index_only)]
pub enum SchemaCopy {
    /// On its disk. Only such a member gets a vote.
    #[default]
    #[n(0)]
    Disc,
    /// In its memory.
    #[n(1)]
    Ram,
    /// In its memory, and the node was told to return with a disk.
    #[n(2)]
    ToDisc,
    /// On its disk, and the node was told to give up its vote and to return without a disk.
    #[n(3)]
    ToRam,
}

impl SchemaCopy {
    /// The name of the copy in the API.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Disc => "disc",
            Self::Ram => "ram",
            Self::ToDisc => "to_disc",
            Self::ToRam => "to_ram",
        }
    }
}

impl Member {
    /// Returns where the member keeps the log.
    pub fn schema(&self) -> SchemaCopy {
        self.schema.unwrap_or_default()
    }

    /// Returns whether the member forgets everything when its process ends.
    pub fn is_in_memory(&self) -> bool {
        matches!(self.schema(), SchemaCopy::Ram | SchemaCopy::ToDisc)
    }

    /// Returns whether the member is one of the [`crate::limits::MEMBERS_MAX`] that can vote.
    pub fn has_voter_place(&self) -> bool {
        self.schema() != SchemaCopy::Ram
    }
}

impl State {
    /// Returns whether `node` is a member whose storage is in memory.
    pub fn is_in_memory(&self, node: crate::NodeId) -> bool {
        self.member(node).is_some_and(Member::is_in_memory)
    }
}
