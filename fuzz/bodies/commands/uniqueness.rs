//! Checks that the state machine never repeats or reorders an operation during a fuzz run. For
//! example, an uplink must not be accepted twice. The checks cover uplinks, OTAA nonces, downlink
//! frame counters and queued downlinks. See S1, S4, S5 and S8 in docs/internals/invariants.md. The
//! checks look at commands, replies and the event log, rather than at the contents of the
//! replicated state. The checks do not rely on the reference model's predictions, because the model
//! might have the same bug as the state machine.

use std::collections::{BTreeMap, BTreeSet};

use clock::Duration;
use lorawan::{DevEui, DevNonce, JoinEui};
use mac::{
    AssignedItem, FCntRange, JoinReply, NodeId, PlanReply, RequestId, SessionEpoch, UplinkReply,
};
use store::limits::{EVENT_AGE_MAX, EVENT_SEGMENT_AGE};
use store::{Command, Event, EventRecord, Id, Proposal, Reply, State};

use super::model::Model;

/// A downlink frame counter, together with the device and the session keys that it belongs to. The
/// tuple holds the DevEUI, the encrypted session keys, whether the counter is AFCntDown, and the
/// counter value.
type FCntDownId = (DevEui, Box<[u8]>, bool, u32);

#[derive(Default)]
pub(super) struct Uniqueness {
    /// The reply to each request, kept so that retries can be recognised.
    replies: BTreeMap<RequestId, Reply>,
    readings: BTreeSet<(DevEui, SessionEpoch, u32)>,
    /// Records which node reserved each downlink frame counter. The map stores the node's ID and
    /// the `owner_epoch` that the device had when the node reserved the counter. A device's
    /// `owner_epoch` increases whenever a different node becomes responsible for the device.
    ranges: BTreeMap<FCntDownId, (NodeId, u32)>,
    dev_nonces: BTreeSet<(DevEui, JoinEui, DevNonce)>,
    join_nonces: BTreeMap<DevEui, u32>,
    /// The items waiting in each device's downlink queue, numbered in order of arrival. One from a
    /// node's local queue has no number, because its age decides its place.
    waiting: BTreeMap<(DevEui, Id), Option<usize>>,
    handed_out: BTreeMap<DevEui, usize>,
    fence: u64,
    events: BTreeSet<Id>,
    /// The time at which each record of the event log was written, oldest first. This list also
    /// includes events that the state machine has already deleted.
    event_times: Vec<Duration>,
    first_event: u64,
}

/// The cluster's monotonic time, by which events age.
fn ticks_of(state: &State) -> Duration {
    Duration::from_micros(state.ticks())
}

impl Uniqueness {
    /// Records the reply to a proposal, and checks it against all earlier replies.
    pub(super) fn note(&mut self, proposal: &Proposal, reply: &Reply, model: &Model) {
        let first = self.replies.get(&proposal.request);
        if first.map(super::textless) == Some(super::textless(reply)) {
            // This proposal is a retry. The state machine answers a retry with the original reply,
            // and does not execute the command again.
            return;
        }
        self.replies.insert(proposal.request, reply.clone());
        match (&proposal.command, reply) {
            (
                Command::AcceptUplink(up),
                Reply::Uplink(UplinkReply::Accepted { session_epoch, range }),
            ) => {
                let reading = (up.dev_eui, *session_epoch, up.f_cnt);
                assert!(self.readings.insert(reading), "accepted twice: {reading:?}");
                self.note_range(up.dev_eui, false, *range, model);
            }
            (Command::AcceptJoin(join), Reply::Join(JoinReply::Accepted { .. })) => {
                let nonce = (join.dev_eui, join.join_eui, join.dev_nonce);
                assert!(self.dev_nonces.insert(nonce), "a DevNonce made two sessions: {nonce:?}");
                let given = join.expected_join_nonce.0;
                let last = self.join_nonces.insert(join.dev_eui, given);
                assert!(last.is_none_or(|last| last < given), "JoinNonce {given} after {last:?}");
            }
            (
                Command::PlanDownlink(plan),
                Reply::Plan(PlanReply::Planned { item, range, a_range, .. }),
            ) => {
                self.note_range(plan.dev_eui, false, *range, model);
                self.note_range(plan.dev_eui, true, *a_range, model);
                if let Some(item) = item {
                    self.note_handed_out(plan.dev_eui, item);
                }
            }
            (_, Reply::ClientSession { fence, .. }) => {
                assert!(*fence > self.fence, "fence {fence} after {}", self.fence);
                self.fence = *fence;
            }
            (command, Reply::Done) => self.note_done(command),
            _ => {}
        }
    }

