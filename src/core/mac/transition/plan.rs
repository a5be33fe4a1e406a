//! Decides the contents of a downlink (MAC requests, one queue item, FPending) and its frame
//! counter.
//!
//! [`plan`] only computes a decision and has no side effects. Every node calls [`plan`] when it
//! applies a Raft log entry that requests a downlink. Before a node proposes a downlink, it calls
//! [`plan`] locally to check whether the downlink needs a Raft commit at all. A plain ACK changes
//! no replicated state, so the node can send it without making a proposal. [`assign`] updates the
//! device's session to reflect the downlink that [`plan`] has chosen. Sessions are replicated, so
//! this function must only be called while applying a Raft log entry.

use bytes::Bytes;
use clock::{Duration, WallTime};
use minicbor::{Decode, Encode};

use super::class_b::awaits_ping_slot;
use super::f_cnt_range::{own_part, raise_next, reserve_range, reserve_with_plan, skip};
use super::lost_answer::holds_items_back;
use super::requests::{
    CID_DEV_STATUS, CID_NEW_CHANNEL, CID_TX_PARAM_SETUP, PORT_0_LEN_MAX, awaits_tx_params,
    downlink_dwell_time, never_gives_up, wanted,
};
use crate::{
    AssignedItem, DeviceSession, DownlinkCounter, MacProfile, NodeId, PendingRequest, PlanDownlink,
    PlanReply,
};

/// An application that encrypts its own payload also chooses the downlink frame counter. If an
/// application chooses a frame counter that lies ahead of the server's, the server skips forward by
/// at most this amount.
const ENCRYPTED_SKIP_MAX: u32 = 1_024;
/// For so long, an item that is too long and never expires may hold up the items behind it.
const HOLDS_UP_MAX: Duration = Duration::from_hours(24);

/// The state of an item in the downlink queue.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ItemState {
    /// The item is waiting in the downlink queue.
    Queued,
    /// The cluster has assigned the queue item to a node, which might already be sending it. An
    /// unconfirmed queue item is assigned to at most one downlink.
    Assigned,
    /// The queue item has been sent and is awaiting the device's acknowledgement.
    AwaitsAck {
        /// Frame counter of the downlink that carried the queue item.
        f_cnt_down: u32,
        /// Wall-clock time at which the cluster assigned the queue item to a node for sending. If
        /// the queue item was imported from another network server, this is the original send time,
        /// if known.
        since: WallTime,
    },
}

/// An item in a device's downlink queue, reduced to the fields that [`plan`] needs.
#[derive(Clone, Debug)]
pub struct QueueItem<'a> {
    /// Identifies the queue item.
    pub id: [u8; 16],
    /// FPort of the downlink, 1..=223.
    pub f_port: u8,
    /// Whether the device must acknowledge the downlink.
    pub confirmed: bool,
    /// Payload of the queue item: plaintext, or ciphertext if `encrypted_f_cnt` is set.
    pub data: &'a Bytes,
    /// The downlink frame counter that the application used to encrypt the payload; `None` if the
    /// payload is plaintext.
    pub encrypted_f_cnt: Option<u32>,
    /// Time at which the queue item expires; `None` if it never does.
    pub expires_at: Option<WallTime>,
    /// State of the queue item.
    pub state: ItemState,
    /// How often it has gone without an acknowledgement.
    pub timeouts: u8,
    /// Since when it waits for receive windows that carry it.
    pub too_long_since: Option<WallTime>,
}

/// The reason why a queue item is discarded without being sent. Each reason is reported to the
/// application in an event of type `log`, with a distinct code.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
#[cbor(index_only)]
pub enum DiscardReason {
    /// The queue item is too long for either receive window. The event's code is
    /// DOWNLINK_PAYLOAD_SIZE.
    #[n(0)]
    TooLarge,
    /// The queue item has expired. The event's code is EXPIRED.
    #[n(1)]
    Expired,
    /// The application encrypted the queued payload with a downlink frame counter that is already
    /// taken or too far ahead. The event's code is F_CNT_DOWN. A frame counter is considered taken
    /// if it might already have been used, for example by another node.
    #[n(2)]
    WrongFCnt,
    /// The payload is plaintext, and only the application has the AppSKey. The event's code is
    /// UNKNOWN.
    #[n(3)]
    NotEncrypted,
}

