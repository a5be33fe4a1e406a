//! Applies an operator's changes to a device's registration, root keys and activation.

use std::sync::Arc;

use lorawan::{DevEui, JoinNonce};
use mac::transition::{Confirmation, ItemOutcome};
use mac::{DeviceSession, Sealed, transition};

use crate::apply::event_writer::EventWriter;
use crate::apply::{Applied, ApplyResult, Change, check_put};
use crate::events::history_registry::Registered;
use crate::index::IndexedFields;
use crate::legacy::OldRule;
use crate::limits::RETIRED_MAX;
use crate::model::{Device, DeviceKeys, ItemState, QueueItem, Sessions};
use crate::state::RetiredFCnts;
use crate::{Event, Id, Put, Refusal, Reply, State};

/// The JoinNonce for a device's first join-accept. JoinNonces do not start at 0, because LoRaWAN
/// 1.0.4 and 1.1 devices accept only values above 0.
const FIRST_JOIN_NONCE: JoinNonce = JoinNonce(1);

impl RetiredFCnts {
    pub(crate) fn of(session: &DeviceSession) -> Self {
        let (n, a) = (session.n_f_cnt_down, session.a_f_cnt_down);
        Self {
            n_next: n.next,
            n_epoch: n.owner_epoch,
            a_next: a.next,
            a_epoch: a.owner_epoch,
            is_1_1: None,
        }
    }

    /// Returns the field-by-field maximum of the counters in `self` and `other`.
    pub(crate) fn max(self, other: Self) -> Self {
        Self {
            n_next: self.n_next.max(other.n_next),
            n_epoch: self.n_epoch.max(other.n_epoch),
            a_next: self.a_next.max(other.a_next),
            a_epoch: self.a_epoch.max(other.a_epoch),
            is_1_1: self.is_1_1,
        }
    }

    /// The AppSKey encrypts under NFCntDown in 1.0 and under AFCntDown in 1.1, so a session of the
    /// other version begins above both.
    fn for_version(self, version: mac::MacVersion) -> Self {
        let next = self.n_next.max(self.a_next);
        if self.is_1_1.is_some() == version.is_1_1() {
            self
        } else {
            Self { n_next: next, a_next: next, ..self }
        }
    }

    /// Raises each of the session's downlink frame counters to at least the value in `self`. This
    /// prevents counter reuse if the session has the same keys as an earlier one.
    fn raise(self, session: &mut DeviceSession) {
        let (n, a) = (&mut session.n_f_cnt_down, &mut session.a_f_cnt_down);
        transition::raise_next(n, self.n_next);
        n.owner_epoch = n.owner_epoch.max(self.n_epoch);
        transition::raise_next(a, self.a_next);
        a.owner_epoch = a.owner_epoch.max(self.a_epoch);
    }
}

impl State {
    pub(crate) fn put_device(&mut self, put: &Put<Device>, applied: &mut Applied) -> ApplyResult {
        let Put { must_exist, value } = put;
        let dev_eui = value.dev_eui;
        let old = self.devices.get(&dev_eui).cloned();
        check_put(*must_exist, old.is_some(), || format!("device {dev_eui}"))?;
        let tenant = self.check_registration(value)?;
        let now = self.time();
        let device = match old {
            Some(old) => {
                if old.application_id != value.application_id {
                    self.leave_multicast_groups(dev_eui);
                    self.remove_fuota_device(dev_eui, applied);
                }
                let mut old = old.as_ref().clone();
                let codec =
                    |one: &Device| self.device_profile(one.device_profile_id)?.codec.as_ref();
                if codec(&old) != codec(value) && self.supports(crate::Feature::NarrowChanges) {
                    old.values.iter_mut().for_each(|values| values.note_other_codec(now));
                }
                Device {
                    created_at: old.created_at,
                    updated_at: self.next_updated_at(Some(old.updated_at)),
                    ..keep_runtime_state(value, old)
                }
            }
            None => {
                self.check_device_limit(tenant, 0)?;
                self.draw_serial(Registered::Device(dev_eui));
                let floor = self.core.join_nonce_floor.max(FIRST_JOIN_NONCE);
                let keys = value.keys.clone().map(|keys| {
                    let next_join_nonce = keys.next_join_nonce.max(floor);
                    DeviceKeys { next_join_nonce, ..keys }
                });
                let sessions = Sessions::after(self.core.epoch_floor);
                let born = Device { dev_eui, keys, sessions, ..Device::default() };
                Device { created_at: now, updated_at: now, ..keep_runtime_state(value, born) }
            }
        };
        self.set_device(device);
        applied.changes.push(Change::Device(dev_eui));
        Ok(Reply::Done)
    }

