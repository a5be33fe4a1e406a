//! Updates a device's downlink queue at the request of an application or an operator. A queue item
//! that has been assigned to a downlink cannot be flushed or cancelled, because a gateway might
//! already be transmitting it.

use lorawan::DevEui;
use planted_bugs::Bug;

use crate::apply::{Applied, ApplyResult, Change};
use crate::limits::{DEVICE_QUEUE_MAX, DOWNLINK_BYTES_MAX};
use crate::model::{ItemState, QueueItem};
use crate::{Id, Refusal, Reply, State};

impl State {
    /// Queues a downlink that counts against the quota of its tenant.
    pub(crate) fn enqueue_for_application(
        &mut self,
        dev_eui: DevEui,
        item: &QueueItem,
        applied: &mut Applied,
    ) -> ApplyResult {
        let application = self.device(dev_eui).map(|device| device.application_id);
        self.within_downlink_quota(application, |state| state.enqueue(dev_eui, item, applied))
    }

    pub(crate) fn enqueue(
        &mut self,
        dev_eui: DevEui,
        item: &QueueItem,
        applied: &mut Applied,
    ) -> ApplyResult {
        let device = self.need_device(dev_eui)?;
        Self::check_item(item)?;
        if item.encrypted_f_cnt.is_none() && device.is_end_to_end_encrypted() {
            let text = "only the application has the AppSKey of this device: encrypt the payload, \
                and give isEncrypted and fCntDown";
            return Err(Refusal::Invalid(text.into()));
        }
        // An application cannot tell whether a node without a quorum has sent its first attempt.
        let was_sent =
            self.has_local_downlinks(dev_eui) && device.repeats_sent_item(item.id, self.time());
        if was_sent || device.queue.iter().any(|queued| queued.id == item.id) {
            return Err(Refusal::AlreadyExists(format!("queue item {}", item.id)));
        }
        if device.queue.len() >= DEVICE_QUEUE_MAX {
            let text = format!("{DEVICE_QUEUE_MAX} downlinks wait for this device already");
            return Err(Refusal::LimitReached(text));
        }
        let created_at = self.time();
        let (expires_at, lifetime) = self.begin_expiry((item.expires_at, item.lifetime));
        self.change_device(dev_eui, |device| {
            device.queue.push(QueueItem { created_at, expires_at, lifetime, ..item.clone() });
            if planted_bugs::planted(Bug::QueueLifo) {
                device.queue.rotate_right(1);
            }
        });
        applied.changes.push(Change::DeviceQueue(dev_eui));
        Ok(Reply::Done)
    }

    /// Checks that a queue item has a valid application FPort, and that its payload fits in a
    /// LoRaWAN frame.
    pub fn check_item(item: &QueueItem) -> Result<(), Refusal> {
        if !(1..=223).contains(&item.f_port) {
            let text = format!("FPort {} is not within 1..=223", item.f_port);
            return Err(Refusal::Invalid(text));
        }
        if item.data.len() > DOWNLINK_BYTES_MAX {
            let bytes = item.data.len();
            let text = format!("{bytes} bytes, a frame carries at most {DOWNLINK_BYTES_MAX}");
            return Err(Refusal::Invalid(text));
        }
        Ok(())
    }

    pub(crate) fn flush_queue(&mut self, dev_eui: DevEui, applied: &mut Applied) -> ApplyResult {
        let profile = self.device_profile(self.need_device(dev_eui)?.device_profile_id);
        // Also without class B and C, which the profile can get back while the item is in flight.
        let repeats = profile.is_some_and(|one| one.mac.radio.is_some());
        self.change_device(dev_eui, |device| {
            device.queue.retain(|item| item.state != ItemState::Queued);
            // The try that is under way becomes the last one.
            for item in device.queue.iter_mut().filter(|item| repeats && item.confirmed) {
                item.timeouts = Some(mac::transition::CLASS_B_C_TRIES_MAX);
            }
        });
        applied.changes.push(Change::DeviceQueue(dev_eui));
        Ok(Reply::Done)
    }

    pub(crate) fn cancel_item(
        &mut self,
        dev_eui: DevEui,
        item_id: Id,
        applied: &mut Applied,
    ) -> ApplyResult {
        let device = self.need_device(dev_eui)?;
        let Some(item) = device.queue.iter().find(|item| item.id == item_id) else {
            return Err(Refusal::NotFound(format!("queue item {item_id}")));
        };
        if item.state != ItemState::Queued {
            return Err(Refusal::InUse("already handed out".into()));
        }
        self.change_device(dev_eui, |device| device.queue.retain(|item| item.id != item_id));
        applied.changes.push(Change::DeviceQueue(dev_eui));
        Ok(Reply::Done)
    }
}
