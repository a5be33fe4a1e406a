//! What the log remembers of a device that has local downlinks.

use clock::{Duration, WallTime};
use mac::{LocalItem, LocalQueue, RequestId, SessionEpoch};
use minicbor::{Decode, Encode};

use super::{Device, ItemState};
use crate::Id;

const REMEMBERED_MAX: usize = 32;
/// Items with one id that are created this close together are one downlink, which an application
/// has repeated. Later, the id may be used for a new one.
const REPEATED_WITHIN: Duration = Duration::from_mins(10);

/// The latest queues and frame counters of a device, the oldest first.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct LocalQueues {
    /// The [`mac::LocalQueue`]s that the log has taken. Their nodes may propose them again.
    #[n(0)]
    pub taken: Vec<RequestId>,
    /// The values of AFCntDown that items have used. The MIC of an acknowledgement covers one.
    #[n(1)]
    pub f_cnts: Vec<(SessionEpoch, u32)>,
    /// The newest uplink that had a DeviceModeInd.
    #[n(2)]
    pub mode_from: Option<(SessionEpoch, u32)>,
    /// The id, the port and the time of creation of the items that were assigned to frames, by the
    /// log or by a node without a quorum.
    #[n(3)]
    pub sent: Vec<(Id, u8, WallTime)>,
    /// The time of creation of the newest item that a node has handed over unsent.
    #[n(4)]
    pub unsent_until: Option<WallTime>,
}

impl Device {
    /// Returns whether the log has taken the local queue with this id.
    #[must_use]
    pub fn has_local_queue(&self, id: RequestId) -> bool {
        self.local_queues.as_ref().is_some_and(|all| all.taken.contains(&id))
    }

    /// Returns whether the log has yet to send an item that came from a local queue.
    #[must_use]
    pub fn has_unsent_local_item(&self) -> bool {
        let until = self.local_queues.as_ref().and_then(|all| all.unsent_until);
        let mut unsent =
            self.queue.iter().filter(|one| !matches!(one.state, ItemState::AwaitsAck { .. }));
        unsent.any(|item| Some(item.created_at) <= until)
    }

    pub(crate) fn note_local_queue(&mut self, queue: &LocalQueue) {
        let known = self.local_queues.get_or_insert_default();
        known.unsent_until = known.unsent_until.max(queue.queued().map(|one| one.created_at).max());
        remember(&mut known.taken, queue.id);
    }

    /// See [`LocalQueues::sent`].
    pub fn sent_items(&self) -> impl Iterator<Item = (Id, u8, WallTime)> {
        self.local_queues.iter().flat_map(|all| &all.sent).copied()
    }

    /// Returns whether an item repeats one that was sent.
    #[must_use]
    pub fn repeats_sent_item(&self, id: Id, created_at: WallTime) -> bool {
        self.sent_items().any(|(sent, _, at)| {
            sent == id && at.max(created_at).since(at.min(created_at)) <= REPEATED_WITHIN
        })
    }

    /// Returns whether an item for this port was sent that is newer than `created_at`.
    pub(crate) fn has_sent_newer(&self, f_port: u8, created_at: WallTime) -> bool {
        self.sent_items().any(|(_, port, at)| port == f_port && at > created_at)
    }

    pub(crate) fn note_sent_item(&mut self, id: Id) {
        let Some(item) = self.queue.iter().find(|one| one.id == id) else { return };
        remember(
            &mut self.local_queues.get_or_insert_default().sent,
            (id, item.f_port, item.created_at),
        );
    }

    pub(crate) fn note_sent_local_item(&mut self, item: &LocalItem) {
        let sent = (Id(item.content.item_id), item.content.f_port, item.created_at);
        remember(&mut self.local_queues.get_or_insert_default().sent, sent);
    }

    pub(crate) fn note_item_f_cnt(&mut self, epoch: SessionEpoch, f_cnt: u32) {
        if self.sessions.iter().any(|one| one.mac_version.is_1_1()) {
            remember(&mut self.local_queues.get_or_insert_default().f_cnts, (epoch, f_cnt));
        }
    }
}

fn remember<T>(all: &mut Vec<T>, one: T) {
    all.push(one);
    all.drain(..all.len().saturating_sub(REMEMBERED_MAX));
}
