//! Takes over the downlinks that a node has taken without a quorum. Those that have ended get their
//! events, and the others enter the device's queue.

use lorawan::TxStatus;
use mac::transition::{self, CLASS_B_C_TRIES_MAX, DiscardReason};
use mac::{LocalItem, LocalQueue, LocalState};

use super::downlink::{write_failed, write_sent};
use crate::apply::event_writer::EventWriter;
use crate::apply::{Applied, ApplyResult, Change};
use crate::limits::DEVICE_QUEUE_MAX;
use crate::model::{Device, ItemState, QueueItem, Tags};
use crate::{Event, Id, LogCode, LogLevel, Notice, Refusal, Reply, State};

impl From<&LocalItem> for QueueItem {
    fn from(local: &LocalItem) -> Self {
        let sent = local.attempts.last().filter(|_| local.state != LocalState::Queued);
        let tries = u8::try_from(local.attempts.len()).ok().filter(|tries| *tries > 0);
        Self {
            id: Id(local.content.item_id),
            f_port: local.content.f_port,
            confirmed: local.content.confirmed,
            data: local.content.data.clone(),
            encrypted_f_cnt: local.content.encrypted_f_cnt,
            expires_at: local.expires_at,
            state: match sent {
                Some(one) if local.content.confirmed => {
                    ItemState::AwaitsAck { f_cnt_down: one.f_cnt_down, since: one.at }
                }
                Some(_) => ItemState::Assigned,
                None => ItemState::Queued,
            },
            created_at: local.created_at,
            // The acknowledgement may have come during the hand-over, so the log does not repeat.
            timeouts: sent.map(|_| CLASS_B_C_TRIES_MAX).or(tries),
            too_long_since: None,
            lifetime: None,
        }
    }
}

impl State {
    pub(crate) fn accept_local_queue(
        &mut self,
        local: &LocalQueue,
        applied: &mut Applied,
    ) -> ApplyResult {
        let dev_eui = local.dev_eui;
        let known = self.devices.get(&dev_eui).filter(|one| one.created_at == local.registered_at);
        let before =
            known.cloned().ok_or_else(|| Refusal::NotFound(format!("device {dev_eui}")))?;
        if before.has_local_queue(local.id) {
            return Ok(Reply::Done);
        }
        let (profile, ticks) =
            (self.device_profiles.get(&before.device_profile_id).cloned(), self.core.ticks);
        let mut device = Device::clone(&before);
        device.note_local_queue(local);
        device.queue.retain(|old| !is_replaced(old, local));
        let mut events = EventWriter::of(self, applied, &before);
        for old in device.queue.extract_if(.., |old| is_overtaken(old, local)) {
            match old.state {
                ItemState::AwaitsAck { .. } => write_ack(&mut events, &old, false),
                ItemState::Queued | ItemState::Assigned => {
                    write_dropped(&mut events, &old, LogCode::Expired, Notice::ItemOvertaken);
                }
            }
        }
        for item in &local.items {
            note_attempts(&mut device, &mut events, item);
            if is_outdated(&device, item) {
                write_dropped(&mut events, &item.into(), LogCode::Expired, Notice::ItemOutdated);
            } else if !enter_queue(&mut device, item) {
                write_outcome(&mut events, item);
            } else if let (Some(sent), Some(session), Some(profile)) =
                (item.attempts.last(), device.sessions.current_mut(), &profile)
            {
                let frame = (&item.content, Some(sent.f_cnt_down));
                transition::note_assigned(session, &profile.mac, frame, ticks);
            }
            if !item.attempts.is_empty() {
                device.note_sent_local_item(item);
            }
        }
        self.change_device(dev_eui, |stored| *stored = device);
        if let Some(tenant) = self.tenant_of(before.application_id) {
            local.items.iter().for_each(|item| self.count_downlink(tenant, item.created_at));
        }
        self.fill_ranges(dev_eui, None);
        applied.changes.push(Change::DeviceQueue(dev_eui));
        for message in local.messages.iter().filter_map(|bytes| minicbor::decode(bytes).ok()) {
            // It is neither retained nor fenced, and a full session counts what it drops.
            let _ = self.publish_message(local.id, &message, applied);
        }
        Ok(Reply::Done)
    }
}

/// Returns whether an application has repeated an unsent item at the node without a quorum, which
/// has sent or ended it. The item then has the outcome of that copy alone.
fn is_replaced(old: &QueueItem, local: &LocalQueue) -> bool {
    let is_copy = |new: &LocalItem| {
        new.content.item_id == old.id.0
            && (new.state != LocalState::Queued || !new.attempts.is_empty())
    };
    old.state == ItemState::Queued && local.items.iter().any(is_copy)
}

