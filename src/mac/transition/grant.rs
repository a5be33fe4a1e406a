//! Grants downlink counter values to the nodes that send downlinks.
//!
//! LoRaWAN uses the frame counter to encrypt a downlink. Two different downlinks must therefore
//! never have the same counter value. [`DownlinkCounter::next`] never decreases. The log grants
//! each downlink counter value at most once, and only to one node. Two nodes can never use the same
//! counter value, even if both believe that they are the device's home node.
//!
//! A grant is a range of downlink counter values for one node. It contains a single value, or many
//! for a device with confirmed uplinks or ADR. A node that has many counter values can acknowledge
//! uplinks without asking the log. The log grants downlink counter values to the node that proposes
//! the uplink. In two cases, the grant goes to a node that hears the device. One case is the first
//! uplink of a session. The other case is that the home node's gateways have missed [`AWAY_MAX`]
//! uplinks in a row. The log always grants AFCntDown values one at a time.

use clock::WallTime;
use sabotage::Bug;

use crate::{AcceptUplink, DeviceSession, DownlinkCounter, Grant, NodeId, Traffic};

/// Minimum length of a granted range of downlink counter values. If a device needs no range, the
/// log grants a single downlink counter value instead.
const RANGE_MIN: u32 = 16;
/// Maximum length of a granted range of downlink counter values.
const RANGE_MAX: u32 = 256;
/// After this many skipped downlink counter values, the log grants new counter values one by one.
/// The log grants ranges again when the device has certainly received a downlink. A device below
/// LoRaWAN 1.0.4 can refuse a downlink counter value that is 16,384 above the last one that it
/// received.
const SKIPPED_MAX: u32 = 8_192;
/// If the home node's gateways miss this many uplinks in a row, another node gets the downlink
/// counter values.
pub(super) const AWAY_MAX: u8 = 8;

const HOUR_MICROS: i64 = 3_600_000_000;

/// Grants a new range of downlink counter values to the node `home`, or confirms its present range.
///
/// * `cursor`: the node's first unused downlink counter value; `None` if the node knows of no
///   range. `None` can also mean that the node has restarted and forgotten its range. If the node
///   has forgotten its range, the log skips the unused counter values of the range.
/// * If the node already has the newest range, it keeps this range, and `lo` rises to its first
///   unused counter value. If fewer than half of `length` values are left, the range grows to
///   `length` values. An extension of the range changes `hi` and [`DownlinkCounter::next`], but not
///   the epoch.
/// * A node without the newest range gets a new range with a higher epoch. A new range has `length`
///   counter values and begins at `next`. The previous home node can still use the rest of its
///   earlier range.
/// * Returns `None` when the counter is exhausted. A device whose downlink counter is exhausted
///   must activate again.
pub fn grant_for(
    counter: &mut DownlinkCounter,
    home: NodeId,
    cursor: Option<u32>,
    length: u32,
) -> Option<Grant> {
    let grant = match own_part(counter, home, cursor) {
        Some(held) => {
            let is_low = held.hi - held.lo < length.div_ceil(2);
            let hi = if is_low { held.lo.saturating_add(length).max(held.hi) } else { held.hi };
            Some(Grant { hi, ..held }).filter(|grant| grant.lo < grant.hi)?
        }
        None => {
            let from_lo = counter.grant.filter(|_| sabotage::planted(Bug::GrantFromLo));
            let lo = from_lo.map_or(counter.next, |held| held.lo);
            let home_epoch = counter.home_epoch.saturating_add(1);
            let hi = lo.saturating_add(length).max(counter.next);
            let grant = Grant { home, home_epoch, lo, hi };
            let grant = Some(grant).filter(|grant| grant.lo < grant.hi)?;
            abandon(counter);
            grant
        }
    };
    assert!(grant.hi >= counter.next, "what was granted stays granted");
    counter.home_epoch = grant.home_epoch;
    counter.next = grant.hi;
    counter.grant = Some(grant);
    Some(grant)
}

/// Returns the unused part of the newest range of downlink counter values, which can be empty.
/// Returns `None` if the newest range does not belong to `home`, or if `home` has forgotten it. If
/// `cursor` lies in an earlier range, the whole newest range is still unused.
pub(super) fn own_part(
    counter: &DownlinkCounter,
    home: NodeId,
    cursor: Option<u32>,
) -> Option<Grant> {
    let held = counter.grant.filter(|held| held.home == home)?;
    let cursor = cursor.filter(|cursor| *cursor <= held.hi)?;
    Some(Grant { lo: held.lo.max(cursor), ..held })
}

/// Withdraws the downlink counter values of a node that has restarted. A restarted node might not
/// know which counter values it has used, so the log skips the rest of its range.
pub fn void_grants(session: &mut DeviceSession, node: NodeId) {
    for counter in [&mut session.n_f_cnt_down, &mut session.a_f_cnt_down] {
        if sabotage::planted(Bug::GrantGivenBack) {
            counter.next = counter.grant.map_or(counter.next, |grant| grant.lo);
        }
        if counter.grant.is_some_and(|grant| grant.home == node) {
            abandon(counter);
        }
    }
}

