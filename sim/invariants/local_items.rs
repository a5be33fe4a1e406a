//! Follows the downlinks of local queues from a node's disk to the log, for S8.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use lorawan::DevEui;
use mac::LocalQueue;
use store::Command;

use crate::oracle::{CallOutcome, DeviceFact, Fact};

type Key = (DevEui, Bytes);

#[derive(Debug, Default)]
struct Item {
    keeper: String,
    /// The frame counters that the keeper has written with the item.
    f_cnts: BTreeSet<u32>,
    /// Whether a client was told that it is queued, and has not cancelled it.
    is_promised: bool,
    is_handed_over: bool,
}

#[derive(Debug, Default)]
pub(super) struct LocalItems {
    /// Whether any profile has local downlinks.
    is_on: bool,
    /// An item that has ended has no payload.
    keys: BTreeMap<[u8; 16], Key>,
    items: BTreeMap<Key, Item>,
    /// The items that the log may send.
    logged: BTreeSet<Key>,
}

impl LocalItems {
    /// Returns the node whose local queue has taken an item.
    pub(super) fn keeper(&self, device: DevEui, payload: &Bytes) -> Option<String> {
        Some(self.items.get(&(device, payload.clone()))?.keeper.clone())
    }

    /// Names a promised item that a node of `core` has not given to the log.
    pub(super) fn waiting(&self, core: &[String]) -> Option<String> {
        let mut open = self.items.iter().filter(|(_, one)| one.is_promised && !one.is_handed_over);
        let (key, item) = open.find(|(_, one)| core.contains(&one.keeper))?;
        Some(format!("{} has not given the downlink {key:02x?} to the log", item.keeper))
    }

    /// Returns what is wrong.
    #[expect(clippy::wildcard_enum_match_arm, reason = "few facts concern it")]
    pub(super) fn observe(&mut self, fact: &Fact) -> Option<String> {
        match fact {
            Fact::Device(_, DeviceFact::QueueBuffered(node, queue)) => self.written(node, queue),
            Fact::Logged { proposals, .. } => {
                proposals.iter().for_each(|one| self.note_logged(&one.command));
            }
            Fact::Queued { device, payload, outcome: CallOutcome::Done, .. } if self.is_on => {
                let key = (*device, payload.clone());
                if let Some(item) = self.items.get_mut(&key) {
                    item.is_promised = true;
                } else if !self.logged.contains(&key) {
                    return Some(format!("{key:02x?} was answered before it was written"));
                }
            }
            Fact::Cancelled { device, payload, outcome } if *outcome != CallOutcome::Refused => {
                self.items.get_mut(&(*device, payload.clone()))?.is_promised = false;
            }
            Fact::DownlinkSent { device, f_cnt, payload: Some((_, payload)), .. } => {
                let key = (*device, payload.clone());
                if !self.items.get(&key)?.f_cnts.contains(f_cnt) && !self.logged.contains(&key) {
                    return Some(format!("{key:02x?} was sent as {f_cnt} before that was written"));
                }
            }
            Fact::Audited(permits) => {
                return permits.ended_twice.first().map(|id| format!("item {id} has two outcomes"));
            }
            _ => {}
        }
        None
    }

    fn written(&mut self, node: &str, queue: &LocalQueue) {
        for local in &queue.items {
            let key = (queue.dev_eui, local.content.data.clone());
            let key = self.keys.entry(local.content.item_id).or_insert(key);
            let item = self.items.entry(key.clone()).or_default();
            node.clone_into(&mut item.keeper);
            item.f_cnts.extend(local.attempts.iter().map(|one| one.f_cnt_down));
        }
    }

    fn note_logged(&mut self, command: &Command) {
        if let Command::PutDeviceProfile(put) = command {
            self.is_on |= put.value.local_downlinks == Some(true);
        } else if let Command::Enqueue { dev_eui, item } = command {
            self.logged.insert((*dev_eui, item.data.clone()));
        } else if let Command::AcceptLocalQueue(queue) = command {
            for local in &queue.items {
                let Some(key) = self.keys.get(&local.content.item_id) else { continue };
                self.items.entry(key.clone()).or_default().is_handed_over = true;
                self.logged.extend(local.is_open().then(|| key.clone()));
            }
        }
    }
}
