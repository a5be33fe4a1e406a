//! Writes a `log` event for each queue item that an uplink, a join or an activation removes without
//! an `ack` event. An application thus learns the end of every item that it did not remove itself.

use lorawan::DevEui;
use planted_bugs::Bug;

use crate::apply::Applied;
use crate::apply::event_writer::EventWriter;
use crate::legacy::OldRule;
use crate::model::{ItemState, QueueItem, Tags};
use crate::{LogCode, LogLevel, Notice, State};

impl State {
    /// Returns the device's queue, for a later call of [`Self::log_dropped_items`].
    pub(crate) fn queue_of(&self, dev_eui: DevEui) -> Vec<QueueItem> {
        self.device(dev_eui).map(|device| device.queue.clone()).unwrap_or_default()
    }

    /// Logs the items of `before` that have left the device's queue.
    pub(crate) fn log_dropped_items(
        &mut self,
        dev_eui: DevEui,
        before: &[QueueItem],
        applied: &mut Applied,
    ) {
        if before.is_empty()
            || self.is_under(OldRule::NoItemOutcomes)
            || planted_bugs::planted(Bug::ItemDroppedSilently)
        {
            return;
        }
        let Some(device) = self.devices.get(&dev_eui).cloned() else { return };
        let has_left = |item: &&QueueItem| device.queue.iter().all(|kept| kept.id != item.id);
        for item in before.iter().filter(has_left) {
            let (code, notice) = match item.state {
                ItemState::Queued => (LogCode::Expired, Notice::ItemFlushed),
                // It ends in an `ack` event.
                ItemState::Assigned | ItemState::AwaitsAck { .. } if item.confirmed => continue,
                ItemState::Assigned | ItemState::AwaitsAck { .. } => {
                    (LogCode::DownlinkGateway, Notice::ItemUnconfirmed)
                }
            };
            let context = Tags::from([("queue_item_id".to_owned(), item.id.to_string())]);
            EventWriter::of(self, applied, &device).log(LogLevel::Error, code, notice, context);
        }
    }
}
