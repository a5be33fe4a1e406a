//! Applies the Raft commands for downlinks: `PlanDownlink` and `RecordTxAck`. `PlanDownlink`
//! chooses a downlink's content, and `RecordTxAck` records the gateway's TX_ACK.
//!
//! The replicated state machine assigns each queue item to at most one downlink (invariant S8). An
//! item that is sent as a confirmed downlink stays in the device's queue until a later uplink
//! reveals whether the device received it. The queue stores the frame counter of each confirmed
//! downlink that awaits an acknowledgement. An unconfirmed downlink stays in the device's queue
//! until the gateway's TX_ACK or the device's next uplink arrives, whichever comes first. An item
//! whose downlink reached no gateway is queued again.

use lorawan::TxStatus;
use mac::transition::{self, DiscardReason, Plan};
use mac::{EventSource, PlanDownlink, PlanReply, RecordTxAck, RequestId};
use planted_bugs::Bug;

use super::uplink::has_single_f_cnt_ranges;
use crate::apply::event_writer::EventWriter;
use crate::apply::{Applied, Change};
use crate::legacy::OldRule;
use crate::model::{Device, ItemState, QueueItem, Tags};
use crate::{Event, Id, LogCode, LogLevel, Notice, Reply, State, TxAckEvent};

/// Converts a queue item to the type that the `mac` crate expects.
pub(super) fn item_view(item: &QueueItem) -> transition::QueueItem<'_> {
    let state = match item.state {
        ItemState::Queued => transition::ItemState::Queued,
        ItemState::Assigned => transition::ItemState::Assigned,
        ItemState::AwaitsAck { f_cnt_down, since } => {
            transition::ItemState::AwaitsAck { f_cnt_down, since }
        }
    };
    transition::QueueItem {
        id: item.id.0,
        f_port: item.f_port,
        confirmed: item.confirmed,
        data: &item.data,
        encrypted_f_cnt: item.encrypted_f_cnt,
        expires_at: item.expires_at,
        state,
        timeouts: item.timeouts.unwrap_or(0),
        too_long_since: item.too_long_since,
    }
}

impl Device {
    /// Converts the device's queue to the type that the `mac` crate expects.
    pub fn queue_view(&self) -> Vec<transition::QueueItem<'_>> {
        self.queue.iter().map(item_view).collect()
    }
}

/// Describes how a gateway's TX_ACK changed a device and its downlink queue.
struct TxAckOutcome {
    /// Whether the gateway transmitted the downlink. A repeated report about the same downlink
    /// leaves this field `false`.
    sent: bool,
    /// The queued downlink that failed, if any. A downlink fails if the gateway rejects it. An
    /// unconfirmed downlink also fails if the gateway sends no TX_ACK. A failed downlink is removed
    /// from the queue.
    failed: Option<QueueItem>,
    queue_changed: bool,
}

impl State {
    pub(crate) fn plan_downlink(
        &mut self,
        request: RequestId,
        proposal: &PlanDownlink,
        applied: &mut Applied,
    ) -> Reply {
        let gone = Reply::Plan(PlanReply::Gone);
        let Some(device) = self.device(proposal.dev_eui) else { return gone };
        if let Some(reply) = device.reply_to(request) {
            return reply;
        }
        let Some(profile) = self.device_profiles.get(&device.device_profile_id).cloned() else {
            return gone;
        };
        let fits = device.sessions.current().is_some_and(|one| one.epoch == proposal.session_epoch);
        if device.is_disabled || !fits {
            return gone;
        }
        if proposal.class_b_c && !self.admits_class_b_c(proposal, &profile.mac, applied) {
            return gone;
        }
        let (now, ticks) = (self.time(), self.core.ticks);
        let has_ranges_ahead = self.has_local_downlinks(proposal.dev_eui);
        let planned = self.change_device(proposal.dev_eui, |device| {
            let queue: Vec<_> = device.queue.iter().map(item_view).collect();
            let session = device.sessions.current_mut()?;
            let was_single = has_single_f_cnt_ranges(session);
            let plan = transition::plan(session, &profile.mac, &queue, proposal, now);
            let (reply, f_cnt) = transition::assign(session, &plan, proposal, now);
            if let Some(item) = &plan.item {
                transition::note_assigned(session, &profile.mac, (item, f_cnt), ticks);
            }
            let became_single_f_cnt = !was_single && has_single_f_cnt_ranges(session);
            drop(queue);
            let before = if plan.discarded.is_empty() { Vec::new() } else { device.queue.clone() };
            mark(&mut device.queue, &plan, f_cnt, now);
            if has_ranges_ahead && let (Some(f_cnt), Some(item)) = (f_cnt, &plan.item) {
                device.note_sent_item(Id(item.item_id));
                device.note_item_f_cnt(proposal.session_epoch, f_cnt);
            }
            let reply = Reply::Plan(reply);
            device.cache_reply(request, &reply);
            Some((reply, plan, before, became_single_f_cnt))
        });
        let Some((reply, plan, queue, became_single_f_cnt)) = planned.flatten() else {
            return gone;
        };
        if plan.changes_queue() {
            applied.changes.push(Change::DeviceQueue(proposal.dev_eui));
        }
        let too_large = plan.discarded.iter().filter(|(_, why)| *why == DiscardReason::TooLarge);
        for item in too_large.map(|(item, _)| *item).chain(plan.too_long) {
            self.note_too_long_for_fuota(proposal.dev_eui, Id(item), proposal.max_payload);
        }
        self.fill_ranges(proposal.dev_eui, None);
        self.write_discarded(proposal, (&plan, &queue), applied);
        if let Some(item_id) = plan.too_long {
            self.write_too_long(proposal, Id(item_id), applied);
        }
        if became_single_f_cnt && let Some(device) = self.devices.get(&proposal.dev_eui).cloned() {
            EventWriter::of(self, applied, &device).warn_single_f_cnt_ranges();
        }
        reply
    }

