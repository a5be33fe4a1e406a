//! Tracks how much of each reserved range of downlink frame counters (a `Grant`) this node has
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
use sabotage::Bug;

use crate::{DeviceSession, Grant, NodeId, SessionEpoch};

/// Maximum number of devices for which the node tracks reserved downlink frame counters. To add a
/// device when the table is full, the node evicts another device. Evicting a device from this table
/// erases the record of which frame counters were used. The node therefore cannot use the remaining
/// counters that are reserved for the evicted device.
const CURSORS_MAX: usize = 131_072;

/// For each device, the next downlink frame counter that this node will use from its reserved
/// range.
#[derive(Debug, Default)]
pub(super) struct Cursors {
    by_device: BTreeMap<DevEui, Cursor>,
    /// Records, for each device, how far this node had advanced the downlink frame counter before
    /// it restarted. Consulted only for devices that are missing from `by_device`. `None` if the
    /// node does not have this information.
    used_before: Option<BTreeMap<DevEui, UsedBefore>>,
}

/// The on-disk record of how far this node has advanced one device's downlink frame counter.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct UsedBefore {
    /// Identifies the device session in which the frame counters were used.
    pub session_epoch: SessionEpoch,
    /// The sequence number of the reserved range (`Grant`) from which this node took its frame
    /// counters. Each new range has a higher sequence number than the previous range.
    pub home_epoch: u32,
    /// The next downlink frame counter that this node can safely use.
    pub next_unused: u32,
}

#[derive(Clone, Copy, Debug)]
struct Cursor {
    epoch: SessionEpoch,
    grant: Grant,
    next: u32,
    /// The highest downlink frame counter that this node has sent in the session.
    left: Option<u32>,
}

impl Cursor {
    const fn used(&self) -> UsedBefore {
        let home_epoch = self.grant.home_epoch;
        UsedBefore { session_epoch: self.epoch, home_epoch, next_unused: self.next }
    }
}

/// Returns the first unused downlink frame counter in the reserved range `grant`. Returns `None` if
/// the node has already moved on to a later session, or to frame counters that were reserved later.
///
/// * `used`: records how far this node has advanced the device's downlink frame counter.
///
/// A new session begins when a device's keys change, and also when the device resets its uplink
/// counter but keeps its keys. If the new session keeps the same keys, the node must not reuse the
/// previous session's downlink frame counters.
fn first_unused(used: Option<UsedBefore>, epoch: SessionEpoch, grant: Grant) -> Option<u32> {
    let Some(used) = used else { return Some(grant.lo) };
    if sabotage::planted(Bug::CursorNotRecalled) {
        return Some(grant.lo);
    }
    match (used.session_epoch.cmp(&epoch), used.home_epoch.cmp(&grant.home_epoch)) {
        (Ordering::Greater, _) | (Ordering::Equal, Ordering::Greater) => None,
        // The new range lies below the counters already used, so the downlink counter was reset.
        // Only a change of keys resets the downlink counter. No counter in the range has been used
        // with the new keys, so the whole range is safe.
        (Ordering::Less, Ordering::Equal) if used.next_unused > grant.hi => Some(grant.lo),
        (_, Ordering::Equal) => Some(used.next_unused.max(grant.lo)),
        (_, Ordering::Less) | (Ordering::Less, Ordering::Greater) => Some(grant.lo),
    }
}

impl Cursors {
    /// Allows a restarted node to keep using the downlink frame counters that were reserved for it
    /// before the restart. A node that cannot reach the cluster has no way to get new frame
    /// counters.
    pub(super) fn recall(&mut self, used: BTreeMap<DevEui, UsedBefore>) {
        self.used_before = Some(used);
    }

    /// Discards all of this node's reserved ranges of downlink frame counters. When the cluster
    /// records that a node has restarted, all downlink frame counters reserved for that node become
    /// invalid. Any range that the node sees after this call was reserved after the restart, and is
    /// therefore unused.
    pub(super) fn void(&mut self) {
        *self = Self { used_before: Some(BTreeMap::new()), ..Self::default() };
    }