    /// Validates a device's application and device profile. An existing device cannot be moved to
    /// another tenant.
    ///
    /// * Returns the tenant that owns the device.
    pub fn check_registration(&self, value: &Device) -> Result<Id, Refusal> {
        let tenant = self.check_references(value)?;
        let old = self.device(value.dev_eui);
        let moved_from = old.and_then(|old| self.tenant_of(old.application_id));
        if moved_from.is_some_and(|from| from != tenant) {
            return Err(Refusal::Invalid("a device stays with its tenant".into()));
        }
        Ok(tenant)
    }

    /// Checks that the device's application and profile exist, and that the application's tenant is
    /// allowed to use the profile.
    fn check_references(&self, device: &Device) -> Result<Id, Refusal> {
        let application = device.application_id;
        let Some(tenant) = self.tenant_of(application) else {
            return Err(Refusal::NotFound(format!("application {application}")));
        };
        let Some(profile) = self.device_profiles.get(&device.device_profile_id) else {
            let text = format!("device profile {}", device.device_profile_id);
            return Err(Refusal::NotFound(text));
        };
        if profile.tenant_id.is_some_and(|owner| owner != tenant) {
            let text = "the device profile belongs to another tenant than the application";
            return Err(Refusal::Invalid(text.into()));
        }
        Ok(tenant)
    }

    /// Checks that a tenant is allowed to own one more device.
    ///
    /// * `others`: in a bulk import, the number of new devices that come before this device.
    pub(super) fn check_device_limit(&self, tenant: Id, others: u32) -> Result<(), Refusal> {
        let limit = self.tenants.get(&tenant).map_or(0, |tenant| tenant.max_device_count);
        let count = || self.tenant_device_count(tenant) + u64::from(others);
        if limit != 0 && count() >= u64::from(limit) {
            let text = format!("this tenant may own {limit} devices and does");
            return Err(Refusal::LimitReached(text));
        }
        Ok(())
    }

    pub(crate) fn set_device_keys(
        &mut self,
        dev_eui: DevEui,
        must_exist: Option<bool>,
        (nwk_key, app_key, gen_app_key): (&Sealed, Option<&Sealed>, Option<&Sealed>),
        applied: &mut Applied,
    ) -> ApplyResult {
        let device = self.need_device(dev_eui)?;
        check_put(must_exist, device.keys.is_some(), || format!("keys of device {dev_eui}"))?;
        let before = device.keys_updated_at().filter(|_| !self.is_under(OldRule::NoLoRaWan1_1));
        let updated_at = before.map(|_| self.next_updated_at(before));
        let floor = self.core.join_nonce_floor.max(FIRST_JOIN_NONCE);
        self.change_device(dev_eui, |device| {
            let (next_join_nonce, dev_nonces, rj_count1) = match device.keys.take() {
                Some(keys) => (keys.next_join_nonce, keys.dev_nonces, keys.rj_count1),
                None => (floor, Vec::new(), None),
            };
            let (nwk_key, app_key) = (nwk_key.clone(), app_key.cloned().map(Box::new));
            device.keys = Some(DeviceKeys {
                nwk_key,
                app_key,
                next_join_nonce,
                dev_nonces,
                gen_app_key: gen_app_key.cloned().map(Box::new),
                rj_count1,
                updated_at,
            });
        });
        applied.changes.push(Change::Device(dev_eui));
        Ok(Reply::Done)
    }

    pub(crate) fn delete_device_keys(
        &mut self,
        dev_eui: DevEui,
        applied: &mut Applied,
    ) -> ApplyResult {
        let device = self.need_device(dev_eui)?;
        let Some(next) = device.keys.as_ref().map(|keys| keys.next_join_nonce) else {
            return Err(Refusal::NotFound(format!("keys of device {dev_eui}")));
        };
        self.core.join_nonce_floor = self.core.join_nonce_floor.max(next);
        self.change_device(dev_eui, |device| device.keys = None);
        applied.changes.push(Change::Device(dev_eui));
        Ok(Reply::Done)
    }

    pub(crate) fn flush_dev_nonces(&mut self, dev_eui: DevEui) -> ApplyResult {
        let device = self.need_device(dev_eui)?;
        if device.keys.is_none() && device.outside_nonces.is_none() {
            return Err(Refusal::NotFound(format!("keys of device {dev_eui}")));
        }
        self.change_device(dev_eui, |device| {
            device.outside_nonces = None;
            if let Some(keys) = &mut device.keys {
                keys.dev_nonces.clear();
                keys.rj_count1 = None;
            }
        });
        Ok(Reply::Done)
    }