    fn write_too_long(&mut self, proposal: &PlanDownlink, item_id: Id, applied: &mut Applied) {
        let Some(device) = self.devices.get(&proposal.dev_eui).cloned() else { return };
        let Some(item) = device.queue.iter().find(|item| item.id == item_id) else { return };
        let details = discard_details(&device, proposal, item, DiscardReason::TooLarge);
        let details = details.into_iter().map(|(name, it)| (name.into(), it.to_string()));
        let context = details.chain([("queue_item_id".into(), item_id.to_string())]).collect();
        let (code, notice) = (LogCode::DownlinkPayloadSize, Notice::ItemWaitsToFit);
        EventWriter::of(self, applied, &device).log(LogLevel::Warning, code, notice, context);
    }

    /// * `queue`: the items before the plan.
    fn write_discarded(
        &mut self,
        proposal: &PlanDownlink,
        (plan, queue): (&Plan, &[QueueItem]),
        applied: &mut Applied,
    ) {
        if plan.discarded.is_empty() {
            return;
        }
        let Some(device) = self.devices.get(&proposal.dev_eui).cloned() else { return };
        let has_details = !self.is_under(OldRule::ShortLogContext);
        let mut events = EventWriter::of(self, applied, &device);
        for (item_id, reason) in &plan.discarded {
            let code = match reason {
                DiscardReason::TooLarge => LogCode::DownlinkPayloadSize,
                DiscardReason::Expired => LogCode::Expired,
                DiscardReason::WrongFCnt => LogCode::FCntDown,
                DiscardReason::NotEncrypted => LogCode::Unknown,
            };
            let mut context = Tags::from([("queue_item_id".into(), Id(*item_id).to_string())]);
            if *reason == DiscardReason::TooLarge {
                context.insert("max_size".into(), proposal.max_payload.to_string());
            }
            if let Some(item) = queue.iter().find(|item| has_details && item.id.0 == *item_id) {
                let details = discard_details(&device, proposal, item, *reason);
                context.extend(details.into_iter().map(|(name, it)| (name.into(), it.to_string())));
            }
            events.log(LogLevel::Error, code, Notice::ItemDiscarded(*reason), context);
        }
    }

