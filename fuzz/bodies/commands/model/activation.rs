//! Models the commands that manage a device: key changes, activation, changes to the downlink
//! queue, and deletion.

use lorawan::{DevEui, JoinNonce};
use mac::{DeviceSession, DownlinkCounter, Sealed, SessionEpoch};
use store::limits::{DEVICE_QUEUE_MAX, DOWNLINK_BYTES_MAX};
use store::model::{DeviceKeys, ItemState, QueueItem};
use store::{Command, Event, Id, LogCode, Refusal};

use super::f_cnt_ranges::skip;
use super::{
    DONE, Decision, Device, Model, already_exists, expect, in_use, invalid, limit_reached, need,
    not_found,
};

impl Model {
    pub(super) fn decide_device(&mut self, command: &Command) -> Decision {
        match command {
            Command::PutDevice(put) => self.put_device(put),
            Command::DeleteDevice(dev_eui) => {
                need(self.devices.contains_key(dev_eui), not_found())?;
                self.remove_device(*dev_eui);
                DONE
            }
            Command::SetDeviceKeys { dev_eui, must_exist, nwk_key, app_key, .. } => {
                self.set_keys(*dev_eui, *must_exist, nwk_key, app_key.as_ref())
            }
            Command::DeleteDeviceKeys(dev_eui) => {
                let keys = self.device(*dev_eui)?.keys.take().ok_or_else(not_found)?;
                self.join_nonce_floor = self.join_nonce_floor.max(keys.next_join_nonce.0);
                DONE
            }
            Command::FlushDevNonces(dev_eui) => {
                let keys = self.device(*dev_eui)?.keys.as_mut().ok_or_else(not_found)?;
                keys.dev_nonces.clear();
                DONE
            }
            Command::Activate { dev_eui, session } => self.activate(*dev_eui, session),
            Command::Deactivate(dev_eui) => self.deactivate(*dev_eui),
            Command::Enqueue { dev_eui, item } => self.enqueue(*dev_eui, item),
            Command::FlushQueue(dev_eui) => {
                self.device(*dev_eui)?.queue.retain(|item| item.state != ItemState::Queued);
                DONE
            }
            Command::CancelItem { dev_eui, item_id } => self.cancel(*dev_eui, *item_id),
            other => unreachable!("not about a device: {other:?}"),
        }
    }

    fn device(&mut self, dev_eui: DevEui) -> Result<&mut Device, Refusal> {
        self.devices.get_mut(&dev_eui).ok_or_else(not_found)
    }

    /// Returns the first JoinNonce that new root keys will use. The result is never 0. The result
    /// is also higher than every JoinNonce of any root keys that have since been deleted.
    pub(super) fn first_join_nonce(&self) -> JoinNonce {
        JoinNonce(self.join_nonce_floor.max(1))
    }

    fn set_keys(
        &mut self,
        dev_eui: DevEui,
        must_exist: Option<bool>,
        nwk_key: &Sealed,
        app_key: Option<&Sealed>,
    ) -> Decision {
        let first = self.first_join_nonce();
        let before = self.device(dev_eui)?.keys_updated_at();
        let updated_at = before.map(|_| self.version_after(before));
        let device = self.device(dev_eui)?;
        expect(must_exist, device.keys.is_some())?;
        let keys = device.keys.get_or_insert_with(|| DeviceKeys {
            nwk_key: nwk_key.clone(),
            app_key: None,
            next_join_nonce: first,
            gen_app_key: None,
            rj_count1: None,
            dev_nonces: Vec::new(),
            updated_at: None,
        });
        (keys.nwk_key, keys.app_key) = (nwk_key.clone(), app_key.cloned().map(Box::new));
        keys.updated_at = updated_at;
        DONE
    }

    /// Activates a device. The new session might reuse an earlier session's keys. To avoid reusing
    /// a downlink frame counter, the new session skips all values reserved earlier for this device
    /// and DevAddr.
    fn activate(&mut self, dev_eui: DevEui, given: &DeviceSession) -> Decision {
        self.device(dev_eui)?;
        self.note_reached(dev_eui);
        let flush = self.flushes_on_activation(dev_eui);
        let key = (dev_eui, given.dev_addr);
        let mut noted = self.reached.get(&key).copied().unwrap_or_default();
        let was_1_1 = self.reached_in_1_1.get(&key) == Some(&true);
        if was_1_1 != given.mac_version.is_1_1() {
            let next = noted[0].next.max(noted[1].next);
            noted.iter_mut().for_each(|counter| counter.next = next);
        }
        let device = self.device(dev_eui)?;
        device.replaced_sessions.clear();
        let earlier = [device.session.take(), device.pending_session.take().map(|one| *one)];
        let earlier = earlier.iter().flatten().filter(|old| old.dev_addr == given.dev_addr);
        let mut session = given.clone();
        session.traffic = None;
        for counter in [&mut session.n_f_cnt_down, &mut session.a_f_cnt_down] {
            (counter.range, counter.skipped) = (None, None);
        }
        for [n, a] in earlier.map(counters).chain([noted]) {
            raise(&mut session.n_f_cnt_down, n);
            raise(&mut session.a_f_cnt_down, a);
        }
        device.last_epoch = SessionEpoch(device.last_epoch.0 + 1);
        session.epoch = device.last_epoch;
        device.session = Some(session);
        let queue = device.queue.clone();
        let lost = end_flights(device, flush);
        self.emit_dropped(dev_eui, &queue);
        self.emit_lost(dev_eui, lost);
        DONE
    }