    /// Starts tracking the device's downlink frame counters, if the cluster has reserved any for
    /// this node. Call this before the node uses a downlink frame counter or includes one in a
    /// proposal.
    ///
    /// * `session`: the device's session according to this node's copy of the replicated state.
    pub(super) fn go_on(&mut self, dev_eui: DevEui, session: &DeviceSession, own: NodeId) {
        let granted = session.n_f_cnt_down.grant.filter(|grant| grant.home == own);
        let (Some(grant), Some(before)) = (granted, &self.used_before) else { return };
        let held = self.by_device.get(&dev_eui);
        let known = held.map(|held| (held.epoch, held.grant.home_epoch));
        if known == Some((session.epoch, grant.home_epoch)) {
            return;
        }
        let used = held.map(Cursor::used).or_else(|| before.get(&dev_eui).copied());
        let Some(next) = first_unused(used, session.epoch, grant) else { return };
        let cursor = Cursor { epoch: session.epoch, grant, next, left: next.checked_sub(1) };
        self.insert(dev_eui, cursor);
    }

    fn insert(&mut self, dev_eui: DevEui, cursor: Cursor) {
        if self.by_device.len() >= CURSORS_MAX && !self.by_device.contains_key(&dev_eui) {
            self.by_device.pop_first();
            self.used_before = None;
        }
        self.by_device.insert(dev_eui, cursor);
    }

    /// Returns the downlink frame counter that this node would use next in the session, or `None`
    /// if the node has no reserved range.
    pub(super) fn next(&self, dev_eui: DevEui, epoch: SessionEpoch) -> Option<u32> {
        let cursor = self.by_device.get(&dev_eui)?;
        (cursor.epoch == epoch).then_some(cursor.next)
    }

    /// Returns whether this node has an unused downlink frame counter reserved for the session.
    pub(super) fn has_number(&self, dev_eui: DevEui, epoch: SessionEpoch) -> bool {
        let cursor = self.by_device.get(&dev_eui).filter(|cursor| cursor.epoch == epoch);
        cursor.is_some_and(|cursor| cursor.next < cursor.grant.hi)
    }

    /// Returns the `home_epoch` that identifies this node's range of downlink frame counters in the
    /// given session. Each new range has a higher `home_epoch` than the device's previous range.
    /// Returns `None` if no downlink frame counters are reserved for this node.
    pub(super) fn home_epoch(&self, dev_eui: DevEui, epoch: SessionEpoch) -> Option<u32> {
        let cursor = self.by_device.get(&dev_eui).filter(|cursor| cursor.epoch == epoch)?;
        Some(cursor.grant.home_epoch)
    }

    /// Stores the range of downlink frame counters that this node received in the reply to a
    /// proposal. Even if the same reply arrives twice, the node never reuses a frame counter. A
    /// delayed reply never replaces a newer range of frame counters with an older one.
    ///
    /// * `asked`: the session that the device was in when this node sent its proposal. `epoch`
    ///   identifies the current session. The two sessions differ if the proposed uplink reset the
    ///   device's frame counter, because a reset starts a new session.
    /// * `cursor`: the node's next unused downlink frame counter at the time when the node sent its
    ///   proposal. While the proposal is in flight, the device might be evicted from this cache.
    ///   The node then no longer knows which frame counters have been used. In that case, this
    ///   function discards the reserved range (`grant`), because the node might already have used
    ///   some of its counters.
    pub(super) fn adopt(
        &mut self,
        dev_eui: DevEui,
        asked: SessionEpoch,
        cursor: Option<u32>,
        epoch: SessionEpoch,
        grant: Grant,
    ) {
        let held = self.by_device.get(&dev_eui).copied();
        let known = held.filter(|held| held.epoch == asked || held.epoch == epoch);
        let is_old = match (held, known) {
            (_, Some(known)) => known.grant.home_epoch > grant.home_epoch,
            (Some(other), None) => other.epoch > epoch,
            (None, None) => false,
        };
        if is_old || known.is_none() && cursor.is_some() {
            return;
        }
        let same = known.filter(|known| known.grant.home_epoch == grant.home_epoch);
        let next = same.map_or(grant.lo, |held| held.next.max(grant.lo));
        let hi = same.map_or(grant.hi, |held| held.grant.hi.max(grant.hi));
        let grant = Grant { hi, ..grant };
        let left = known.and_then(|held| held.left);
        self.insert(dev_eui, Cursor { epoch, grant, next, left });
    }

