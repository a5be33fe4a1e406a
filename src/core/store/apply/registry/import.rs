//! Imports many devices atomically: either all devices are imported or none.
//!
//! Every device is validated before anything is modified. An import does what separate commands
//! would do: it registers each device, sets its keys, activates it and queues its downlinks. Unlike
//! `FlushQueue`, it writes a `log` event for each queue item that the imported items replace.

use std::collections::{BTreeMap, BTreeSet};

use clock::WallTime;
use lorawan::{DevAddr, DevEui, JoinNonce};
use mac::{DeviceSession, Sealed, SessionEpoch};
use minicbor::{Decode, Encode};

use crate::apply::{Applied, ApplyResult, check_put};
use crate::limits::{DEVICE_QUEUE_MAX, IMPORT_DEVICES_MAX};
use crate::model::{Device, ItemState, QueueItem};
use crate::{Id, Put, Refusal, Reply, State};

/// One device in a [`crate::Command::ImportDevices`] command.
#[derive(Clone, Debug, PartialEq, Encode, Decode)]
pub struct ImportedDevice {
    /// The registration, as for [`crate::Command::PutDevice`].
    #[n(0)]
    pub put: Put<Device>,
    /// The new root keys. `None` keeps the device's current keys.
    #[n(1)]
    pub keys: Option<ImportedKeys>,
    /// The new session of the device. `None` keeps the device's current session.
    #[n(2)]
    pub session: Option<Box<DeviceSession>>,
    /// New downlinks, which replace any downlinks that are waiting in the device's queue. If this
    /// list is empty, the device's queue stays as it is.
    #[n(3)]
    pub queue: Vec<QueueItem>,
    /// What the proposer saw of the device when it decided what to write. The import is refused if
    /// that has changed.
    #[n(4)]
    pub guard: Option<ImportGuard>,
    /// The version of the registration from which `put` has the fields that the import lacks. The
    /// import is refused if there is another by now.
    #[n(5)]
    pub updated_at: Option<WallTime>,
}

/// The parts of a device that change without an operator, and that an import could overwrite.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct ImportGuard {
    #[n(0)]
    last_epoch: SessionEpoch,
    #[n(1)]
    last_f_cnt_up: Option<u32>,
    #[n(2)]
    last_item: Option<Id>,
}

impl ImportGuard {
    /// Returns a value that changes with each join, activation, uplink and queued downlink.
    pub fn of(device: &Device) -> Self {
        Self {
            last_epoch: device.sessions.last_epoch(),
            last_f_cnt_up: device.sessions.current().and_then(|session| session.uplink.last),
            last_item: device.queue.last().map(|item| item.id),
        }
    }
}

/// Root keys, as in [`crate::Command::SetDeviceKeys`].
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct ImportedKeys {
    /// The AppKey of LoRaWAN 1.0.x, or the NwkKey of LoRaWAN 1.1.
    #[n(0)]
    pub nwk_key: Sealed,
    /// The AppKey of LoRaWAN 1.1.
    #[n(1)]
    pub app_key: Option<Sealed>,
    /// The lowest JoinNonce of the next join-accept.
    #[n(2)]
    pub join_nonce: Option<u32>,
    /// The root of the multicast keys in LoRaWAN 1.0.x.
    #[n(3)]
    pub gen_app_key: Option<Sealed>,
}

impl ImportedDevice {
    /// Returns whether a downlink that is already in the device's queue survives the import.
    fn leaves(&self, item: &QueueItem) -> bool {
        let waits = item.state == ItemState::Queued;
        !waits && self.session.is_none()
    }
}

impl State {
    /// Returns whether the downlink counters of an ended session of this device are remembered.
    pub fn has_retired(&self, dev_eui: DevEui, dev_addr: DevAddr) -> bool {
        self.retired.contains_key(&(dev_eui, dev_addr))
    }

