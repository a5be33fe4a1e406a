//! S2, downlink frame counters: every new downlink has a frame counter that has never been used
//! before and is acceptable to the device.
//!
//! The node that assigns frame counters to a device's downlinks is called the device's owner.
//! The cluster reserves ranges of the device's downlink frame counters for that node to use. Each
//! new range of frame counters gets a higher sequence number than the device's previous range. The
//! checker compares the reserved frame counter ranges with the downlinks that nodes send:
//!
//! * A node uses a downlink frame counter only after the cluster has reserved that counter for the
//!   node. No frame counter belongs to two different reservations, even if both are for the same
//!   node.
//! * If two downlinks in a session have the same frame counter, they must be byte-for-byte
//!   identical. A node is allowed to resend an identical downlink in RX2, through another gateway,
//!   or in response to a retransmitted uplink.
//! * The gap between a downlink's frame counter and the device's last accepted counter must be less
//!   than 16,384.
//!
//! Frames can overtake each other on their way. What that costs is measured as `rejected`.
//!
//! Source: LoRaWAN 1.0.3 §4.3.1.5.

use std::collections::BTreeMap;

use bytes::Bytes;
use lorawan::DevEui;
use mac::FCntRange;

use super::f_cnt_ranges::{FCntRanges, SessionId, owner_of};
use super::{Cases, Invariant, Rule, Violation, violation};
use crate::oracle::{Ciphertext, Fact, FramePart, Judgement, Observation};

/// A device older than LoRaWAN 1.0.4 rejects a downlink whose frame counter is at least this far
/// ahead of the last accepted counter.
const GAP_MAX: u32 = 16_384;

#[derive(Debug, Default)]
struct SessionFCnts {
    reserved: FCntRanges,
    /// The downlink that was sent with each frame counter.
    left: BTreeMap<u32, Bytes>,
    /// The highest frame counter that the device has accepted.
    taken: Option<u32>,
}

/// Checks that every new downlink has a frame counter that is unused and acceptable to the device
/// (invariant S2).
#[derive(Debug, Default)]
pub struct FCntOnce {
    counters: BTreeMap<SessionId, SessionFCnts>,
    frames: BTreeMap<(DevEui, Bytes), (SessionId, u32)>,
    cases: Cases,
}

impl FCntOnce {
    fn handed(&mut self, of: SessionId, f_cnt: u32, parts: &[Ciphertext]) -> Option<String> {
        let whole = parts.iter().find(|part| part.part == FramePart::Frame)?;
        self.frames.insert((of.0, whole.bytes.clone()), (of, f_cnt));
        let f_cnts = self.counters.entry(of).or_default();
        let first = f_cnts.left.get(&f_cnt);
        if let Some(first) = first {
            let differs = *first != whole.bytes;
            return differs.then(|| format!("{f_cnt} of {of:?} is two frames"));
        }
        f_cnts.left.insert(f_cnt, whole.bytes.clone());
        self.cases.judge(Rule::FCnts);
        if f_cnts.reserved.owner(f_cnt).is_none() {
            return Some(format!("{f_cnt} of {of:?} left, and it was reserved for no node"));
        }
        let gap = f_cnt.saturating_sub(f_cnts.taken.unwrap_or(0));
        (gap >= GAP_MAX).then(|| format!("{f_cnt} of {of:?}: the device took {:?}", f_cnts.taken))
    }

    fn taken(&mut self, device: DevEui, phy_payload: &Bytes) {
        let Some((of, f_cnt)) = self.frames.get(&(device, phy_payload.clone())) else { return };
        if let Some(f_cnts) = self.counters.get_mut(of) {
            f_cnts.taken = f_cnts.taken.max(Some(*f_cnt));
        }
    }
}

impl Invariant for FCntOnce {
    fn name(&self) -> &'static str {
        "S2"
    }

    fn cases(&self) -> &Cases {
        &self.cases
    }

    fn observe(&mut self, seen: &Observation) -> Vec<Violation> {
        #[expect(clippy::wildcard_enum_match_arm, reason = "three facts concern it")]
        let wrong = match &seen.fact {
            Fact::FCntsReserved { device, dev_addr, counter, range, .. } => {
                let of = (*device, *dev_addr, *counter);
                let added = self.counters.entry(of).or_default().reserved.add(range);
                added.err().map(|other| {
                    let (owner, FCntRange { lo, hi, .. }) = (owner_of(range), range);
                    format!(
                        "{lo}..{hi} of {of:?} is reserved for {owner:?}, a part was for {other:?}"
                    )
                })
            }
            Fact::DownlinkSent { device, dev_addr, f_cnt, counter, ciphertexts, .. } => {
                self.handed((*device, *dev_addr, *counter), *f_cnt, ciphertexts)
            }
            Fact::Judged { device, phy_payload, judgement: Judgement::Taken } => {
                self.taken(*device, phy_payload);
                None
            }
            _ => None,
        };
        wrong.map(|text| violation("S2", seen, text)).into_iter().collect()
    }

    fn closing(&self) -> Option<String> {
        let left: usize = self.counters.values().map(|f_cnts| f_cnts.left.len()).sum();
        Some(format!("{left} frame counters used, each reserved once"))
    }
}

#[cfg(test)]
mod tests {
    use super::super::fixtures::{device, frame, judge, reserved};
    use super::*;

    fn found(history: impl IntoIterator<Item = Fact>) -> Vec<String> {
        judge(&mut FCntOnce::default(), history)
    }

    fn took(bytes: &'static [u8]) -> Fact {
        let judgement = Judgement::Taken;
        Fact::Judged { device: device(1), phy_payload: Bytes::from_static(bytes), judgement }
    }

    #[test]
    fn f_cnts_of_a_range_and_copies_pass() {
        let history = [
            reserved(1, 1, 0, 16),
            frame(0, b"zero"),
            frame(1, b"one"),
            frame(0, b"zero"),
            reserved(2, 2, 16, 32),
            frame(16, b"sixteen"),
            frame(2, b"two"),
        ];
        assert!(found(history).is_empty(), "what another owner has left lies below");
    }

    #[test]
    fn an_f_cnt_reserved_twice_or_never_or_for_two_frames_is_caught() {
        let twice = found([reserved(1, 1, 0, 16), reserved(2, 2, 15, 31)]);
        assert!(twice.len() == 1 && twice[0].contains("a part was for (1, 1)"), "{twice:?}");
        let never = found([reserved(1, 1, 0, 16), frame(16, b"sixteen")]);
        assert!(never.len() == 1 && never[0].contains("it was reserved for no node"), "{never:?}");
        let two = found([reserved(1, 1, 0, 16), frame(0, b"zero"), frame(0, b"null")]);
        assert!(two.len() == 1 && two[0].contains("is two frames"), "{two:?}");
    }

    #[test]
    fn what_a_device_must_refuse_is_caught() {
        let far =
            |f_cnt| [reserved(1, 1, 0, 40_000), frame(7, b"a"), took(b"a"), frame(f_cnt, b"b")];
        assert!(found(far(7 + GAP_MAX - 1)).is_empty());
        let found = found(far(7 + GAP_MAX));
        assert!(found.len() == 1 && found[0].contains("the device took Some(7)"), "{found:?}");
    }
}
