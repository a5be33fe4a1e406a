//! Models how the state machine accepts frames, reserves downlink frame counters and picks queued
//! downlinks for transmission. No frame is accepted twice, no frame counter value is reserved
//! twice, and no queue item is sent twice. The reference model also predicts which events the real
//! state machine will add to the event log.

use std::sync::Arc;

use clock::{Duration, WallTime};
use lorawan::{DevEui, DevNonce, JoinNonce, MacCommand as _, TxStatus, UplinkMacCommand};
use mac::transition::activate_join;
use mac::{
    AcceptJoin, AcceptUplink, AssignedItem, DeviceSession, JoinReply, PlanDownlink, PlanReply,
    RecordTxAck, RequestId, SessionEpoch, UplinkCounter, UplinkReply,
};
use store::model::{DeviceStatus, ItemState, QueueItem, Tags, UsedNonces};
use store::{DeviceInfo, Event, EventRecord, Id, LogCode, LogLevel, Reply, TxAckEvent, UpEvent};

use super::activation::end_flights;
use super::f_cnt_ranges::{
    counter_of, has_single_f_cnt_ranges, jump, range, range_with_plan, range_with_uplink, received,
    remainder, usable,
};
use super::{Device, Model};

/// The maximum number of downlink frame counters that an application is allowed to skip. An
/// application that encrypts its own payload chooses the frame counter, and the payload can only be
/// sent with that counter.
const SKIP_MAX: u32 = 1_024;
/// The highest possible JoinNonce, which has 24 bits.
const JOIN_NONCE_MAX: u32 = 0xFF_FFFF;

impl Model {
    pub(super) fn accept_uplink(
        &mut self,
        request: RequestId,
        uplink: &AcceptUplink,
        given: &Reply,
    ) -> Reply {
        if let Some(first) = self.frame_answer(uplink.dev_eui, request) {
            return first;
        }
        let reply = self.judge_with_recent(uplink);
        let final_word = matches!(reply, UplinkReply::Accepted { .. } | UplinkReply::Conflict);
        if final_word {
            self.remember(uplink.dev_eui, request, given);
        }
        if reply == UplinkReply::Conflict {
            self.emit_log(uplink.dev_eui, LogCode::UplinkFCntReset);
        }
        Reply::Uplink(reply)
    }

    /// Decides whether to accept an uplink. An uplink is new if its frame counter is higher than
    /// that of the last accepted uplink. An uplink with the same frame counter and the same bytes
    /// as the last accepted uplink is a duplicate. An uplink with a lower frame counter than the
    /// last one is accepted only if the device has `skip_f_cnt_check` set. Without
    /// `skip_f_cnt_check`, an uplink is rejected as a `Conflict` if it has the same frame counter
    /// as the last uplink but different bytes. When a device resets its frame counter and the
    /// uplink is accepted, the session gets a new generation number (`SessionEpoch`).
    pub(super) fn judge_uplink(&mut self, uplink: &AcceptUplink) -> UplinkReply {
        let device = self.devices.get(&uplink.dev_eui).filter(|device| !device.is_disabled);
        let Some(device) = device else { return UplinkReply::Gone };
        let has_epoch = |session: &&DeviceSession| session.epoch == uplink.session_epoch;
        let pending = device
            .pending_session
            .as_deref()
            .into_iter()
            .chain(&device.replaced_sessions)
            .find(has_epoch);
        let Some(session) = pending.or(device.session.as_ref()) else { return UplinkReply::Gone };
        let counter = session.uplink;
        let repeats = counter.last == Some(uplink.f_cnt) && counter.digest == Some(uplink.digest);
        if repeats {
            let winner = device.last_owner.unwrap_or(uplink.owner);
            return UplinkReply::Duplicate { winner };
        }
        if session.epoch != uplink.session_epoch {
            return UplinkReply::Gone;
        }
        let skips = device.skip_f_cnt_check;
        let is_new = counter.last.is_none_or(|last| uplink.f_cnt > last);
        if let Some(last) = counter.last.filter(|_| !skips) {
            let gap_max = session.mac_version.f_cnt_gap_max();
            if uplink.f_cnt < last {
                return UplinkReply::FCntTooLow { last };
            }
            if uplink.f_cnt == last {
                return UplinkReply::Conflict;
            }
            if gap_max.is_some_and(|gap_max| uplink.f_cnt - last > gap_max) {
                return UplinkReply::FCntGapTooLarge { last };
            }
        }
        let activates = pending.is_some();
        self.take_uplink(uplink, activates, !is_new)
    }

