//! Performs a compare-and-set on the uplink frame counter, so that the cluster accepts each frame
//! only once, even if several nodes propose it.
//!
//! Source: LoRaWAN 1.0.4 §4.3.1.5.

use clock::{Duration, WallTime};
use planted_bugs::Bug;

use super::f_cnt_range::{raise_next, reserve_with_uplink};
use crate::region::default_channels;
use crate::{
    AcceptUplink, DeviceSession, Digest, DownlinkCounter, MacProfile, NodeId, SessionEpoch,
    UplinkCounter, UplinkReply,
};

/// Maximum time during which a device retransmits a confirmed frame. The node caches its response
/// to a confirmed frame for as long as the device might retransmit that frame.
pub(crate) const CONFIRMED_REPEATS: Duration = Duration::from_secs(600);
/// A device sends an unconfirmed frame at most NbTrans times. A device retransmits an unconfirmed
/// frame soon after its receive windows close. Each transmission takes at most RECEIVE_DELAY1 plus
/// this duration. The server multiplies that sum by NbTrans to find how long retransmissions can
/// continue.
const UNCONFIRMED_REPEATS: Duration = Duration::from_secs(11);

/// The result of checking an uplink's frame counter against the last accepted frame of the session.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FCntVerdict {
    /// The frame's counter is above the last accepted one.
    New,
    /// The device has restarted its frame counter, and is allowed to do so.
    Reset,
    /// The frame repeats the last accepted frame.
    Repeat,
    /// The frame reuses the last accepted frame counter, but its digest does not match the stored
    /// digest. This verdict also applies if the session has no stored digest to compare with.
    Conflict,
    /// The frame's counter is below the last accepted one.
    TooLow {
        /// The last accepted frame counter.
        last: u32,
    },
    /// The frame counter has jumped too far ahead. LoRaWAN 1.0.4 and later do not limit how far the
    /// frame counter can jump.
    GapTooLarge {
        /// The last accepted frame counter.
        last: u32,
    },
}

/// Checks whether a frame is new, by comparing its counter and content hash (`digest`) with those
/// of the last accepted frame.
///
/// * `skip_f_cnt_check`: whether the device is allowed to restart its frame counter. If the flag is
///   set, a frame counter at or below the last accepted counter is treated as a counter reset. An
///   exact repeat of the last accepted frame is not treated as a counter reset. Setting
///   `skip_f_cnt_check` also lets the frame counter jump ahead by any amount.
#[must_use]
pub fn classify(
    session: &DeviceSession,
    skip_f_cnt_check: bool,
    f_cnt: u32,
    digest: Digest,
) -> FCntVerdict {
    let Some(last) = session.uplink.last else { return FCntVerdict::New };
    if planted_bugs::planted(Bug::ReplayWindow) && f_cnt < last && last - f_cnt <= 16 {
        return FCntVerdict::New;
    }
    if f_cnt > last {
        let gap_max = session.mac_version.f_cnt_gap_max().unwrap_or(u32::MAX);
        let within = skip_f_cnt_check || f_cnt - last <= gap_max;
        return if within { FCntVerdict::New } else { FCntVerdict::GapTooLarge { last } };
    }
    if f_cnt == last && session.uplink.digest == Some(digest) {
        if planted_bugs::planted(Bug::DedupOff) {
            return FCntVerdict::New;
        }
        return FCntVerdict::Repeat;
    }
    match (skip_f_cnt_check, f_cnt == last) {
        (true, _) => FCntVerdict::Reset,
        (false, true) => FCntVerdict::Conflict,
        (false, false) => FCntVerdict::TooLow { last },
    }
}

