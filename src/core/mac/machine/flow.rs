//! Stores the frames that this node is handling. Each frame's processing state is stored in a
//! record called a `Flow`. The node creates a `Flow` when a frame first arrives, and removes it
//! when no more duplicates are expected. When a Raft proposal or a downlink transmission completes,
//! the node uses a [`Pending`] to find the frame that the result belongs to. This module only
//! stores and indexes the records; it contains no protocol logic.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use clock::{Duration, Instant, WallTime};
use lorawan::{CounterSample, DevEui, DevNonce, JoinEui, Modulation, Region};
use planted_bugs::Bug;

use super::activation::join::Offer;
use super::answer::downlink::Window;
use super::answer::obstacles::Withheld;
use super::lookup_table::{LookupTable, Salt};
use super::relay::wrap::Wrapping;
use super::send::transmit::TransmissionId;
use super::trace::FlowTrace;
use crate::{
    AcceptJoin, AcceptUplink, Digest, FCntRange, NodeId, PlanDownlink, Reception, Rejoin,
    RequestId, SessionEpoch,
};

/// Maximum number of frames that a node can process concurrently. While a node is at this limit, it
/// rejects new frames.
pub(super) const FLOWS_MAX: usize = 32_768;
/// With so many frames in progress, their waits end together, every [`BATCH_EVERY`].
pub(super) const BATCH_FROM: usize = 256;
/// A commit costs as much as about five frames in it, and each wake-up begins with cold caches.
const BATCH_EVERY: Duration = Duration::from_millis(5);

/// Identifies the record (`Flow`) that tracks one frame while the node processes it. Identifiers
/// are never reused.
pub(crate) type FlowId = u64;

/// The lookup key for deduplication: receptions with equal `FlowKey`s are copies of the same frame.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum FlowKey {
    Data { dev_eui: DevEui, epoch: SessionEpoch, f_cnt: u32, digest: Digest },
    Join { dev_eui: DevEui, join_eui: JoinEui, dev_nonce: DevNonce, rejoin: Option<Rejoin> },
}

impl FlowKey {
    pub(super) const fn dev_eui(&self) -> DevEui {
        match self {
            Self::Data { dev_eui, .. } | Self::Join { dev_eui, .. } => *dev_eui,
        }
    }
}

/// A pending operation that a frame is waiting on: either a Raft proposal or a downlink
/// transmission.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum Pending {
    /// The frame is waiting for the reply to this Raft proposal, or to this call of a join server.
    Request(RequestId),
    /// The node has responded to the frame with a downlink, and is waiting to learn whether the
    /// transmission succeeded.
    Sending(TransmissionId),
}

/// One gateway's reception of a frame, together with the time at which the gateway's report reached
/// a node.
#[derive(Clone, Debug)]
pub(crate) struct RxInfo {
    pub(super) reception: Reception,
    pub(super) received_at: Instant,
    /// Opaque bytes that the node must copy into the downlink if it responds through this gateway;
    /// see [`lorawan::Uplink::context`].
    pub(super) context: Bytes,
    /// The peer that forwarded the gateway's report to this node. `None` if the gateway sent its
    /// report directly to this node.
    pub(super) via: Option<NodeId>,
    /// The frequency in hertz, as the gateway reported it.
    pub(super) frequency_hz: u32,
    pub(super) modulation: Modulation,
    /// Whether the channel or the data rate differs from that of the strongest copy. This reception
    /// is then an echo on a neighbouring channel, or another transmission of the same frame.
    pub(super) other_channel: bool,
    /// Whether the frequency is outside the band of the device's region. Such a gateway might
    /// stand where that band is forbidden, so it must not answer.
    pub(super) out_of_band: bool,
    /// Whether the gateway may not send to the device. See [`super::GatewayAccess`].
    pub(super) is_barred: bool,
}

impl RxInfo {
    /// The gateway's microsecond counter (`tmst`) at the end of the frame.
    pub(super) const fn counter(&self) -> CounterSample {
        CounterSample { tmst: self.reception.tmst, at: self.received_at }
    }