    fn take_uplink(
        &mut self,
        uplink: &AcceptUplink,
        activates: bool,
        is_reset: bool,
    ) -> UplinkReply {
        let (now, dev_eui) = (self.now, uplink.dev_eui);
        let ticks = Some(self.ticks);
        let (timeout, queue) = (self.confirmed_timeout(dev_eui), self.queue_of(dev_eui));
        let old = self.devices[&dev_eui].session.as_ref();
        if activates && old.is_some_and(|old| old.abp) {
            self.note_reached(dev_eui);
        }
        let device = self.devices.get_mut(&dev_eui).expect("judged before");
        if is_reset {
            device.last_epoch = SessionEpoch(device.last_epoch.0 + 1);
        }
        let (last_epoch, mut session) = match activates {
            true => (device.last_epoch, take_unused(device, uplink.session_epoch)),
            false => (device.last_epoch, device.session.take()),
        };
        let session = session.as_mut().expect("judged before");
        if is_reset {
            (session.epoch, session.item_for) = (last_epoch, None);
        }
        let (last, digest, at) = (Some(uplink.f_cnt), Some(uplink.digest), Some(now));
        session.uplink = UplinkCounter { last, digest, at, ticks };
        (session.dr, session.adr) = (uplink.dr, uplink.adr);
        let was_single = has_single_f_cnt_ranges(session);
        session.traffic.get_or_insert_default().eager_ranges = true;
        // An item that is encrypted with a counter keeps the counters at the node that answers.
        let is_ciphertext =
            |item: &QueueItem| item.state == ItemState::Queued && item.encrypted_f_cnt.is_some();
        let stays = device.queue.iter().any(is_ciphertext);
        let received_by = uplink.received_by.filter(|_| !stays);
        let range =
            range_with_uplink(session, &AcceptUplink { received_by, ..uplink.clone() }, now);
        let settled = if activates {
            end_flights(device, false).into_iter().map(|(id, number)| (id, number, false)).collect()
        } else {
            settle(device, session, uplink.ack, timeout, now)
        };
        let (session_epoch, dev_addr, time) = (session.epoch, session.dev_addr, uplink.received_at);
        device.session = Some(session.clone());
        let status = status_of(&uplink.mac_commands);
        let reported =
            status.map(|(battery, margin_db)| DeviceStatus { battery, margin_db, at: now });
        device.status = reported.or(device.status);
        device.last_seen_at = device.last_seen_at.max(Some(uplink.received_at.min(now)));
        device.last_owner = Some(uplink.owner);
        if !uplink.late || device.heard_by.is_none() {
            // No script has private gateways or channel plans.
            device.heard_by = Some(mac::heard_by(uplink, |_| true));
        }
        self.emit_dropped(dev_eui, &queue);
        self.emit_single_f_cnt_warning(dev_eui, was_single);
        // No script sends RekeyInd.
        if activates && session.mac_version.is_1_1() {
            self.emit_link_warning(dev_eui);
        }
        while self.pause_warnings.contains(&(self.event_count + 1)) {
            self.emit_link_warning(dev_eui);
        }
        if let Some((battery, margin_db)) = status {
            self.emit(dev_eui, time, Event::Status { margin_db, battery });
        }
        for (queue_item_id, f_cnt_down, acknowledged) in settled {
            self.emit(dev_eui, time, Event::Ack { queue_item_id, acknowledged, f_cnt_down });
        }
        self.emit_up(uplink, dev_addr);
        UplinkReply::Accepted { session_epoch, range }
    }

    fn emit_up(&mut self, uplink: &AcceptUplink, dev_addr: lorawan::DevAddr) {
        let heard_by = uplink.receptions.iter().take(mac::RECEPTIONS_MAX);
        let place = |heard: &mac::Reception| self.gateways.get(&heard.gateway).map(|g| g.location);
        let places: Vec<_> = heard_by.map(place).collect();
        let is_reported = places.iter().any(Option::is_some);
        let up = UpEvent {
            dev_addr,
            adr: uplink.adr,
            dr: uplink.dr,
            f_cnt: uplink.f_cnt,
            f_port: uplink.f_port,
            confirmed: uplink.confirmed,
            data: uplink.data.clone(),
            receptions: uplink.receptions.iter().take(mac::RECEPTIONS_MAX).cloned().collect(),
            frequency_hz: uplink.frequency_hz,
            modulation: uplink.modulation,
            late: false,
            locations: is_reported.then_some(places),
            object: None,
            join_server: None,
        };
        self.emit(uplink.dev_eui, uplink.received_at, Event::Up(Box::new(up)));
    }

