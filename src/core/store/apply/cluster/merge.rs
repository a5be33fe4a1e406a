//! Merges the frame counters, nonces, sessions and events of a cluster that is given up.
//!
//! A device has heard the downlinks of both clusters, so each counter takes the higher value. What
//! operators have registered or changed in this cluster stays as it is. Merging the same devices
//! again changes nothing.

use std::sync::Arc;

use lorawan::{DevAddr, DevEui};
use mac::transition::{fill_gap, install, note_gap, raise_next};
use mac::{DeviceSession, DownlinkCounter, MacVersion, UplinkCounter};

use crate::apply::registry::device::drop_in_flight;
use crate::apply::{Applied, ApplyResult, Change};
use crate::legacy::OldRule;
use crate::limits::MERGE_ITEMS_MAX;
use crate::model::{Device, DeviceKeys, GapHorizon, ItemState, QueueItem};
use crate::state::RetiredFCnts;
use crate::{Event, EventRecord, MergedDevice, Refusal, Reply, State, UpEvent};

impl State {
    fn check_merge(&self, items: usize) -> Result<GapHorizon, Refusal> {
        if items > MERGE_ITEMS_MAX {
            let text = format!("one command merges {MERGE_ITEMS_MAX} items at most");
            return Err(Refusal::LimitReached(text));
        }
        Ok(self.gap_horizon())
    }

    pub(crate) fn merge_devices(
        &mut self,
        all: &[MergedDevice],
        applied: &mut Applied,
    ) -> ApplyResult {
        let horizon = self.check_merge(all.len())?;
        for theirs in all {
            let has_same_root = self.merge_nonces(theirs);
            self.merge_sessions(theirs, has_same_root, horizon, applied);
            for (dev_addr, f_cnts) in &theirs.f_cnts {
                self.merge_f_cnts(theirs.dev_eui, *dev_addr, *f_cnts);
            }
        }
        Ok(Reply::Done)
    }

    /// Returns whether the device has the same root key in both clusters, or at a join server.
    fn merge_nonces(&mut self, theirs: &MergedDevice) -> bool {
        let Some(used) = &theirs.keys else {
            return self.device(theirs.dev_eui).is_some_and(|device| self.may_join_outside(device));
        };
        let device = self.device(theirs.dev_eui).filter(|device| device.keys.is_some());
        let profile = device.and_then(|device| self.device_profile(device.device_profile_id));
        let Some(version) = profile.map(|profile| profile.mac.mac_version) else {
            self.core.join_nonce_floor = self.core.join_nonce_floor.max(used.next_join_nonce);
            return false;
        };
        let merge = |device: &mut Device| Some(device.keys.as_mut()?.merge(used, version));
        self.change_device(theirs.dev_eui, merge).flatten().unwrap_or(false)
    }