    /// Activates a device by personalisation (ABP), or with an imported session. A downlink frame
    /// counter must never be reused with the same keys, because the same keystream would then
    /// encrypt two payloads. The new session's downlink frame counters therefore start where the
    /// previous session left off. The cluster remembers the counters even for a deactivated or
    /// deleted device, because the device might be activated again with the same keys.
    pub(crate) fn activate(
        &mut self,
        dev_eui: DevEui,
        given: &DeviceSession,
        applied: &mut Applied,
    ) -> ApplyResult {
        let profile = self.need_device(dev_eui)?.device_profile_id;
        let flush = self.device_profiles.get(&profile).is_some_and(|p| p.flush_queue_on_activate);
        self.retire_sessions(dev_eui);
        let retired = self.retired.get(&(dev_eui, given.dev_addr)).copied();
        let has_1_1 = !self.is_under(OldRule::NoLoRaWan1_1);
        let retired =
            retired.map(|one| if has_1_1 { one.for_version(given.mac_version) } else { one });
        let (horizon, queue) = (self.horizon_if_gaps(), self.queue_of(dev_eui));
        let lost = self.change_device(dev_eui, |device| {
            let session = device.sessions.activate(given.clone(), horizon);
            if let Some(retired) = retired {
                retired.raise(session);
            }
            drop_in_flight(device, flush)
        });
        self.log_dropped_items(dev_eui, &queue, applied);
        self.write_lost(dev_eui, lost.unwrap_or_default(), applied);
        applied.changes.push(Change::Device(dev_eui));
        applied.changes.push(Change::DeviceQueue(dev_eui));
        Ok(Reply::Done)
    }

    pub(crate) fn deactivate(&mut self, dev_eui: DevEui, applied: &mut Applied) -> ApplyResult {
        let device = self.need_device(dev_eui)?;
        if device.sessions.is_empty() {
            return Err(Refusal::NotFound(format!("activation of device {dev_eui}")));
        }
        self.retire_sessions(dev_eui);
        let (horizon, queue) = (self.horizon_if_gaps(), self.queue_of(dev_eui));
        let lost = self.change_device(dev_eui, |device| {
            device.sessions.deactivate(horizon);
            drop_in_flight(device, false)
        });
        self.log_dropped_items(dev_eui, &queue, applied);
        self.write_lost(dev_eui, lost.unwrap_or_default(), applied);
        applied.changes.push(Change::Device(dev_eui));
        applied.changes.push(Change::DeviceQueue(dev_eui));
        Ok(Reply::Done)
    }

    /// Writes an `ack` event with `acknowledged: false` for each confirmed downlink that the device
    /// can no longer acknowledge.
    pub(crate) fn write_lost(
        &mut self,
        dev_eui: DevEui,
        lost: Vec<Confirmation>,
        applied: &mut Applied,
    ) {
        let Some(device) = self.devices.get(&dev_eui).filter(|_| !lost.is_empty()).cloned() else {
            return;
        };
        let time = self.time();
        let mut events = EventWriter::of(self, applied, &device);
        for Confirmation { item_id, f_cnt_down, .. } in lost {
            let (source, queue_item_id) = (events.next_source(), Id(item_id));
            let event = Event::Ack { queue_item_id, acknowledged: false, f_cnt_down };
            events.write(&source, time, event);
        }
    }

    /// Saves the downlink frame counters of a session that is ending. If an operator later
    /// activates the device with the same keys, the counters resume from the saved values. An
    /// operator who has a copy of a session's keys can enter them again later. Such copies can
    /// exist for ABP sessions, imported sessions and exported sessions.
    pub(crate) fn retire_sessions(&mut self, dev_eui: DevEui) {
        let Some(device) = self.devices.get(&dev_eui).cloned() else { return };
        let used = device.sessions.candidates().iter().filter(|one| one.uplink.last.is_some());
        for session in device.sessions.current().into_iter().chain(used) {
            let is_1_1 = (session.mac_version.is_1_1() && !self.is_under(OldRule::NoLoRaWan1_1))
                .then_some(true);
            self.retire(
                (dev_eui, session.dev_addr),
                RetiredFCnts { is_1_1, ..RetiredFCnts::of(session) },
            );
        }
    }

    pub(crate) fn retire(&mut self, key: (DevEui, lorawan::DevAddr), f_cnts: RetiredFCnts) {
        // A device that rejoins over the air might get the same DevAddr as before, with downlink
        // frame counters that start at 0 again. Keep the higher counters. An operator might later
        // reactivate the earlier session's keys, and those keys must not reuse a counter.
        let before = self.retired.get(&key).copied().unwrap_or(f_cnts);
        self.retired.insert(key, f_cnts.max(before));
        while self.retired.len() > RETIRED_MAX {
            let other = self.retired.keys().find(|other| **other != key).copied();
            let Some(other) = other else { return };
            self.retired.remove(&other);
        }
    }

    pub(crate) fn need_device(&self, dev_eui: DevEui) -> Result<&Device, Refusal> {
        self.device(dev_eui).ok_or_else(|| Refusal::NotFound(format!("device {dev_eui}")))
    }

