//! Follows each queue item through a replay of the Raft log, to find items that end in no event.

use std::collections::{BTreeMap, BTreeSet};

use lorawan::DevEui;
use store::{Command, Event, EventRecord, Reply, State};

use crate::oracle::deleted_by;

/// The queue items of a Raft log. Each is named by its ID, as a `log` event writes it.
#[derive(Debug, Default)]
pub(crate) struct ItemOutcomes {
    queued: BTreeMap<String, DevEui>,
    /// The items that have an event, or that a user has removed.
    ended: BTreeSet<String>,
}

impl ItemOutcomes {
    /// * `state`: the state after the command's log entry.
    pub(crate) fn note_command(&mut self, command: &Command, reply: &Reply, state: &State) {
        if *reply != Reply::Done {
            return;
        }
        if let Command::Enqueue { dev_eui, item } = command {
            self.queued.insert(item.id.to_string(), *dev_eui);
        } else if let Command::CancelItem { item_id, .. } = command {
            self.ended.insert(item_id.to_string());
        } else if let Command::FlushQueue(device) = command {
            self.note_removed(*device, state);
        }
        deleted_by(command).into_iter().for_each(|device| self.note_removed(device, state));
    }

    fn note_removed(&mut self, device: DevEui, state: &State) {
        let of_device = self.queued.iter().filter(|(_, whose)| **whose == device);
        let gone = of_device.filter(|(id, _)| !is_queued(state, device, id));
        self.ended.extend(gone.map(|(id, _)| id.clone()));
    }

    pub(crate) fn note_event(&mut self, event: &EventRecord) {
        self.ended.extend(match &event.event {
            Event::TxAck(sent) => sent.queue_item_id.map(|id| id.to_string()),
            Event::Ack { queue_item_id, .. } => Some(queue_item_id.to_string()),
            Event::Log { context, .. } => context.get("queue_item_id").cloned(),
            Event::Up(_) | Event::Join { .. } | Event::Status { .. } => None,
        });
    }

    /// Returns the items that have left the queue of a device that still exists, without an event.
    pub(crate) fn vanished(&self, state: &State) -> Vec<(DevEui, String)> {
        let is_gone = |(id, device): &(&String, &DevEui)| {
            let exists = state.device(**device).is_some();
            exists && !self.ended.contains(*id) && !is_queued(state, **device, id)
        };
        self.queued.iter().filter(is_gone).map(|(id, device)| (*device, id.clone())).collect()
    }
}

fn is_queued(state: &State, device: DevEui, id: &str) -> bool {
    state.device(device).is_some_and(|one| one.queue.iter().any(|item| item.id.to_string() == id))
}
