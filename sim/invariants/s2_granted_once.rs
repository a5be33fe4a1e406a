//! S2, downlink frame counters: every new downlink has a frame counter that has never been used
//! before and is acceptable to the device.
//!
//! The node that assigns frame counters to a device's downlinks is called the device's home node.
//! The cluster reserves ranges of the device's downlink frame counters for that node to use. Each
//! new range of frame counters gets a higher sequence number than the device's previous range. The
//! checker compares the reserved frame counter ranges with the downlinks that nodes send:
//!
//! * A node uses a downlink frame counter only after the cluster has reserved that counter for the
//!   node. No frame counter belongs to two different reservations, even if both are for the same
//!   node.
//! * A node uses the frame counters of each reserved range in ascending order.
//! * If two downlinks in a session have the same frame counter, they must be byte-for-byte
//!   identical. A node is allowed to resend an identical downlink in RX2, through another gateway,
//!   or in response to a retransmitted uplink.
//! * The gap between a downlink's frame counter and the device's last accepted counter must be less
//!   than 16,384.
//!
//! A network partition between two nodes can delay a downlink until its receive window has closed.
//! The checker does not verify the order of downlinks that miss their receive window, because no
//! device receives such downlinks. This invariant is no longer checked after a majority of the
//! nodes have lost data from their disks.
//!
//! Source: LoRaWAN 1.0.3 §4.3.1.5.

use std::collections::BTreeMap;

use bytes::Bytes;
use lorawan::DevEui;
use mac::Grant;

use super::lateness::Lateness;
use super::numbers::{Counter, Home, Ranges, home_of};
use super::{Invariant, Violation, violation};
use crate::oracle::{Ciphertext, Fact, Field, Judgement, Seen};

/// A device older than LoRaWAN 1.0.4 rejects a downlink whose frame counter is at least this far
/// ahead of the last accepted counter.
const GAP_MAX: u32 = 16_384;

#[derive(Debug, Default)]
struct Numbers {
    granted: Ranges,
    /// The downlink that was sent with each frame counter.
    left: BTreeMap<u32, Bytes>,
    /// The highest frame counter used so far in each reserved range. The map key has two parts: the
    /// Raft id of the node that owns the frame counters, and the sequence number of their
    /// reservation.
    highest: BTreeMap<Home, u32>,
    /// The highest frame counter that the device has accepted.
    taken: Option<u32>,
}

/// Checks that every new downlink has a frame counter that is unused and acceptable to the device
/// (invariant S2).
#[derive(Debug, Default)]
pub struct GrantedOnce {
    counters: BTreeMap<Counter, Numbers>,
    frames: BTreeMap<(DevEui, Bytes), (Counter, u32)>,
    lateness: Lateness,
    void: bool,
}

impl GrantedOnce {
    fn handed(
        &mut self,
        of: Counter,
        number: u32,
        parts: &[Ciphertext],
        late: bool,
    ) -> Option<String> {
        let whole = parts.iter().find(|part| part.field == Field::Frame)?;
        self.frames.insert((of.0, whole.bytes.clone()), (of, number));
        let numbers = self.counters.entry(of).or_default();
        let first = numbers.left.get(&number);
        if let Some(first) = first {
            let differs = *first != whole.bytes;
            return differs.then(|| format!("{number} of {of:?} is two frames"));
        }
        numbers.left.insert(number, whole.bytes.clone());
        let Some(home) = numbers.granted.home(number) else {
            return Some(format!("{number} of {of:?} left, and no node was granted it"));
        };
        if late {
            return None;
        }
        let highest = numbers.highest.entry(home).or_insert(number);
        if *highest > number {
            return Some(format!("{number} of {of:?} left after {highest}, both of {home:?}"));
        }
        *highest = number;
        let gap = number.saturating_sub(numbers.taken.unwrap_or(0));
        (gap >= GAP_MAX).then(|| format!("{number} of {of:?}: the device took {:?}", numbers.taken))
    }

    fn taken(&mut self, device: DevEui, phy_payload: &Bytes) {
        let Some((of, number)) = self.frames.get(&(device, phy_payload.clone())) else { return };
        if let Some(numbers) = self.counters.get_mut(of) {
            numbers.taken = numbers.taken.max(Some(*number));
        }
    }
}

