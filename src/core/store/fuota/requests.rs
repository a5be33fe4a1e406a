//! Puts a device's unicast request into its queue, and takes it out when it is no longer needed.

use clock::{Duration, WallTime};
use lorawan::DevEui;
use lorawan::app_layer::clock_sync::FORCE_DEVICE_RESYNC_REQ;
use lorawan::app_layer::multicast_setup::{SessionReq, group_setup_req};
use mac::SessionEpoch;
use sha2::{Digest as _, Sha256};

use super::model::{Deployment, DeploymentDevice};
use super::run::{DeviceState, Run};
use crate::model::{ItemState, QueueItem};
use crate::{Applied, Change, Id, Notice, Request, State};

/// Returns FPort and payload of the request that a device is to answer.
fn encode(deployment: &Deployment, run: &Run, device: &DeploymentDevice) -> Option<(u8, Vec<u8>)> {
    use DeviceState as S;
    let (target, keys, mc_addr) = (&run.target, device.exchange.keys?, run.group.as_ref()?.0);
    let (ts004, ts005, channel) = (target.ts004.f_port, target.ts005.f_port, &target.channel);
    Some(match device.exchange.state {
        _ if device.exchange.needs_clock => (target.ts003?.f_port, FORCE_DEVICE_RESYNC_REQ.into()),
        _ if device.exchange.needs_count => (ts004, deployment.fragmentation(run).status_req()),
        S::McGroupSetup => {
            (ts005, group_setup_req(mc_addr, &keys.mc_key_encrypted, run.fragments_before))
        }
        S::FragSessionSetup => {
            (ts004, deployment.fragmentation(run).setup_req(keys.session_cnt, keys.mic))
        }
        S::McSession => {
            // 0 stands for ping slots that change their frequency with each beacon.
            let hops = channel.frequency_at(mc_addr, 0) != channel.frequency_at(mc_addr, 128);
            let request = SessionReq {
                session_time: gps_seconds(run.round.session_start.to_gps().since_epoch()),
                timeout: run.round.timeout,
                periodicity: channel.ping_slot_periodicity,
                frequency_hz: if hops { 0 } else { run.estimate.frequency_hz },
                dr: channel.dr,
            };
            (ts005, request.encode())
        }
        S::FragStatus => (ts004, deployment.fragmentation(run).status_req()),
        S::Pending | S::Ready | S::Receiving | S::Incomplete | S::Completed | S::Failed => {
            return None;
        }
    })
}

/// The packages count GPS time modulo 2^32 seconds.
pub(super) fn gps_seconds(since_epoch: Duration) -> u32 {
    u32::try_from(since_epoch.as_secs() % (1 << 32)).unwrap_or(0)
}

impl State {
    /// Makes a queue item. Its identifier is a hash, because `apply` has no random numbers.
    pub(super) fn own_item(&self, dev_eui: DevEui, f_port: u8, data: Vec<u8>) -> QueueItem {
        let mut hash = Sha256::new().chain_update(dev_eui.to_be_bytes()).chain_update([f_port]);
        hash.update(self.cluster().map(|cluster| cluster.id.0).unwrap_or_default());
        hash.update([self.applied_index(), self.next_event()].map(u64::to_be_bytes).as_flattened());
        let hash: [u8; 32] = hash.finalize().into();
        QueueItem {
            id: Id::from_random(hash.first_chunk().copied().unwrap_or_default()),
            f_port,
            confirmed: false,
            data: data.into(),
            encrypted_f_cnt: None,
            expires_at: None,
            state: ItemState::Queued,
            created_at: self.time(),
            timeouts: None,
            too_long_since: None,
            lifetime: None,
        }
    }

    fn is_queued(&self, dev_eui: DevEui, item: Option<Id>) -> bool {
        let mut queue = self.device(dev_eui).into_iter().flat_map(|device| &device.queue);
        queue.any(|one| Some(one.id) == item && one.state == ItemState::Queued)
    }

    pub(super) fn session_epoch_of(&self, dev_eui: DevEui) -> Option<SessionEpoch> {
        Some(self.device(dev_eui)?.sessions.current()?.epoch)
    }

    /// Whether to send a device its request, if the last attempt has had `wait` for its answer.
    pub(super) fn is_request_due(
        &self,
        deployment: &Deployment,
        device: &DeploymentDevice,
        now: WallTime,
        mut wait: Duration,
    ) -> bool {
        let exchange = &device.exchange;
        if device.request() == Some(Request::FragSessionStatus) {
            wait += deployment.status_delay();
        }
        device.request().is_some()
            && exchange.keys.is_some()
            && now >= exchange.not_before
            && exchange.asked_at.is_none_or(|(_, last)| now.since(last) >= wait)
            && !self.is_queued(device.dev_eui, exchange.item)
    }

