//! Writes a `log` event for each queue item that an uplink, a join or an activation removes without
//! an `ack` event. An application thus learns the end of every item that it did not remove itself.

use lorawan::DevEui;
use planted_bugs::Bug;

use crate::apply::Applied;
use crate::apply::event_writer::EventWriter;
use crate::model::{ItemState, QueueItem, Tags};
use crate::{Feature, LogCode, LogLevel, State};

pub(super) const FLUSHED: &str =
    "Device queue-item discarded because the device's session has changed";
pub(super) const UNCONFIRMED: &str =
    "Device queue-item removed without a gateway's confirmation: it may not have been sent";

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
            || !self.supports(Feature::ItemOutcomes)
            || planted_bugs::planted(Bug::ItemDroppedSilently)
        {
            return;
        }
        let Some(device) = self.devices.get(&dev_eui).cloned() else { return };
        let has_left = |item: &&QueueItem| device.queue.iter().all(|kept| kept.id != item.id);
        for item in before.iter().filter(has_left) {
            let (code, text) = match item.state {
                ItemState::Queued => (LogCode::Expired, FLUSHED),
                // It ends in an `ack` event.
                ItemState::Assigned | ItemState::AwaitsAck { .. } if item.confirmed => continue,
                ItemState::Assigned | ItemState::AwaitsAck { .. } => {
                    (LogCode::DownlinkGateway, UNCONFIRMED)
                }
            };
            let context = Tags::from([("queue_item_id".to_owned(), item.id.to_string())]);
            EventWriter::of(self, applied, &device).log(LogLevel::Error, code, text, context);
        }
    }
}