    /// Records that the node is about to send a downlink with the frame counter `number`.
    ///
    /// * Returns false if the downlink must be dropped because one with a higher frame counter has
    ///   already been sent. A device ignores a downlink whose frame counter is lower than the last
    ///   one it received.
    pub(super) fn may_leave(&mut self, dev_eui: DevEui, epoch: SessionEpoch, number: u32) -> bool {
        let cursor = self.by_device.get_mut(&dev_eui).filter(|cursor| cursor.epoch == epoch);
        let Some(cursor) = cursor else { return true };
        if cursor.left.is_some_and(|left| left > number) && !disordered() {
            return false;
        }
        cursor.left = cursor.left.max(Some(number));
        true
    }

    /// Returns the next unused downlink frame counter, and marks it as used. No two calls return
    /// the same frame counter for the same session.
    pub(super) fn draw(&mut self, dev_eui: DevEui, epoch: SessionEpoch) -> Option<(u32, Grant)> {
        let cursor = self.by_device.get_mut(&dev_eui).filter(|cursor| cursor.epoch == epoch)?;
        let number = cursor.next;
        let grant = cursor.grant;
        assert!(number >= grant.lo, "a cursor never lies below its grant");
        if number >= grant.hi {
            return None;
        }
        cursor.next = number + 1;
        if disordered() {
            return Some((number ^ 1, grant));
        }
        Some((number, grant))
    }
}