    /// Modifies a device in place, and updates the device index.
    ///
    /// * Returns the result of the `change` closure, or `None` if the device does not exist.
    pub(crate) fn change_device<R>(
        &mut self,
        dev_eui: DevEui,
        change: impl FnOnce(&mut Device) -> R,
    ) -> Option<R> {
        let device = Arc::make_mut(self.devices.get_mut(&dev_eui)?);
        let before = IndexedFields::of(device);
        let result = change(device);
        let after = IndexedFields::of(device);
        self.index.device_changed(dev_eui, Some(before), Some(after));
        Some(result)
    }

    fn set_device(&mut self, device: Device) {
        let dev_eui = device.dev_eui;
        let after = IndexedFields::of(&device);
        self.index.device_named(self.devices.get(&dev_eui).map(AsRef::as_ref), Some(&device));
        let before = self.devices.insert(dev_eui, Arc::new(device));
        let before = before.map(|before| IndexedFields::of(&before));
        self.index.device_changed(dev_eui, before, Some(after));
    }

    pub(crate) fn delete_device(&mut self, dev_eui: DevEui, applied: &mut Applied) -> ApplyResult {
        self.need_device(dev_eui)?;
        self.remove_device(dev_eui, applied);
        Ok(Reply::Done)
    }

    pub(crate) fn delete_devices(
        &mut self,
        of: Id,
        all: &[DevEui],
        applied: &mut Applied,
    ) -> ApplyResult {
        for dev_eui in all {
            if self.devices.get(dev_eui).is_some_and(|device| device.application_id == of) {
                self.remove_device(*dev_eui, applied);
            }
        }
        Ok(Reply::Done)
    }

    pub(super) fn remove_device(&mut self, dev_eui: DevEui, applied: &mut Applied) {
        self.retire_sessions(dev_eui);
        self.leave_multicast_groups(dev_eui);
        self.remove_fuota_device(dev_eui, applied);
        let Some(device) = self.devices.remove(&dev_eui) else { return };
        self.index.device_changed(dev_eui, Some(IndexedFields::of(&device)), None);
        self.index.device_named(Some(&device), None);
        self.retire_serial(Registered::Device(dev_eui), applied);
        self.core.epoch_floor = self.core.epoch_floor.max(device.sessions.last_epoch());
        if let Some(keys) = &device.keys {
            let next = keys.next_join_nonce;
            self.core.join_nonce_floor = self.core.join_nonce_floor.max(next);
        }
        applied.changes.push(Change::Device(dev_eui));
    }
}

/// Applies new registration settings to an existing device. Only the settings are copied from the
/// `value` argument. The device keeps its keys, sessions, downlink queue, status and history.
fn keep_runtime_state(value: &Device, old: Device) -> Device {
    Device {
        application_id: value.application_id,
        device_profile_id: value.device_profile_id,
        name: value.name.clone(),
        description: value.description.clone(),
        join_eui: value.join_eui,
        skip_f_cnt_check: value.skip_f_cnt_check,
        is_disabled: value.is_disabled,
        variables: value.variables.clone(),
        tags: value.tags.clone(),
        ..old
    }
}

/// When a device session ends, this function removes the downlink queue items that can no longer be
/// sent or acknowledged. An unconfirmed downlink is removed from the queue if a node has already
/// been told to send it. A gateway might already have transmitted that downlink, and an unconfirmed
/// downlink must never be sent twice. A confirmed downlink that is still in flight when the session
/// ends is removed and reported as lost. The device cannot acknowledge the downlink after the
/// session has ended. Downlinks that the application encrypted itself are removed too, because they
/// were encrypted with the key of the session that is ending.
///
/// * `flush`: whether to also remove the downlinks that are still waiting in the queue.
/// * Returns a "lost" report for each confirmed downlink that was in flight and had not been
///   acknowledged.
pub(crate) fn drop_in_flight(device: &mut Device, flush: bool) -> Vec<Confirmation> {
    end_items(device, |item| !flush && item.encrypted_f_cnt.is_none())
}

/// Like [`drop_in_flight`]. Of the items that wait, it keeps those that `stays` chooses.
pub(crate) fn end_items(
    device: &mut Device,
    stays: impl Fn(&QueueItem) -> bool,
) -> Vec<Confirmation> {
    let mut lost = Vec::new();
    for item in device.queue.iter().filter(|item| item.confirmed) {
        let f_cnt_down = match item.state {
            ItemState::Queued => continue,
            ItemState::Assigned => 0,
            ItemState::AwaitsAck { f_cnt_down, .. } => f_cnt_down,
        };
        lost.push(Confirmation { item_id: item.id.0, outcome: ItemOutcome::Lost, f_cnt_down });
    }
    device.queue.retain(|item| item.state == ItemState::Queued && stays(item));
    if device.queue.is_empty() {
        device.queue = Vec::new();
    }
    lost
}