    /// Returns whether the gateway that reported this reception can respond to the device in
    /// `window`. The RX1 settings depend on the channel and data rate of the strongest
    /// copy. A gateway that heard the frame on another channel or data rate therefore cannot
    /// respond in RX1.
    pub(super) const fn precedes(&self, window: &Window) -> bool {
        window.number != 1 || !self.other_channel
    }
}

/// A frame that this node is handling.
#[derive(Debug)]
pub(crate) struct Flow {
    pub(super) key: FlowKey,
    /// The PHYPayload of the frame's first reception.
    pub(super) frame: Bytes,
    pub(super) copies: Vec<RxInfo>,
    pub(super) region: &'static Region,
    /// Centre of the strongest copy's channel in hertz; the first copy's until all are ranked.
    pub(super) frequency_hz: u32,
    pub(super) modulation: Modulation,
    /// Wall-clock time at which this node began to handle the frame.
    pub(super) received_wall: WallTime,
    /// Monotonic time at which this node began to handle the frame.
    pub(super) opened_at: Instant,
    pub(super) body: Body,
    pub(super) stage: Stage,
    /// Timeout for the frame's current `Stage`. When the timeout expires, the node moves on to the
    /// next step. If the cluster's reply arrives before the timeout, the node continues
    /// immediately.
    pub(super) deadline: Instant,
    pub(super) pending: Vec<Pending>,
    pub(super) wrapping: Wrapping,
    pub(super) trace: FlowTrace,
}

/// The data that is specific to the type of frame: a data uplink or a join-request.
#[derive(Debug)]
pub(crate) enum Body {
    Data(Box<DataBody>),
    Join(Box<JoinBody>),
}

/// A data frame that this node is handling.
#[derive(Debug)]
pub(crate) struct DataBody {
    /// The proposal that asks the cluster to accept the frame. When the deduplication window
    /// closes, the node adds the gateway receptions to the proposal. The node also includes its
    /// next unused downlink frame counter in the proposal.
    pub(super) accept: AcceptUplink,
    /// Whether the frame is a retransmission of an uplink that the cluster has already accepted.
    /// The node responds to a retransmission without proposing the uplink again.
    pub(super) repeat: bool,
    /// Whether the device appears to have reset its frame counter. The replicated state machine
    /// makes the final decision on whether the counter was reset.
    pub(super) resets: bool,
    /// See [`super::Mac::follows_pause`].
    pub(super) follows_pause: bool,
    /// Whether this node answers for a lost owner that may have answered already.
    pub(super) may_be_answered: bool,
    /// Whether that owner may be alive, and about to answer in RX1.
    pub(super) leaves_rx1: bool,
    pub(super) accepted_at: Option<Instant>,
    /// Whether an answer was due, and no gateway has taken it.
    pub(super) is_unanswered: bool,
    /// Whether this node has stopped trying to have the frame committed.
    pub(super) is_given_up: bool,
    pub(super) range: Option<FCntRange>,
    /// The answer that has made way for a bare one.
    pub(super) withheld: Option<Withheld>,
}

/// A join-request that this node is handling.
#[derive(Debug, Default)]
pub(crate) struct JoinBody {
    /// Data rate index of the join-request.
    pub(super) dr: u8,
    /// Whether a join server has the root keys. The MIC is then not checked here.
    pub(super) is_outside: bool,
    /// The Raft proposal for this activation, or `None` if the node has not built it yet.
    pub(super) join: Option<AcceptJoin>,
    /// The join-accept, which is sent only after the cluster has committed the device's activation.
    pub(super) join_accept: Bytes,
    /// Number of times the node has rebuilt the join-accept. The node must rebuild the join-accept
    /// if a concurrent activation has used the same JoinNonce.
    pub(super) rebuilt: u8,
    /// When the node answers by itself, if it has no quorum.
    pub(super) local_at: Option<Instant>,
    /// The join-accept that waits for the disk, and the window to try first.
    pub(super) local_accept: Option<(Bytes, u8)>,
    /// Whether RX1 is tried only if no gateway takes the join-accept for RX2.
    pub(super) prefers_rx2: bool,
    /// Copies that have missed the deduplication window, and whose gateways have not been asked.
    pub(super) late_copies: Vec<RxInfo>,
    /// Whether the join-accept has failed before, and has waited for such copies.
    pub(super) has_waited: bool,
}

