//! Holds this node's local queues, and follows each item from its frame to its outcome.

use std::collections::BTreeMap;

use clock::{Duration, Instant, Now, WallTime};
use lorawan::DevEui;

use crate::machine::Mac;
use crate::machine::effect::Effect;
use crate::machine::flow::{Flow, Stage};
use crate::machine::send::class_b_c::BusyWith;
use crate::machine::send::outgoing::Outgoing;
use crate::machine::views::{Devices, SessionView};
use crate::transition::{ItemState, QueueItem, windows_last};
use crate::{
    AcceptUplink, AckedItem, AssignedItem, DeviceClass, DeviceSession, LocalAttempt, LocalItem,
    LocalQueue, LocalState, NodeId, QueueKey, RecordTxAck,
};

/// How long an uplink with an acknowledgement waits for the hand-over of its item.
const HAND_OVER_WITHIN: Duration = Duration::from_millis(500);
const LOOK_AGAIN: Duration = Duration::from_millis(20);

/// All local queues of a node. Of a device's queues, all but the last are frozen.
#[derive(Debug, Default)]
pub struct LocalQueues(BTreeMap<QueueKey, LocalQueue>);

impl LocalQueues {
    /// Returns all queues in the order of their keys.
    pub fn all(&self) -> impl ExactSizeIterator<Item = &LocalQueue> {
        self.0.values()
    }

    /// Returns one queue.
    #[must_use]
    pub fn get(&self, key: QueueKey) -> Option<&LocalQueue> {
        self.0.get(&key)
    }

    /// Returns a device's queues, the oldest first.
    pub fn of(&self, dev_eui: DevEui) -> impl DoubleEndedIterator<Item = &LocalQueue> {
        self.0.range((dev_eui, 0)..=(dev_eui, u64::MAX)).map(|(_, queue)| queue)
    }

    /// Returns whether a device has a queue. This node then sends it no item of the log.
    #[must_use]
    pub fn has(&self, dev_eui: DevEui) -> bool {
        self.of(dev_eui).next().is_some()
    }

    pub(super) fn unfrozen(&mut self, dev_eui: DevEui) -> Option<&mut LocalQueue> {
        let (_, last) = self.0.range_mut((dev_eui, 0)..=(dev_eui, u64::MAX)).next_back()?;
        (!last.is_frozen).then_some(last)
    }

    pub(crate) fn queued(&self, dev_eui: DevEui) -> usize {
        self.of(dev_eui).flat_map(LocalQueue::queued).count()
    }

    /// Counts the waiting items before the first that only the log can send.
    fn sendable(&self, dev_eui: DevEui) -> usize {
        let all = self.of(dev_eui).flat_map(|queue| queue.queued().map(move |item| (queue, item)));
        all.take_while(|(queue, item)| !queue.is_frozen && item.content.encrypted_f_cnt.is_none())
            .count()
    }
}

impl Mac {
    /// The downlinks that this node has taken without a quorum.
    #[must_use]
    pub const fn local_queues(&self) -> &LocalQueues {
        &self.local
    }

    /// Adds or replaces a local queue. The caller writes it to disk.
    pub fn put_local_queue(&mut self, now: Instant, queue: LocalQueue) {
        self.class_b_c.wake_local(now, queue.dev_eui);
        self.local.0.insert(queue.key(), queue);
    }

    /// Forgets a queue that the log has taken.
    pub fn remove_local_queue(&mut self, now: Instant, key: QueueKey) {
        self.local.0.remove(&key);
        self.class_b_c.resume(now, key.0);
    }

    /// Returns the node that has the downlink counters of the session that a device is in.
    pub fn range_holder(&self, devices: &impl Devices, dev_eui: DevEui) -> Option<NodeId> {
        Some(self.last_uplinks.session(devices, dev_eui)?.1.n_f_cnt_down.range?.owner)
    }

    /// Returns whether this node can send all local items of a device without a quorum.
    pub fn can_send_local(&mut self, devices: &impl Devices, dev_eui: DevEui) -> bool {
        let Some((view, _)) = self.last_uplinks.session(devices, dev_eui) else { return false };
        self.local_capacity(devices, &view) >= self.local.queued(dev_eui)
    }