    fn merge_sessions(
        &mut self,
        theirs: &MergedDevice,
        has_same_root: bool,
        horizon: GapHorizon,
        applied: &mut Applied,
    ) {
        let (dev_eui, now) = (theirs.dev_eui, self.time());
        let Some(ours) = self.devices.get(&dev_eui).cloned() else { return };
        // A session that this cluster has ended stays ended, and so does one from another root key.
        let is_new = |one: &&DeviceSession| {
            !ours.sessions.current_and_pending().any(|known| is_same(known, one))
                && !self.retired.contains_key(&(dev_eui, one.dev_addr))
                && (has_same_root || one.abp)
        };
        let spoke_at = |session: &DeviceSession| session.uplink.at;
        let current = theirs.session.as_ref().filter(is_new);
        let current =
            current.filter(|one| spoke_at(one) > ours.sessions.current().and_then(spoke_at));
        let pending = theirs.pending_session.as_ref().filter(is_new);
        let pending = pending.filter(|_| theirs.last_seen_at > ours.last_seen_at);
        // An operator's activation that the device has not used yet is kept. The device's next
        // uplink then decides between the two sessions.
        let is_unused = ours.sessions.current().is_some_and(|session| spoke_at(session).is_none());
        let (current, pending) = match current {
            Some(_) if is_unused => {
                (None, pending.or(current.filter(|_| ours.sessions.pending().is_none())))
            }
            Some(_) | None => (current, pending),
        };
        // The other cluster may have answered in that session, with counters that it has forgotten.
        let ends_pending = current.is_some_and(|one| spoke_at(one) > ours.last_seen_at)
            && !self.is_under(OldRule::MergeKeepsPendingSession);
        if current.is_some() {
            self.retire_sessions(dev_eui);
        }
        let lost = self.change_device(dev_eui, |device| {
            // The other cluster shows that the device has moved on from these, or which it uses.
            let is_theirs = |one: &DeviceSession| {
                theirs.session.iter().chain(&theirs.pending_session).any(|it| is_same(one, it))
            };
            let replaced = ours.sessions.replaced().iter();
            let ended: Vec<_> = replaced
                .filter(|one| current.is_some() || is_theirs(one))
                .map(|one| one.epoch)
                .collect();
            device.sessions.end_replaced(|epoch| ended.contains(&epoch), Some(horizon));
            device.sessions.forget_keys(|one| ended.contains(&one.epoch));
            if ends_pending && device.sessions.pending().is_some_and(|one| !is_theirs(one)) {
                device.sessions.merge_pending(None, horizon);
            }
            for one in theirs.session.iter().chain(&theirs.pending_session) {
                let may_reset = device.skip_f_cnt_check;
                let mut known = device.sessions.current_and_pending_mut();
                if let Some(known) = known.find(|known| is_same(known, one)) {
                    catch_up(known, one, may_reset, horizon);
                }
            }
            if let Some(at) = theirs.last_seen_at {
                device.saw(at, now);
            }
            if let Some(session) = current.map(|one| device.adopt(one, horizon)) {
                device.sessions.merge_current(session, horizon);
            }
            if let Some(session) = pending.map(|one| device.adopt(one, horizon)) {
                device.sessions.merge_pending(Some(session), horizon);
            }
            current.map(|_| drop_in_flight(device, false))
        });
        applied.changes.push(Change::Device(dev_eui));
        if let Some(lost) = lost.flatten() {
            self.log_dropped_items(dev_eui, &ours.queue, applied);
            self.write_lost(dev_eui, lost, applied);
            applied.changes.push(Change::DeviceQueue(dev_eui));
        }
    }

    /// Raises the downlink frame counters of a DevAddr. Without a session they are remembered for a
    /// later activation with the same keys.
    fn merge_f_cnts(&mut self, dev_eui: DevEui, dev_addr: DevAddr, theirs: RetiredFCnts) {
        let is_live = self.change_device(dev_eui, |device| {
            let mut is_live = false;
            for session in device.sessions.iter_mut().filter(|session| session.dev_addr == dev_addr)
            {
                raise(&mut session.n_f_cnt_down, theirs.n_next, theirs.n_epoch);
                raise(&mut session.a_f_cnt_down, theirs.a_next, theirs.a_epoch);
                is_live = true;
            }
            is_live
        });
        if is_live != Some(true) {
            self.retire((dev_eui, dev_addr), theirs);
        }
    }

    /// Appends another cluster's events, with their identifiers and times.
    pub(crate) fn merge_events(
        &mut self,
        merges: u64,
        events: &[EventRecord],
        applied: &mut Applied,
    ) -> ApplyResult {
        let horizon = self.check_merge(events.len())?;
        if merges != self.event_merges() {
            return Err(Refusal::InUse("other events were merged meanwhile".into()));
        }
        self.core.event_merges = Some(merges.saturating_add(1));
        for record in events {
            let mut record = EventRecord { sequence: self.events.next, ..record.clone() };
            let dev_eui = record.device.dev_eui;
            if let Some(device) = self.device(dev_eui) {
                record.device = Arc::new(self.device_info(device));
            }
            // The other cluster's serial numbers mean nothing here.
            record.history = self.event_history(dev_eui, &record.event, 0);
            if let Event::Up(up) = &mut record.event {
                up.late = true;
                self.change_device(dev_eui, |device| device.mark_accepted(up, horizon));
            } else if self.change_device(dev_eui, |one| one.dequeue_sent(&record.event))
                == Some(true)
            {
                applied.changes.push(Change::DeviceQueue(dev_eui));
            }
            self.append_event(record, applied);
        }
        Ok(Reply::Done)
    }
}

fn is_same(one: &DeviceSession, other: &DeviceSession) -> bool {
    one.dev_addr == other.dev_addr && one.keys == other.keys
}