    /// Makes the next attempt, or gives up after the last.
    pub(super) fn send_request(
        &mut self,
        deployment: &Deployment,
        run: &Run,
        dev_eui: DevEui,
        applied: &mut Applied,
    ) {
        let Some(device) = self.fuota_devices.get(&(deployment.id, dev_eui)) else { return };
        let (now, state, attempts) = (self.time(), device.exchange.state, device.exchange.attempts);
        let request = encode(deployment, run, device);
        let Some((f_port, data)) =
            request.filter(|_| attempts <= deployment.settings.unicast_max_retry_count)
        else {
            return self.give_up_request(deployment, dev_eui, applied);
        };
        let item = self.own_item(dev_eui, f_port, data);
        let result = self.enqueue(dev_eui, &item, applied);
        self.count_attempt(deployment.id, state, attempts + 1);
        self.change_fuota_device(deployment, dev_eui, applied, |device| match result {
            Ok(_) => {
                let exchange = &mut device.exchange;
                (exchange.attempts, exchange.item) = (attempts + 1, Some(item.id));
                exchange.room = None;
                exchange.asked_at.get_or_insert((now, now)).1 = now;
            }
            Err(refusal) => device.fail(Notice::RequestNotQueued(refusal)),
        });
    }

    pub(super) fn give_up_request(
        &mut self,
        deployment: &Deployment,
        dev_eui: DevEui,
        applied: &mut Applied,
    ) {
        let item =
            self.fuota_devices.get(&(deployment.id, dev_eui)).and_then(|one| one.exchange.item);
        let (epoch, is_queued) = (self.session_epoch_of(dev_eui), self.is_queued(dev_eui, item));
        self.change_fuota_device(deployment, dev_eui, applied, |device| {
            device.handle_silence(&deployment.settings, epoch, is_queued);
        });
    }

    /// Call this when an item is discarded, because the receive windows carry only `room` bytes.
    pub(crate) fn note_too_long_for_fuota(&mut self, dev_eui: DevEui, item: Id, room: u8) {
        let Some(id) = self.running_fuota_of(dev_eui).map(|one| one.id) else { return };
        let device = self.fuota_devices.get_mut(&(id, dev_eui));
        if let Some(device) = device.filter(|one| one.exchange.item == Some(item)) {
            device.exchange.room = Some(room);
        }
    }

    pub(super) fn withdraw_request(
        &mut self,
        dev_eui: DevEui,
        item: Option<Id>,
        applied: &mut Applied,
    ) {
        if self.is_queued(dev_eui, item) {
            self.change_device(dev_eui, |device| device.queue.retain(|one| Some(one.id) != item));
            applied.changes.push(Change::DeviceQueue(dev_eui));
        }
    }

    /// Changes a device that has neither the image nor an error, and draws the consequences for its
    /// queue, its membership and its tags.
    pub(super) fn change_fuota_device(
        &mut self,
        deployment: &Deployment,
        dev_eui: DevEui,
        applied: &mut Applied,
        change: impl FnOnce(&mut DeploymentDevice),
    ) {
        let level = self.feature_level();
        let device = self.fuota_devices.get_mut(&(deployment.id, dev_eui));
        let Some(device) = device.filter(|one| !one.exchange.state.is_final()) else { return };
        let item = device.exchange.item;
        change(device);
        device.error.keep_to_level(level);
        let state = device.exchange.state;
        if device.exchange.item != item {
            self.withdraw_request(dev_eui, item, applied);
        }
        if state.is_final() {
            self.fuota_targets.entry(dev_eui).or_default().deployment = None;
            if self.multicast_group(deployment.id).is_some_and(|one| one.deployment.is_some()) {
                self.remove_multicast_member(deployment.id, dev_eui);
            }
        }
        let tags = &deployment.settings.on_complete_set_device_tags;
        if state == DeviceState::Completed && !tags.is_empty() {
            let updated_at = self.next_updated_at(self.device(dev_eui).map(|one| one.updated_at));
            self.change_device(dev_eui, |device| {
                device.tags.extend(tags.clone());
                device.updated_at = updated_at;
            });
            applied.changes.push(Change::Device(dev_eui));
        }
    }
}
