//! Models the hand-over of a local queue whose items were never sent.

use mac::{LocalQueue, LocalState};
use store::limits::DEVICE_QUEUE_MAX;
use store::model::{ItemState, QueueItem};
use store::{Event, LogCode};

use super::{DONE, Decision, Model, need, not_found};

impl Model {
    pub(super) fn accept_local_queue(&mut self, local: &LocalQueue) -> Decision {
        let dev_eui = local.dev_eui;
        let mut device = self.devices.get(&dev_eui).ok_or_else(not_found)?.clone();
        need(device.created_at == local.registered_at, not_found())?;
        let known = device.local_queues.get_or_insert_default();
        if known.taken.contains(&local.id) {
            return DONE;
        }
        known.taken.push(local.id);
        for item in local.queued() {
            known.unsent_until = known.unsent_until.max(Some(item.created_at));
        }
        for old in core::mem::take(&mut device.queue) {
            match (old.state, local.flushed_at > Some(old.created_at)) {
                (ItemState::Assigned, _) | (_, false) => device.queue.push(old),
                (ItemState::Queued, true) => self.emit_log(dev_eui, LogCode::Expired),
                (ItemState::AwaitsAck { f_cnt_down, .. }, true) => {
                    let lost =
                        Event::Ack { queue_item_id: old.id, acknowledged: false, f_cnt_down };
                    self.emit(dev_eui, self.now, lost);
                }
            }
        }
        for item in &local.items {
            let is_new = device.queue.iter().all(|old| old.id.0 != item.content.item_id);
            if item.state == LocalState::TooLarge {
                self.emit_log(dev_eui, LogCode::DownlinkPayloadSize);
            } else if item.state != LocalState::Queued {
                self.emit_log(dev_eui, LogCode::Expired);
            } else if is_new && device.queue.len() >= DEVICE_QUEUE_MAX {
                self.emit_log(dev_eui, LogCode::Unknown);
            } else if is_new {
                let is_newer = |old: &&QueueItem| {
                    old.state == ItemState::Queued && old.created_at > item.created_at
                };
                let newer = device.queue.iter().rev().take_while(is_newer).count();
                let place = device.queue.len() - newer;
                device.queue.insert(place, QueueItem::from(item));
            }
        }
        self.devices.insert(dev_eui, device);
        DONE
    }
}
