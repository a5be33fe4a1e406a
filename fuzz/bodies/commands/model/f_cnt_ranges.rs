//! Before a node sends downlinks to a device, the cluster reserves a range of frame counters for
//! that node. This module predicts how many frame counters the cluster reserves, and for which
//! node. The model also counts skipped frame counters. A reserved frame counter is counted as
//! skipped when the cluster cannot be sure that a downlink used it.

use clock::WallTime;
use lorawan::DevEui;
use mac::{
    AcceptUplink, DeviceSession, DownlinkCounter, FCntRange, NodeId, RecordTxAck, RequestId,
    Traffic,
};
use store::model::{LastReply, Tags};
use store::{Event, LogCode, LogLevel, Reply};

use super::Model;

/// The limit on how many downlink frame counters a session can skip. After skipping this many
/// counters, a session reserves only one at a time, so that fewer go unused. A device that
/// implements a LoRaWAN version before 1.0.4 might reject a downlink if the frame counter jumps too
/// far ahead.
const SKIPPED_MAX: u32 = 8_192;
/// The number of consecutive missed uplinks after which a device is reassigned to another node. A
/// node misses an uplink if none of its gateways receives the frame. The node that takes over must
/// be one whose gateways can hear the device. The cluster reserves a new range of downlink frame
/// counters for the new node.
const FAR: u8 = 8;
/// How many replies of each kind the state machine caches for one device. The cache is used to
/// answer retried proposals. The cache distinguishes two kinds of reply: replies to `PlanDownlink`,
/// and replies to `AcceptUplink` or `AcceptJoin`.
const REPLIES_KEPT: usize = 2;

impl Model {
    /// If the request is a retry, returns the original reply from the device's reply cache.
    pub(super) fn frame_answer(&self, dev_eui: DevEui, request: RequestId) -> Option<Reply> {
        let last = self.devices.get(&dev_eui)?.last_reply.as_ref().map(LastReply::to_pair);
        let earlier = self.earlier.get(&dev_eui).into_iter().flatten();
        let mut all = last.iter().chain(earlier);
        all.find(|(asked, _)| *asked == request).map(|(_, reply)| reply.clone())
    }

    /// Caches a reply so that a retry of the request receives the same reply. For each device, the
    /// cache holds the last two replies to `PlanDownlink`. The cache also holds the device's last
    /// two replies to `AcceptUplink` or `AcceptJoin`.
    pub(super) fn remember(&mut self, dev_eui: DevEui, request: RequestId, given: &Reply) {
        let Some(device) = self.devices.get_mut(&dev_eui) else { return };
        let before = device.last_reply.replace(LastReply::new(request, given));
        let earlier = self.earlier.entry(dev_eui).or_default();
        before.into_iter().for_each(|before| earlier.insert(0, before.to_pair()));
        let is_plan = |reply: &Reply| matches!(reply, Reply::Plan(_));
        let mut kept = [is_plan(given)].to_vec();
        earlier.retain(|(_, reply)| {
            let of_kind = kept.iter().filter(|kind| **kind == is_plan(reply)).count();
            kept.push(is_plan(reply));
            of_kind < REPLIES_KEPT
        });
    }

    /// Logs a warning event when the number of skipped downlink frame counters first reaches the
    /// limit.
    pub(super) fn emit_single_f_cnt_warning(&mut self, dev_eui: DevEui, was_single: bool) {
        let session = self.devices.get(&dev_eui).and_then(|device| device.session.as_ref());
        if !was_single && session.is_some_and(has_single_f_cnt_ranges) {
            let (level, code) = (LogLevel::Warning, LogCode::FCntDown);
            let (description, context) = (store::Text::default(), Tags::new());
            let event = Event::Log { level, code, description, context };
            self.emit(dev_eui, self.now, event);
        }
    }
}

/// Returns whether too many of the session's reserved downlink frame counters have gone unused. To
/// limit the waste, the cluster then reserves only one frame counter at a time.
pub(super) fn has_single_f_cnt_ranges(session: &DeviceSession) -> bool {
    session.traffic.is_some_and(|traffic| traffic.single_f_cnt_ranges)
}

