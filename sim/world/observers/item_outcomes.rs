//! Follows each queue item through a replay of the Raft log, to find items that end in no event.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use lorawan::DevEui;
use store::{Command, Event, EventRecord, Id, LogCode, Reply, State};

use crate::oracle::deleted_by;

/// The queue items of a Raft log. Each is named by its ID, as a `log` event writes it.
#[derive(Debug, Default)]
pub(crate) struct ItemOutcomes {
    queued: BTreeMap<String, DevEui>,
    /// The items that have an event, or that a user has removed.
    ended: BTreeSet<String>,
    /// For each item of a local queue, whether it is confirmed, and whether it has had its outcome.
    local: BTreeMap<String, (bool, bool)>,
    /// The confirmed items of the log. A `txack` is not their outcome.
    confirmed: BTreeSet<String>,
    payloads: BTreeMap<Id, Bytes>,
    pub(crate) ended_twice: Vec<String>,
    pub(crate) acknowledged: Vec<(DevEui, Bytes)>,
}

impl ItemOutcomes {
    /// * `state`: the state after the command's log entry.
    pub(crate) fn note_command(&mut self, command: &Command, reply: &Reply, state: &State) {
        if *reply != Reply::Done {
            return;
        }
        if let Command::Enqueue { dev_eui, item } = command {
            self.queued.insert(item.id.to_string(), *dev_eui);
            self.payloads.insert(item.id, item.data.clone());
            self.confirmed.extend(item.confirmed.then(|| item.id.to_string()));
        } else if let Command::AcceptLocalQueue(queue) = command {
            for item in &queue.items {
                let id = Id(item.content.item_id).to_string();
                self.local.entry(id.clone()).or_insert((item.content.confirmed, false));
                self.queued.insert(id, queue.dev_eui);
                // An item that has ended has no payload any more.
                self.payloads
                    .entry(Id(item.content.item_id))
                    .or_insert_with(|| item.content.data.clone());
            }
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
        if let Event::Ack { queue_item_id, acknowledged: true, .. } = &event.event {
            let payload = self.payloads.get(queue_item_id);
            self.acknowledged.extend(payload.map(|data| (event.device.dev_eui, data.clone())));
        }
        let id = match &event.event {
            Event::TxAck(sent) => sent.queue_item_id.map(|id| id.to_string()),
            Event::Ack { queue_item_id, .. } => Some(queue_item_id.to_string()),
            Event::Log { context, .. } => context.get("queue_item_id").cloned(),
            Event::Up(_) | Event::Join { .. } | Event::Status { .. } => None,
        };
        let Some(id) = id else { return };
        // For a confirmed item, what the gateway says is only a step.
        let is_of_gateway = matches!(
            event.event,
            Event::TxAck(_) | Event::Log { code: LogCode::DownlinkGateway, .. }
        );
        if let Some((confirmed, has_ended)) = self.local.get_mut(&id)
            && !(*confirmed && is_of_gateway)
            && std::mem::replace(has_ended, true)
        {
            self.ended_twice.push(id.clone());
        }
        if !(self.confirmed.contains(&id) && matches!(event.event, Event::TxAck(_))) {
            self.ended.insert(id);
        }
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
