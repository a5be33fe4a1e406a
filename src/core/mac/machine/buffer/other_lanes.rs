//! Keeps the uplinks that may come from a local join of another member.
//!
//! A device can join on one side of a partition, and then be heard only on the other. Its DevAddr
//! names the lane of the member that has answered. Such uplinks wait until the session arrives,
//! however long the partition lasts, and whether or not this node has a quorum.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;

use lorawan::{DevAddr, Frame, Uplink};

use super::waiting_uplink::{Storage, WaitingUplink};

/// About 8 MB. Beyond this number a new uplink evicts the oldest.
const FRAMES_MAX: usize = 16_384;

#[derive(Debug, Default)]
pub(super) struct OtherLanes {
    /// By DevAddr and order of arrival.
    frames: BTreeMap<(DevAddr, u64), WaitingUplink>,
    arrivals: BTreeMap<u64, DevAddr>,
    pub(super) evicted: u64,
}

pub(super) fn dev_addr_of(rx: &Uplink) -> Option<DevAddr> {
    let Ok(Frame::Data(frame)) = Frame::parse(&rx.phy_payload) else { return None };
    Some(frame.dev_addr)
}

const fn keys_of(dev_addr: DevAddr) -> RangeInclusive<(DevAddr, u64)> {
    (dev_addr, 0)..=(dev_addr, u64::MAX)
}

impl OtherLanes {
    pub(super) fn note(&mut self, storage: &mut Storage<'_>, uplink: WaitingUplink) {
        let Some(dev_addr) = dev_addr_of(&uplink.rx) else { return storage.delete(uplink) };
        let last = self.frames.range(keys_of(dev_addr)).next_back();
        if last.is_some_and(|(_, last)| last.is_copy_of(&uplink.rx)) {
            return storage.delete(uplink);
        }
        let number = self.arrivals.last_key_value().map_or(0, |(last, _)| last + 1);
        self.arrivals.insert(number, dev_addr);
        self.frames.insert((dev_addr, number), storage.put(uplink));
        if self.arrivals.len() > FRAMES_MAX
            && let Some((number, dev_addr)) = self.arrivals.pop_first()
            && let Some(oldest) = self.frames.remove(&(dev_addr, number))
        {
            storage.delete(oldest);
            self.evicted += 1;
        }
    }

    pub(super) fn contains(&self, rx: &Uplink) -> bool {
        let Some(dev_addr) = dev_addr_of(rx) else { return false };
        self.frames.range(keys_of(dev_addr)).rev().any(|(_, kept)| kept.is_copy_of(rx))
    }

    pub(super) fn addresses(&self) -> BTreeSet<DevAddr> {
        self.arrivals.values().copied().collect()
    }

    /// Returns the uplinks of an address, the oldest first.
    pub(super) fn of(&self, dev_addr: DevAddr) -> impl Iterator<Item = &WaitingUplink> {
        self.frames.range(keys_of(dev_addr)).map(|(_, uplink)| uplink)
    }

    /// Removes the uplinks of an address for which `is_meant` holds. They stay on disk.
    pub(super) fn take(
        &mut self,
        dev_addr: DevAddr,
        is_meant: impl Fn(&WaitingUplink) -> bool,
    ) -> Vec<WaitingUplink> {
        let taken = self.frames.extract_if(keys_of(dev_addr), |_, uplink| is_meant(uplink));
        let forget = |((_, number), uplink)| {
            self.arrivals.remove(&number);
            uplink
        };
        taken.map(forget).collect()
    }
}
