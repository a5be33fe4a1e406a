//! A flow: all that a node knows of a live frame, from its first reception until no more copies are
//! expected. [`super::flows`] stores them.
//!
//! A function for uplinks takes a [`DataFlow`], and one for join-requests a [`JoinFlow`]. Both
//! coerce to [`Flow`], for the steps that they share.

use core::ops::{Deref, DerefMut};

use bytes::Bytes;
use clock::{Instant, Now, WallTime};
use lorawan::{CounterSample, DevEui, DevNonce, JoinEui, Modulation, Region, Uplink};

use super::activation::join::Offer;
use super::answer::downlink::Window;
use super::answer::obstacles::Withheld;
use super::relay::wrap::Wrapping;
use super::send::transmit::TransmissionId;
use super::trace::FlowTrace;
use crate::{
    AcceptJoin, AcceptUplink, FrameId, NodeId, PlanDownlink, Reception, Rejoin, RequestId,
};

/// The lookup key for deduplication: receptions with equal `FlowKey`s are copies of the same frame.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum FlowKey {
    Data(FrameId),
    Join(JoinRequest),
}

/// What names a join-request or a rejoin-request.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct JoinRequest {
    pub(super) dev_eui: DevEui,
    pub(super) join_eui: JoinEui,
    /// The RJcount of a rejoin-request.
    pub(super) dev_nonce: DevNonce,
    pub(super) rejoin: Option<Rejoin>,
}

impl From<&AcceptJoin> for FlowKey {
    fn from(join: &AcceptJoin) -> Self {
        let AcceptJoin { dev_eui, join_eui, dev_nonce, rejoin, .. } = *join;
        Self::Join(JoinRequest { dev_eui, join_eui, dev_nonce, rejoin })
    }
}

impl FlowKey {
    pub(super) const fn dev_eui(&self) -> DevEui {
        match self {
            Self::Data(FrameId { dev_eui, .. }) | Self::Join(JoinRequest { dev_eui, .. }) => {
                *dev_eui
            }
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
pub(crate) struct Flow<B: ?Sized = dyn Body> {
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
    pub(super) stage: Stage,
    /// Timeout for the frame's current `Stage`. When the timeout expires, the node moves on to the
    /// next step. If the cluster's reply arrives before the timeout, the node continues
    /// immediately.
    pub(super) deadline: Instant,
    pub(super) pending: Vec<Pending>,
    pub(super) wrapping: Wrapping,
    pub(super) trace: FlowTrace,
    pub(super) body: B,
}

pub(crate) type DataFlow = Flow<DataBody>;
pub(crate) type JoinFlow = Flow<JoinBody>;

impl<B> Flow<B> {
    /// Returns a flow that collects copies, and has none yet.
    pub(super) fn new(
        now: Now,
        key: FlowKey,
        rx: &Uplink,
        (region, frequency_hz): (&'static Region, u32),
        body: B,
    ) -> Self {
        Self {
            key,
            frame: rx.phy_payload.clone(),
            copies: Vec::new(),
            region,
            frequency_hz,
            modulation: rx.modulation,
            received_wall: now.wall,
            opened_at: now.instant,
            stage: Stage::Collecting,
            deadline: now.instant,
            pending: Vec::new(),
            wrapping: Wrapping::default(),
            trace: FlowTrace::default(),
            body,
        }
    }
}

impl<B: ?Sized> Flow<B> {
    /// Returns the gateway with the best reception, once the copies are ranked.
    pub(super) fn best_gateway(&self) -> Option<lorawan::GatewayEui> {
        self.copies.first().map(|copy| copy.reception.gateway)
    }
}

/// A flow as it is stored.
#[derive(Debug)]
pub(crate) enum AnyFlow {
    Data(DataFlow),
    Join(JoinFlow),
}

impl Deref for AnyFlow {
    type Target = Flow;

    fn deref(&self) -> &Flow {
        match self {
            Self::Data(flow) => flow,
            Self::Join(flow) => flow,
        }
    }
}

impl DerefMut for AnyFlow {
    fn deref_mut(&mut self) -> &mut Flow {
        match self {
            Self::Data(flow) => flow,
            Self::Join(flow) => flow,
        }
    }
}

/// What only an uplink has, or only a join-request.
pub(crate) trait Body: core::fmt::Debug {
    /// Returns the index of the frame's data rate.
    fn dr(&self) -> u8;

    fn data(&self) -> Option<&DataBody> {
        None
    }

    fn data_mut(&mut self) -> Option<&mut DataBody> {
        None
    }

    fn join(&self) -> Option<&JoinBody> {
        None
    }

    fn join_mut(&mut self) -> Option<&mut JoinBody> {
        None
    }
}

impl Body for DataBody {
    fn dr(&self) -> u8 {
        self.accept.dr
    }

    fn data(&self) -> Option<&DataBody> {
        Some(self)
    }

    fn data_mut(&mut self) -> Option<&mut DataBody> {
        Some(self)
    }
}

impl Body for JoinBody {
    fn dr(&self) -> u8 {
        self.dr
    }

    fn join(&self) -> Option<&JoinBody> {
        Some(self)
    }

    fn join_mut(&mut self) -> Option<&mut JoinBody> {
        Some(self)
    }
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
    /// The answer that has made way for a bare one.
    pub(super) withheld: Option<Withheld>,
}

/// A join-request that this node is handling.
#[derive(Debug, Default)]
pub(crate) struct JoinBody {
    pub(super) request: JoinRequest,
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
    /// The node has proposed the frame, and waits for the result `until` that time. An uplink is
    /// then buffered, and a join-request is given up.
    Committing { request: RequestId, has_failed: bool, until: Instant },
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
    /// The node has asked the cluster to choose the downlink's contents, and waits for the result
    /// `until` that time. A proposal that has failed is repeated at the flow's deadline.
    Planning { request: RequestId, plan: PlanDownlink, has_failed: bool, until: Instant },
    /// The frame has come through a relay, and the node has asked for a counter of that relay.
    Wrapping { request: RequestId, plan: PlanDownlink },
    /// The node is sending the downlink in response to the frame; see [`super::send::transmit`].
    Sending,
    /// The frame is fully handled. The node remembers the frame for a while in order to recognise
    /// duplicates. `is_unanswered`: an answer was due, and no gateway has taken it.
    Done { is_unanswered: bool },
}

impl Stage {
    /// Returns the node to which the frame is left.
    pub(super) const fn owner(&self) -> Option<NodeId> {
        if let Self::Forwarded { owner } | Self::Standby { owner } = self {
            Some(*owner)
        } else {
            None
        }
    }

    /// Returns whether the frame is neither decided nor buffered.
    pub(super) const fn is_undecided(&self) -> bool {
        matches!(self, Self::Forwarded { .. } | Self::Collecting | Self::Committing { .. })
    }

    /// Returns whether the answer to the frame waits for the commit of this proposal.
    pub(super) fn awaits(&self, proposal: RequestId) -> bool {
        matches!(self, Self::Committing { request, .. } | Self::Buffered { request, .. }
            if *request == proposal)
    }

    pub(super) const fn reason(&self) -> &'static str {
        match self {
            Self::Forwarded { .. } | Self::Standby { .. } => "another owner",
            Self::Collecting => "deduplication window",
            Self::Asking { .. } => "join server",
            Self::Committing { .. } | Self::Planning { .. } | Self::Wrapping { .. } => "proposal",
            Self::Buffered { .. } => "response without a commit",
            Self::Waiting => "downlink wait",
            Self::Sending => "response",
            Self::Done { .. } => "copies",
        }
    }
}