    pub(crate) fn record_tx_ack(
        &mut self,
        request: RequestId,
        record: &RecordTxAck,
        applied: &mut Applied,
    ) -> Reply {
        let Some(device) = self.device(record.dev_eui) else { return Reply::Done };
        if let Some(reply) = device.reply_to(request) {
            return reply;
        }
        let reports_all = !self.is_under(OldRule::NoItemOutcomes);
        // With local downlinks an item has exactly one outcome, however late its report comes.
        let has_ended = self.has_local_downlinks(record.dev_eui)
            && device.queue.iter().all(|item| Some(item.id.0) != record.item_id);
        let mut lacks_gps = false;
        let outcome = self.change_device(record.dev_eui, |device| {
            if reports_all && requeue(device, record) {
                lacks_gps = note_missed_slot(device, record);
                return TxAckOutcome { sent: false, failed: None, queue_changed: true };
            }
            let mut outcome = settle(device, record);
            // The report of a later downlink might have overtaken this one.
            outcome.sent |= reports_all && outcome.queue_changed && outcome.failed.is_none();
            outcome
        });
        let Some(outcome) = outcome else { return Reply::Done };
        let Some(device) = self.devices.get(&record.dev_eui).cloned() else { return Reply::Done };
        if outcome.queue_changed {
            applied.changes.push(Change::DeviceQueue(record.dev_eui));
        }
        let mut events = EventWriter::of(self, applied, &device);
        if lacks_gps {
            events.log(LogLevel::Warning, LogCode::Unknown, Notice::NoGpsTime, Tags::new());
        }
        if let (true, Some(item_id)) = (outcome.sent && !has_ended, record.item_id) {
            write_sent(&mut events, record, Id(item_id));
        }
        if let Some(item) = outcome.failed {
            write_failed(&mut events, record, &item);
        }
        Reply::Done
    }
}

pub(super) fn write_sent(events: &mut EventWriter<'_>, record: &RecordTxAck, item_id: Id) {
    let source = EventSource::Downlink {
        session_epoch: record.session_epoch,
        f_cnt_down: record.f_cnt_down,
        downlink_id: record.downlink_id,
    };
    let event = TxAckEvent {
        downlink_id: record.downlink_id,
        queue_item_id: Some(item_id),
        f_cnt_down: record.f_cnt_down,
        gateway: record.gateway,
        frequency_hz: record.frequency_hz,
        eirp_dbm: record.eirp_dbm,
        modulation: record.modulation,
        delay_s: record.delay_s,
        ping_slot: record.ping_slot,
    };
    let time = events.now();
    events.write(&source, time, Event::TxAck(event));
}

pub(super) fn write_failed(events: &mut EventWriter<'_>, record: &RecordTxAck, item: &QueueItem) {
    let notice = record.status.map_or(Notice::GatewaySilent, Notice::GatewayRefused);
    let context = Tags::from([
        ("downlink_id".to_owned(), record.downlink_id.to_string()),
        ("gateway_id".to_owned(), record.gateway.to_string()),
        ("queue_item_id".to_owned(), item.id.to_string()),
    ]);
    events.log(LogLevel::Error, LogCode::DownlinkGateway, notice, context);
    // After a silence, the downlink may have been sent.
    if record.status.is_some() {
        events.note_downlink_outcome(false);
    }
    if item.confirmed {
        let source = events.next_source();
        let (queue_item_id, f_cnt_down) = (item.id, record.f_cnt_down);
        let event = Event::Ack { queue_item_id, acknowledged: false, f_cnt_down };
        let time = events.now();
        events.write(&source, time, event);
    }
}

/// Updates a device's queue after a downlink has been planned. If the downlink carries a queue
/// item, that item is marked as in flight. This function also removes the items listed in
/// `plan.discarded` from the queue.
fn mark(queue: &mut Vec<QueueItem>, plan: &Plan, f_cnt: Option<u32>, now: clock::WallTime) {
    queue.retain(|item| plan.discarded.iter().all(|(id, _)| *id != item.id.0));
    if let Some(item) = queue.iter_mut().find(|item| Some(item.id.0) == plan.too_long) {
        item.too_long_since = Some(now);
    }
    let Some(handed) = &plan.item else { return };
    if planted_bugs::planted(Bug::ItemSentTwice) && !handed.confirmed {
        return;
    }
    if let Some(item) = queue.iter_mut().find(|item| item.id.0 == handed.item_id) {
        item.too_long_since = None;
        item.state = match f_cnt {
            Some(f_cnt_down) if item.confirmed => ItemState::AwaitsAck { f_cnt_down, since: now },
            Some(_) | None => ItemState::Assigned,
        };
    }
}

