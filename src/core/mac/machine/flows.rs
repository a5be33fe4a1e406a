//! Stores the flows, and finds them by frame, key, pending operation and deadline.
//!
//! A flow keeps its slot. [`Mac::change_flow`] lends it out, and updates only those indexes whose
//! values have changed.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use clock::{Duration, Instant};
use lorawan::DevEui;
use planted_bugs::Bug;

use super::Mac;
use super::flow::{AnyFlow, DataFlow, FlowKey, JoinFlow, JoinRequest, Pending};
use super::lookup_table::{LookupTable, Salt};
use crate::{Digest, FrameId, NodeId, SessionEpoch};

/// Maximum number of frames that a node handles at once. Further ones must wait.
pub(super) const FLOWS_MAX: usize = 32_768;
/// With so many frames in progress, their waits end together, every [`BATCH_EVERY`].
pub(super) const BATCH_FROM: usize = 256;
/// A commit costs as much as about five frames in it, and each wake-up begins with cold caches.
const BATCH_EVERY: Duration = Duration::from_millis(5);

/// Names a flow until it is closed. Flows sort in the order in which they were opened.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct FlowId {
    number: u64,
    slot: usize,
}

/// All frames that this node is handling.
#[derive(Debug)]
pub(crate) struct Flows {
    /// A slot is empty while it is free, and while its flow is lent out.
    slots: Vec<Option<Box<AnyFlow>>>,
    free: Vec<usize>,
    by_key: BTreeMap<FlowKey, FlowId>,
    by_frame: LookupTable<Bytes, FlowId>,
    by_pending: LookupTable<Pending, FlowId>,
    deadlines: BTreeSet<(Instant, FlowId)>,
    opened: u64,
}

impl Flows {
    pub(super) const fn new(salt: Salt) -> Self {
        Self {
            slots: Vec::new(),
            free: Vec::new(),
            by_key: BTreeMap::new(),
            by_frame: LookupTable::new(salt),
            by_pending: LookupTable::new(salt),
            deadlines: BTreeSet::new(),
            opened: 0,
        }
    }

