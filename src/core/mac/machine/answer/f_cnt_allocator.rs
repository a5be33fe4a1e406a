//! Tracks how much of each reserved range of downlink frame counters (a `FCntRange`) this node has
//! used.
//!
//! Before sending a downlink, the node records on disk that the downlink's frame counter has been
//! used. After a restart, a node normally discards its old ranges of downlink frame counters and
//! requests new ones. Reserving new frame counters requires a Raft commit, so a node that restarts
//! without access to a quorum cannot get any. Without a quorum, the node therefore keeps using the
//! counters that were reserved before the restart. The record on disk shows the first unused frame
//! counter in the range.
//!
//! A node can receive a range of downlink frame counters without having requested one. If a node's
//! gateways hear a device, the cluster might automatically reserve frame counters for that node. A
//! node checks the replicated state to find out whether any frame counters have been reserved for
//! it.

use core::cmp::Ordering;
use std::collections::BTreeMap;

use lorawan::DevEui;
use planted_bugs::Bug;

use crate::machine::caches::RepeatAction;
use crate::{CounterKind, DeviceSession, FCntRange, NodeId, SessionEpoch};

/// Maximum number of devices for which the node tracks reserved downlink frame counters. To add a
/// device when the table is full, the node evicts another device. Evicting a device from this table
/// erases the record of which frame counters were used. The node therefore cannot use the remaining
/// counters that are reserved for the evicted device.
const DEVICES_MAX: usize = crate::machine::SERVED_DEVICES_MAX;

/// A device's sessions follow each other, so one entry serves them all. But the session of a local
/// join has an entry of its own, because a device can turn out to have it after it seemed over.
type Key = (DevEui, Option<SessionEpoch>);

fn key(dev_eui: DevEui, epoch: SessionEpoch) -> Key {
    (dev_eui, epoch.is_local().then_some(epoch))
}

/// For each device, the next downlink frame counter that this node will use from its reserved
/// range.
#[derive(Debug, Default)]
pub(crate) struct FCntAllocator {
    by_device: BTreeMap<Key, LocalRange>,
    /// The highest AFCntDown that this node has sent to each device.
    last_a_sent: BTreeMap<Key, (SessionEpoch, u32)>,
    /// Records, for each device, how far this node had advanced the downlink frame counter before
    /// it restarted. Consulted only for devices that are missing from `by_device`. `None` if the
    /// node does not have this information.
    persisted: Option<BTreeMap<Key, PersistedFCnt>>,
    has_evicted: bool,
}

/// The on-disk record of how far this node has advanced one device's downlink frame counter.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PersistedFCnt {
    /// Identifies the device session in which the frame counters were used.
    pub session_epoch: SessionEpoch,
    /// The sequence number of the reserved range (`FCntRange`) from which this node took its frame
    /// counters. Each new range has a higher sequence number than the previous range.
    pub owner_epoch: u32,
    /// The next downlink frame counter that this node can safely use.
    pub next_unused: u32,
}

#[derive(Clone, Copy, Debug)]
struct LocalRange {
    epoch: SessionEpoch,
    range: FCntRange,
    next: u32,
    /// The highest downlink frame counter that this node has sent in the session.
    last_sent: Option<u32>,
}

impl LocalRange {
    const fn used(&self) -> PersistedFCnt {
        let owner_epoch = self.range.owner_epoch;
        PersistedFCnt { session_epoch: self.epoch, owner_epoch, next_unused: self.next }
    }
}

