//! Keeps the uplinks that may come from a local join of another member.
//!
//! A device can join on one side of a partition, and then be heard only on the other. Its DevAddr
//! names the lane of the member that has answered. Such uplinks wait in memory until the session
//! arrives, however long the partition lasts, and whether or not this node has a quorum.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use clock::{Now, WallTime};
use lorawan::{DevAddr, Frame, Uplink};

use crate::JoinLane;
use crate::machine::Mac;
use crate::machine::views::Devices;

/// About 8 MB. Beyond this number a new uplink evicts the oldest.
const FRAMES_MAX: usize = 16_384;

#[derive(Debug, Default)]
pub(crate) struct OtherLanes {
    /// By DevAddr and order of arrival.
    frames: BTreeMap<(DevAddr, u64), (WallTime, Uplink)>,
    arrivals: BTreeMap<u64, DevAddr>,
    evicted: u64,
}

impl OtherLanes {
    /// Keeps an uplink that no session verifies, if its address is in another member's lane.
    pub(super) fn note(&mut self, now: WallTime, devices: &impl Devices, rx: &Uplink) {
        let Ok(Frame::Data(frame)) = Frame::parse(&rx.phy_payload) else { return };
        let dev_addr = frame.dev_addr;
        let last = self.frames.range((dev_addr, 0)..=(dev_addr, u64::MAX)).next_back();
        let is_copy = last.is_some_and(|(_, (_, last))| last.phy_payload == rx.phy_payload);
        if is_copy || !devices.is_lane_of_peer(JoinLane::of(dev_addr)) {
            return;
        }
        let number = self.arrivals.last_key_value().map_or(0, |(last, _)| last + 1);
        // A slice would keep the whole message of the gateway in memory.
        let phy_payload = Bytes::copy_from_slice(&rx.phy_payload);
        let rx = Uplink { phy_payload, context: Bytes::new(), ..rx.clone() };
        self.arrivals.insert(number, dev_addr);
        self.frames.insert((dev_addr, number), (now, rx));
        if self.arrivals.len() > FRAMES_MAX
            && let Some((number, dev_addr)) = self.arrivals.pop_first()
        {
            self.frames.remove(&(dev_addr, number));
            self.evicted += 1;
        }
    }

    pub(super) fn contains(&self, rx: &Uplink) -> bool {
        let Ok(Frame::Data(frame)) = Frame::parse(&rx.phy_payload) else { return false };
        let kept = self.frames.range((frame.dev_addr, 0)..=(frame.dev_addr, u64::MAX));
        kept.rev().any(|(_, (_, kept))| kept.phy_payload == rx.phy_payload)
    }

    pub(super) fn take_evicted(&mut self) -> u64 {
        core::mem::take(&mut self.evicted)
    }

    fn take(&mut self, dev_addr: DevAddr) -> Vec<(WallTime, Uplink)> {
        let taken = self.frames.extract_if((dev_addr, 0)..=(dev_addr, u64::MAX), |_, _| true);
        let forget = |((_, number), frame)| {
            self.arrivals.remove(&number);
            frame
        };
        taken.map(forget).collect()
    }
}

impl Mac {
    /// Call this when the node has learned of another member's local join with this address.
    pub fn handle_local_session(&mut self, now: Now, devices: &impl Devices, dev_addr: DevAddr) {
        for (received_at, rx) in self.other_lanes.take(dev_addr) {
            if let Ok(Frame::Data(frame)) = Frame::parse(&rx.phy_payload) {
                self.verify_late(now, devices, &frame, &rx, received_at);
            }
        }
    }

    /// Call this after a snapshot, which may have brought the sessions of local joins.
    pub fn find_local_sessions(&mut self, now: Now, devices: &impl Devices) {
        for dev_addr in self.other_lanes.arrivals.values().copied().collect::<BTreeSet<_>>() {
            if devices.sessions(dev_addr).iter().any(|view| view.session.epoch.is_local()) {
                self.handle_local_session(now, devices, dev_addr);
            }
        }
    }
}