    fn emit_link_warning(&mut self, dev_eui: DevEui) {
        let (level, code) = (LogLevel::Warning, LogCode::Unknown);
        let (description, context) = (store::Text::default(), Tags::new());
        self.emit(dev_eui, self.now, Event::Log { level, code, description, context });
    }

    /// Without a region, nothing tells whether the device's windows can still grow.
    fn lacks_region(&self, dev_eui: DevEui) -> bool {
        let device = self.devices.get(&dev_eui);
        let profile = device.and_then(|device| self.profiles.get(&device.device_profile_id));
        profile.is_some_and(|profile| profile.mac.region_table().is_err())
    }

    fn confirmed_timeout(&self, dev_eui: DevEui) -> Duration {
        let device = self.devices.get(&dev_eui);
        let profile = device.and_then(|device| self.profiles.get(&device.device_profile_id));
        let seconds = profile.map_or(0, |profile| profile.mac.confirmed_timeout_s);
        Duration::from_secs(seconds.into())
    }

    pub(super) fn accept_join(
        &mut self,
        request: RequestId,
        join: &AcceptJoin,
        given: &Reply,
    ) -> Reply {
        if let Some(first) = self.frame_answer(join.dev_eui, request) {
            return first;
        }
        let queue = self.queue_of(join.dev_eui);
        let reply = self.judge_join(join);
        self.emit_dropped(join.dev_eui, &queue);
        if matches!(reply, JoinReply::Accepted { .. }) {
            self.remember(join.dev_eui, request, given);
            self.emit(
                join.dev_eui,
                join.received_at,
                Event::Join { dev_addr: join.dev_addr, join_server: None, relayed: None },
            );
        }
        Reply::Join(reply)
    }

    /// Decides whether to accept a join-request. Each DevNonce is accepted only once. In LoRaWAN
    /// 1.0.4 and later, DevNonces must also increase. Each JoinNonce is used for only one join.
    fn judge_join(&mut self, join: &AcceptJoin) -> JoinReply {
        let (now, step) = (self.now, self.join_nonce_step());
        let Some(device) = self.devices.get_mut(&join.dev_eui) else { return JoinReply::Gone };
        let profile = &self.profiles[&device.device_profile_id];
        let (flushes, profile) = (profile.flush_queue_on_activate, &profile.mac);
        let names_us = device.join_eui.is_none_or(|ours| ours == join.join_eui);
        if device.is_disabled || !profile.supports_otaa || !names_us {
            return JoinReply::Gone;
        }
        let Some(keys) = &mut device.rest.keys else { return JoinReply::Gone };
        let mut used: Vec<DevNonce> = keys.nonces_of(join.join_eui).to_vec();
        let rises = profile.mac_version.dev_nonce_rises();
        let (known, passed) =
            (used.contains(&join.dev_nonce), used.iter().any(|nonce| nonce.0 > join.dev_nonce.0));
        if known || rises && passed {
            return JoinReply::DevNonceUsed;
        }
        let next = JoinNonce(keys.next_join_nonce.0.next_multiple_of(step));
        if join.expected_join_nonce != next {
            return JoinReply::JoinNonceMoved { next };
        }
        let session_epoch = SessionEpoch(device.last_epoch.0 + 1);
        let session = activate_join(join, profile, session_epoch).ok();
        let Some(session) = session.filter(|_| next.0 <= JOIN_NONCE_MAX) else {
            return JoinReply::Gone;
        };
        used.retain(|_| !rises);
        used.push(join.dev_nonce);
        used.sort();
        keys.dev_nonces.retain(|other| other.join_eui != join.join_eui);
        keys.dev_nonces.push(UsedNonces { join_eui: join.join_eui, nonces: used });
        keys.dev_nonces.sort_by_key(|used| used.join_eui);
        keys.next_join_nonce = JoinNonce(next.0 + 1);
        device.last_epoch = session_epoch;
        let unused = device.pending_session.replace(Box::new(session));
        if let Some(unused) = unused.filter(|_| !rises) {
            let replaced = &mut device.replaced_sessions;
            replaced.push(*unused);
            replaced.drain(..replaced.len().saturating_sub(7));
        }
        device.last_join_eui = Some(join.join_eui);
        if flushes {
            device.queue.retain(|item| item.state != ItemState::Queued);
        }
        device.last_seen_at = device.last_seen_at.max(Some(join.received_at.min(now)));
        JoinReply::Accepted { session_epoch }
    }