/// Returns whether the simulator has injected the deliberate bug `CounterOutOfOrder`, which sends
/// downlinks in the wrong order. The injected bug also disables the check that downlink frame
/// counters always increase.
fn disordered() -> bool {
    sabotage::planted(Bug::CounterOutOfOrder)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixtures::{HOME, profile, session};

    const DEVICE: DevEui = DevEui::from_be_bytes([1; 8]);
    const EPOCH: SessionEpoch = SessionEpoch(1);

    fn grant(home_epoch: u32, lo: u32, hi: u32) -> Grant {
        Grant { home: NodeId(1), home_epoch, lo, hi }
    }

    #[test]
    fn a_number_is_drawn_once() {
        let mut cursors = Cursors::default();
        assert_eq!(cursors.next(DEVICE, EPOCH), None);
        cursors.adopt(DEVICE, EPOCH, None, EPOCH, grant(1, 5, 7));
        assert_eq!(cursors.draw(DEVICE, EPOCH), Some((5, grant(1, 5, 7))));
        cursors.adopt(DEVICE, EPOCH, Some(5), EPOCH, grant(1, 5, 7));
        assert_eq!(cursors.next(DEVICE, EPOCH), Some(6), "the same grant told again");
        // The device resets its uplink counter, so a new session begins. The node keeps its
        // reserved downlink counters.
        let after = SessionEpoch(2);
        cursors.adopt(DEVICE, EPOCH, Some(6), after, grant(1, 5, 7));
        assert_eq!(cursors.draw(DEVICE, EPOCH), None);
        assert_eq!(cursors.draw(DEVICE, after).map(|drawn| drawn.0), Some(6));
        assert_eq!(cursors.draw(DEVICE, after), None, "used up");
        assert_eq!(cursors.next(DEVICE, after), Some(7));
        // A new activation starts a new downlink frame counter, independent of the previous
        // session's counter.
        cursors.adopt(DEVICE, SessionEpoch(3), None, SessionEpoch(3), grant(1, 0, 1));
        assert_eq!(cursors.draw(DEVICE, SessionEpoch(3)).map(|drawn| drawn.0), Some(0));
    }

    #[test]
    fn a_grant_is_extended_and_an_old_one_never_comes_back() {
        let mut cursors = Cursors::default();
        let numbers = |cursors: &mut Cursors| cursors.draw(DEVICE, EPOCH).map(|drawn| drawn.0);
        cursors.adopt(DEVICE, EPOCH, None, EPOCH, grant(1, 5, 7));
        assert_eq!((numbers(&mut cursors), numbers(&mut cursors)), (Some(5), Some(6)));
        cursors.adopt(DEVICE, EPOCH, Some(7), EPOCH, grant(1, 7, 9));
        assert_eq!(numbers(&mut cursors), Some(7));
        cursors.adopt(DEVICE, EPOCH, Some(5), EPOCH, grant(1, 5, 7));
        assert_eq!(numbers(&mut cursors), Some(8), "a late answer shortens nothing");
        cursors.adopt(DEVICE, EPOCH, Some(9), EPOCH, grant(3, 20, 22));
        cursors.adopt(DEVICE, EPOCH, Some(9), EPOCH, grant(1, 9, 11));
        assert_eq!(numbers(&mut cursors), Some(20));
        // The test simulates a node that is waiting for the reply to a proposal. Clearing
        // `by_device` makes the node forget which frame counters it has used.
        cursors.by_device.clear();
        cursors.adopt(DEVICE, EPOCH, Some(20), EPOCH, grant(3, 20, 22));
        assert_eq!(numbers(&mut cursors), None);
        // A reservation of frame counters arrives late, after its session has ended.
        cursors.adopt(DEVICE, SessionEpoch(2), None, SessionEpoch(2), grant(1, 0, 2));
        cursors.adopt(DEVICE, EPOCH, None, EPOCH, grant(4, 22, 24));
        assert_eq!(cursors.next(DEVICE, SessionEpoch(2)), Some(0));
    }

    #[test]
    fn a_node_that_restarts_without_the_log_goes_on_behind_its_last_value() {
        let granted = Grant { home: HOME, ..grant(4, 16, 32) };
        let mut known = session(&profile("EU868"));
        known.n_f_cnt_down.grant = Some(granted);
        known.abp = false;
        let next = |session: &DeviceSession, used: Option<(u32, u32, u32)>| {
            let used = used.map(|(epoch, home_epoch, next_unused)| {
                let session_epoch = SessionEpoch(epoch);
                (DEVICE, UsedBefore { session_epoch, home_epoch, next_unused })
            });
            let mut cursors = Cursors::default();
            cursors.go_on(DEVICE, session, HOME);
            assert_eq!(cursors.next(DEVICE, session.epoch), None, "it is not cut off");
            cursors.recall(used.into_iter().collect());
            cursors.go_on(DEVICE, session, HOME);
            cursors.draw(DEVICE, session.epoch).map(|(number, _)| number)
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
        known.n_f_cnt_down.grant = Some(Grant { home: NodeId(HOME.0 + 1), ..granted });
        assert_eq!(next(&known, None), None, "the range of another node");
    }

    #[test]
    fn a_range_that_was_granted_unasked_is_found_in_the_state() {
        let mut known = session(&profile("EU868"));
        let granted = |home_epoch, lo| Some(Grant { home: HOME, home_epoch, lo, hi: lo + 9 });
        known.n_f_cnt_down.grant = granted(1, 0);
        let mut cursors = Cursors::default();
        let draw = |cursors: &mut Cursors, session: &DeviceSession| {
            cursors.go_on(DEVICE, session, HOME);
            cursors.draw(DEVICE, session.epoch).map(|(number, _)| number)
        };
        assert_eq!(draw(&mut cursors, &known), None, "the log has not voided earlier ranges yet");
        cursors.void();
        assert_eq!((draw(&mut cursors, &known), draw(&mut cursors, &known)), (Some(0), Some(1)));
        known.n_f_cnt_down.grant = granted(3, 20);
        assert_eq!(draw(&mut cursors, &known), Some(20), "another node had the device in between");
        let reset = DeviceSession { epoch: SessionEpoch(known.epoch.0 + 1), ..known.clone() };
        assert_eq!(draw(&mut cursors, &reset), Some(21), "the device has restarted its counter");
        assert_eq!(draw(&mut cursors, &known), None, "the state is older than the last value");
    }
}
