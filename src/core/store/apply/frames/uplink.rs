//! Accepts each data uplink only once, even if several nodes propose it, and updates the device's
//! state accordingly.
//!
//! Every accepted uplink adds an `up` event to the event log, even if the uplink has no application
//! payload. The event log therefore contains every uplink that the server has acknowledged. The
//! events for one uplink are written in the order `log`, `status`, `ack`, `up`.

use std::sync::Arc;

use clock::WallTime;
use lorawan::{DevAddr, MacCommand as _, UplinkMacCommand};
use mac::transition::{self, Confirmation, ItemOutcome, PreviousUplink};
use mac::{
    AcceptUplink, EventKind, EventSource, RECEPTIONS_MAX, RequestId, SessionEpoch, UplinkReply,
};
use planted_bugs::Bug;

use super::downlink::item_view;
use super::late_uplink;
use super::local_join::accept_of_candidate;
use super::unchecked_f_cnt::apply_unchecked;
use crate::apply::event_writer::EventWriter;
use crate::apply::registry::device::end_items;
use crate::apply::{Applied, Change};
use crate::held_events::HeldEvent;
use crate::legacy::{IGNORES_ADR, IGNORES_MASK, OldRule};
use crate::model::{
    Device, DeviceProfile, DeviceStatus, EarlierReplies, EndedSession, GapHorizon, ItemState,
    LastReply, QueueItem, Tags,
};
use crate::{Event, Feature, Id, LogCode, LogLevel, Notice, Reply, State, Text, UpEvent};

/// The changes that an accepted uplink made to the device's state.
pub(crate) struct Accepted {
    session_epoch: SessionEpoch,
    dev_addr: DevAddr,
    pub(super) status: Option<transition::DeviceStatus>,
    settled: Vec<Confirmation>,
    queue_changed: bool,
    session_changed: bool,
    /// True if this uplink made the server stop reserving downlink frame counters in batches. The
    /// server now reserves them one at a time.
    became_single_f_cnt: bool,
    /// See [`crate::EventHistory::lost`].
    lost: i32,
    /// See [`crate::EventHistory::gap`].
    pub(super) gap: Option<u64>,
    /// What the application must know about its device since this uplink.
    warnings: Vec<Text>,
}

impl Accepted {
    /// Creates the result for an uplink that was accepted out of order. An out-of-order uplink
    /// produces an event but changes no MAC state.
    pub(super) const fn event_only(
        session_epoch: SessionEpoch,
        dev_addr: DevAddr,
        lost: i32,
    ) -> Self {
        Self {
            session_epoch,
            dev_addr,
            status: None,
            settled: Vec::new(),
            queue_changed: false,
            session_changed: false,
            became_single_f_cnt: false,
            lost,
            gap: None,
            warnings: Vec::new(),
        }
    }
}