/// The current stage in the processing of a frame.
#[derive(Debug)]
pub(crate) enum Stage {
    /// This node has forwarded the frame to the node responsible for the device (`owner`), and is
    /// waiting for the cluster to commit the frame.
    Forwarded { owner: NodeId },
    /// The cluster has accepted the frame, and this node expects another node (`owner`) to respond
    /// to the device. If that peer becomes unreachable, this node responds to the device instead.
    Standby { owner: NodeId },
    /// The deduplication window is open: the node collects copies of the frame.
    Collecting,
    /// The node has asked a join server for a join-accept with this `offer`.
    Asking { request: RequestId, offer: Box<Offer> },
    /// The node has proposed the frame to the Raft log and is waiting for the result. `again`: if
    /// true, the node resubmits its Raft proposal when `Flow::deadline` passes. `until`: the time
    /// at which the node stops waiting for the cluster's reply. `may_buffer`: if true, the node
    /// buffers the frame on disk when `Flow::deadline` passes without a reply from the cluster.
    Committing { request: RequestId, again: bool, until: Instant, may_buffer: bool },
    /// The cluster did not commit the uplink in time, so the node has buffered the uplink; see
    /// [`super::UplinkBuffer`]. When `Flow::deadline` passes, the node tries to send the
    /// device an ACK, even though the uplink is not committed yet. MAC requests and queued
    /// downlinks must wait for a Raft commit.
    Buffered { request: RequestId, is_last_call: bool },
    /// The cluster has accepted the frame. The node delays its response briefly, to give
    /// applications time to queue a downlink. If the application queues a downlink during the
    /// pause, the node can send it in response to the same uplink. A join-accept that no gateway
    /// has taken waits here for late copies of its request.
    Waiting,
    /// The node has asked the cluster to choose the downlink's contents and is waiting for the
    /// result. `again`: if true, the node resubmits its Raft proposal when `Flow::deadline` passes.
    /// `until`: the time at which the node stops waiting for the reply.
    Planning { request: RequestId, plan: PlanDownlink, again: bool, until: Instant },
    /// The frame has come through a relay, and the node has asked for a counter of that relay.
    Wrapping { request: RequestId, plan: PlanDownlink },
    /// The node is sending the downlink in response to the frame; see [`super::send::transmit`].
    Sending,
    /// The frame is fully handled. The node remembers the frame for a while in order to recognise
    /// duplicates.
    Done,
}

impl Stage {
    const fn reason(&self) -> &'static str {
        match self {
            Self::Forwarded { .. } | Self::Standby { .. } => "another owner",
            Self::Collecting => "deduplication window",
            Self::Asking { .. } => "join server",
            Self::Committing { .. } | Self::Planning { .. } | Self::Wrapping { .. } => "proposal",
            Self::Buffered { .. } => "response without a commit",
            Self::Waiting => "downlink wait",
            Self::Sending => "response",
            Self::Done => "copies",
        }
    }
}

/// All frames that this node is handling.
#[derive(Debug)]
pub(crate) struct Flows {
    /// Boxed, because a flow is large, and is taken out and put back at each step.
    by_id: BTreeMap<FlowId, Box<Flow>>,
    by_key: BTreeMap<FlowKey, FlowId>,
    by_frame: LookupTable<Bytes, FlowId>,
    by_pending: LookupTable<Pending, FlowId>,
    deadlines: BTreeSet<(Instant, FlowId)>,
    last_id: FlowId,
}

