//! Decodes the commands about downlinks without a quorum.

use clock::WallTime;
use mac::{AssignedItem, LocalItem, LocalQueue, LocalState, RequestId};
use store::Command;

use super::super::model::Model;
use super::super::names::{device, item, node};
use super::{Script, bit, two};

/// The states of an item that was never sent.
const STATES: [LocalState; 4] =
    [LocalState::Queued, LocalState::Expired, LocalState::TooLarge, LocalState::Rejoined];

impl Script<'_> {
    /// Decodes `[device, flags]`, and `[item, flags]` for each item.
    pub(super) fn local_queue(&mut self, model: &Model) -> Command {
        let (dev_eui, flags) = (device(self.pick(4)), self.byte());
        let known = model.devices.get(&dev_eui).filter(|_| !bit(flags, 7));
        Command::AcceptLocalQueue(Box::new(LocalQueue {
            id: RequestId([flags % 16; 16]),
            dev_eui,
            number: 0,
            registered_at: known.map_or(WallTime::UNIX_EPOCH, |one| one.created_at),
            items: (0..two(flags, 4)).map(|_| self.local_item(model)).collect(),
            flushed_at: bit(flags, 6).then_some(model.now),
            messages: Vec::new(),
            is_frozen: true,
        }))
    }

    fn local_item(&mut self, model: &Model) -> LocalItem {
        let (item_id, flags) = (item(self.pick(6)).0, self.byte());
        let (confirmed, data) = (bit(flags, 2), vec![flags].into());
        LocalItem {
            content: AssignedItem { item_id, f_port: 10, confirmed, data, encrypted_f_cnt: None },
            created_at: model.now,
            expires_at: None,
            state: STATES[usize::from(two(flags, 0))],
            attempts: Vec::new(),
        }
    }

    /// Decodes `[node, device]`.
    pub(super) fn reserve_ranges(&mut self) -> Command {
        Command::ReserveRanges(node(self.pick(4)), vec![device(self.pick(4))])
    }
}