impl State {
    pub(crate) fn accept_uplink(
        &mut self,
        request: RequestId,
        uplink: &AcceptUplink,
        applied: &mut Applied,
    ) -> Reply {
        let gone = Reply::Uplink(UplinkReply::Gone);
        let Some(device) = self.device(uplink.dev_eui) else { return gone };
        if let Some(reply) = device.reply_to(request) {
            return reply;
        }
        let Some(profile) = self.device_profiles.get(&device.device_profile_id).cloned() else {
            return gone;
        };
        if device.is_disabled {
            return gone;
        }
        let is_unchecked = device.skip_f_cnt_check && !self.is_under(OldRule::NoRecentUplinks);
        // The first uplink after an OTAA join ends the device's old session. If the old session is
        // an ABP session, save its downlink frame counters. An operator might later restore the old
        // ABP keys. The device's downlink frame counters must then continue where they left off.
        let sessions = &device.sessions;
        let personalised = sessions.current().is_some_and(|session| session.abp);
        if personalised && (sessions.pending().is_some() || !sessions.candidates().is_empty()) {
            self.retire_sessions(uplink.dev_eui);
        }
        let heard_at = is_unchecked.then(|| self.heard_at(&uplink.receptions)).flatten();
        let time = self.frame_time(heard_at);
        self.follow_late_ack(uplink, applied);
        let queue = self.queue_of(uplink.dev_eui);
        let may_send =
            |gateway| self.gateway_access(gateway, uplink.dev_eui) == mac::GatewayAccess::Both;
        let heard_by =
            (!self.is_under(OldRule::NoHeardBy)).then(|| mac::heard_by(uplink, may_send));
        let result = self.change_device(uplink.dev_eui, |device| {
            let (reply, accepted) = match time.horizon.filter(|_| is_unchecked) {
                Some(horizon) => apply_unchecked(device, &profile, uplink, &time, horizon),
                None => {
                    let (reply, accepted) = apply_uplink(device, &profile, uplink, &time);
                    device.recent_uplinks.take_if(|_| accepted.is_some());
                    (reply, accepted)
                }
            };
            let reply = Reply::Uplink(reply);
            if accepted.is_some() && (!uplink.late || device.heard_by.is_none()) {
                device.heard_by = heard_by;
            }
            let final_word = accepted.is_some() || reply == Reply::Uplink(UplinkReply::Conflict);
            if final_word {
                device.cache_reply(request, &reply);
            }
            (reply, accepted)
        });
        let Some((reply, accepted)) = result else { return gone };
        match accepted {
            Some(accepted) => {
                if accepted.queue_changed {
                    self.log_dropped_items(uplink.dev_eui, &queue, applied);
                }
                let AcceptUplink { dev_eui, session_epoch, .. } = *uplink;
                self.announce_local_join(dev_eui, session_epoch, accepted.dev_addr, applied);
                self.write_uplink(uplink, &accepted, applied);
                if profile.mac.is_relay() {
                    self.follow_relay(uplink, applied);
                }
                self.fill_ranges(dev_eui, None);
                self.follow_device_mode(uplink, session_epoch, applied);
                self.keep_out_of_left_session(uplink);
                self.note_gateway_clocks(&uplink.receptions);
                if uplink.join_server.is_none() {
                    self.app_layer_uplink(uplink, applied);
                }
            }
            None if reply == Reply::Uplink(UplinkReply::Conflict) => {
                self.write_conflict(uplink, applied);
            }
            None => {}
        }
        reply
    }

    fn frame_time(&self, heard_at: Option<WallTime>) -> FrameTime {
        FrameTime {
            now: self.time(),
            heard_at,
            ticks: (!self.is_under(OldRule::NoFrameTicks)).then(|| self.frame_ticks()),
            horizon: self.horizon_if_gaps().filter(|_| !planted_bugs::planted(Bug::GapsForgotten)),
            level: self.feature_level(),
        }
    }

    fn write_uplink(&mut self, uplink: &AcceptUplink, accepted: &Accepted, applied: &mut Applied) {
        let Some(device) = self.devices.get(&uplink.dev_eui).cloned() else { return };
        if accepted.session_changed {
            applied.changes.push(Change::Device(uplink.dev_eui));
        }
        if accepted.queue_changed {
            applied.changes.push(Change::DeviceQueue(uplink.dev_eui));
        }
        let (f_cnt, digest, time) = (uplink.f_cnt, uplink.digest, uplink.received_at);
        let source = EventSource::Uplink { session_epoch: accepted.session_epoch, f_cnt, digest };
        let locations = self.locations_of(&uplink.receptions);
        let mut events = EventWriter::of(self, applied, &device);
        if accepted.became_single_f_cnt {
            events.warn_single_f_cnt_ranges();
        }
        for why in &accepted.warnings {
            events.log(LogLevel::Warning, LogCode::Unknown, why.clone(), Tags::new());
        }
        if let Some(status) = accepted.status {
            let (margin_db, battery) = (status.margin_db, status.battery);
            events.write(&source, time, Event::Status { margin_db, battery });
        }
        let mut ack_source = source;
        for settled in &accepted.settled {
            let acknowledged = match settled.outcome {
                ItemOutcome::Acknowledged => true,
                ItemOutcome::Lost => false,
                ItemOutcome::Finished | ItemOutcome::Repeated => continue,
            };
            let (queue_item_id, f_cnt_down) = (Id(settled.item_id), settled.f_cnt_down);
            events.write(&ack_source, time, Event::Ack { queue_item_id, acknowledged, f_cnt_down });
            // A device normally has at most one confirmed downlink awaiting acknowledgement. An
            // imported device can have several unacknowledged downlinks. Give each `ack` event its
            // own `EventSource`, so that the event IDs differ.
            ack_source = events.next_source();
        }
        let up = UpEvent {
            dev_addr: accepted.dev_addr,
            adr: uplink.adr,
            dr: uplink.dr,
            f_cnt,
            f_port: uplink.f_port,
            confirmed: uplink.confirmed,
            data: uplink.data.clone(),
            receptions: uplink.receptions.iter().take(RECEPTIONS_MAX).cloned().collect(),
            frequency_hz: uplink.frequency_hz,
            modulation: uplink.modulation,
            late: uplink.late,
            locations,
            object: None,
            join_server: uplink.join_server.clone(),
        };
        let mut record = events.record(&source, time, Event::Up(Box::new(up)), accepted.lost);
        record.history.iter_mut().for_each(|facts| facts.gap = accepted.gap);
        let decoded = uplink.decoded.clone();
        let event = HeldEvent { record, decoded, awaits_codec: uplink.awaits_codec };
        // The device would be copied for its values while it is shared.
        drop(device);
        self.write_or_hold(event, applied);
    }