/// Returns whether a frame that is identical to the last accepted frame has arrived too late to be
/// a retransmission. A device retransmits a frame only for a limited time. If an identical frame
/// arrives after that time, the server assumes that the device has restarted. An ABP device that
/// does not store its counter can send the same bytes after each restart.
///
/// * `skip_f_cnt_check`: whether the device is allowed to restart its frame counter. The function
///   can return true only for an ABP device that has `skip_f_cnt_check` set. For all other devices,
///   the function returns false.
/// * `now`: the cluster's replicated wall-clock time. `ticks`: the cluster's replicated monotonic
///   time in microseconds. The age of the last frame is normally measured on the monotonic clock.
///   If the session has no monotonic timestamp for the last frame, the function falls back to
///   wall-clock time.
#[must_use]
pub fn is_past_repeats(
    session: &DeviceSession,
    skip_f_cnt_check: bool,
    confirmed: bool,
    now: WallTime,
    ticks: u64,
) -> bool {
    let age_micros = match (session.uplink.ticks, session.uplink.at) {
        (Some(before), _) => ticks.saturating_sub(before),
        (None, Some(at)) => {
            let age = now.unix_micros().saturating_sub(at.unix_micros());
            u64::try_from(age).unwrap_or(0)
        }
        (None, None) => return false,
    };
    let repeats = repeats_for(session, confirmed);
    skip_f_cnt_check && session.abp && Duration::from_micros(age_micros) >= repeats
}

/// Like [`is_past_repeats`], by the wall clock. Ticks stand still while there is no leader.
#[must_use]
pub fn is_past_repeats_at(session: &DeviceSession, confirmed: bool, now: WallTime) -> bool {
    let is_past = |at| now.since(at) >= repeats_for(session, confirmed);
    session.abp && session.uplink.at.is_some_and(is_past)
}

/// Returns for how long a device may retransmit a frame.
#[must_use]
pub fn repeats_for(session: &DeviceSession, confirmed: bool) -> Duration {
    if confirmed {
        return CONFIRMED_REPEATS;
    }
    let one = Duration::from_secs(session.rx1_delay_s.into()) + UNCONFIRMED_REPEATS;
    one * u32::from(session.nb_trans.max(1))
}

/// After a restart, a device's first uplink can be byte-for-byte identical to its previous uplink.
/// Such an uplink must not be mistaken for a duplicate. This function therefore erases the previous
/// uplink's stored digest, so that the duplicate check finds no match. [`accept_uplink()`] then
/// treats the repeated frame counter as a counter reset.
///
/// * A delayed Raft proposal can repeat the last uplink too, but this function never mistakes it
///   for a device restart. A device restart begins a new LoRaWAN session, and this function ignores
///   proposals for earlier sessions. This function acts only if the proposing node has flagged the
///   uplink as a device restart (`f_cnt_reset`). The node sets that flag when the frame arrives
///   from a gateway, so a later delay in Raft cannot set it.
pub fn forget_last(
    session: &mut DeviceSession,
    skip_f_cnt_check: bool,
    uplink: &AcceptUplink,
    now: WallTime,
    ticks: u64,
) {
    let is_last =
        session.uplink.last == Some(uplink.f_cnt) && session.uplink.digest == Some(uplink.digest);
    if uplink.f_cnt_reset
        && is_last
        && session.epoch == uplink.session_epoch
        && is_past_repeats(session, skip_f_cnt_check, uplink.confirmed, now, ticks)
    {
        session.uplink.digest = None;
    }
}