    pub(super) fn plan_downlink(
        &mut self,
        request: RequestId,
        plan: &PlanDownlink,
        given: &Reply,
    ) -> Reply {
        if let Some(first) = self.frame_answer(plan.dev_eui, request) {
            return first;
        }
        let (now, requests) = (self.now, requests_of(given));
        let may_grow = self.lacks_region(plan.dev_eui);
        let device = self.devices.get_mut(&plan.dev_eui).filter(|device| !device.is_disabled);
        let Some(device) = device else { return Reply::Plan(PlanReply::Gone) };
        let session = device.session.as_mut().filter(|one| one.epoch == plan.session_epoch);
        let Some(session) = session else { return Reply::Plan(PlanReply::Gone) };
        let queue = &mut device.rest.queue;
        let choice = choose(session, queue, plan, (requests.len(), may_grow), now);
        queue.retain(|item| choice.dropped.iter().all(|(id, _)| *id != item.id));
        let counts_apart = session.mac_version.is_1_1() && choice.item.is_some();
        let was_single = has_single_f_cnt_ranges(session);
        let (counter, mut next_f_cnt) = match counts_apart {
            true => (&mut session.a_f_cnt_down, plan.next_a_f_cnt),
            false => (&mut session.n_f_cnt_down, plan.next_f_cnt),
        };
        let encrypted = choice.item.as_ref().and_then(|item| item.encrypted_f_cnt);
        if let Some(wanted) = encrypted {
            next_f_cnt = jump(counter, plan.owner, next_f_cnt, wanted);
        }
        let reserved = match counts_apart {
            true => range(counter, plan.owner, next_f_cnt, 1),
            false => range_with_plan(session, plan.owner, next_f_cnt, now),
        };
        let number = reserved.map(|range| range.lo);
        if let Some(chosen) = &choice.item {
            session.item_for = Some(plan.uplink_f_cnt);
            let item = queue.iter_mut().find(|item| item.id.0 == chosen.item_id).expect("chosen");
            item.state = match number {
                Some(f_cnt_down) if item.confirmed => {
                    ItemState::AwaitsAck { f_cnt_down, since: now }
                }
                _ => ItemState::Assigned,
            };
        }
        self.remember(plan.dev_eui, request, given);
        for (_, code) in choice.dropped {
            self.emit_log(plan.dev_eui, code);
        }
        self.emit_single_f_cnt_warning(plan.dev_eui, was_single);
        Reply::Plan(PlanReply::Planned {
            requests,
            item: choice.item,
            f_pending: choice.more,
            range: reserved.filter(|_| !counts_apart),
            a_range: reserved.filter(|_| counts_apart),
        })
    }

    /// Records a gateway's report that it has transmitted or rejected a downlink. The downlink
    /// frame counter shown to operators is one more than the highest value that a gateway has
    /// transmitted. The queue item is removed if the gateway rejected the downlink, or if the
    /// downlink was sent and needs no acknowledgement.
    pub(super) fn record_tx_ack(&mut self, record: &RecordTxAck) -> Reply {
        let now = self.now;
        let Some(device) = self.devices.get_mut(&record.dev_eui) else { return Reply::Done };
        let session = device.session.as_mut().filter(|one| one.epoch == record.session_epoch);
        let Some(session) = session else { return Reply::Done };
        if record.requeue_for.is_some_and(|f_cnt| session.item_for == Some(f_cnt))
            && let Some(item) =
                device.rest.queue.iter_mut().find(|one| Some(one.id.0) == record.item_id)
        {
            item.state = ItemState::Queued;
            return Reply::Done;
        }
        let counter = counter_of(session, record);
        let sent = record.status == Some(TxStatus::Ok);
        if sent {
            received(counter, record.f_cnt_down);
        }
        let reported = record.f_cnt_down.saturating_add(1);
        let is_first = sent && reported > counter.reported;
        if is_first {
            counter.reported = reported;
        }
        let refused = !sent && record.status.is_some();
        let at = device.queue.iter().position(|item| {
            let in_hand = match item.state {
                ItemState::Queued => false,
                ItemState::Assigned => true,
                ItemState::AwaitsAck { f_cnt_down, .. } => f_cnt_down == record.f_cnt_down,
            };
            in_hand && Some(item.id.0) == record.item_id && (refused || !item.confirmed)
        });
        let ended = at.map(|at| device.queue.remove(at));
        let is_reported = is_first || sent && ended.is_some();
        if let Some(item_id) = record.item_id.filter(|_| is_reported) {
            self.emit(record.dev_eui, now, Event::TxAck(tx_ack_event(record, item_id)));
        }
        if let Some(item) = ended.filter(|_| !sent) {
            self.emit_log(record.dev_eui, LogCode::DownlinkGateway);
            if item.confirmed {
                let (queue_item_id, f_cnt_down) = (item.id, record.f_cnt_down);
                let event = Event::Ack { queue_item_id, acknowledged: false, f_cnt_down };
                self.emit(record.dev_eui, now, event);
            }
        }
        Reply::Done
    }