    fn write_conflict(&mut self, uplink: &AcceptUplink, applied: &mut Applied) {
        let Some(device) = self.devices.get(&uplink.dev_eui).cloned() else { return };
        let AcceptUplink { session_epoch, f_cnt, digest, .. } = *uplink;
        let mut context = Tags::from([("f_cnt".to_owned(), f_cnt.to_string())]);
        let has_details = !self.is_under(OldRule::ShortLogContext);
        if has_details {
            let source = EventSource::Uplink { session_epoch, f_cnt, digest };
            let id = self.event_id(uplink.dev_eui, EventKind::Up, &source, uplink.received_at);
            context.insert("deduplication_id".to_owned(), id.to_string());
            context.insert("f_cnt_up".to_owned(), f_cnt.to_string());
        }
        let mut events = EventWriter::of(self, applied, &device);
        events.log(LogLevel::Error, LogCode::UplinkFCntReset, Notice::FCntConflict, context);
    }
}

/// Tells the uplink logic the current time and the current position in the Raft log.
pub(crate) struct FrameTime {
    /// The cluster's replicated wall-clock time.
    pub(crate) now: WallTime,
    /// See [`State::heard_at`]. Only a device with `skipFCntCheck` needs it.
    pub(crate) heard_at: Option<WallTime>,
    /// The cluster's monotonic time, which is the same on every node: see [`State::frame_ticks`].
    pub(crate) ticks: Option<u64>,
    /// If a device's frame counter skips a value, the missing uplink might still arrive later. The
    /// cluster uses these Raft log indexes to work out whether any node might still be buffering a
    /// late uplink. [`State::gap_horizon`] explains the rule.
    pub(crate) horizon: Option<GapHorizon>,
    /// The feature level at which the uplink is applied.
    pub(crate) level: u32,
}

impl FrameTime {
    const fn is_under(&self, rule: OldRule) -> bool {
        rule.holds_at(self.level)
    }
}

/// Accepts or rejects a data uplink, and updates the device's state if the uplink is accepted.
///
/// * Returns the reply to the proposal. If the uplink was accepted, the result also describes the
///   changes to the device.
pub(super) fn apply_uplink(
    device: &mut Device,
    profile: &Arc<DeviceProfile>,
    uplink: &AcceptUplink,
    time: &FrameTime,
) -> (UplinkReply, Option<Accepted>) {
    if let Some(result) = accept_of_candidate(device, profile, uplink, time) {
        return result;
    }
    if device.sessions.replaced().iter().any(|one| one.epoch == uplink.session_epoch) {
        return accept(device, profile, uplink, time);
    }
    if let Some(horizon) = time.horizon {
        device.sessions.forget_keys(|ended| ended.awaited(horizon).is_none());
    }
    let renamed = late_uplink::after_reset(device, uplink);
    let uplink = renamed.as_ref().unwrap_or(uplink);
    let behind = time.horizon.filter(|_| uplink.late);
    match behind.and_then(|horizon| late_uplink::accept_behind(device, uplink, horizon)) {
        Some(result) => result,
        None => accept(device, profile, uplink, time),
    }
}