/// Accepts a frame, or returns the reason why the frame is not accepted. Accepting a frame updates
/// the session's uplink counter, data rate and ADR bit, and reserves downlink frame counters. If
/// the device has reset its uplink counter, the function increments `session.epoch` but leaves the
/// downlink counters unchanged. The downlink counters must keep counting up, because the session
/// keys stay the same. Two downlinks with the same keys and the same frame counter would reveal
/// both plaintexts.
///
/// * `last_owner`: the node that submitted the device's last accepted frame to the Raft log. This
///   node is reported as the `winner` in `UplinkReply::Duplicate`.
/// * `now`: the cluster's replicated wall-clock time.
/// * `eager_ranges`: sets [`crate::Traffic::eager_ranges`]. False only in the replay of an old log.
/// * If the frame is accepted, the cluster normally reserves downlink frame counters for the
///   proposing node and returns them. However, a node that does not seem to hear the device gets no
///   frame counters. The cluster assumes that a node cannot hear a device if the node's gateways
///   miss 8 uplinks in a row. With `eager_ranges`, missing just the first uplink of a session
///   is enough for a node to be passed over. The downlink frame counters are then reserved for
///   whichever node received the latest uplink best.
/// * `session`: the session that `uplink.session_epoch` identifies.
/// * After a frame is accepted, the caller must process the MAC answers and the ACK bit in that
///   frame. Accepting a frame can start a new session, so the caller must build the uplink event
///   with the returned `session_epoch`. The caller must also record when the frame was accepted, by
///   storing the cluster's monotonic time in `session.uplink.ticks`.
pub fn accept_uplink(
    session: &mut DeviceSession,
    skip_f_cnt_check: bool,
    last_owner: Option<NodeId>,
    uplink: &AcceptUplink,
    now: WallTime,
    eager_ranges: bool,
) -> UplinkReply {
    let is_last =
        session.uplink.last == Some(uplink.f_cnt) && session.uplink.digest == Some(uplink.digest);
    if session.epoch != uplink.session_epoch && !is_last {
        return UplinkReply::Gone;
    }
    match classify(session, skip_f_cnt_check, uplink.f_cnt, uplink.digest) {
        FCntVerdict::New => {}
        FCntVerdict::Reset => {
            if session.epoch.is_local() {
                // A node counts for such a session apart, and would begin the range again.
                let counter = &mut session.n_f_cnt_down;
                raise_next(counter, counter.next);
                if let Some(range) = session.a_range_ahead() {
                    raise_next(&mut session.a_f_cnt_down, range.hi);
                }
            }
            session.epoch = SessionEpoch(session.epoch.0.saturating_add(1));
            session.item_for = None;
            if planted_bugs::planted(Bug::ResetRestartsDownlinks) {
                session.n_f_cnt_down = DownlinkCounter::default();
            }
        }
        FCntVerdict::Repeat => {
            return UplinkReply::Duplicate { winner: last_owner.unwrap_or(uplink.owner) };
        }
        FCntVerdict::Conflict => return UplinkReply::Conflict,
        FCntVerdict::TooLow { last } => return UplinkReply::FCntTooLow { last },
        FCntVerdict::GapTooLarge { last } => return UplinkReply::FCntGapTooLarge { last },
    }
    session.uplink = UplinkCounter {
        last: Some(uplink.f_cnt),
        digest: Some(uplink.digest),
        at: Some(now),
        ticks: None,
    };
    session.dr = uplink.dr;
    session.adr = uplink.adr;
    session.traffic.get_or_insert_default().eager_ranges |= eager_ranges;
    let range = reserve_with_uplink(session, uplink, now);
    UplinkReply::Accepted { session_epoch: session.epoch, range }
}

/// Checks an uplink for signs that the device has re-enabled all channels of a fixed channel plan.
/// If this function finds such a sign, it marks all channels as enabled in the session. The
/// session's channel mask then differs from the profile's, so the next downlink sends the profile's
/// mask again. One sign is an uplink on a channel that should be disabled. The ADRACKReq bit in an
/// uplink also suggests that the device has re-enabled all channels. A frame counter reset also
/// implies that all channels are enabled, because the device has restarted. Call this function
/// before [`super::apply_mac_answers()`].
///
/// A device enables every channel if it has received no downlink for a long time. Source: LoRaWAN
/// 1.0.4 §4.3.1.1.
///
/// Returns true when the server gives up on a device that accepts its mask and does not keep to it.
pub fn note_lost_channels(
    session: &mut DeviceSession,
    profile: &MacProfile,
    uplink: &AcceptUplink,
    was_reset: bool,
) -> bool {
    let Some(region) = profile.region_table().ok().filter(|region| region.is_fixed_plan()) else {
        return false;
    };
    let channel = region.uplink_channel_index(uplink.frequency_hz, []);
    let is_elsewhere = channel.is_some_and(|channel| !session.channels.contains(channel));
    let has_cause = was_reset || uplink.adr_ack_req;
    if !has_cause && !is_elsewhere {
        return false;
    }
    let ignored = profile.radio.as_ref().map_or(0, |_| {
        let link = session.link.get_or_insert_default();
        link.masks_ignored = if has_cause { 0 } else { link.masks_ignored.saturating_add(1) };
        link.masks_ignored
    });
    if ignored < super::ADR_NOT_APPLIED_MAX {
        session.channels = default_channels(region);
    }
    ignored == super::ADR_NOT_APPLIED_MAX
}
