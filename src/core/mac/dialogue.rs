//! What a session remembers of its exchange of MAC commands.

use minicbor::{Decode, Encode};

/// A set of MAC command identifiers (CIDs): those below 0x18, and those of relays.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Encode, Decode)]
#[cbor(transparent)]
pub struct CidSet(#[n(0)] u32);

impl CidSet {
    /// Returns whether the set has this identifier.
    #[must_use]
    pub fn contains(self, cid: u8) -> bool {
        self.0.checked_shr(bit_of(cid)).is_some_and(|bits| bits & 1 == 1)
    }

    /// Returns whether the set has no identifier.
    #[must_use]
    pub const fn is_empty(self) -> bool {
        self.0 == 0
    }

    pub(crate) fn insert(&mut self, cid: u8) {
        self.0 |= 1_u32.checked_shl(bit_of(cid)).unwrap_or(0);
    }
}

/// No command has an identifier from 0x18 to 0x1F.
fn bit_of(cid: u8) -> u32 {
    u32::from(if (0x40..=0x47).contains(&cid) { cid - 0x40 + 0x18 } else { cid })
}

/// The state of the MAC dialogue, beside the pending requests. Only the replay of an old log
/// meets a session that has sent an uplink and has none.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct Dialogue {
    /// FCntUp of the last uplink without ADRACKReq.
    #[n(0)]
    pub answered_f_cnt: u32,
    /// Whether the device may have another power or NbTrans than the session says.
    #[n(1)]
    pub is_link_in_doubt: bool,
    /// The answers in the last uplink that the device repeats until it hears a downlink.
    #[n(2)]
    pub sticky: CidSet,
    /// The requests that are not sent until `resumes_at`.
    #[n(3)]
    pub paused: CidSet,
    /// FCntUp of the uplink that ends the pause.
    #[n(4)]
    pub resumes_at: u32,
    /// Number of pauses so far. Each is twice as long as the one before.
    #[n(5)]
    pub pauses: u8,
    /// The counter of the downlink with the last DevStatusReq, until its gateway has answered.
    #[n(6)]
    pub status_f_cnt_down: Option<u32>,
    /// The index of the last channel that the device has refused. Higher ones are offered first.
    #[n(7)]
    pub refused_channel: Option<u8>,
}
