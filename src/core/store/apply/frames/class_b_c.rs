//! Lets one class B or C downlink of a device through at a time, and ends those that time out.

use lorawan::DevEui;
use mac::transition::{self, CLASS_B_C_TRIES_MAX, ClassBCStep};
use mac::{MacProfile, PlanDownlink};
use planted_bugs::Bug;

use crate::apply::event_writer::EventWriter;
use crate::apply::{Applied, Change};
use crate::model::ItemState;
use crate::{Event, Id, State};

impl State {
    /// Returns whether a class C downlink is due. Handles a timeout, if that is what is due.
    pub(super) fn admits_class_b_c(
        &mut self,
        proposal: &PlanDownlink,
        profile: &MacProfile,
        applied: &mut Applied,
    ) -> bool {
        let Some(device) = self.device(proposal.dev_eui) else { return false };
        let Some(session) = device.sessions.current() else { return false };
        match transition::class_b_c_step(session, profile, &device.queue_view(), self.core.ticks) {
            ClassBCStep::Send => session.uplink.last == Some(proposal.uplink_f_cnt),
            ClassBCStep::TimeOut(item_id) => {
                self.time_out(proposal.dev_eui, Id(item_id), applied);
                false
            }
            ClassBCStep::Idle | ClassBCStep::Wait(_) => false,
        }
    }

    /// Queues a confirmed item again, or reports it as lost. An unconfirmed item may have reached
    /// its device, and so is never sent twice.
    fn time_out(&mut self, dev_eui: DevEui, item_id: Id, applied: &mut Applied) {
        let before = self.queue_of(dev_eui);
        let lost = self.change_device(dev_eui, |device| {
            let queue = &mut device.queue;
            let item = queue.iter_mut().find(|item| item.id == item_id)?;
            let timeouts = *item.timeouts.insert(item.timeouts.unwrap_or(0).saturating_add(1));
            let is_repeated = item.confirmed
                && (timeouts < CLASS_B_C_TRIES_MAX || planted_bugs::planted(Bug::ClassCWithoutEnd));
            if is_repeated && item.encrypted_f_cnt.is_none() {
                item.state = ItemState::Queued;
                return None;
            }
            let f_cnt_down = match item.state {
                ItemState::AwaitsAck { f_cnt_down, .. } => f_cnt_down,
                ItemState::Queued | ItemState::Assigned => 0,
            };
            let lost = item.confirmed.then_some(f_cnt_down);
            queue.retain(|item| item.id != item_id);
            lost
        });
        applied.changes.push(Change::DeviceQueue(dev_eui));
        self.log_dropped_items(dev_eui, &before, applied);
        if let (Some(f_cnt_down), Some(device)) =
            (lost.flatten(), self.devices.get(&dev_eui).cloned())
        {
            let mut events = EventWriter::of(self, applied, &device);
            let (source, time) = (events.next_source(), events.now());
            let event = Event::Ack { queue_item_id: item_id, acknowledged: false, f_cnt_down };
            events.write(&source, time, event);
        }
    }
}