/// Returns the first unused downlink frame counter in the reserved range `range`. Returns `None` if
/// the node has already moved on to a later session, or to frame counters that were reserved later.
///
/// * `used`: records how far this node has advanced the device's downlink frame counter.
///
/// A new session begins when a device's keys change, and also when the device resets its uplink
/// counter but keeps its keys. If the new session keeps the same keys, the node must not reuse the
/// previous session's downlink frame counters.
fn first_unused(used: Option<PersistedFCnt>, epoch: SessionEpoch, range: FCntRange) -> Option<u32> {
    let Some(used) = used else { return Some(range.lo) };
    if planted_bugs::planted(Bug::FCntNotRestored) {
        return Some(range.lo);
    }
    match (used.session_epoch.cmp(&epoch), used.owner_epoch.cmp(&range.owner_epoch)) {
        (Ordering::Greater, _) | (Ordering::Equal, Ordering::Greater) => None,
        // The new range lies below the counters already used, so the downlink counter was reset.
        // Only a change of keys resets the downlink counter. No counter in the range has been used
        // with the new keys, so the whole range is safe.
        (Ordering::Less, Ordering::Equal) if used.next_unused > range.hi => Some(range.lo),
        (_, Ordering::Equal) => Some(used.next_unused.max(range.lo)),
        (_, Ordering::Less) | (Ordering::Less, Ordering::Greater) => Some(range.lo),
    }
}

impl FCntAllocator {
    /// Allows a restarted node to keep using the downlink frame counters that were reserved for it
    /// before the restart. A node that cannot reach the cluster has no way to get new frame
    /// counters.
    pub(crate) fn restore(&mut self, used: impl IntoIterator<Item = (DevEui, PersistedFCnt)>) {
        let keyed = used.into_iter().map(|(dev_eui, one)| (key(dev_eui, one.session_epoch), one));
        self.persisted = Some(keyed.collect());
    }

    /// Gives up all of this node's reserved ranges, because the cluster has recorded its restart. A
    /// range that the node sees after this call was reserved after the restart.
    ///
    /// The node can learn of that record late, if it has skipped the entry by a snapshot. It may
    /// have used such a range by then, so it keeps what it knows about the counters that are used.
    pub(crate) fn void(&mut self) {
        for local in self.by_device.values_mut() {
            local.range.hi = local.range.hi.min(local.next);
        }
        self.persisted = (!self.has_evicted).then(BTreeMap::new);
    }

    /// Starts tracking the device's downlink frame counters, if the cluster has reserved any for
    /// this node. Call this before the node uses a downlink frame counter or includes one in a
    /// proposal.
    ///
    /// * `session`: the device's session according to this node's copy of the replicated state.
    pub(crate) fn track(&mut self, dev_eui: DevEui, session: &DeviceSession, own: NodeId) {
        let reserved = session.n_f_cnt_down.range.filter(|range| range.owner == own);
        self.track_range(dev_eui, session.epoch, reserved);
    }

    fn track_range(&mut self, dev_eui: DevEui, epoch: SessionEpoch, reserved: Option<FCntRange>) {
        let (Some(range), Some(before)) = (reserved, &self.persisted) else { return };
        let key = key(dev_eui, epoch);
        let local = self.by_device.get(&key);
        let known = local.map(|local| (local.epoch, local.range.owner_epoch));
        if known == Some((epoch, range.owner_epoch)) {
            return;
        }
        let used = local.map(LocalRange::used).or_else(|| before.get(&key).copied());
        let Some(next) = first_unused(used, epoch, range) else { return };
        let local = LocalRange { epoch, range, next, last_sent: next.checked_sub(1) };
        self.insert(dev_eui, local);
    }

    /// Like [`Self::track`], for a range that the log extends without being asked. Returns how many
    /// of its counters this node can still use.
    pub(crate) fn track_ahead(
        &mut self,
        dev_eui: DevEui,
        epoch: SessionEpoch,
        range: Option<FCntRange>,
        own: NodeId,
    ) -> u32 {
        let Some(range) = range.filter(|range| range.owner == own) else { return 0 };
        self.track_range(dev_eui, epoch, Some(range));
        let Some(local) = self.by_device.get_mut(&key(dev_eui, epoch)) else { return 0 };
        if (local.epoch, local.range.owner_epoch) != (epoch, range.owner_epoch) {
            return 0;
        }
        local.range.hi = local.range.hi.max(range.hi);
        local.next = local.next.max(range.lo);
        local.range.hi.saturating_sub(local.next)
    }