/// Processes a device's newest uplink, and updates the device's session and downlink queue.
pub(crate) fn accept(
    device: &mut Device,
    profile: &Arc<DeviceProfile>,
    uplink: &AcceptUplink,
    time: &FrameTime,
) -> (UplinkReply, Option<Accepted>) {
    let FrameTime { now, ticks, horizon, .. } = *time;
    let sessions = &mut device.sessions;
    let activates = sessions.awaits_uplink(uplink.session_epoch);
    let slot =
        if activates { sessions.get_mut(uplink.session_epoch) } else { sessions.current_mut() };
    let Some(session) = slot else { return (UplinkReply::Gone, None) };
    // A range that was claimed before the first uplink gives way to a node that hears the device.
    let is_misplaced = session.traffic.is_none() && uplink.received_by.is_some();
    if is_misplaced && profile.local_downlinks == Some(true) {
        transition::void_ranges(session, uplink.owner);
    }
    let epoch_before = session.epoch;
    let is_reactivated = !activates && session.uplink.at.is_none() && device.last_seen_at.is_some();
    let (previous, skip) = (PreviousUplink::of(session), device.skip_f_cnt_check);
    let skipped = skipped_before(session, uplink.f_cnt);
    let before = horizon.filter(|_| skip).map(|horizon| EndedSession::of(session, horizon));
    let was_single = has_single_f_cnt_ranges(session);
    let is_overtaken = transition::is_overtaken(session, uplink.f_cnt);
    if let Some(ticks) = ticks {
        transition::forget_last(session, skip, uplink, now, ticks);
    }
    let owner = device.last_owner;
    let unmoved = without_hand_over(&device.queue, uplink, time);
    let counted = unmoved.as_ref().unwrap_or(uplink);
    let eager_ranges = !time.is_under(OldRule::SmallFCntRanges);
    let reply = transition::accept_uplink(session, skip, owner, counted, now, eager_ranges);
    let UplinkReply::Accepted { range, .. } = reply else { return (reply, None) };
    session.uplink.ticks = ticks;
    let (was_reset, dev_addr) = (session.epoch != epoch_before, session.dev_addr);
    session.epoch = epoch_before;
    if activates {
        sessions.hear(epoch_before, horizon);
    }
    // A reset of the frame counter begins a session, with an epoch that the device has never had.
    let session_epoch = if was_reset { sessions.draw_epoch() } else { epoch_before };
    let may_repeat = is_reactivated
        && !horizon.is_some_and(|now| now.keeps_backlogs && sessions.keep_keys_of(dev_addr, now));
    let Some(session) = sessions.current_mut() else { return (UplinkReply::Gone, None) };
    if was_reset {
        (session.epoch, session.gaps) = (session_epoch, None);
    } else if let Some(horizon) = horizon {
        let horizon = GapHorizon { may_repeat, ..horizon };
        transition::note_gap(&mut session.gaps, previous.f_cnt, uplink.f_cnt, horizon);
        if horizon.keeps_backlogs {
            transition::date_gap(&mut session.gaps, uplink.f_cnt, uplink.received_at);
        }
    }
    let ignores_mask =
        ticks.is_some() && transition::note_lost_channels(session, &profile.mac, uplink, was_reset);

    let became_single_f_cnt = !was_single && has_single_f_cnt_ranges(session);
    let has_restarted = was_reset && !is_overtaken;
    let history = History { previous, has_restarted, activates, ignores_mask };
    let (outcome, warnings) = follow_link(session, &profile.mac, uplink, history, time);
    let items_before = device.queue.len();
    let mut settled = if activates {
        let flushes = profile.flush_queue_on_activate && time.is_under(OldRule::FlushAtFirstUplink);
        // The latest join has removed the ciphertext for earlier sessions.
        let is_own_key =
            device.is_end_to_end_encrypted() && epoch_before == device.sessions.last_epoch();
        end_items(device, |item| !flushes && (is_own_key || item.encrypted_f_cnt.is_none()))
    } else {
        let queue: Vec<_> = device.queue.iter().map(item_view).collect();
        transition::confirm(session, &profile.mac, &queue, uplink.ack, now)
    };
    remove_settled(device, &mut settled);
    let queue_changed = device.queue.len() != items_before || !settled.is_empty();
    if let Some(transition::DeviceStatus { battery, margin_db }) = outcome.status {
        let is_dated = uplink.late && horizon.is_some_and(|it| it.keeps_backlogs);
        let at = if is_dated { uplink.received_at.min(now) } else { now };
        device.status = Some(DeviceStatus { battery, margin_db, at });
    }
    device.saw(uplink.received_at, now);
    device.last_owner = Some(uplink.owner);
    if was_reset && let Some((before, horizon)) = before.zip(horizon) {
        device.sessions.remember(before, horizon);
    }
    let accepted = Accepted {
        session_epoch,
        dev_addr,
        status: outcome.status,
        settled,
        queue_changed,
        session_changed: activates || was_reset,
        became_single_f_cnt,
        lost: if was_reset { 0 } else { skipped },
        gap: None,
        warnings,
    };
    (UplinkReply::Accepted { session_epoch, range }, Some(accepted))
}

