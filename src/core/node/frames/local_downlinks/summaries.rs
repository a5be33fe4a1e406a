//! What the nodes tell each other of their local queues, until the log has them.
//!
//! A peer needs the frame counters to verify acknowledgements of LoRaWAN 1.1. It also holds back
//! the device's other downlinks, which could overtake or undo the local ones.

use std::collections::BTreeMap;

use clock::{Duration, Instant, Now};
use lorawan::{DevEui, Downlink, DownlinkTiming};
use mac::{Devices as _, LocalQueue, NodeId, RequestId, SessionEpoch};
use minicbor::{Decode, Encode};
use store::State;

use crate::context::Context;
use crate::peers::PeerMessage;

const F_CNTS_MAX: usize = 8;
const PER_MESSAGE: usize = 256;
/// Enough for the queues of 16 nodes. Further summaries of peers are dropped.
const SUMMARIES_MAX: usize = 65_536;
/// A peer can stay without a quorum, so the log's items wait no longer than this for its queue.
const AWAITED_FOR: Duration = Duration::from_secs(30);
/// A peer has got the summaries by then, even over a link that loses segments.
const KNOWN_AFTER: Duration = Duration::from_secs(10);

#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub(crate) struct QueueSummary {
    #[n(0)]
    dev_eui: DevEui,
    #[n(1)]
    id: RequestId,
    /// The latest frames first, each with whether naming it acknowledges the last confirmed item.
    #[n(2)]
    f_cnts: Vec<(SessionEpoch, u32, bool)>,
}

impl QueueSummary {
    fn of(queue: &LocalQueue) -> Self {
        let (mut f_cnts, mut counts) = (Vec::new(), true);
        for item in queue.items.iter().rev().filter(|item| !item.attempts.is_empty()) {
            f_cnts.extend(item.attempts.iter().rev().map(|it| (it.epoch, it.f_cnt_down, counts)));
            counts &= !item.content.confirmed;
        }
        // Without a confirmed item, no uplink acknowledges this queue.
        f_cnts.truncate(if counts { 0 } else { F_CNTS_MAX });
        Self { dev_eui: queue.dev_eui, id: queue.id, f_cnts }
    }
}

#[derive(Debug)]
struct Entry {
    summary: QueueSummary,
    /// The peer that has the queue, and when it last told of it. `None` for this node's own.
    told: Option<(NodeId, Instant)>,
}

#[derive(Debug, Default)]
pub(crate) struct QueueSummaries {
    entries: BTreeMap<(DevEui, RequestId), Entry>,
    /// When each peer that has lately returned was told of this node's queues.
    shared_at: BTreeMap<NodeId, Instant>,
}

impl QueueSummaries {
    pub(crate) fn note_own(&mut self, queue: &LocalQueue) -> QueueSummary {
        let summary = QueueSummary::of(queue);
        self.entries
            .insert((queue.dev_eui, queue.id), Entry { summary: summary.clone(), told: None });
        summary
    }

    pub(super) fn remove(&mut self, queue: &LocalQueue) {
        self.entries.remove(&(queue.dev_eui, queue.id));
    }

    /// Forgets the queues that a snapshot has taken.
    pub(super) fn refresh(&mut self, state: &State) {
        self.entries.retain(|_, entry| is_open(state, &entry.summary));
    }

    fn of(&self, dev_eui: DevEui) -> impl Iterator<Item = &Entry> {
        let ids = (dev_eui, RequestId([0; 16]))..=(dev_eui, RequestId([u8::MAX; 16]));
        self.entries.range(ids).map(|(_, entry)| entry)
    }

    /// See [`mac::Devices::local_f_cnts`].
    pub(crate) fn f_cnts(&self, dev_eui: DevEui, epoch: SessionEpoch) -> Vec<(u32, bool)> {
        let mut all = Vec::new();
        for Entry { summary, told } in self.of(dev_eui) {
            let sent = summary.f_cnts.iter().filter(|(session, ..)| *session == epoch);
            all.extend(sent.map(|(_, f_cnt, counts)| (*f_cnt, *counts && told.is_none())));
        }
        all
    }

    /// Returns the node that has sent a confirmed local item in a session. Until the log has the
    /// item, only that node can tell what an uplink acknowledges.
    pub(crate) fn sender(
        &self,
        own: NodeId,
        dev_eui: DevEui,
        epoch: SessionEpoch,
    ) -> Option<NodeId> {
        let has_sent =
            |one: &&Entry| one.summary.f_cnts.iter().any(|(session, ..)| *session == epoch);
        Some(self.of(dev_eui).find(has_sent)?.told.map_or(own, |(peer, _)| peer))
    }

    pub(crate) fn is_awaited(&self, now: Instant, dev_eui: DevEui) -> bool {
        self.of(dev_eui).filter_map(|one| one.told).any(|(_, at)| now.since(at) < AWAITED_FOR)
    }

    pub(super) fn is_kept_by(&self, peer: NodeId, dev_eui: DevEui) -> bool {
        self.of(dev_eui).filter_map(|one| one.told).any(|(node, _)| node == peer)
    }
}

fn is_open(state: &State, summary: &QueueSummary) -> bool {
    state.device(summary.dev_eui).is_some_and(|device| !device.has_local_queue(summary.id))
}

/// Tells a peer of all queues. It must know them before it learns the paths to the gateways.
pub(crate) fn share_all(cx: &mut Context, now: Instant, to: NodeId) {
    let shared_at = &mut cx.local_sessions.queues.shared_at;
    shared_at.retain(|_, at| now.since(*at) < KNOWN_AFTER);
    shared_at.insert(to, now);
    let all: Vec<_> = cx.mac.local_queues().all().map(QueueSummary::of).collect();
    for some in all.chunks(PER_MESSAGE) {
        cx.peers.send(to, PeerMessage::LocalQueues(some.to_vec()));
    }
}

/// Returns whether a peer may have planned a class B or C frame before it knew of the device's
/// queue on this node. Such a frame can undo a newer command.
pub(crate) fn crosses_summary(cx: &mut Context, now: Now, from: NodeId, frame: &Downlink) -> bool {
    let shared_at = cx.local_sessions.queues.shared_at.get(&from);
    let has_returned = shared_at.is_some_and(|at| now.instant.since(*at) < KNOWN_AFTER);
    let is_answer = matches!(frame.timing, DownlinkTiming::Delay { .. });
    let Some(dev_addr) = frame.dev_addr.filter(|_| has_returned && !is_answer) else {
        return false;
    };
    let (mac, devices) = cx.mac_with_view(now);
    devices.sessions(dev_addr).iter().any(|view| mac.local_queues().has(view.dev_eui))
}

/// Tells all peers of the queues again, so that they go on waiting for a long hand-over.
pub(super) fn renew(cx: &mut Context) {
    let all: Vec<_> = cx.mac.local_queues().all().map(QueueSummary::of).collect();
    for some in all.chunks(PER_MESSAGE) {
        cx.peers.broadcast(&PeerMessage::LocalQueues(some.to_vec()));
    }
}

pub(crate) fn handle_shared(cx: &mut Context, now: Instant, from: NodeId, all: Vec<QueueSummary>) {
    for summary in all {
        let (known, key) = (&mut cx.local_sessions.queues.entries, (summary.dev_eui, summary.id));
        if known.len() >= SUMMARIES_MAX && !known.contains_key(&key) {
            cx.metrics.network.count("queue_summary_dropped");
        } else if is_open(&cx.state, &summary) {
            known.insert(key, Entry { summary, told: Some((from, now)) });
        }
    }
}