    pub(super) fn emit_log(&mut self, dev_eui: DevEui, code: LogCode) {
        let (description, context) = (store::Text::default(), Tags::new());
        let event = Event::Log { level: LogLevel::Error, code, description, context };
        self.emit(dev_eui, self.now, event);
    }

    /// Adds an event to the event log, along with the device's current names and tags. Also queues
    /// the event for every MQTT session that subscribes to it.
    pub(super) fn emit(&mut self, dev_eui: DevEui, time: WallTime, event: Event) {
        self.event_count += 1;
        let device = Arc::new(self.info(&self.devices[&dev_eui]));
        let (sequence, id) = (self.event_count, Id::default());
        let record = EventRecord { sequence, id, time, device, event, history: None };
        self.queue_event(&record);
        self.events.push(record);
    }

    fn info(&self, device: &Device) -> DeviceInfo {
        let application = &self.applications[&device.application_id];
        let profile = &self.profiles[&device.device_profile_id];
        let tenant = &self.tenants[&application.tenant_id];
        let mut tags = application.tags.clone();
        tags.extend(profile.tags.clone());
        tags.extend(device.tags.clone());
        DeviceInfo {
            tenant_id: tenant.id,
            tenant_name: tenant.name.clone(),
            application_id: application.id,
            application_name: application.name.clone(),
            device_profile_id: profile.id,
            device_profile_name: profile.name.clone(),
            device_name: device.name.clone(),
            dev_eui: device.dev_eui,
            tags,
            region: profile.mac.region.to_lowercase(),
            is_class_c: None,
            is_class_b: None,
        }
    }
}

/// Returns the battery level and margin from the last DevStatusAns in a list of MAC commands.
fn status_of(mac_commands: &[u8]) -> Option<(u8, i8)> {
    let commands = UplinkMacCommand::walk(mac_commands).map_while(Result::ok);
    let reported = commands.filter_map(|command| match command {
        UplinkMacCommand::DevStatusAns { battery, margin_db } => Some((battery, margin_db)),
        _ => None,
    });
    reported.last()
}

fn requests_of(given: &Reply) -> bytes::Bytes {
    match given {
        Reply::Plan(PlanReply::Planned { requests, .. }) => requests.clone(),
        _ => bytes::Bytes::new(),
    }
}

/// Resolves the device's in-flight downlinks, based on the ACK bit of a new uplink. Returns the
/// confirmed downlinks that are now known to be acknowledged or lost.
fn settle(
    device: &mut Device,
    session: &mut DeviceSession,
    ack: bool,
    timeout: Duration,
    now: WallTime,
) -> Vec<(Id, u32, bool)> {
    // A queue item in the `AssignedItem` state does not store the frame counter of its downlink.
    // The model therefore has to guess which frame counter the item was sent with. The guess is the
    // value just below the currently reserved range of frame counters. If no range is reserved, the
    // model guesses `counter.next - 1`.
    let counter = session.n_f_cnt_down;
    let before = counter.range.map_or(counter.next, |range| range.lo).saturating_sub(1);
    let mut reported = Vec::new();
    device.queue.retain(|item| {
        let number = match item.state {
            ItemState::Queued => return true,
            ItemState::Assigned if !item.confirmed => return false,
            ItemState::Assigned => before,
            ItemState::AwaitsAck { since, .. } if !ack && now.since(since) < timeout => {
                return true;
            }
            ItemState::AwaitsAck { f_cnt_down, .. } => f_cnt_down,
        };
        if ack {
            match session.mac_version.is_1_1() {
                true => received(&mut session.a_f_cnt_down, number),
                false => received(&mut session.n_f_cnt_down, number),
            }
        }
        reported.push((item.id, number, ack));
        false
    });
    reported
}