    /// Returns whether the log can take over a queue now. With an item in flight it must have the
    /// buffered uplinks first, or it would take an older one for the answer to that item.
    pub fn may_freeze(&self, now: WallTime, devices: &impl Devices, queue: &LocalQueue) -> bool {
        let was_sent = |item: &QueueItem<'_>| item.state != ItemState::Queued || item.timeouts > 0;
        let is_in_flight = queue.items.iter().any(|item| item.state == LocalState::InFlight)
            || devices.queue(queue.dev_eui).iter().any(was_sent);
        let lacks_uplinks = is_in_flight && self.buffer.has_device(queue.dev_eui);
        !lacks_uplinks && !queue.items.iter().any(|item| item.awaits_report(now))
    }

    /// Follows the ranges that the log keeps ahead. Returns how many counters are left for items.
    pub(crate) fn track_ahead(&mut self, dev_eui: DevEui, session: &DeviceSession) -> u32 {
        let (own, epoch) = (self.config.owner, session.epoch);
        let n_left = self.f_cnts.track_ahead(dev_eui, epoch, session.n_f_cnt_down.range, own);
        let a_left = self.a_f_cnts.track_ahead(dev_eui, epoch, session.a_range_ahead(), own);
        if session.has_a_f_cnt_down() { a_left } else { n_left }
    }

    /// Returns how many of a device's waiting items this node can send.
    pub(super) fn local_capacity(
        &mut self,
        devices: &impl Devices,
        view: &SessionView<'_>,
    ) -> usize {
        // The majority may still send the earlier item, which would undo a later one.
        if devices.has_unsent_local_item(view.dev_eui)
            || view.is_disabled
            || view.session.class() == DeviceClass::B
        {
            return 0;
        }
        let left = self.track_ahead(view.dev_eui, view.session);
        self.local.sendable(view.dev_eui).min(left as usize)
    }

    /// Returns the item to send next, after it has ended those that are expired. One that is too
    /// long waits for other windows, or for the log.
    pub(super) fn next_local_item(
        &mut self,
        now: WallTime,
        devices: &impl Devices,
        view: &SessionView<'_>,
        payload_max: u8,
    ) -> Option<AssignedItem> {
        self.time_out_local(now, view.dev_eui, None);
        if self.buffer.quorum_since.is_some() || self.local_capacity(devices, view) == 0 {
            return None;
        }
        let item = self.local.unfrozen(view.dev_eui)?.first_open()?;
        let fits = item.content.data.len() <= usize::from(payload_max);
        (item.state == LocalState::Queued && fits).then(|| item.content.clone())
    }

    pub(super) fn time_out_local(&mut self, now: WallTime, dev_eui: DevEui, ack: Option<Duration>) {
        if let Some(queue) = self.local.unfrozen(dev_eui)
            && queue.time_out(now, ack)
        {
            self.effects.push_back(Effect::PersistQueue { key: queue.key(), token: None });
        }
    }

    /// Marks the local item of a new frame as in flight. Returns its queue, which must be on disk
    /// before the frame leaves.
    pub(crate) fn note_local_frame(&mut self, at: WallTime, frame: &Outgoing) -> Option<QueueKey> {
        let counter = frame.counter.filter(|one| !one.is_repeat)?;
        let queue = self.local.unfrozen(frame.dev_eui)?;
        let item = queue.first_open().filter(|one| Some(one.content.item_id) == counter.item_id)?;
        item.state = LocalState::InFlight;
        item.attempts.push(LocalAttempt {
            epoch: counter.epoch,
            f_cnt_down: counter.f_cnt_down,
            after_f_cnt: counter.requeue_for,
            at,
            report: None,
        });
        Some(queue.key())
    }

    /// Takes the report of a transmission. Returns false unless it is about a local item.
    pub(crate) fn note_local_report(&mut self, report: &RecordTxAck) -> bool {
        let is_meant = |item: &LocalItem| {
            Some(item.content.item_id) == report.item_id && !item.attempts.is_empty()
        };
        if let Some(queue) = self.local.unfrozen(report.dev_eui)
            && let Some(item) = queue.items.iter_mut().rfind(|item| is_meant(item))
        {
            item.note_report(report);
            self.effects.push_back(Effect::PersistQueue { key: queue.key(), token: None });
            return true;
        }
        self.local.of(report.dev_eui).flat_map(|queue| &queue.items).any(is_meant)
    }

