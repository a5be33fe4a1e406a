//! Ends a confirmed downlink whose acknowledgement has waited on a node without a quorum.
//!
//! The log may have queued the item again meanwhile, and a newer uplink may come first.

use mac::{AcceptUplink, AckedItem};

use crate::apply::event_writer::EventWriter;
use crate::apply::{Applied, Change};
use crate::model::ItemState;
use crate::{Event, Id, State};

impl State {
    /// Call this before the uplink is accepted, which could report the item as lost.
    pub(super) fn follow_late_ack(&mut self, uplink: &AcceptUplink, applied: &mut Applied) {
        let dev_eui = uplink.dev_eui;
        let acked = uplink.acked_item.filter(|_| self.has_local_downlinks(dev_eui));
        let Some(AckedItem { item_id, f_cnt_down }) = acked else { return };
        let Some(device) = self.devices.get(&dev_eui).cloned() else { return };
        let queue_item_id = Id(item_id);
        let Some(item) = device.queue.iter().find(|one| one.id == queue_item_id) else { return };
        let ends = match item.state {
            ItemState::Queued => item.timeouts.is_some(),
            // An uplink that comes in time ends the item by its ACK bit.
            ItemState::AwaitsAck { .. } => uplink.late || !uplink.ack,
            ItemState::Assigned => false,
        };
        if !ends {
            return;
        }
        self.change_device(dev_eui, |one| one.queue.retain(|item| item.id != queue_item_id));
        applied.changes.push(Change::DeviceQueue(dev_eui));
        let mut events = EventWriter::of(self, applied, &device);
        let (source, time) = (events.next_source(), uplink.received_at);
        events.write(&source, time, Event::Ack { queue_item_id, acknowledged: true, f_cnt_down });
    }
}
