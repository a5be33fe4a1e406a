//! Reserves downlink frame counters for the nodes that send downlinks.
//!
//! LoRaWAN uses the frame counter as a nonce when it encrypts a downlink. Two different downlinks
//! must therefore never share a frame counter. [`DownlinkCounter::next`] never decreases. The
//! cluster reserves each downlink frame counter at most once, and for only one node. Two nodes
//! therefore never use the same downlink frame counter, even if both consider themselves
//! responsible for the device.
//!
//! A device that uses confirmed uplinks or ADR needs downlinks regularly, so the cluster reserves
//! its frame counters in large batches. For all other devices, the cluster reserves one frame
//! counter at a time. As long as a node has unused frame counters in its range, it can acknowledge
//! uplinks without asking the cluster for more. The cluster normally reserves the counters for the
//! node that proposed the device's uplink. However, the proposing node's own gateways might be too
//! far away to hear the device. A session without a range is therefore
//! assigned to a node that hears the device. If a node's gateways miss [`REMOTE_UPLINKS_MAX`]
//! uplinks in a row, the cluster reassigns the device to a node that hears it. The cluster
//! reserves AFCntDown values (LoRaWAN 1.1) one at a time, except in [`ahead`].

pub(super) mod ahead;
#[cfg(test)]
mod model;
#[cfg(test)]
mod tests;

use clock::WallTime;
use planted_bugs::Bug;

use crate::{AcceptUplink, DeviceSession, DownlinkCounter, FCntRange, NodeId, Traffic};

/// Minimum number of downlink frame counters that the cluster reserves in advance for a node. This
/// minimum applies only to devices that need downlinks regularly, because they send confirmed
/// uplinks or use ADR. For all other devices, the cluster reserves one downlink frame counter at a
/// time.
const RANGE_MIN: u32 = 16;
/// Maximum number of downlink frame counters that the cluster reserves in advance for a node.
const RANGE_MAX: u32 = 256;
/// Limit on the number of skipped downlink frame counters. A frame counter is skipped if it is
/// reserved but never used. When a session has skipped this many frame counters, the cluster
/// reserves only one at a time, to avoid skipping many more. Only counters that were skipped since
/// the device last received a downlink count towards this limit. When the number of skipped
/// counters drops below this limit, the cluster reserves counters in batches again. The limit
/// exists because a device with LoRaWAN 1.0.3 or earlier can reject a downlink if the frame counter
/// jumps by 16,384.
const SKIPPED_MAX: u32 = 8_192;
/// The cluster reassigns a device to another node if the current node's gateways miss this many
/// uplinks in a row. The device's downlink frame counters are then reserved for a node whose
/// gateways can hear the device.
pub(super) const REMOTE_UPLINKS_MAX: u8 = 8;

const HOUR_MICROS: i64 = 3_600_000_000;

/// Reserves a range of downlink frame counters for a node, or extends the node's current range.
/// `owner` is the node that will use the frame counters.
///
/// * `next_f_cnt`: the next downlink frame counter that the node would use. `None` if the node has
///   no record of any reserved frame counters, for example after a restart. If a node has forgotten
///   which frame counters were reserved for it, the cluster skips those counters.
/// * If the newest range of frame counters already belongs to the node, the function updates that
///   range instead of creating a new one. The node has used all counters below `next_f_cnt`, so the
///   updated range excludes them. `length` is the desired size of the range. If the node has fewer
///   than `length / 2` unused frame counters left, the function tops them up to `length`.
///   [`DownlinkCounter::next`] advances to the new end of the range. Extending a range does not
///   change its `owner_epoch`.
/// * Otherwise, the function increments `owner_epoch` and reserves a new range of frame counters
///   for the node. The new range starts at [`DownlinkCounter::next`] and contains `length` frame
///   counters. A node that holds an older range is still allowed to use its remaining counters.
/// * Returns `None` if the downlink frame counter is exhausted. A device whose downlink counter is
///   exhausted must activate again.
pub fn reserve_range(
    counter: &mut DownlinkCounter,
    owner: NodeId,
    next_f_cnt: Option<u32>,
    length: u32,
) -> Option<FCntRange> {
    let range = match own_part(counter, owner, next_f_cnt) {
        Some(current) => {
            let is_low = current.hi - current.lo < length.div_ceil(2);
            let hi =
                if is_low { current.lo.saturating_add(length).max(current.hi) } else { current.hi };
            Some(FCntRange { hi, ..current }).filter(|range| range.lo < range.hi)?
        }
        None => {
            let from_lo =
                counter.range.filter(|_| planted_bugs::planted(Bug::RangeReusedByNewOwner));
            let lo = from_lo.map_or(counter.next, |current| current.lo);
            let owner_epoch = counter.owner_epoch.saturating_add(1);
            let hi = lo.saturating_add(length).max(counter.next);
            let range = FCntRange { owner, owner_epoch, lo, hi };
            let range = Some(range).filter(|range| range.lo < range.hi)?;
            abandon(counter);
            range
        }
    };
    assert!(range.hi >= counter.next, "what was reserved stays reserved");
    counter.owner_epoch = range.owner_epoch;
    counter.next = range.hi;
    counter.range = Some(range);
    Some(range)
}