/// Queues an item again whose downlink reached no gateway. Returns false if the report is of
/// another kind, or if an item was chosen for another uplink since, which must not be overtaken.
/// The same holds for a newer item that a node has sent without a quorum.
fn requeue(device: &mut Device, record: &RecordTxAck) -> bool {
    let is_latest = device.sessions.current().is_some_and(|session| {
        // Several class C downlinks follow one uplink.
        let is_last =
            session.class_b_c().is_none_or(|one| one.f_cnt_down == Some(record.f_cnt_down));
        session.epoch == record.session_epoch && session.item_for == record.requeue_for && is_last
    });
    let is_meant = |item: &QueueItem| Some(item.id.0) == record.item_id;
    let is_outdated = device
        .queue
        .iter()
        .any(|one| is_meant(one) && device.has_sent_newer(one.f_port, one.created_at));
    let item = device.queue.iter_mut().find(|item| is_meant(item));
    let item = item.filter(|_| is_latest && !is_outdated && record.requeue_for.is_some());
    item.map(|item| item.state = ItemState::Queued).is_some()
}

/// Gives up a gateway that has refused the time of a ping slot. Returns whether none is left.
fn note_missed_slot(device: &mut Device, record: &RecordTxAck) -> bool {
    let is_mistimed = matches!(
        record.status,
        Some(TxStatus::GpsUnlocked | TxStatus::TooLate | TxStatus::TooEarly)
    );
    let session = device.sessions.current_mut().filter(|one| one.class() == mac::DeviceClass::B);
    is_mistimed
        && record.downlink_id != 0
        && session.is_some_and(|one| transition::note_gps_lost(one, record.gateway))
}

/// Updates a device's session and queue according to the gateway's TX_ACK report for a downlink. If
/// the gateway rejected a downlink that carried a queue item, the item is dropped from the queue.
/// Only a confirmed class C item is tried again. A confirmed downlink stays in the queue if no
/// TX_ACK arrives. The gateway might have transmitted the downlink anyway, so the device could
/// still acknowledge it.
fn settle(device: &mut Device, record: &RecordTxAck) -> TxAckOutcome {
    let mut outcome = TxAckOutcome { sent: false, failed: None, queue_changed: false };
    if let Some(session) = device.sessions.current_mut() {
        let counter = |session: &mac::DeviceSession| match record.a_counter {
            true => session.a_f_cnt_down.reported,
            false => session.n_f_cnt_down.reported,
        };
        let before = counter(session);
        let sent = transition::record_tx_ack(session, record);
        outcome.sent = sent && counter(session) > before;
    }
    let in_hand = |item: &QueueItem| {
        Some(item.id.0) == record.item_id
            && match item.state {
                ItemState::Queued => false,
                ItemState::Assigned => true,
                ItemState::AwaitsAck { f_cnt_down, .. } => f_cnt_down == record.f_cnt_down,
            }
    };
    let current = device.sessions.current().is_some_and(|one| one.epoch == record.session_epoch);
    let Some(at) = device.queue.iter().position(in_hand).filter(|_| current) else {
        return outcome;
    };
    let confirmed = device.queue.get(at).is_some_and(|item| item.confirmed);
    let refused = record.status.is_some_and(|status| status != TxStatus::Ok);
    if planted_bugs::planted(Bug::RequeuedAfterSilence) && !confirmed && record.status.is_none() {
        device.queue.get_mut(at).into_iter().for_each(|item| item.state = ItemState::Queued);
        return outcome;
    }
    // Only a class B or C downlink has no delay. Its timeout repeats it, or reports it as lost.
    let is_class_b_c = device.sessions.current().is_some_and(|one| one.class_b_c().is_some());
    if !confirmed || refused && !(is_class_b_c && record.delay_s == 0) {
        let item = device.queue.remove(at);
        outcome.queue_changed = true;
        outcome.failed = (record.status != Some(TxStatus::Ok)).then_some(item);
    }
    outcome
}

/// Returns the `context` that ChirpStack gives the `log` event about a discarded item.
fn discard_details(
    device: &Device,
    proposal: &PlanDownlink,
    item: &QueueItem,
    reason: DiscardReason,
) -> Vec<(&'static str, u64)> {
    match reason {
        DiscardReason::TooLarge => vec![
            ("max_payload_size", proposal.max_payload.into()),
            ("item_size", item.data.len() as u64),
        ],
        DiscardReason::Expired | DiscardReason::NotEncrypted => Vec::new(),
        DiscardReason::WrongFCnt => {
            let session = device.sessions.get(proposal.session_epoch);
            let next = session.map_or(0, |one| match one.mac_version.is_1_1() {
                true => one.a_f_cnt_down.reported,
                false => one.n_f_cnt_down.reported,
            });
            let own = item.encrypted_f_cnt.unwrap_or(0);
            vec![("device_f_cnt_down", next.into()), ("queue_item_f_cnt_down", own.into())]
        }
    }
}