impl Flows {
    pub(super) const fn new(salt: Salt) -> Self {
        Self {
            by_id: BTreeMap::new(),
            by_key: BTreeMap::new(),
            by_frame: LookupTable::new(salt),
            by_pending: LookupTable::new(salt),
            deadlines: BTreeSet::new(),
            last_id: 0,
        }
    }

    /// Returns whether a data uplink of this device is in progress.
    pub(super) fn has_device(&self, dev_eui: DevEui) -> bool {
        let first =
            FlowKey::Data { dev_eui, epoch: SessionEpoch(0), f_cnt: 0, digest: Digest([0; 16]) };
        let next = self.by_key.range(first..).next();
        next.is_some_and(|(key, _)| key.dev_eui() == dev_eui)
    }

    /// Returns whether a join-request of the device is in progress.
    pub(super) fn has_join(&self, dev_eui: DevEui) -> bool {
        let (join_eui, dev_nonce) = (JoinEui::default(), DevNonce(0));
        let first = FlowKey::Join { dev_eui, join_eui, dev_nonce, rejoin: None };
        let mut own = self.by_key.range(first..).take_while(|(key, _)| key.dev_eui() == dev_eui);
        // Anybody can have sent a request that no join server has accepted.
        let is_genuine = |flow: &Flow| match &flow.body {
            Body::Join(body) => !body.is_outside || body.join.is_some(),
            Body::Data(_) => false,
        };
        own.any(|(_, id)| self.by_id.get(id).is_none_or(|flow| is_genuine(flow)))
    }

    pub(super) fn len(&self) -> usize {
        self.by_id.len()
    }

    /// Returns all frames, in the order in which this node began to handle them.
    pub(super) fn iter(&self) -> impl Iterator<Item = &Flow> {
        self.by_id.values().map(Box::as_ref)
    }

    /// Adds the record for a new frame, and indexes it by its `FlowKey` and by the frame's bytes.
    pub(super) fn open(&mut self, flow: Flow) {
        self.last_id += 1;
        let (id, flow) = (self.last_id, Box::new(flow));
        if planted_bugs::planted(Bug::DevNonceOutsideApply) && matches!(flow.body, Body::Join(_)) {
            // This planted bug makes the node treat each duplicate of a join-request as a new
            // frame. The effect is the same as if several nodes had each received the join-request
            // and processed it independently.
            return self.put(id, flow);
        }
        self.by_key.insert(flow.key, id);
        self.by_frame.insert(flow.frame.clone(), id);
        self.put(id, flow);
    }

    /// Finds the record of the frame with these bytes.
    pub(super) fn of_frame(&mut self, frame: &Bytes) -> Option<&mut Flow> {
        self.by_id.get_mut(self.by_frame.get(frame)?).map(Box::as_mut)
    }

    /// Finds a frame's record by its deduplication key. A retransmission has the same deduplication
    /// key as the original, even if its FOpts and MIC have changed.
    pub(super) fn of_key(&mut self, key: &FlowKey) -> Option<&mut Flow> {
        self.by_id.get_mut(self.by_key.get(key)?).map(Box::as_mut)
    }

    /// Lets the next copy of this frame open a flow of its own. The present one runs to its end.
    pub(super) fn detach(&mut self, frame: &Bytes) {
        let Some(id) = self.by_frame.remove(frame) else { return };
        if let Some(flow) = self.by_id.get(&id)
            && self.by_key.get(&flow.key) == Some(&id)
        {
            self.by_key.remove(&flow.key);
        }
    }

    /// Removes and returns the `Flow` that `pending` refers to. A `Pending` identifies a Raft
    /// proposal or a downlink transmission. The caller must either reinsert the record with
    /// [`Self::put`] or discard it with [`Self::close`].
    pub(super) fn take(&mut self, pending: Pending) -> Option<(FlowId, Box<Flow>)> {
        self.take_id(*self.by_pending.get(&pending)?)
    }