/// Returns whether an item of the log must end. If it were sent now, it could undo a newer command.
/// If it waited on, it could take the acknowledgement of one.
fn is_overtaken(old: &QueueItem, local: &LocalQueue) -> bool {
    let mut sent = local.items.iter().filter_map(|item| item.attempts.last());
    let undoes = |new: &LocalItem| {
        !new.attempts.is_empty()
            && new.content.f_port == old.f_port
            && new.created_at > old.created_at
    };
    let is_outdated = local.flushed_at > Some(old.created_at) || local.items.iter().any(undoes);
    match old.state {
        ItemState::Queued => is_outdated,
        // In class B or C it would be repeated.
        ItemState::AwaitsAck { since, .. } => is_outdated || sent.any(|attempt| attempt.at > since),
        ItemState::Assigned => false,
    }
}

/// Returns whether a local item that still waits would undo a command that was sent elsewhere.
fn is_outdated(device: &Device, local: &LocalItem) -> bool {
    local.state == LocalState::Queued
        && !is_known(device, local)
        && device.has_sent_newer(local.content.f_port, local.created_at)
}

fn is_known(device: &Device, local: &LocalItem) -> bool {
    let id = Id(local.content.item_id);
    device.queue.iter().any(|one| one.id == id) || device.repeats_sent_item(id, local.created_at)
}

/// Records the counters that an item has used, and writes its `txack` events.
fn note_attempts(device: &mut Device, events: &mut EventWriter<'_>, item: &LocalItem) {
    for attempt in &item.attempts {
        device.note_item_f_cnt(attempt.epoch, attempt.f_cnt_down);
        let report = attempt.report.as_ref().filter(|one| one.status == Some(TxStatus::Ok));
        if let Some(report) = report {
            write_sent(events, report, Id(item.content.item_id));
        }
        let session = device.sessions.iter_mut().find(|one| one.epoch == attempt.epoch);
        let Some(session) = session else { continue };
        let counter = match session.mac_version.is_1_1() {
            true => &mut session.a_f_cnt_down,
            false => &mut session.n_f_cnt_down,
        };
        if let Some(range) = &mut counter.range
            && (range.lo..range.hi).contains(&attempt.f_cnt_down)
        {
            range.lo = attempt.f_cnt_down;
        }
        if let Some(report) = report {
            transition::record_tx_ack(session, report);
        }
    }
}

/// Puts an item into the device's queue, if it can go on there. Returns false if it ends.
fn enter_queue(device: &mut Device, local: &LocalItem) -> bool {
    let item = QueueItem::from(local);
    let is_known = is_known(device, local);
    let has_room = !is_known && device.queue.len() < DEVICE_QUEUE_MAX;
    if local.state == LocalState::Queued {
        let is_before =
            |one: &QueueItem| one.state != ItemState::Queued || one.created_at <= item.created_at;
        let place = device.queue.iter().rposition(is_before).map_or(0, |last| last + 1);
        if has_room {
            device.queue.insert(place, item);
        }
        // An application that has given both sides the same id gets one downlink.
        return has_room || is_known;
    }
    let epoch = device.sessions.current().map(|session| session.epoch);
    let goes_on = local.state == LocalState::InFlight
        && item.confirmed
        && has_room
        && local.attempts.last().map(|one| one.epoch) == epoch
        && device.queue.iter().all(|other| other.state == ItemState::Queued);
    if goes_on {
        device.queue.insert(0, item);
    }
    goes_on
}

fn write_outcome(events: &mut EventWriter<'_>, local: &LocalItem) {
    let item = QueueItem::from(local);
    let report = local.attempts.last().and_then(|one| one.report.as_ref());
    let (code, notice) = match local.state {
        LocalState::Queued => (LogCode::Unknown, Notice::QueueFull),
        LocalState::Expired => (LogCode::Expired, Notice::ItemDiscarded(DiscardReason::Expired)),
        LocalState::TooLarge => {
            (LogCode::DownlinkPayloadSize, Notice::ItemDiscarded(DiscardReason::TooLarge))
        }
        LocalState::Rejoined => (LogCode::Expired, Notice::ItemFlushed),
        LocalState::Acknowledged => return write_ack(events, &item, true),
        LocalState::InFlight | LocalState::Finished => match report {
            Some(one) if one.status != Some(TxStatus::Ok) => {
                return write_failed(events, one, &item);
            }
            _ if item.confirmed => return write_ack(events, &item, false),
            Some(_) => return,
            None => (LogCode::DownlinkGateway, Notice::ItemUnconfirmed),
        },
    };
    write_dropped(events, &item, code, notice);
}

fn write_ack(events: &mut EventWriter<'_>, item: &QueueItem, acknowledged: bool) {
    let ItemState::AwaitsAck { f_cnt_down, .. } = item.state else { return };
    let (source, time) = (events.next_source(), events.now());
    events.write(&source, time, Event::Ack { queue_item_id: item.id, acknowledged, f_cnt_down });
}

fn write_dropped(events: &mut EventWriter<'_>, item: &QueueItem, code: LogCode, notice: Notice) {
    let context = Tags::from([("queue_item_id".to_owned(), item.id.to_string())]);
    events.log(LogLevel::Error, code, notice, context);
}