    pub(super) fn len(&self) -> usize {
        self.deadlines.len()
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = &AnyFlow> {
        self.deadlines.iter().filter_map(|(_, id)| self.get(*id))
    }

    pub(super) fn get(&self, id: FlowId) -> Option<&AnyFlow> {
        self.slots[id.slot].as_deref()
    }

    /// Finds the flow of the frame with these bytes.
    pub(super) fn of_frame(&self, frame: &Bytes) -> Option<FlowId> {
        self.by_frame.get(frame).copied()
    }

    /// Finds a flow by its key, which a retransmission shares even if its FOpts and MIC differ.
    pub(super) fn of_key(&self, key: FlowKey) -> Option<FlowId> {
        self.by_key.get(&key).copied()
    }

    pub(super) fn of_pending(&self, pending: Pending) -> Option<FlowId> {
        self.by_pending.get(&pending).copied()
    }

    /// Returns the flows that are left to another node, oldest first.
    pub(super) fn of_owner(&self, node: NodeId) -> BTreeSet<FlowId> {
        let is_theirs =
            |id: &FlowId| self.get(*id).is_some_and(|flow| flow.stage.owner() == Some(node));
        self.deadlines.iter().map(|(_, id)| *id).filter(is_theirs).collect()
    }

    /// Returns the flow with the earliest deadline, if that has passed.
    pub(super) fn due(&self, now: Instant) -> Option<FlowId> {
        self.deadlines.first().filter(|(deadline, _)| *deadline <= now).map(|(_, id)| *id)
    }

    /// Returns the flow of the frame with these bytes.
    pub(super) fn with_frame(&self, frame: &Bytes) -> Option<&AnyFlow> {
        self.get(self.of_frame(frame)?)
    }

    /// Returns whether a data uplink of this device is in progress.
    pub(super) fn has_device(&self, dev_eui: DevEui) -> bool {
        let first =
            FrameId { dev_eui, session_epoch: SessionEpoch(0), f_cnt: 0, digest: Digest([0; 16]) };
        let next = self.by_key.range(FlowKey::Data(first)..).next();
        next.is_some_and(|(key, _)| key.dev_eui() == dev_eui)
    }

    /// Returns whether a join-request of the device is in progress.
    pub(super) fn has_join(&self, dev_eui: DevEui) -> bool {
        let first = FlowKey::Join(JoinRequest { dev_eui, ..JoinRequest::default() });
        let mut own = self.by_key.range(first..).take_while(|(key, _)| key.dev_eui() == dev_eui);
        // Anybody can have sent a request that no join server has accepted.
        own.any(|(_, id)| {
            let join = self.get(*id).and_then(|flow| flow.body.join());
            join.is_none_or(|body| !body.is_outside || body.join.is_some())
        })
    }

    pub(super) fn open(&mut self, flow: Box<AnyFlow>) {
        self.opened += 1;
        let slot = self.free.pop().unwrap_or_else(|| {
            self.slots.push(None);
            self.slots.len() - 1
        });
        let id = FlowId { number: self.opened, slot };
        // With this bug, each copy of a join-request is handled as if it had reached another node.
        if !(planted_bugs::planted(Bug::DevNonceOutsideApply) && flow.body.join().is_some()) {
            self.by_key.insert(flow.key, id);
            self.by_frame.insert(flow.frame.clone(), id);
        }
        self.deadlines.insert((flow.deadline, id));
        self.slots[slot] = Some(flow);
    }

    /// Lets the next copy of this frame open a flow of its own. The present one runs to its end.
    pub(super) fn detach(&mut self, frame: &Bytes) {
        if let Some(id) = self.by_frame.remove(frame)
            && let Some(key) = self.get(id).map(|flow| flow.key)
        {
            self.forget_key(key, id);
        }
    }

    pub(super) fn close(&mut self, id: FlowId) {
        let flow = self.slots[id.slot].take().expect("a flow is not closed while it is lent out");
        self.free.push(id.slot);
        self.deadlines.remove(&(flow.deadline, id));
        self.forget_key(flow.key, id);
        if self.of_frame(&flow.frame) == Some(id) {
            self.by_frame.remove(&flow.frame);
        }
        for pending in &flow.pending {
            self.by_pending.remove(pending);
        }
    }

    /// Returns the earliest deadline, and what its frame waits for.
    pub(super) fn next_deadline(&self) -> Option<(Instant, &'static str)> {
        let (deadline, id) = *self.deadlines.first()?;
        if self.len() >= BATCH_FROM {
            return Some((deadline.round_up(BATCH_EVERY), "batch of frames"));
        }
        Some((deadline, self.get(id)?.stage.reason()))
    }

    fn forget_key(&mut self, key: FlowKey, id: FlowId) {
        if self.of_key(key) == Some(id) {
            self.by_key.remove(&key);
        }
    }
}

impl Mac {
    /// Changes a flow. Returns `None` if there is none, or if a caller is changing it already.
    pub(super) fn change_flow<R>(
        &mut self,
        id: Option<FlowId>,
        change: impl FnOnce(&mut Self, &mut AnyFlow) -> R,
    ) -> Option<R> {
        let id = id?;
        let mut flow = self.flows.slots[id.slot].take()?;
        let (key, deadline, pending) = (flow.key, flow.deadline, flow.pending.len());
        let result = change(self, &mut flow);
        let flows = &mut self.flows;
        if flow.key != key {
            flows.forget_key(key, id);
            flows.by_key.insert(flow.key, id);
        }
        if flow.deadline != deadline {
            flows.deadlines.remove(&(deadline, id));
            flows.deadlines.insert((flow.deadline, id));
        }
        for pending in &flow.pending[pending..] {
            flows.by_pending.insert(*pending, id);
        }
        flows.slots[id.slot] = Some(flow);
        Some(result)
    }

    /// Like [`Self::change_flow`], for the flow of an uplink.
    pub(super) fn change_data_flow<R>(
        &mut self,
        id: Option<FlowId>,
        change: impl FnOnce(&mut Self, &mut DataFlow) -> R,
    ) -> Option<R> {
        self.change_flow(id, |mac, flow| match flow {
            AnyFlow::Data(flow) => Some(change(mac, flow)),
            AnyFlow::Join(_) => None,
        })?
    }

    /// Like [`Self::change_flow`], for the flow of a join-request.
    pub(super) fn change_join_flow<R>(
        &mut self,
        id: Option<FlowId>,
        change: impl FnOnce(&mut Self, &mut JoinFlow) -> R,
    ) -> Option<R> {
        self.change_flow(id, |mac, flow| match flow {
            AnyFlow::Join(flow) => Some(change(mac, flow)),
            AnyFlow::Data(_) => None,
        })?
    }
}