    /// Takes the AFCntDown that the log has assigned to an item: the first of `range`. Returns
    /// `None` if the node may have used it for another item meanwhile.
    pub(crate) fn take_assigned(
        &mut self,
        dev_eui: DevEui,
        epoch: SessionEpoch,
        range: FCntRange,
    ) -> Option<(u32, FCntRange)> {
        if self.next(dev_eui, epoch).is_none() && range.hi - range.lo == 1 {
            return Some((range.lo, range));
        }
        self.adopt(dev_eui, epoch, None, epoch, range);
        self.next(dev_eui, epoch).filter(|next| *next == range.lo)?;
        self.allocate(dev_eui, epoch)
    }

    fn insert(&mut self, dev_eui: DevEui, local: LocalRange) {
        let key = key(dev_eui, local.epoch);
        if self.by_device.len() >= DEVICES_MAX && !self.by_device.contains_key(&key) {
            self.by_device.pop_first();
            (self.persisted, self.has_evicted) = (None, true);
        }
        self.by_device.insert(key, local);
    }

    /// Returns the downlink frame counter that this node would use next in the session, or `None`
    /// if the node has no reserved range.
    pub(crate) fn next(&self, dev_eui: DevEui, epoch: SessionEpoch) -> Option<u32> {
        let local = self.by_device.get(&key(dev_eui, epoch))?;
        (local.epoch == epoch).then_some(local.next)
    }

    /// Returns whether this node has an unused downlink frame counter reserved for the session.
    pub(crate) fn has_f_cnt(&self, dev_eui: DevEui, epoch: SessionEpoch) -> bool {
        let local = self.by_device.get(&key(dev_eui, epoch)).filter(|local| local.epoch == epoch);
        local.is_some_and(|local| local.next < local.range.hi)
    }

    /// Returns the `owner_epoch` that identifies this node's range of downlink frame counters in
    /// the given session. Each new range has a higher `owner_epoch` than the device's previous
    /// range. Returns `None` if no downlink frame counters are reserved for this node.
    pub(crate) fn owner_epoch(&self, dev_eui: DevEui, epoch: SessionEpoch) -> Option<u32> {
        let local =
            self.by_device.get(&key(dev_eui, epoch)).filter(|local| local.epoch == epoch)?;
        Some(local.range.owner_epoch)
    }

    /// Stores the range of downlink frame counters that this node received in the reply to a
    /// proposal. Even if the same reply arrives twice, the node never reuses a frame counter. A
    /// delayed reply never replaces a newer range of frame counters with an older one.
    ///
    /// * `requested`: the session that the device was in when this node sent its proposal. `epoch`
    ///   identifies the current session. The two sessions differ if the proposed uplink reset the
    ///   device's frame counter, because a reset starts a new session.
    /// * `next_f_cnt`: the node's next unused downlink frame counter at the time when the node sent
    ///   its proposal. While the proposal is in flight, the device might be evicted from this
    ///   cache. The node then no longer knows which frame counters have been used. In that case,
    ///   this function discards the reserved range (`range`), because the node might already have
    ///   used some of its counters.
    pub(crate) fn adopt(
        &mut self,
        dev_eui: DevEui,
        requested: SessionEpoch,
        next_f_cnt: Option<u32>,
        epoch: SessionEpoch,
        range: FCntRange,
    ) {
        let local = self.by_device.get(&key(dev_eui, epoch)).copied();
        let known = local.filter(|local| local.epoch == requested || local.epoch == epoch);
        let is_old = match (local, known) {
            (_, Some(known)) => known.range.owner_epoch > range.owner_epoch,
            (Some(other), None) => other.epoch > epoch,
            (None, None) => false,
        };
        if is_old || known.is_none() && next_f_cnt.is_some() {
            return;
        }
        let same = known.filter(|known| known.range.owner_epoch == range.owner_epoch);
        let next = same.map_or(range.lo, |local| local.next.max(range.lo));
        let hi = same.map_or(range.hi, |local| local.range.hi.max(range.hi));
        let range = FCntRange { hi, ..range };
        let left = known.and_then(|local| local.last_sent);
        self.insert(dev_eui, LocalRange { epoch, range, next, last_sent: left });
    }