/// Returns the unused part of the most recently reserved range of downlink frame counters. The
/// returned range is empty if all its counters have been used. Returns `None` if the frame counters
/// are not reserved for the given node (`owner`). The result is also `None` if `next_f_cnt` is
/// `None` or lies beyond the reserved counters. If the node has not used any of the reserved
/// counters yet, the result contains all of them.
pub(super) fn own_part(
    counter: &DownlinkCounter,
    owner: NodeId,
    next_f_cnt: Option<u32>,
) -> Option<FCntRange> {
    let current = counter.range.filter(|current| current.owner == owner)?;
    let next_f_cnt = next_f_cnt.filter(|next_f_cnt| *next_f_cnt <= current.hi)?;
    Some(FCntRange { lo: current.lo.max(next_f_cnt), ..current })
}

/// Invalidates the downlink frame counters that are reserved for a node, after that node has
/// restarted. A restarted node might not remember which of its reserved frame counters it has used.
/// To avoid reusing a frame counter, the cluster skips all counters that are still reserved for the
/// node.
pub fn void_ranges(session: &mut DeviceSession, node: NodeId) {
    for counter in [&mut session.n_f_cnt_down, &mut session.a_f_cnt_down] {
        if planted_bugs::planted(Bug::CounterReuseAfterRestart) {
            counter.next = counter.range.map_or(counter.next, |range| range.lo);
        }
        if counter.range.is_some_and(|range| range.owner == node) {
            abandon(counter);
        }
    }
}

/// Invalidates the most recently reserved range of downlink frame counters. The range's unused
/// counters are added to the total of skipped counters.
fn abandon(counter: &mut DownlinkCounter) {
    if let Some(range) = counter.range.take() {
        skip(counter, range.hi - range.lo);
    }
}

/// Invalidates the most recently reserved range of downlink frame counters, and advances the
/// counter to at least `next`.
pub fn raise_next(counter: &mut DownlinkCounter, next: u32) {
    abandon(counter);
    skip(counter, next.saturating_sub(counter.next));
    counter.next = counter.next.max(next);
}

/// Increases the count of skipped downlink frame counters by `count`. The count can be higher
/// than the true number of skipped frame counters. The cluster counts a reserved frame counter as
/// skipped unless it knows that a node has used the counter.
pub(super) fn skip(counter: &mut DownlinkCounter, count: u32) {
    let skipped = counter.skipped.unwrap_or(0).saturating_add(count);
    counter.skipped = Some(skipped).filter(|skipped| *skipped > 0);
}

/// Records that the device has probably received the downlink with the frame counter `f_cnt`. A
/// downlink is considered received if the device has acknowledged it, or if a gateway has reported
/// it as sent. Frame counters up to `f_cnt` are removed from the total of skipped counters.
pub(super) fn note_received(counter: &mut DownlinkCounter, f_cnt: u32) {
    let unheard = counter.range.map_or(counter.next, |range| range.lo);
    let above = unheard.saturating_sub(f_cnt.saturating_add(1));
    counter.skipped = counter.skipped.map(|skipped| skipped.min(above)).filter(|many| *many > 0);
}

/// Reserves downlink frame counters when the cluster accepts an uplink. Returns the range reserved
/// for the node that proposed the uplink, or `None` if nothing is reserved for that node. See the
/// module documentation for the cases in which the frame counters are reserved for a different
/// node.
pub(super) fn reserve_with_uplink(
    session: &mut DeviceSession,
    uplink: &AcceptUplink,
    now: WallTime,
) -> Option<FCntRange> {
    let holder = session.n_f_cnt_down.range.map(|range| range.owner);
    // The frame in a relay's uplink may want an answer, which takes a counter of the relay.
    let is_forwarding = uplink.f_port == Some(lorawan::RELAY_F_PORT) && session.relay().is_some();
    let traffic = session.traffic.get_or_insert_default();
    traffic.count(uplink.confirmed || is_forwarding, now);
    let received_by = uplink.received_by.filter(|node| *node != uplink.owner);
    let is_new_owner = holder.is_some_and(|holder| holder != uplink.owner);
    let is_first = holder.is_none() && traffic.eager_ranges;
    traffic.remote_uplinks = match received_by {
        None => 0,
        Some(_) if is_first => REMOTE_UPLINKS_MAX,
        Some(_) if is_new_owner => 1,
        Some(_) => traffic.remote_uplinks.saturating_add(1),
    };
    match received_by {
        Some(node) if traffic.remote_uplinks >= REMOTE_UPLINKS_MAX => {
            reserve_now(session, node, None, now);
            None
        }
        Some(_) | None => reserve_now(session, uplink.owner, uplink.next_f_cnt, now),
    }
}