impl DiscardReason {
    /// The text of the `log` event that reports the discarded item.
    #[must_use]
    pub const fn description(self) -> &'static str {
        match self {
            Self::TooLarge => {
                "Device queue-item discarded because it exceeds the max. payload size"
            }
            Self::Expired => "Device queue-item discarded because it has expired",
            Self::WrongFCnt => "Device queue-item discarded because its frame-counter is invalid",
            Self::NotEncrypted => {
                "Device queue-item discarded because only the application has the AppSKey"
            }
        }
    }
}

/// The planned content of one downlink.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Plan {
    /// The MAC requests to include in the downlink, in order.
    pub requests: Vec<PendingRequest>,
    /// The queue item to send; `None` if no item is ready, or if the MAC commands leave too little
    /// room for it.
    pub item: Option<AssignedItem>,
    /// The queue items to discard, each with a reason.
    pub discarded: Vec<([u8; 16], DiscardReason)>,
    /// The queue item that begins to wait for receive windows that carry it.
    pub too_long: Option<[u8; 16]>,
    /// Whether the device's downlink queue has more items.
    pub f_pending: bool,
}

impl Plan {
    /// Returns true if there is no MAC request to send, and the queue stays as it is.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.requests.is_empty() && !self.changes_queue()
    }

    /// Returns true if an item is sent, is discarded or begins to wait.
    #[must_use]
    pub fn changes_queue(&self) -> bool {
        self.item.is_some() || self.too_long.is_some() || !self.discarded.is_empty()
    }

    /// Leaves NewChannelReq for later if the other requests then fit into `space` bytes. At SF10
    /// with a dwell time only one fits, and a queue item would wait an uplink for each channel.
    fn defer_new_channels(&mut self, space: usize) {
        let is_urgent = |request: &PendingRequest| request.cid != CID_NEW_CHANNEL;
        let urgent = self.requests.iter().filter(|request| is_urgent(request));
        let urgent_len: usize = urgent.map(|request| request.bytes.len()).sum();
        if (urgent_len..self.request_bytes().len()).contains(&space) {
            self.requests.retain(is_urgent);
        }
    }

    fn request_bytes(&self) -> Vec<u8> {
        self.requests.iter().flat_map(|request| request.bytes.iter().copied()).collect()
    }
}