/// Raises a counter to `next`. A reserved range that begins below `next` is withdrawn.
fn raise(counter: &mut DownlinkCounter, next: u32, owner_epoch: u32) {
    if next > counter.range.map_or(counter.next, |range| range.lo) {
        raise_next(counter, next);
        counter.owner_epoch = counter.owner_epoch.max(owner_epoch);
    }
}

/// Takes the uplink counter and the radio settings from `theirs`, if the other cluster has heard
/// the device last. The counter values in between become a gap, because a member of this cluster
/// may still buffer such frames.
fn catch_up(
    ours: &mut DeviceSession,
    theirs: &DeviceSession,
    may_reset: bool,
    horizon: GapHorizon,
) {
    let Some(last) = theirs.uplink.last.filter(|last| Some(*last) > ours.uplink.last) else {
        return;
    };
    if may_reset && theirs.uplink.at < ours.uplink.at {
        return;
    }
    let mut gaps = ours.gaps.take();
    note_gap(&mut gaps, ours.uplink.last, last, GapHorizon { may_repeat: true, ..horizon });
    *ours = DeviceSession {
        epoch: ours.epoch,
        uplink: UplinkCounter { ticks: None, ..theirs.uplink },
        n_f_cnt_down: ours.n_f_cnt_down,
        a_f_cnt_down: ours.a_f_cnt_down,
        abp: ours.abp,
        traffic: ours.traffic,
        gaps,
        ..theirs.clone()
    };
}

impl DeviceKeys {
    /// Returns whether `theirs` has the same key. DevNonces of another key say nothing.
    fn merge(&mut self, theirs: &Self, version: MacVersion) -> bool {
        self.next_join_nonce = self.next_join_nonce.max(theirs.next_join_nonce);
        if self.nwk_key != theirs.nwk_key {
            return false;
        }
        self.rj_count1 = self.rj_count1.max(theirs.rj_count1);
        for used in &theirs.dev_nonces {
            for nonce in &used.nonces {
                if !self.is_nonce_used(version, used.join_eui, *nonce) {
                    self.use_nonce(version, used.join_eui, *nonce);
                }
            }
        }
        true
    }
}

impl Device {
    /// Returns another cluster's session as this device's next one. Its downlink frame counters
    /// are raised afterwards, with those of every other DevAddr.
    fn adopt(&mut self, theirs: &DeviceSession, horizon: GapHorizon) -> DeviceSession {
        let epoch = self.sessions.draw_epoch();
        let session = DeviceSession {
            uplink: UplinkCounter { ticks: None, ..theirs.uplink },
            n_f_cnt_down: DownlinkCounter::default(),
            a_f_cnt_down: DownlinkCounter::default(),
            ..theirs.clone()
        };
        let earlier = self.sessions.current_and_pending().chain(self.sessions.candidates());
        let session = install(session, epoch, earlier);
        if theirs.epoch.is_local() && horizon.has_local_joins {
            self.sessions.note_merged_join(theirs, horizon);
        }
        session
    }

    /// Keeps a buffered copy of a merged uplink from becoming a second event.
    fn mark_accepted(&mut self, up: &UpEvent, horizon: GapHorizon) {
        let live = self.sessions.current_and_pending_mut().find(|one| one.dev_addr == up.dev_addr);
        if let Some(session) = live {
            fill_gap(&mut session.gaps, up.f_cnt, horizon.settled);
            return;
        }
        let mut ended = self.sessions.ended_mut().iter_mut();
        if let Some(session) = ended.rfind(|one| one.dev_addr == up.dev_addr) {
            session.accept(up.f_cnt, horizon);
        }
    }

    /// Removes a waiting downlink that the other cluster has delivered. Returns whether it did.
    fn dequeue_sent(&mut self, event: &Event) -> bool {
        let is_ended = |item: &QueueItem| match event {
            Event::TxAck(sent) => !item.confirmed && sent.queue_item_id == Some(item.id),
            Event::Ack { queue_item_id, .. } => *queue_item_id == item.id,
            Event::Up(_) | Event::Join { .. } | Event::Status { .. } | Event::Log { .. } => false,
        };
        let before = self.queue.len();
        self.queue.retain(|item| item.state != ItemState::Queued || !is_ended(item));
        self.queue.len() < before
    }
}