/// Withdraws the newest range of downlink counter values, and skips the unused ones.
fn abandon(counter: &mut DownlinkCounter) {
    if let Some(grant) = counter.grant.take() {
        skip(counter, grant.hi - grant.lo);
    }
}

/// Withdraws the newest range of downlink counter values, and raises the next counter value to
/// `next`.
pub fn raise_next(counter: &mut DownlinkCounter, next: u32) {
    abandon(counter);
    skip(counter, next.saturating_sub(counter.next));
    counter.next = counter.next.max(next);
}

/// Adds `numbers` to the count of skipped downlink counter values. A skipped value might never have
/// been used.
pub(super) fn skip(counter: &mut DownlinkCounter, numbers: u32) {
    let skipped = counter.skipped.unwrap_or(0).saturating_add(numbers);
    counter.skipped = Some(skipped).filter(|skipped| *skipped > 0);
}

/// Records that the device has probably received the downlink with the counter value `number`. A
/// downlink counts as received if the device has acknowledged it, or a gateway has reported it as
/// sent. Downlink counter values below a received one no longer count as skipped.
pub(super) fn note_received(counter: &mut DownlinkCounter, number: u32) {
    let unheard = counter.grant.map_or(counter.next, |grant| grant.lo);
    let above = unheard.saturating_sub(number.saturating_add(1));
    counter.skipped = counter.skipped.map(|skipped| skipped.min(above)).filter(|many| *many > 0);
}

/// Grants downlink counter values when the log accepts an uplink. Returns the granted counter
/// values if the proposing node got them. The module documentation says when another node gets the
/// downlink counter values.
pub(super) fn grant_with_uplink(
    session: &mut DeviceSession,
    uplink: &AcceptUplink,
    now: WallTime,
) -> Option<Grant> {
    let holder = session.n_f_cnt_down.grant.map(|grant| grant.home);
    let traffic = session.traffic.get_or_insert_default();
    traffic.count(uplink.confirmed, now);
    let heard_by = uplink.heard_by.filter(|node| *node != uplink.home);
    let is_new_home = holder.is_some_and(|holder| holder != uplink.home);
    let is_first = holder.is_none() && traffic.generous;
    traffic.away = match heard_by {
        None => 0,
        Some(_) if is_first => AWAY_MAX,
        Some(_) if is_new_home => 1,
        Some(_) => traffic.away.saturating_add(1),
    };
    match heard_by {
        Some(node) if traffic.away >= AWAY_MAX => {
            grant_now(session, node, None, now);
            None
        }
        Some(_) | None => grant_now(session, uplink.home, uplink.cursor, now),
    }
}

/// Grants NFCntDown values for a downlink that the log plans.
///
/// * The answered uplink may have changed the device's home node. The former home node gets only
///   one downlink counter value, for its last answer. The new home node gets higher downlink
///   counter values.
pub(super) fn grant_with_plan(
    session: &mut DeviceSession,
    home: NodeId,
    cursor: Option<u32>,
    now: WallTime,
) -> Option<Grant> {
    let holder = session.n_f_cnt_down.grant.map_or(home, |grant| grant.home);
    let has_moved = session.traffic.is_some_and(|traffic| traffic.away >= AWAY_MAX);
    if holder == home || !has_moved {
        return grant_now(session, home, cursor, now);
    }
    let single = grant_for(&mut session.n_f_cnt_down, home, cursor, 1);
    grant_now(session, holder, None, now);
    single
}

fn grant_now(
    session: &mut DeviceSession,
    home: NodeId,
    cursor: Option<u32>,
    now: WallTime,
) -> Option<Grant> {
    let length = grant_length(session, now);
    let grant = grant_for(&mut session.n_f_cnt_down, home, cursor, length);
    let is_scarce = is_scarce(session);
    if let Some(traffic) = &mut session.traffic {
        traffic.scarce = is_scarce;
    }
    grant
}

fn is_scarce(session: &DeviceSession) -> bool {
    session.n_f_cnt_down.skipped.is_some_and(|skipped| skipped >= SKIPPED_MAX)
}

/// Calculates how many downlink counter values the log grants at once. The result is 1 if the
/// device uses neither confirmed uplinks nor ADR, or if too many counter values were skipped.
/// Otherwise it is [`RANGE_MIN`], and [`RANGE_MAX`] after a confirmed uplink in this or the
/// previous hour. Below feature level 7 it is the number of confirmed uplinks per hour plus one,
/// within these limits.
fn grant_length(session: &DeviceSession, now: WallTime) -> u32 {
    let confirmed = session.traffic.map_or(0, |traffic| traffic.confirmed_per_hour(now));
    if is_scarce(session) || confirmed == 0 && !session.adr {
        return 1;
    }
    if confirmed > 0 && session.traffic.is_some_and(|traffic| traffic.generous) {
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

    /// Returns the number of confirmed uplinks in this or the previous hour, whichever is higher.
    fn confirmed_per_hour(&self, now: WallTime) -> u16 {
        match hour_of(now).saturating_sub(self.hour) {
            0 => self.confirmed.max(self.confirmed_before),
            1 => self.confirmed,
            _ => 0,
        }
    }
}