    /// Returns whether [`Self::may_send`] would refuse the cached answer to a repeated uplink.
    pub(super) fn has_passed(&self, dev_eui: DevEui, repeat: &RepeatAction) -> bool {
        let RepeatAction::Resend(cached) = repeat else { return false };
        let local = self.by_device.get(&key(dev_eui, cached.epoch));
        cached.kind == CounterKind::Network
            && local.is_some_and(|one| {
                one.epoch == cached.epoch && one.last_sent > Some(cached.f_cnt_down)
            })
    }

    /// Records that the node is about to send a downlink with the frame counter `f_cnt`.
    ///
    /// * Returns false if the downlink must be dropped because one with a higher frame counter has
    ///   already been sent. A device ignores a downlink whose frame counter is lower than the last
    ///   one it received.
    pub(crate) fn may_send(&mut self, dev_eui: DevEui, epoch: SessionEpoch, f_cnt: u32) -> bool {
        let local =
            self.by_device.get_mut(&key(dev_eui, epoch)).filter(|local| local.epoch == epoch);
        let Some(local) = local else { return true };
        if local.last_sent.is_some_and(|left| left > f_cnt) && !disordered() {
            return false;
        }
        local.last_sent = local.last_sent.max(Some(f_cnt));
        true
    }

    /// Like [`Self::may_send`], for AFCntDown.
    pub(crate) fn may_send_a(&mut self, dev_eui: DevEui, epoch: SessionEpoch, f_cnt: u32) -> bool {
        if self.last_a_sent.len() >= DEVICES_MAX {
            self.last_a_sent.pop_first();
        }
        let last = self.last_a_sent.entry(key(dev_eui, epoch)).or_default();
        *last = (epoch, f_cnt).max(*last);
        *last == (epoch, f_cnt)
    }

    /// Returns the next unused downlink frame counter, and marks it as used. No two calls return
    /// the same frame counter for the same session.
    pub(crate) fn allocate(
        &mut self,
        dev_eui: DevEui,
        epoch: SessionEpoch,
    ) -> Option<(u32, FCntRange)> {
        let local =
            self.by_device.get_mut(&key(dev_eui, epoch)).filter(|local| local.epoch == epoch)?;
        let f_cnt = local.next;
        let range = local.range;
        assert!(f_cnt >= range.lo, "a frame counter never lies below its range");
        if f_cnt >= range.hi {
            return None;
        }
        local.next = f_cnt + 1;
        if disordered() {
            return Some((f_cnt ^ 1, range));
        }
        Some((f_cnt, range))
    }
}