    /// Records the effects of a successful operator command. Tracks the downlinks that the command
    /// adds to or removes from a queue. Also forgets the recorded DevNonces after a command that
    /// might make them valid again, such as `FlushDevNonces`.
    fn note_done(&mut self, command: &Command) {
        match command {
            Command::Enqueue { dev_eui, item } => {
                self.waiting.insert((*dev_eui, item.id), Some(self.replies.len()));
            }
            Command::AcceptLocalQueue(local) => {
                let items = local.queued().map(|item| (local.dev_eui, Id(item.content.item_id)));
                self.waiting.extend(items.map(|item| (item, None)));
            }
            Command::CancelItem { dev_eui, item_id } => {
                assert!(self.waiting.remove(&(*dev_eui, *item_id)).is_some(), "was handed out");
            }
            Command::FlushQueue(dev_eui) => self.waiting.retain(|(of, _), _| of != dev_eui),
            Command::FlushDevNonces(dev_eui)
            | Command::DeleteDeviceKeys(dev_eui)
            | Command::DeleteDevice(dev_eui) => self.forget_nonces(Some(*dev_eui)),
            Command::DeleteApplication(_) | Command::DeleteTenant(_) => self.forget_nonces(None),
            // Updating a device or its profile might disable the rule that DevNonces must increase.
            // Under this rule, the state machine remembers only a device's highest DevNonce.
            // Without the rule that DevNonces must increase, the state machine might accept an old
            // DevNonce again.
            Command::PutDevice(put) => self.forget_nonces(Some(put.value.dev_eui)),
            Command::PutDeviceProfile(_) => self.forget_nonces(None),
            _ => {}
        }
    }

    fn forget_nonces(&mut self, dev_eui: Option<DevEui>) {
        self.dev_nonces.retain(|(of, _, _)| dev_eui.is_some_and(|dev_eui| dev_eui != *of));
    }

    fn note_range(&mut self, dev_eui: DevEui, is_a: bool, range: Option<FCntRange>, model: &Model) {
        let session = model.devices.get(&dev_eui).and_then(|device| device.session.as_ref());
        let (Some(range), Some(session)) = (range, session) else { return };
        assert!(range.lo < range.hi, "an empty range: {range:?}");
        for f_cnt in range.lo..range.hi {
            let whose = (range.owner, range.owner_epoch);
            let numbered = (dev_eui, session.keys.bytes.clone(), is_a, f_cnt);
            let owner = *self.ranges.entry(numbered).or_insert(whose);
            assert_eq!(owner, whose, "FCnt {f_cnt} of {dev_eui} was reserved twice");
        }
    }

    /// Records that the state machine has picked an item from the device's downlink queue for
    /// transmission. Checks that queue items are picked in order of arrival, and that no item is
    /// picked twice.
    fn note_handed_out(&mut self, dev_eui: DevEui, item: &AssignedItem) {
        let queued = self.waiting.remove(&(dev_eui, Id(item.item_id)));
        let Some(queued) = queued.expect("an item that waits") else { return };
        let before = self.handed_out.insert(dev_eui, queued);
        assert!(before.is_none_or(|before| before < queued), "an item overtook another");
    }

    /// Records a new record of the event log. Each event must have a unique identifier. Join events
    /// are exempt from this check, because duplicate joins are detected by their DevNonce.
    pub(super) fn note_event(&mut self, record: &EventRecord, state: &State) {
        self.event_times.push(ticks_of(state));
        let is_join = matches!(record.event, Event::Join { .. });
        assert!(is_join || self.events.insert(record.id), "two events with one id: {record:?}");
    }

    /// Checks that old events are deleted from the event log, and that the newest events are always
    /// kept. Events are deleted in batches, and each batch holds about an hour's worth of events.
    pub(super) fn note_dropped(&mut self, state: &State, drop_below: Option<u64>) {
        let first = state.first_event();
        let before = core::mem::replace(&mut self.first_event, first);
        assert!(before <= first && (first < state.next_event() || self.event_times.is_empty()));
        assert!(drop_below.map_or(before.max(1) == first, |below| below == state.oldest_event()));
        let now = ticks_of(state);
        let time = |sequence: u64| {
            let at = usize::try_from(sequence.saturating_sub(1)).expect("few events");
            self.event_times.get(at).copied()
        };
        let age = |at: Duration| now - at;
        for at in (before.max(1)..first).filter_map(time) {
            assert!(age(at) > EVENT_AGE_MAX, "an event of {at:?} is gone at {now:?}");
        }
        if let (Some(oldest), Some(newest)) = (time(first), self.event_times.last()) {
            let is_due = age(oldest) > EVENT_AGE_MAX + EVENT_SEGMENT_AGE;
            let stays = *newest - oldest < EVENT_SEGMENT_AGE;
            assert!(!is_due || stays, "an event of {oldest:?} is still there at {now:?}");
        }
    }
}