    /// Keeps a flow collecting if it acknowledges an item that is on its way to the log. The log
    /// must see the item first.
    pub(crate) fn await_hand_over(&self, now: Instant, flow: &mut Flow) -> bool {
        let frozen = self.local.of(flow.key.dev_eui()).filter(|queue| queue.is_frozen);
        let waits = flow.body.data().is_some_and(|body| body.accept.ack)
            && self.buffer.quorum_since.is_some()
            && now < flow.opened_at + self.config.dedup + HAND_OVER_WITHIN
            && frozen.flat_map(|queue| &queue.items).any(|one| one.state == LocalState::InFlight);
        if waits {
            (flow.stage, flow.deadline) = (Stage::Collecting, now + LOOK_AGAIN);
        }
        waits
    }

    /// Decides what an uplink acknowledges, if its device has local downlinks.
    pub(crate) fn note_local_uplink(
        &mut self,
        now: Now,
        devices: &impl Devices,
        uplink: &mut AcceptUplink,
    ) {
        let AcceptUplink { dev_eui, session_epoch: epoch, .. } = *uplink;
        if !self.local.has(dev_eui) && !devices.has_local_downlinks(dev_eui) {
            return;
        }
        let Some(view) = devices.session(dev_eui, epoch) else { return };
        self.track_ahead(dev_eui, view.session);
        self.class_b_c.hold(now.instant, (dev_eui, BusyWith::Windows), windows_last(view.session));
        self.settle_local_item(now, devices, &view, uplink);
        uplink.acked_item = self.acked_item(devices, &view, uplink);
    }

    /// See [`AcceptUplink::acked_item`].
    fn acked_item(
        &self,
        devices: &impl Devices,
        view: &SessionView<'_>,
        uplink: &AcceptUplink,
    ) -> Option<AckedItem> {
        let AcceptUplink { dev_eui, f_cnt, ack, .. } = *uplink;
        let is_current = devices
            .current_session(dev_eui)
            .is_some_and(|one| one.session.epoch == view.session.epoch);
        let acks = ack && is_current && view.session.uplink.last < Some(f_cnt);
        let earlier =
            self.last_uplinks.acked_item(dev_eui).filter(|_| self.buffer.has_device(dev_eui));
        devices.queue(dev_eui).iter().find_map(|item| {
            if acks && let ItemState::AwaitsAck { f_cnt_down, .. } = item.state {
                return Some(AckedItem { item_id: item.id, f_cnt_down });
            }
            earlier.filter(|one| one.item_id == item.id)
        })
    }

    /// Lets an uplink settle the last confirmed local item. It then loses its ACK bit, which the
    /// log would apply to an item of its own.
    fn settle_local_item(
        &mut self,
        now: Now,
        devices: &impl Devices,
        view: &SessionView<'_>,
        uplink: &mut AcceptUplink,
    ) {
        let AcceptUplink { dev_eui, session_epoch: epoch, f_cnt, .. } = *uplink;
        // A frozen queue counts, too. The log takes whichever version reaches it first.
        let is_sent = |item: &LocalItem| item.content.confirmed && !item.attempts.is_empty();
        let mut queues = self.local.0.range_mut((dev_eui, 0)..=(dev_eui, u64::MAX));
        let Some((_, queue)) = queues.rfind(|(_, one)| one.items.iter().any(is_sent)) else {
            return;
        };
        let Some(item) = queue.items.iter_mut().rfind(|item| is_sent(item)) else { return };
        let is_before = |one: &LocalAttempt| one.epoch == epoch && one.after_f_cnt < Some(f_cnt);
        let is_acked = uplink.ack && item.attempts.iter().any(is_before);
        // The version that is on its way to the log still waits for this bit.
        let is_proposed = queue.is_frozen
            && self.buffer.quorum_since.is_some()
            && devices.queue(dev_eui).iter().all(|one| one.state == ItemState::Queued);
        uplink.ack &= !is_acked || is_proposed;
        let known = self.last_uplinks.session(devices, dev_eui);
        let is_class_a = known.is_none_or(|(_, session)| session.class() == DeviceClass::A);
        let timeout = Duration::from_secs(view.profile.confirmed_timeout_s.into());
        let is_lost = item.attempts.last().is_some_and(|one| {
            one.epoch != epoch || is_class_a && is_before(one) && now.wall.since(one.at) >= timeout
        });
        if item.is_open() && (is_acked || is_lost) {
            item.end(if is_acked { LocalState::Acknowledged } else { LocalState::Finished });
            self.effects.push_back(Effect::PersistQueue { key: queue.key(), token: None });
        }
    }
}
