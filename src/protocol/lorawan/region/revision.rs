//! The revisions of the regional parameters, and the table that each chooses for a region.

use minicbor::{Decode, Encode};

use super::{Region, as923, au915, cn470, eu868, in865, kr920, us915};

/// A revision of the regional parameters, oldest first. Those with equal tables share a variant.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
#[cbor(index_only)]
pub enum Revision {
    /// RP001 1.0.2 revision A, and the tables inside LoRaWAN 1.0.0 and 1.0.1.
    #[n(0)]
    V1_0_2A,
    /// RP001 1.0.2 revision B.
    #[n(1)]
    V1_0_2B,
    /// RP001 1.1 revision A.
    #[n(2)]
    V1_1A,
    /// RP001 1.0.3 revision A, and 1.1 revision B.
    #[n(3)]
    V1_0_3A,
    /// RP002 1.0.0.
    #[n(4)]
    Rp002V1_0_0,
    /// RP002 1.0.1 and later.
    #[n(5)]
    Rp002V1_0_1,
}

/// Each table that is not the newest of its region, with the last revision that has it. The older
/// tables of a region come first.
pub const EARLIER_TABLES: [(&Region, Revision); 10] = [
    (&eu868::SIX_POWERS, Revision::V1_0_2A),
    (&us915::ELEVEN_POWERS, Revision::V1_0_2B),
    (&au915::FROM_SF10, Revision::V1_0_2A),
    (&au915::NO_DWELL_TIME, Revision::V1_1A),
    (&as923::FROM_14_DBM, Revision::V1_0_2A),
    (&as923::RP001, Revision::V1_0_3A),
    (&as923::RP002_1_0_0, Revision::Rp002V1_0_0),
    (&in865::RP001, Revision::V1_0_3A),
    (&kr920::FROM_20_DBM, Revision::V1_0_2A),
    (&cn470::FROM_17_DBM, Revision::V1_0_2A),
];

impl Region {
    /// Returns this region's table as it is in `revision`.
    #[must_use]
    pub fn in_revision(&'static self, revision: Revision) -> &'static Self {
        let mut earlier = EARLIER_TABLES.into_iter();
        let found = earlier.find(|(table, last)| revision <= *last && table.name == self.name);
        found.map_or(self, |(table, _)| table)
    }
}