/// Returns whether the simulator has injected the deliberate bug `CounterOutOfOrder`, which sends
/// downlinks in the wrong order. The injected bug also disables the check that downlink frame
/// counters always increase.
fn disordered() -> bool {
    planted_bugs::planted(Bug::CounterOutOfOrder)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixtures::{OWNER, profile, session};

    const DEVICE: DevEui = DevEui::from_be_bytes([1; 8]);
    const EPOCH: SessionEpoch = SessionEpoch(1);

    fn range(owner_epoch: u32, lo: u32, hi: u32) -> FCntRange {
        FCntRange { owner: NodeId(1), owner_epoch, lo, hi }
    }

    #[test]
    fn an_item_of_the_log_and_a_local_one_never_share_a_counter() {
        let (mut allocator, ahead) = (FCntAllocator::default(), range(1, 0, 9));
        allocator.void();
        assert_eq!(allocator.track_ahead(DEVICE, EPOCH, Some(ahead), NodeId(1)), 9);
        assert_eq!(allocator.allocate(DEVICE, EPOCH), Some((0, ahead)));
        assert_eq!(allocator.take_assigned(DEVICE, EPOCH, ahead), None);
        assert!(allocator.take_assigned(DEVICE, EPOCH, range(1, 1, 9)).is_some());
        assert_eq!(allocator.track_ahead(DEVICE, EPOCH, Some(range(1, 1, 20)), NodeId(1)), 18);
    }

    #[test]
    fn a_node_with_a_million_devices_has_a_counter_for_each() {
        let mut allocator = FCntAllocator::default();
        let devices =
            || (0..1_000_000_u64).map(|number| DevEui::from_be_bytes(number.to_be_bytes()));
        devices().for_each(|device| allocator.adopt(device, EPOCH, None, EPOCH, range(1, 0, 9)));
        assert!(devices().all(|device| allocator.has_f_cnt(device, EPOCH)));
    }

    #[test]
    fn a_counter_is_drawn_once() {
        let mut allocator = FCntAllocator::default();
        assert_eq!(allocator.next(DEVICE, EPOCH), None);
        allocator.adopt(DEVICE, EPOCH, None, EPOCH, range(1, 5, 7));
        assert_eq!(allocator.allocate(DEVICE, EPOCH), Some((5, range(1, 5, 7))));
        allocator.adopt(DEVICE, EPOCH, Some(5), EPOCH, range(1, 5, 7));
        assert_eq!(allocator.next(DEVICE, EPOCH), Some(6), "the same range again");
        // The device resets its uplink counter, so a new session begins. The node keeps its
        // reserved downlink counters.
        let after = SessionEpoch(2);
        allocator.adopt(DEVICE, EPOCH, Some(6), after, range(1, 5, 7));
        assert_eq!(allocator.allocate(DEVICE, EPOCH), None);
        assert_eq!(allocator.allocate(DEVICE, after).map(|drawn| drawn.0), Some(6));
        assert_eq!(allocator.allocate(DEVICE, after), None, "used up");
        assert_eq!(allocator.next(DEVICE, after), Some(7));
        // A new activation starts a new downlink frame counter, independent of the previous
        // session's counter.
        allocator.adopt(DEVICE, SessionEpoch(3), None, SessionEpoch(3), range(1, 0, 1));
        assert_eq!(allocator.allocate(DEVICE, SessionEpoch(3)).map(|drawn| drawn.0), Some(0));
    }

    #[test]
    fn a_range_is_extended_and_an_old_one_never_comes_back() {
        let mut allocator = FCntAllocator::default();
        let f_cnts =
            |allocator: &mut FCntAllocator| allocator.allocate(DEVICE, EPOCH).map(|drawn| drawn.0);
        allocator.adopt(DEVICE, EPOCH, None, EPOCH, range(1, 5, 7));
        assert_eq!((f_cnts(&mut allocator), f_cnts(&mut allocator)), (Some(5), Some(6)));
        allocator.adopt(DEVICE, EPOCH, Some(7), EPOCH, range(1, 7, 9));
        assert_eq!(f_cnts(&mut allocator), Some(7));
        allocator.adopt(DEVICE, EPOCH, Some(5), EPOCH, range(1, 5, 7));
        assert_eq!(f_cnts(&mut allocator), Some(8), "a late answer shortens nothing");
        allocator.adopt(DEVICE, EPOCH, Some(9), EPOCH, range(3, 20, 22));
        allocator.adopt(DEVICE, EPOCH, Some(9), EPOCH, range(1, 9, 11));
        assert_eq!(f_cnts(&mut allocator), Some(20));
        // The test simulates a node that is waiting for the reply to a proposal. Clearing
        // `by_device` makes the node forget which frame counters it has used.
        allocator.by_device.clear();
        allocator.adopt(DEVICE, EPOCH, Some(20), EPOCH, range(3, 20, 22));
        assert_eq!(f_cnts(&mut allocator), None);
        // A reservation of frame counters arrives late, after its session has ended.
        allocator.adopt(DEVICE, SessionEpoch(2), None, SessionEpoch(2), range(1, 0, 2));
        allocator.adopt(DEVICE, EPOCH, None, EPOCH, range(4, 22, 24));
        assert_eq!(allocator.next(DEVICE, SessionEpoch(2)), Some(0));
    }

    #[test]
    fn a_node_that_restarts_without_the_log_goes_on_behind_its_last_value() {
        let reserved = FCntRange { owner: OWNER, ..range(4, 16, 32) };
        let mut known = session(&profile("EU868"));
        known.n_f_cnt_down.range = Some(reserved);
        known.abp = false;
        let next = |session: &DeviceSession, used: Option<(u32, u32, u32)>| {
            let used = used.map(|(epoch, owner_epoch, next_unused)| {
                let session_epoch = SessionEpoch(epoch);
                (DEVICE, PersistedFCnt { session_epoch, owner_epoch, next_unused })
            });
            let mut allocator = FCntAllocator::default();
            allocator.track(DEVICE, session, OWNER);
            assert_eq!(allocator.next(DEVICE, session.epoch), None, "it is not cut off");
            allocator.restore(used);
            allocator.track(DEVICE, session, OWNER);
            allocator.allocate(DEVICE, session.epoch).map(|(f_cnt, _)| f_cnt)
        };
        let epoch = known.epoch.0;
        assert_eq!(next(&known, None), Some(16), "it has never used a value");
        assert_eq!(next(&known, Some((epoch, 4, 20))), Some(20));
        assert_eq!(next(&known, Some((epoch, 4, 32))), None, "all are used");
        assert_eq!(next(&known, Some((epoch, 3, 12))), Some(16), "the value is of an older range");
        assert_eq!(next(&known, Some((epoch, 5, 40))), None, "the newer range is not known");
        assert_eq!(next(&known, Some((epoch + 1, 1, 3))), None, "the newer session is not known");
        assert_eq!(next(&known, Some((epoch - 1, 9, 3))), Some(16), "other keys");
        assert_eq!(next(&known, Some((epoch - 1, 4, 20))), Some(20), "perhaps the same keys");
        assert_eq!(next(&known, Some((epoch - 1, 4, 40))), Some(16), "other keys again");
        known.n_f_cnt_down.range = Some(FCntRange { owner: NodeId(OWNER.0 + 1), ..reserved });
        assert_eq!(next(&known, None), None, "the range of another node");
    }

    #[test]
    fn a_late_reply_to_the_boot_gives_no_counter_a_second_time() {
        let mut known = session(&profile("EU868"));
        let reserved = FCntRange { owner: OWNER, ..range(4, 768, 1_024) };
        known.n_f_cnt_down.range = Some(reserved);
        let (mut allocator, epoch) = (FCntAllocator::default(), known.epoch);
        allocator.adopt(DEVICE, epoch, None, epoch, reserved);
        assert_eq!(allocator.allocate(DEVICE, epoch), Some((768, reserved)));
        allocator.void();
        allocator.track(DEVICE, &known, OWNER);
        assert_eq!(allocator.allocate(DEVICE, epoch), None, "the range may be a revoked one");
        allocator.adopt(DEVICE, epoch, None, epoch, reserved);
        assert_eq!(allocator.allocate(DEVICE, epoch), Some((769, reserved)));
    }

    #[test]
    fn a_range_that_was_reserved_in_advance_is_found_in_the_state() {
        let mut known = session(&profile("EU868"));
        let reserved =
            |owner_epoch, lo| Some(FCntRange { owner: OWNER, owner_epoch, lo, hi: lo + 9 });
        known.n_f_cnt_down.range = reserved(1, 0);
        let mut allocator = FCntAllocator::default();
        let allocate = |allocator: &mut FCntAllocator, session: &DeviceSession| {
            allocator.track(DEVICE, session, OWNER);
            allocator.allocate(DEVICE, session.epoch).map(|(f_cnt, _)| f_cnt)
        };
        assert_eq!(
            allocate(&mut allocator, &known),
            None,
            "the log has not voided earlier ranges yet"
        );
        allocator.void();
        assert_eq!(
            (allocate(&mut allocator, &known), allocate(&mut allocator, &known)),
            (Some(0), Some(1))
        );
        known.n_f_cnt_down.range = reserved(3, 20);
        assert_eq!(
            allocate(&mut allocator, &known),
            Some(20),
            "another node had the device in between"
        );
        let reset = DeviceSession { epoch: SessionEpoch(known.epoch.0 + 1), ..known.clone() };
        assert_eq!(
            allocate(&mut allocator, &reset),
            Some(21),
            "the device has restarted its counter"
        );
        assert_eq!(
            allocate(&mut allocator, &known),
            None,
            "the state is older than the last value"
        );
    }
}