impl Invariant for GrantedOnce {
    fn name(&self) -> &'static str {
        "S2"
    }

    fn observe(&mut self, seen: &Seen) -> Vec<Violation> {
        if self.void {
            return Vec::new();
        }
        self.lateness.observe(seen);
        #[expect(clippy::wildcard_enum_match_arm, reason = "four facts concern it")]
        let wrong = match &seen.fact {
            Fact::Granted { device, dev_addr, grant, .. } => {
                let of = (*device, *dev_addr);
                let added = self.counters.entry(of).or_default().granted.add(grant);
                added.err().map(|other| {
                    let (home, Grant { lo, hi, .. }) = (home_of(grant), grant);
                    format!("{lo}..{hi} of {of:?} is granted to {home:?}, a part was to {other:?}")
                })
            }
            Fact::DownlinkHanded { how, device, dev_addr, f_cnt, ciphertexts, .. } => {
                let late = self.lateness.is_late(seen.at, how);
                self.handed((*device, *dev_addr), *f_cnt, ciphertexts, late)
            }
            Fact::Judged { device, phy_payload, judgement: Judgement::Taken } => {
                self.taken(*device, phy_payload);
                None
            }
            Fact::DiskLost { .. } => {
                self.void = true;
                None
            }
            _ => None,
        };
        wrong.map(|text| violation("S2", seen, text)).into_iter().collect()
    }

    fn closing(&self) -> Option<String> {
        let left: usize = self.counters.values().map(|numbers| numbers.left.len()).sum();
        Some(format!("{left} numbers left, each granted once"))
    }
}

#[cfg(test)]
mod tests {
    use super::super::history::{device, disk_lost, frame, granted, judge};
    use super::*;

    fn found(history: impl IntoIterator<Item = Fact>) -> Vec<String> {
        judge(&mut GrantedOnce::default(), history)
    }

    fn took(bytes: &'static [u8]) -> Fact {
        let judgement = Judgement::Taken;
        Fact::Judged { device: device(1), phy_payload: Bytes::from_static(bytes), judgement }
    }

    #[test]
    fn numbers_of_a_grant_in_order_and_copies_pass() {
        let history = [
            granted(1, 1, 0, 16),
            frame(0, b"zero"),
            frame(1, b"one"),
            frame(0, b"zero"),
            granted(2, 2, 16, 32),
            frame(16, b"sixteen"),
            frame(2, b"two"),
        ];
        assert!(found(history).is_empty(), "what another home has left lies below");
    }

    #[test]
    fn a_number_granted_twice_or_never_or_out_of_order_or_for_two_frames_is_caught() {
        let twice = found([granted(1, 1, 0, 16), granted(2, 2, 15, 31)]);
        assert!(twice.len() == 1 && twice[0].contains("a part was to (1, 1)"), "{twice:?}");
        let never = found([granted(1, 1, 0, 16), frame(16, b"sixteen")]);
        assert!(never.len() == 1 && never[0].contains("no node was granted it"), "{never:?}");
        let turned = found([granted(1, 1, 0, 16), frame(1, b"one"), frame(0, b"zero")]);
        assert!(turned.len() == 1 && turned[0].contains("left after 1"), "{turned:?}");
        let two = found([granted(1, 1, 0, 16), frame(0, b"zero"), frame(0, b"null")]);
        assert!(two.len() == 1 && two[0].contains("is two frames"), "{two:?}");
        let anew = [granted(1, 1, 0, 16), disk_lost(true), granted(2, 1, 0, 16)];
        assert!(found(anew).is_empty());
    }

    #[test]
    fn what_a_device_must_refuse_is_caught() {
        let far =
            |number| [granted(1, 1, 0, 40_000), frame(7, b"a"), took(b"a"), frame(number, b"b")];
        assert!(found(far(7 + GAP_MAX - 1)).is_empty());
        let found = found(far(7 + GAP_MAX));
        assert!(found.len() == 1 && found[0].contains("the device took Some(7)"), "{found:?}");
    }
}