/// Updates the session's traffic statistics after an uplink is accepted. This function also
/// reserves frame counters for future downlinks, normally for the node that handled the uplink.
/// Each device is assigned to one node. A device is reassigned when its node has missed eight
/// uplinks in a row ([`FAR`]). The device then moves to a node that heard the latest uplink. If no
/// frame counters are reserved for the device yet, it is reassigned after only one missed uplink.
pub(super) fn range_with_uplink(
    session: &mut DeviceSession,
    uplink: &AcceptUplink,
    now: WallTime,
) -> Option<FCntRange> {
    let old = session.traffic.unwrap_or_default();
    let hour = hour_of(now);
    let confirmed = u16::from(uplink.confirmed);
    let mut traffic = match hour - old.hour {
        0 => Traffic { confirmed: old.confirmed.saturating_add(confirmed), ..old },
        1 => Traffic { hour, confirmed, confirmed_before: old.confirmed, ..old },
        _ => Traffic { hour, confirmed, confirmed_before: 0, ..old },
    };
    let holder = session.n_f_cnt_down.range.map_or(uplink.owner, |range| range.owner);
    let elsewhere = uplink.received_by.filter(|node| *node != uplink.owner);
    let before = match session.n_f_cnt_down.range {
        None if old.eager_ranges => FAR - 1,
        _ if holder == uplink.owner => old.remote_uplinks,
        _ => 0,
    };
    traffic.remote_uplinks = elsewhere.map_or(0, |_| before.saturating_add(1));
    session.traffic = Some(traffic);
    match elsewhere.filter(|_| traffic.remote_uplinks >= FAR) {
        Some(node) => {
            range_many(session, node, None, now);
            None
        }
        None => range_many(session, uplink.owner, uplink.next_f_cnt, now),
    }
}

/// Reserves frame counters for a planned downlink. A device might have just moved to another node,
/// while its previous node still has a downlink to send. The cluster then reserves a single frame
/// counter so that the device's previous node can send its last downlink.
pub(super) fn range_with_plan(
    session: &mut DeviceSession,
    owner: NodeId,
    next_f_cnt: Option<u32>,
    now: WallTime,
) -> Option<FCntRange> {
    let has_left = session.traffic.is_some_and(|traffic| traffic.remote_uplinks >= FAR);
    match session.n_f_cnt_down.range.filter(|range| has_left && range.owner != owner) {
        Some(elsewhere) => {
            let one = range(&mut session.n_f_cnt_down, owner, next_f_cnt, 1);
            range_many(session, elsewhere.owner, None, now);
            one
        }
        None => range_many(session, owner, next_f_cnt, now),
    }
}

fn range_many(
    session: &mut DeviceSession,
    owner: NodeId,
    next_f_cnt: Option<u32>,
    now: WallTime,
) -> Option<FCntRange> {
    let is_single =
        |session: &DeviceSession| session.n_f_cnt_down.skipped.unwrap_or(0) >= SKIPPED_MAX;
    let traffic = session.traffic.unwrap_or_default();
    let confirmed = match hour_of(now) - traffic.hour {
        0 => traffic.confirmed.max(traffic.confirmed_before),
        1 => traffic.confirmed,
        _ => 0,
    };
    let length = match session.adr || confirmed > 0 {
        true if !is_single(session) && confirmed > 0 && traffic.eager_ranges => 256,
        true if !is_single(session) => u32::from(confirmed + 1).clamp(16, 256),
        _ => 1,
    };
    let reserved = range(&mut session.n_f_cnt_down, owner, next_f_cnt, length);
    let single = is_single(session);
    session.traffic =
        session.traffic.map(|traffic| Traffic { single_f_cnt_ranges: single, ..traffic });
    reserved
}