/// Keeps the next counters with the node that answers, if an application has encrypted an item with
/// one of them. In the range of a better placed node, that item could not be sent.
fn without_hand_over(
    queue: &[QueueItem],
    uplink: &AcceptUplink,
    time: &FrameTime,
) -> Option<AcceptUplink> {
    let is_ciphertext =
        |item: &QueueItem| item.state == ItemState::Queued && item.encrypted_f_cnt.is_some();
    let stays = !time.is_under(OldRule::RangeLeavesCiphertext)
        && uplink.received_by.is_some()
        && queue.iter().any(is_ciphertext);
    stays.then(|| AcceptUplink { received_by: None, ..uplink.clone() })
}

/// How an uplink relates to the one before it.
struct History {
    previous: PreviousUplink,
    has_restarted: bool,
    /// Whether it is the first of its session.
    activates: bool,
    /// See [`transition::note_lost_channels`].
    ignores_mask: bool,
}

/// Applies the uplink's MAC commands and runs ADR. Also returns warnings for the application.
fn follow_link(
    session: &mut mac::DeviceSession,
    profile: &mac::MacProfile,
    uplink: &AcceptUplink,
    History { previous, has_restarted, activates, ignores_mask }: History,
    time: &FrameTime,
) -> (transition::MacOutcome, Vec<Text>) {
    let commands: Vec<_> =
        UplinkMacCommand::walk(&uplink.mac_commands).map_while(Result::ok).collect();
    let now = time.now;
    let is_1_1 = session.mac_version.is_1_1() && !time.is_under(OldRule::NoLoRaWan1_1);
    let has_dialogue = !time.is_under(OldRule::NoMacDialogue);
    if !time.is_under(OldRule::RestartKeepsMacState) {
        let says_so = commands.iter().any(|one| matches!(one, UplinkMacCommand::ResetInd { .. }));
        transition::follow_restart(session, profile, has_restarted || is_1_1 && says_so);
    }
    let lacks_gps =
        |one: &mac::DeviceSession| one.class() == mac::DeviceClass::B && one.class_b_c().is_none();
    let lacked_gps = lacks_gps(session);
    transition::note_class_b(session, profile, uplink.class_b, &commands);
    if is_1_1 {
        transition::note_device_mode(session, &commands);
    }
    let outcome = transition::apply_mac_answers(session, profile, &commands, now);
    if has_dialogue {
        let previous =
            PreviousUplink { f_cnt: previous.f_cnt.filter(|_| !has_restarted), ..previous };
        transition::note_back_off(session, profile, uplink, previous, &outcome);
    }
    transition::note_for_adr(session, profile, uplink, (previous.dr, outcome.accepts_link_adr()));
    transition::steer(session, profile, now);
    if Feature::DownlinkOutcomes.is_in(time.level)
        && profile.radio.is_some()
        && (uplink.adr || uplink.dr < previous.dr)
    {
        session.link.get_or_insert_default().dr_may_rise = true;
    }
    let pauses = transition::review_requests(session, profile, uplink, &commands, now);
    transition::note_gateways(session, profile, uplink);
    let not_applied = session.link.as_ref().map_or(0, |link| link.adr.not_applied);
    let gives_up = outcome.adr == Some(mac::AdrOutcome::NotApplied)
        && not_applied == transition::ADR_NOT_APPLIED_MAX;
    let rekeys = commands.iter().any(|one| matches!(one, UplinkMacCommand::RekeyInd { .. }));
    let warning = if gives_up && !has_dialogue {
        Some(IGNORES_ADR.into())
    } else if is_1_1 && activates && !rekeys && !session.epoch.is_local() {
        // The RekeyInd after a local join may still be in a buffer.
        Some(Notice::NoRekey.into())
    } else if lacks_gps(session) && !lacked_gps {
        Some(Notice::NoGpsTime.into())
    } else {
        (ignores_mask && !has_dialogue).then(|| IGNORES_MASK.into())
    };
    let pauses = pauses.into_iter().map(|pause| Notice::RequestPauses(pause).into());
    (outcome, warning.into_iter().chain(pauses).collect())
}