/// The result of [`choose`] for one downlink.
#[derive(Default)]
struct Choice {
    item: Option<AssignedItem>,
    dropped: Vec<(Id, LogCode)>,
    more: bool,
}

/// Selects the oldest queued item for the next downlink, provided that the item fits. No queue item
/// is selected while an earlier confirmed downlink is awaiting its acknowledgement. Drops items
/// that can never be sent.
fn choose(
    session: &DeviceSession,
    queue: &[QueueItem],
    plan: &PlanDownlink,
    (requests_len, may_grow): (usize, bool),
    now: WallTime,
) -> Choice {
    let mut choice = Choice::default();
    let in_flight = |item: &QueueItem| match item.state {
        ItemState::Queued => false,
        ItemState::Assigned => item.confirmed,
        ItemState::AwaitsAck { .. } => true,
    };
    let has_one = session.item_for == Some(plan.uplink_f_cnt);
    let busy = plan.f_cnt_only || has_one || queue.iter().any(in_flight);
    let space = usize::from(plan.max_payload);
    let mac_len = usize::from(plan.answers_len) + requests_len;
    for item in queue.iter().filter(|item| item.state == ItemState::Queued) {
        if busy || choice.item.is_some() {
            choice.more = true;
            break;
        }
        if item.expires_at.is_some_and(|at| at <= now) {
            choice.dropped.push((item.id, LogCode::Expired));
        } else if item.data.len() > space && may_grow && session.uplink.at.is_some() {
            choice.more = true;
            break;
        } else if item.data.len() > space {
            choice.dropped.push((item.id, LogCode::DownlinkPayloadSize));
        } else if item.encrypted_f_cnt.is_some_and(|wanted| !can_use_f_cnt(session, plan, wanted)) {
            choice.dropped.push((item.id, LogCode::FCntDown));
        } else if item.data.len() + mac_len > space {
            choice.more = true;
            break;
        } else {
            choice.item = Some(AssignedItem {
                item_id: item.id.0,
                f_port: item.f_port,
                confirmed: item.confirmed,
                data: item.data.clone(),
                encrypted_f_cnt: item.encrypted_f_cnt,
            });
        }
    }
    choice
}

/// Returns whether the node that sends the downlink can still use the frame counter `wanted`. The
/// application has already encrypted the payload with that frame counter. Nodes reserve frame
/// counters in advance, and a node can use any counter that it has reserved. A node can also use a
/// frame counter that no node has reserved yet, if doing so skips at most [`SKIP_MAX`] unreserved
/// counters.
fn can_use_f_cnt(session: &DeviceSession, plan: &PlanDownlink, wanted: u32) -> bool {
    let (counter, next_f_cnt) = match session.mac_version.is_1_1() {
        true => (&session.a_f_cnt_down, plan.next_a_f_cnt),
        false => (&session.n_f_cnt_down, plan.next_f_cnt),
    };
    let above = wanted.checked_sub(counter.next);
    let reachable = above.is_some_and(|skipped| skipped <= SKIP_MAX) && wanted < u32::MAX;
    let own = remainder(counter, plan.owner, next_f_cnt);
    let is_own = own.is_some_and(|own| own.lo <= wanted && wanted < own.hi);
    reachable || is_own || wanted == usable(counter, plan.owner, next_f_cnt)
}

fn tx_ack_event(record: &RecordTxAck, item_id: [u8; 16]) -> TxAckEvent {
    TxAckEvent {
        downlink_id: record.downlink_id,
        queue_item_id: Some(Id(item_id)),
        f_cnt_down: record.f_cnt_down,
        gateway: record.gateway,
        frequency_hz: record.frequency_hz,
        eirp_dbm: record.eirp_dbm,
        modulation: record.modulation,
        delay_s: record.delay_s,
        ping_slot: record.ping_slot,
    }
}

/// Takes the pending session or a replaced one. The replaced sessions before it end.
fn take_unused(device: &mut Device, epoch: SessionEpoch) -> Option<DeviceSession> {
    let found = device.replaced_sessions.iter().find(|one| one.epoch == epoch).cloned();
    device.replaced_sessions.retain(|one| one.epoch > epoch);
    found.or_else(|| device.pending_session.take().map(|one| *one))
}