/// Decides what a downlink contains. This function is pure: it changes neither the session nor the
/// queue.
///
/// * `queue`: the device's queue items, oldest first. A confirmed item that is awaiting
///   acknowledgement blocks all later items in the queue. At most one queue item is sent per
///   uplink, even if two nodes respond to the same uplink.
/// * `now`: the cluster's replicated wall-clock time.
/// * MAC commands take precedence over queue items. A queue item stays in the queue if it does not
///   fit into the frame together with the MAC commands.
#[must_use]
pub fn plan(
    session: &DeviceSession,
    profile: &MacProfile,
    queue: &[QueueItem<'_>],
    proposal: &PlanDownlink,
    now: WallTime,
) -> Plan {
    let mut plan = Plan::default();
    let max_payload = usize::from(proposal.max_payload);
    // A class C downlink has no MAC commands (LoRaWAN 1.0.4 §15).
    if !proposal.f_cnt_only && !proposal.class_b_c {
        let has_item = queue.iter().any(|item| item.state == ItemState::Queued);
        let uses_port_0 = profile.radio.is_some() && !has_item;
        let space =
            max_payload.min(if uses_port_0 { PORT_0_LEN_MAX } else { lorawan::F_OPTS_LEN_MAX });
        let space = space.saturating_sub(proposal.answers_len.into());
        plan.requests = wanted(session, profile, now, space);
    }

    let in_flight = queue.iter().any(|item| {
        matches!(item.state, ItemState::AwaitsAck { .. })
            || item.confirmed && item.state == ItemState::Assigned
    });
    let has_one = !proposal.class_b_c && session.item_for == Some(proposal.uplink_f_cnt);
    let is_held = !proposal.class_b_c && !queue.is_empty() && holds_items_back(session);
    for item in queue.iter().filter(|item| item.state == ItemState::Queued) {
        if !proposal.class_b_c && awaits_ping_slot(session, profile, item.data.len(), max_payload) {
            break;
        }
        if proposal.f_cnt_only || in_flight || has_one || is_held || plan.item.is_some() {
            plan.f_pending = item.too_long_since.is_none();
            break;
        }
        // The windows can grow when the device has answered its TxParamSetupReq.
        let may_fit = plan.requests.iter().any(|request| request.cid == CID_TX_PARAM_SETUP)
            || !proposal.class_b_c && awaits_tx_params(session, profile, now);
        let reason = discard_reason(session, item, proposal, now);
        match reason.filter(|reason| !may_fit || *reason != DiscardReason::TooLarge) {
            Some(DiscardReason::TooLarge)
                if !proposal.class_b_c && waits_to_fit(session, profile, (item, queue), now) =>
            {
                // FPending stays off, or the device would ask again and again at this data rate.
                plan.too_long = item.too_long_since.is_none().then_some(item.id);
                break;
            }
            Some(reason) => plan.discarded.push((item.id, reason)),
            None => {
                let len = usize::from(proposal.answers_len) + item.data.len();
                if profile.radio.is_some() && len <= max_payload {
                    plan.defer_new_channels(max_payload - len);
                }
                if len + plan.request_bytes().len() > max_payload {
                    plan.f_pending = true;
                    break;
                }
                plan.item = Some(assigned(item));
            }
        }
    }
    plan
}

/// Records a planned downlink in the session. The downlink's MAC requests are stored until the
/// device answers them. A DevStatusReq is not stored with the pending requests; the session only
/// records when the status was requested. The function also reserves downlink frame counters.
///
/// * Returns two values: the reply to the proposal, and the downlink's frame counter. For a
///   confirmed downlink, the caller must store the returned frame counter in the queue item.
/// * The caller removes the items in `plan.discarded`, and emits an event of type `log` for each.
///   If `plan.item` is set, the caller must change that item's state to show that a node is sending
///   it.
pub fn assign(
    session: &mut DeviceSession,
    plan: &Plan,
    proposal: &PlanDownlink,
    now: WallTime,
) -> (PlanReply, Option<u32>) {
    for request in &plan.requests {
        if request.cid == CID_DEV_STATUS {
            session.status_requested_at = Some(now);
            continue;
        }
        session.pending.retain(|pending| pending.cid != request.cid);
        session.pending.push(request.clone());
    }
    if plan.item.is_some() {
        session.item_for = Some(proposal.uplink_f_cnt);
    }
    let counts_apart = (plan.item.is_some() || proposal.for_relay) && session.has_a_f_cnt_down();
    let (counter, mut next_f_cnt) = if counts_apart {
        (&mut session.a_f_cnt_down, proposal.next_a_f_cnt)
    } else {
        (&mut session.n_f_cnt_down, proposal.next_f_cnt)
    };
    if let Some(wanted) = plan.item.as_ref().and_then(|item| item.encrypted_f_cnt) {
        next_f_cnt = move_to(counter, proposal.owner, next_f_cnt, wanted);
    }
    let reserved = if counts_apart {
        reserve_range(counter, proposal.owner, next_f_cnt, 1)
    } else {
        reserve_with_plan(session, proposal.owner, next_f_cnt, now)
    };
    let f_cnt = reserved.map(|range| range.lo);
    if never_gives_up(session) {
        for pending in &mut session.pending {
            let is_carried = plan.requests.iter().any(|request| request.cid == pending.cid);
            pending.f_cnt_down = if is_carried { f_cnt } else { pending.f_cnt_down };
        }
    }
    if let Some(dialogue) = &mut session.dialogue
        && plan.requests.iter().any(|request| request.cid == CID_DEV_STATUS)
    {
        dialogue.status_f_cnt_down = f_cnt;
    }
    let reply = PlanReply::Planned {
        requests: plan.request_bytes().into(),
        item: plan.item.clone(),
        f_pending: plan.f_pending,
        range: reserved.filter(|_| !counts_apart),
        a_range: reserved.filter(|_| counts_apart),
    };
    (reply, f_cnt)
}

/// Returns the downlink frame counter that the sending node would use next. If the node has no
/// reserved range, the function returns the frame counter at which a new range would start.
fn next_f_cnt_of(counter: &DownlinkCounter, owner: NodeId, next_f_cnt: Option<u32>) -> u32 {
    own_part(counter, owner, next_f_cnt).map_or(counter.next, |current| current.lo)
}

/// Skips ahead so that the node's next downlink uses the frame counter `wanted`. The frame counter
/// `wanted` must not have been reserved for any other node.
///
/// * Returns the frame counter that the node will use next, or `None` if the cluster must first
///   reserve new counters for the node.
fn move_to(
    counter: &mut DownlinkCounter,
    owner: NodeId,
    next_f_cnt: Option<u32>,
    wanted: u32,
) -> Option<u32> {
    match own_part(counter, owner, next_f_cnt) {
        Some(current) if wanted < current.hi => {
            skip(counter, wanted.saturating_sub(current.lo));
            Some(wanted)
        }
        Some(_) | None if next_f_cnt_of(counter, owner, next_f_cnt) == wanted => next_f_cnt,
        Some(_) | None => {
            raise_next(counter, wanted);
            None
        }
    }
}

/// Returns whether an item that is too long for these receive windows waits for later ones.
fn waits_to_fit(
    session: &DeviceSession,
    profile: &MacProfile,
    (item, queue): (&QueueItem<'_>, &[QueueItem<'_>]),
    now: WallTime,
) -> bool {
    let Ok(region) = profile.region_table() else { return false };
    let dwell_time = downlink_dwell_time(session, region) == Some(true);
    let mut rooms = (0..=15).filter_map(|dr| region.max_payload(dr, dwell_time));
    let gives_way = item.expires_at.is_none()
        && queue.last().is_some_and(|last| last.id != item.id)
        && item.too_long_since.is_some_and(|since| now.since(since) >= HOLDS_UP_MAX);
    session.link.as_ref().is_some_and(|link| link.dr_may_rise)
        && rooms.any(|room| item.data.len() <= room.frm_payload.into())
        && !gives_way
}