/// Reserves up to `length` consecutive downlink frame counters for the node `owner`. If the node
/// has already reserved frame counters for this device, it keeps the unused ones. The node's
/// reservation is extended only if fewer than `length / 2` frame counters remain in it. A node that
/// has no frame counters for this device receives a new range, which does not overlap any earlier
/// range. A new range replaces the device's previous range, and the frame counters left in the
/// previous range are recorded as skipped.
pub(super) fn range(
    counter: &mut DownlinkCounter,
    owner: NodeId,
    next_f_cnt: Option<u32>,
    length: u32,
) -> Option<FCntRange> {
    let own = remainder(counter, owner, next_f_cnt);
    let lo = own.map_or(counter.next, |own| own.lo);
    let wanted = lo.saturating_add(length);
    let hi = match own {
        Some(own) if 2 * u64::from(own.hi - lo) >= u64::from(length) => own.hi,
        _ => wanted,
    };
    if lo == hi {
        return None;
    }
    if own.is_none() {
        let left = counter.range.map_or(0, |left| left.hi - left.lo);
        skip(counter, left);
        counter.owner_epoch += 1;
    }
    counter.next = hi;
    counter.range = Some(FCntRange { owner, owner_epoch: counter.owner_epoch, lo, hi });
    counter.range
}

/// Returns the downlink frame counters that a node has reserved but not yet used. Returns `None` if
/// the node has no frame counters reserved for this device.
pub(super) fn remainder(
    counter: &DownlinkCounter,
    owner: NodeId,
    next_f_cnt: Option<u32>,
) -> Option<FCntRange> {
    let held = counter.range.filter(|held| held.owner == owner)?;
    let next_f_cnt = next_f_cnt.filter(|next_f_cnt| *next_f_cnt <= held.hi)?;
    Some(FCntRange { lo: held.lo.max(next_f_cnt), ..held })
}

/// Returns the frame counter for the next downlink that the given node sends to the device. If the
/// node has a reserved range of frame counters, this is the first unused counter in that range. If
/// the node has no reserved range, the result is `counter.next`, the lowest counter that has never
/// been reserved.
pub(super) fn usable(counter: &DownlinkCounter, owner: NodeId, next_f_cnt: Option<u32>) -> u32 {
    remainder(counter, owner, next_f_cnt).map_or(counter.next, |own| own.lo)
}

/// Advances the downlink frame counter to `wanted`, the value that the application used to encrypt
/// a queued payload.
///
/// * Returns the next frame counter that the node will use, or `None` if the node must first
///   reserve a new range of counters.
pub(super) fn jump(
    counter: &mut DownlinkCounter,
    owner: NodeId,
    next_f_cnt: Option<u32>,
    wanted: u32,
) -> Option<u32> {
    if usable(counter, owner, next_f_cnt) == wanted {
        return next_f_cnt;
    }
    if let Some(own) = remainder(counter, owner, next_f_cnt).filter(|own| wanted < own.hi) {
        skip(counter, wanted - own.lo);
        return Some(wanted);
    }
    end_range(counter);
    skip(counter, wanted - counter.next);
    counter.next = wanted;
    None
}

/// Cancels a node's current reservation of downlink frame counters. No downlink will ever use the
/// remaining counters, so they are recorded as skipped.
pub(super) fn end_range(counter: &mut DownlinkCounter) {
    if let Some(range) = counter.range.take() {
        skip(counter, range.hi - range.lo);
    }
}

/// Increases the count of skipped downlink frame counters by the given amount.
pub(super) fn skip(counter: &mut DownlinkCounter, count: u32) {
    let skipped = counter.skipped.unwrap_or(0).saturating_add(count);
    counter.skipped = (skipped > 0).then_some(skipped);
}

/// Records that the device has received the downlink with frame counter `number`. A gap in the
/// frame counters no longer matters after the device has received a later downlink. Frame counters
/// below `number` are therefore no longer counted as skipped.
pub(super) fn received(counter: &mut DownlinkCounter, number: u32) {
    let first = counter.range.map_or(counter.next, |range| range.lo);
    let above = first.saturating_sub(number.saturating_add(1));
    let skipped = counter.skipped.unwrap_or(0).min(above);
    counter.skipped = (skipped > 0).then_some(skipped);
}

/// Returns the session's AFCntDown or NFCntDown, depending on which counter the reported downlink
/// used.
pub(super) fn counter_of<'a>(
    session: &'a mut DeviceSession,
    record: &RecordTxAck,
) -> &'a mut DownlinkCounter {
    match record.a_counter {
        true => &mut session.a_f_cnt_down,
        false => &mut session.n_f_cnt_down,
    }
}

fn hour_of(now: WallTime) -> u32 {
    u32::try_from(now.unix_micros() / 3_600_000_000).unwrap_or(0)
}