    fn deactivate(&mut self, dev_eui: DevEui) -> Decision {
        let device = self.device(dev_eui)?;
        need(device.session.is_some() || device.pending_session.is_some(), not_found())?;
        self.note_reached(dev_eui);
        let device = self.device(dev_eui)?;
        (device.session, device.pending_session, device.replaced_sessions) =
            (None, None, Vec::new());
        let queue = device.queue.clone();
        let lost = end_flights(device, false);
        self.emit_dropped(dev_eui, &queue);
        self.emit_lost(dev_eui, lost);
        DONE
    }

    pub(super) fn queue_of(&self, dev_eui: DevEui) -> Vec<QueueItem> {
        self.devices.get(&dev_eui).map_or_else(Vec::new, |device| device.queue.clone())
    }

    /// Writes a `log` event for each item of `before` that is gone and gets no `ack` event.
    pub(super) fn emit_dropped(&mut self, dev_eui: DevEui, before: &[QueueItem]) {
        let left: Vec<Id> = self.queue_of(dev_eui).iter().map(|item| item.id).collect();
        for item in before.iter().filter(|item| !left.contains(&item.id)) {
            if item.state == ItemState::Queued {
                self.emit_log(dev_eui, LogCode::Expired);
            } else if !item.confirmed {
                self.emit_log(dev_eui, LogCode::DownlinkGateway);
            }
        }
    }

    fn emit_lost(&mut self, dev_eui: DevEui, lost: Vec<(Id, u32)>) {
        for (queue_item_id, f_cnt_down) in lost {
            let event = Event::Ack { queue_item_id, acknowledged: false, f_cnt_down };
            self.emit(dev_eui, self.now, event);
        }
    }

    pub(super) fn flushes_on_activation(&self, dev_eui: DevEui) -> bool {
        let device = self.devices.get(&dev_eui);
        let profile = device.and_then(|device| self.profiles.get(&device.device_profile_id));
        profile.is_some_and(|profile| profile.flush_queue_on_activate)
    }

    /// Records the downlink frame counters of a session that is about to end. If an operator later
    /// reactivates the device with the same keys, the new session continues from the recorded
    /// counters.
    pub(super) fn note_reached(&mut self, dev_eui: DevEui) {
        let session = self.devices.get(&dev_eui).and_then(|device| device.session.as_ref());
        let Some(session) = session else { return };
        let is_1_1 = session.mac_version.is_1_1();
        self.reached_in_1_1.insert((dev_eui, session.dev_addr), is_1_1);
        let noted = self.reached.entry((dev_eui, session.dev_addr)).or_default();
        for (noted, counter) in noted.iter_mut().zip(counters(session)) {
            raise(noted, counter);
        }
    }

    pub(super) fn remove_device(&mut self, dev_eui: DevEui) {
        self.note_reached(dev_eui);
        let Some(device) = self.devices.remove(&dev_eui) else { return };
        self.recent_uplinks.remove(&dev_eui);
        self.epoch_floor = self.epoch_floor.max(device.last_epoch.0);
        let next = device.rest.keys.map_or(0, |keys| keys.next_join_nonce.0);
        self.join_nonce_floor = self.join_nonce_floor.max(next);
    }

    fn enqueue(&mut self, dev_eui: DevEui, item: &QueueItem) -> Decision {
        let created_at = self.now;
        let queue = &mut self.device(dev_eui)?.queue;
        need((1..=223).contains(&item.f_port), invalid())?;
        need(item.data.len() <= DOWNLINK_BYTES_MAX, invalid())?;
        need(queue.iter().all(|other| other.id != item.id), already_exists())?;
        need(queue.len() < DEVICE_QUEUE_MAX, limit_reached())?;
        queue.push(QueueItem { created_at, ..item.clone() });
        DONE
    }

    /// Removes an item from the queue. Fails if the item has already been picked for transmission.
    fn cancel(&mut self, dev_eui: DevEui, id: Id) -> Decision {
        let queue = &mut self.device(dev_eui)?.queue;
        let item = queue.iter().find(|item| item.id == id).ok_or_else(not_found)?;
        need(item.state == ItemState::Queued, in_use())?;
        queue.retain(|item| item.id != id);
        DONE
    }
}

fn counters(session: &DeviceSession) -> [DownlinkCounter; 2] {
    [session.n_f_cnt_down, session.a_f_cnt_down]
}

/// Advances a downlink frame counter so that it continues from where an earlier session left off.
/// This function never decreases the counter's `next` and `owner_epoch` fields. `owner_epoch`
/// counts how often a new node has taken over the device.
fn raise(counter: &mut DownlinkCounter, reached: DownlinkCounter) {
    skip(counter, reached.next.saturating_sub(counter.next));
    counter.next = counter.next.max(reached.next);
    counter.owner_epoch = counter.owner_epoch.max(reached.owner_epoch);
}

/// Cleans up the device's downlink queue when its session ends. Unsent downlinks are removed if
/// they were encrypted with the old session's keys. Downlinks that are already in flight are
/// removed too.
///
/// * Returns the ID and frame counter of each confirmed downlink that was still unacknowledged when
///   the session ended. The frame counter is reported as 0 if it is unknown.
pub(super) fn end_flights(device: &mut Device, flush: bool) -> Vec<(Id, u32)> {
    let mut lost = Vec::new();
    for item in &device.queue {
        match item.state {
            ItemState::AwaitsAck { f_cnt_down, .. } if item.confirmed => {
                lost.push((item.id, f_cnt_down));
            }
            ItemState::Assigned if item.confirmed => lost.push((item.id, 0)),
            _ => {}
        }
    }
    device
        .queue
        .retain(|item| item.state == ItemState::Queued && item.encrypted_f_cnt.is_none() && !flush);
    lost
}