/// Reserves NFCntDown values when the cluster schedules a downlink.
///
/// * When the cluster accepts an uplink, it might reassign the device to another node. The old node
///   must still send one last response, so the cluster reserves a single frame counter for it. The
///   cluster then reserves a fresh range of higher frame counters for the new node.
pub(super) fn reserve_with_plan(
    session: &mut DeviceSession,
    owner: NodeId,
    next_f_cnt: Option<u32>,
    now: WallTime,
) -> Option<FCntRange> {
    let holder = session.n_f_cnt_down.range.map_or(owner, |range| range.owner);
    let has_moved =
        session.traffic.is_some_and(|traffic| traffic.remote_uplinks >= REMOTE_UPLINKS_MAX);
    if holder == owner || !has_moved {
        return reserve_now(session, owner, next_f_cnt, now);
    }
    let single = reserve_range(&mut session.n_f_cnt_down, owner, next_f_cnt, 1);
    reserve_now(session, holder, None, now);
    single
}

fn reserve_now(
    session: &mut DeviceSession,
    owner: NodeId,
    next_f_cnt: Option<u32>,
    now: WallTime,
) -> Option<FCntRange> {
    let length = range_length(session, now);
    let range = reserve_range(&mut session.n_f_cnt_down, owner, next_f_cnt, length);
    let needs_single_f_cnt = needs_single_f_cnt(session);
    if let Some(traffic) = &mut session.traffic {
        traffic.single_f_cnt_ranges = needs_single_f_cnt;
    }
    range
}

fn needs_single_f_cnt(session: &DeviceSession) -> bool {
    session.n_f_cnt_down.skipped.is_some_and(|skipped| skipped >= SKIPPED_MAX)
}

/// Calculates how many downlink frame counters to reserve at a time. A device that uses neither
/// confirmed uplinks nor ADR rarely needs a downlink, so its frame counters are reserved one at a
/// time. Large batches can leave many counters unused, so a session that has already skipped too
/// many counters also gets one at a time. In all other cases, the range size is [`RANGE_MIN`] or
/// [`RANGE_MAX`]. The cluster reserves `RANGE_MAX` frame counters if the device sent a confirmed
/// uplink in the current or previous hour. Without `eager_ranges`, the number of reserved counters
/// depends on the device's traffic. For a device that sends n confirmed uplinks per hour, the
/// cluster reserves n + 1 counters. That number is clamped to `RANGE_MIN..=RANGE_MAX`.
fn range_length(session: &DeviceSession, now: WallTime) -> u32 {
    let confirmed = session.traffic.map_or(0, |traffic| traffic.confirmed_per_hour(now));
    if needs_single_f_cnt(session) || confirmed == 0 && !session.adr {
        return 1;
    }
    if confirmed > 0 && session.traffic.is_some_and(|traffic| traffic.eager_ranges) {
        return RANGE_MAX;
    }
    (u32::from(confirmed) + 1).clamp(RANGE_MIN, RANGE_MAX)
}

fn hour_of(now: WallTime) -> u32 {
    u32::try_from(now.unix_micros() / HOUR_MICROS).unwrap_or(0)
}

impl Traffic {
    fn count(&mut self, confirmed: bool, now: WallTime) {
        let hour = hour_of(now);
        if hour != self.hour {
            let is_next = self.hour.checked_add(1) == Some(hour);
            self.confirmed_before = if is_next { self.confirmed } else { 0 };
            (self.hour, self.confirmed) = (hour, 0);
        }
        self.confirmed = self.confirmed.saturating_add(confirmed.into());
    }

    /// Returns the larger of two counts: the confirmed uplinks in the current hour, and those in
    /// the previous hour.
    fn confirmed_per_hour(&self, now: WallTime) -> u16 {
        match hour_of(now).saturating_sub(self.hour) {
            0 => self.confirmed.max(self.confirmed_before),
            1 => self.confirmed,
            _ => 0,
        }
    }
}