    /// Removes and returns the record with the earliest deadline, if that deadline has expired. The
    /// caller must either reinsert the record with [`Self::put`] or discard it with
    /// [`Self::close`].
    pub(super) fn take_due(&mut self, now: Instant) -> Option<(FlowId, Box<Flow>)> {
        let (deadline, id) = *self.deadlines.first()?;
        if deadline > now { None } else { self.take_id(id) }
    }

    /// Removes and returns the record of the frame with these bytes. The caller must either
    /// reinsert the record with [`Self::put`] or discard it with [`Self::close`].
    pub(super) fn take_frame(&mut self, frame: &Bytes) -> Option<(FlowId, Box<Flow>)> {
        self.take_id(*self.by_frame.get(frame)?)
    }

    /// Removes and returns the record of the frame with this `FlowKey`. The caller must either
    /// reinsert the record with [`Self::put`] or discard it with [`Self::close`].
    pub(super) fn take_key(&mut self, key: &FlowKey) -> Option<(FlowId, Box<Flow>)> {
        self.take_id(*self.by_key.get(key)?)
    }

    /// Returns the IDs of all frames that this node expects the given peer to process or answer.
    pub(super) fn of_owner(&self, node: NodeId) -> Vec<FlowId> {
        let theirs = |flow: &Flow| match flow.stage {
            Stage::Forwarded { owner } | Stage::Standby { owner } => owner == node,
            Stage::Collecting
            | Stage::Asking { .. }
            | Stage::Wrapping { .. }
            | Stage::Committing { .. }
            | Stage::Buffered { .. }
            | Stage::Waiting
            | Stage::Planning { .. }
            | Stage::Sending
            | Stage::Done => false,
        };
        self.by_id.iter().filter(|(_, flow)| theirs(flow)).map(|(id, _)| *id).collect()
    }

    pub(super) fn take_id(&mut self, id: FlowId) -> Option<(FlowId, Box<Flow>)> {
        let flow = self.by_id.remove(&id)?;
        self.deadlines.remove(&(flow.deadline, id));
        Some((id, flow))
    }

    /// Stores the processing state of a frame. Call this to add a new record, or to put back a
    /// record that was taken out for modification.
    pub(super) fn put(&mut self, id: FlowId, flow: Box<Flow>) {
        self.deadlines.insert((flow.deadline, id));
        for pending in &flow.pending {
            self.by_pending.insert(*pending, id);
        }
        let taken = self.by_id.insert(id, flow);
        assert!(taken.is_none(), "a flow that was taken out is put back once");
    }

    /// Discards the record of a fully processed frame, so that lookups no longer find the frame.
    pub(super) fn close(&mut self, id: FlowId, flow: &Flow) {
        if self.by_key.get(&flow.key) == Some(&id) {
            self.by_key.remove(&flow.key);
        }
        if self.by_frame.get(&flow.frame) == Some(&id) {
            self.by_frame.remove(&flow.frame);
        }
        for pending in &flow.pending {
            self.by_pending.remove(pending);
        }
    }

    /// Changes a frame's lookup key. The node uses this key to recognise duplicates of the frame.
    /// The key includes the device's session, so the key changes when the device resets its frame
    /// counter and starts a new session.
    pub(super) fn rekey(&mut self, id: FlowId, flow: &mut Flow, key: FlowKey) {
        if flow.key != key && self.by_key.get(&flow.key) == Some(&id) {
            self.by_key.remove(&flow.key);
        }
        flow.key = key;
        self.by_key.insert(key, id);
    }

    /// Returns the earliest deadline of any frame, together with a label that describes what the
    /// frame is waiting for.
    pub(super) fn next_deadline(&self) -> Option<(Instant, &'static str)> {
        let (deadline, id) = *self.deadlines.first()?;
        if self.len() >= BATCH_FROM {
            return Some((deadline.round_up(BATCH_EVERY), "batch of frames"));
        }
        let reason = self.by_id.get(&id).map_or("flow", |flow| flow.stage.reason());
        Some((deadline, reason))
    }
}