    pub(crate) fn import_devices(
        &mut self,
        devices: &[ImportedDevice],
        applied: &mut Applied,
    ) -> ApplyResult {
        self.check_import(devices)?;
        for one in devices {
            let dev_eui = one.put.value.dev_eui;
            self.put_device(&one.put, applied)?;
            if let Some(ImportedKeys { nwk_key, app_key, join_nonce, gen_app_key }) = &one.keys {
                let keys = (nwk_key, app_key.as_ref(), gen_app_key.as_ref());
                self.set_device_keys(dev_eui, None, keys, applied)?;
                if let Some(lowest) = join_nonce.map(JoinNonce) {
                    self.change_device(dev_eui, |device| {
                        device
                            .keys
                            .iter_mut()
                            .for_each(|it| it.next_join_nonce = it.next_join_nonce.max(lowest));
                    });
                }
            }
            if let Some(session) = &one.session {
                self.activate(dev_eui, session, applied)?;
            }
            if !one.queue.is_empty() {
                let replaced = self.queue_of(dev_eui);
                self.flush_queue(dev_eui, applied)?;
                self.log_dropped_items(dev_eui, &replaced, applied);
            }
            for item in &one.queue {
                self.enqueue(dev_eui, item, applied)?;
            }
        }
        Ok(Reply::Done)
    }

    /// Validates all devices in an import. The tenants' device limits apply to the import as a
    /// whole.
    fn check_import(&self, devices: &[ImportedDevice]) -> Result<(), Refusal> {
        if devices.len() > IMPORT_DEVICES_MAX {
            let text = format!("{} devices, at most {IMPORT_DEVICES_MAX} at once", devices.len());
            return Err(Refusal::LimitReached(text));
        }
        let mut seen: BTreeSet<DevEui> = BTreeSet::new();
        let mut born: BTreeMap<Id, u32> = BTreeMap::new();
        for one in devices {
            let dev_eui = one.put.value.dev_eui;
            if !seen.insert(dev_eui) {
                return Err(Refusal::Invalid(format!("device {dev_eui} is there twice")));
            }
            let exists = self.device(dev_eui).is_some();
            check_put(one.put.must_exist, exists, || format!("device {dev_eui}"))?;
            let tenant = self.check_registration(&one.put.value)?;
            if !exists {
                let others = born.entry(tenant).or_default();
                self.check_device_limit(tenant, *others)?;
                *others += 1;
            }
            self.check_guard(one)?;
            self.check_imported_queue(one)?;
        }
        Ok(())
    }

    fn check_guard(&self, one: &ImportedDevice) -> Result<(), Refusal> {
        let dev_eui = one.put.value.dev_eui;
        let stored = self.device(dev_eui);
        let mut is_unchanged = true;
        if one.guard.is_some() {
            is_unchanged &= stored.map(ImportGuard::of) == one.guard;
        }
        if one.updated_at.is_some() {
            is_unchanged &= stored.map(|device| device.updated_at) == one.updated_at;
        }
        if is_unchanged {
            return Ok(());
        }
        Err(Refusal::InUse(format!(
            "device {dev_eui} has joined or changed during the import, and nothing was written: \
             import again"
        )))
    }

    fn check_imported_queue(&self, one: &ImportedDevice) -> Result<(), Refusal> {
        if one.queue.is_empty() {
            return Ok(());
        }
        let old = self.device(one.put.value.dev_eui).map_or(&[][..], |device| &device.queue);
        let mut ids: BTreeSet<Id> =
            old.iter().filter(|item| one.leaves(item)).map(|item| item.id).collect();
        if ids.len() + one.queue.len() > DEVICE_QUEUE_MAX {
            let text = format!("more than {DEVICE_QUEUE_MAX} downlinks for one device");
            return Err(Refusal::LimitReached(text));
        }
        for item in &one.queue {
            Self::check_item(item)?;
            if !ids.insert(item.id) {
                return Err(Refusal::AlreadyExists(format!("queue item {}", item.id)));
            }
        }
        Ok(())
    }
}