/// The reason why a queue item can never be sent; `None` if it can be sent.
fn discard_reason(
    session: &DeviceSession,
    item: &QueueItem<'_>,
    proposal: &PlanDownlink,
    now: WallTime,
) -> Option<DiscardReason> {
    if item.expires_at.is_some_and(|at| at <= now) {
        return Some(DiscardReason::Expired);
    }
    if item.data.len() > usize::from(proposal.max_payload) {
        return Some(DiscardReason::TooLarge);
    }
    if session.join_server.is_some() && item.encrypted_f_cnt.is_none() {
        return Some(DiscardReason::NotEncrypted);
    }
    let (counter, next_f_cnt) = if session.mac_version.is_1_1() {
        (&session.a_f_cnt_down, proposal.next_a_f_cnt)
    } else {
        (&session.n_f_cnt_down, proposal.next_f_cnt)
    };
    let wanted = item.encrypted_f_cnt?;
    let usable = next_f_cnt_of(counter, proposal.owner, next_f_cnt);
    // The application encrypted the payload for one specific frame counter (`wanted`). The payload
    // can be sent only if no other downlink has used that counter. A frame counter is safe to use
    // if it has never been reserved. The sending node can also safely use any unused frame counter
    // from its own reserved range. A frame counter that was reserved for another node might already
    // have been used.
    let own = own_part(counter, proposal.owner, next_f_cnt);
    let is_own = own.is_some_and(|current| (current.lo..current.hi).contains(&wanted));
    let reachable =
        wanted >= counter.next && wanted - counter.next <= ENCRYPTED_SKIP_MAX && wanted < u32::MAX;
    (wanted != usable && !is_own && !reachable).then_some(DiscardReason::WrongFCnt)
}

fn assigned(item: &QueueItem<'_>) -> AssignedItem {
    AssignedItem {
        item_id: item.id,
        f_port: item.f_port,
        confirmed: item.confirmed,
        data: item.data.clone(),
        encrypted_f_cnt: item.encrypted_f_cnt,
    }
}