/// Returns how many frame counters lie between the session's last uplink and `f_cnt`. What a device
/// has sent before this cluster first heard it, such as before an import, is not lost.
fn skipped_before(session: &mac::DeviceSession, f_cnt: u32) -> i32 {
    let last = session.uplink.at.and(session.uplink.last);
    let skipped = last.map_or(0, |last| f_cnt.saturating_sub(last).saturating_sub(1));
    i32::try_from(skipped).unwrap_or(i32::MAX)
}

/// Removes the items listed in `settled` from the device's downlink queue, or queues them again.
fn remove_settled(device: &mut Device, settled: &mut [Confirmation]) {
    if planted_bugs::planted(Bug::ConfirmedWithoutEnd) {
        let lost = settled.iter_mut().filter(|one| one.outcome == ItemOutcome::Lost);
        lost.for_each(|one| one.outcome = ItemOutcome::Repeated);
    }
    device.queue.retain_mut(|item| {
        let Some(one) = settled.iter().find(|one| one.item_id == item.id.0) else { return true };
        item.state = ItemState::Queued;
        item.timeouts = Some(item.timeouts.unwrap_or(0).saturating_add(1));
        one.outcome == ItemOutcome::Repeated
    });
    if device.queue.is_empty() {
        device.queue = Vec::new();
    }
}

/// Returns whether the server reserves only one downlink frame counter at a time for this session.
/// Counter values that are reserved but never used are skipped, so the device sees its downlink
/// frame counter jump. Reserving one counter at a time leaves fewer values unused, so the device's
/// frame counter jumps less.
pub(super) fn has_single_f_cnt_ranges(session: &mac::DeviceSession) -> bool {
    session.traffic.is_some_and(|traffic| traffic.single_f_cnt_ranges)
}

impl Device {
    /// Returns the cached reply to `request`, if the device's cache of recent replies still
    /// contains it.
    pub(super) fn reply_to(&self, request: RequestId) -> Option<Reply> {
        let last = self.last_reply.as_ref().and_then(|last| last.to(request));
        last.or_else(|| self.earlier_replies.as_ref()?.find(request))
    }

    /// Caches the reply to a command that concerns this device, so that a retry of the command
    /// receives the same reply. The cache for each device holds the latest reply and a few earlier
    /// replies. The cache has a separate quota for `PlanDownlink` replies, so planning downlinks
    /// never evicts an uplink reply or a join reply.
    pub(super) fn cache_reply(&mut self, request: RequestId, reply: &Reply) {
        if let Some(before) = self.last_reply.replace(LastReply::new(request, reply)) {
            let earlier = self.earlier_replies.take();
            self.earlier_replies = EarlierReplies::with(reply, before.to_pair(), earlier);
        }
    }
}
