//! Lets a node continue to operate when the cluster has no quorum. A node that boots during a
//! network partition starts serving without a leader.

use clock::{Duration, Instant, Now, WallTime};
use reports::{BufferedUplinks, ClusterInfo};
use store::Command;

use crate::context::{Context, Phase};
use crate::metrics::drops::DropReason;
use crate::outbox::Owner;
use crate::timers::Timer;

/// How long a booting node waits for a Raft leader before it starts serving without one.
const ALONE_AFTER: Duration = Duration::from_secs(4);
/// How long a node goes without a leader before it logs the loss of its majority. An election after
/// a leader's failure takes up to 1.5 s.
const WARN_AFTER: Duration = Duration::from_secs(2);
/// Interval between a node's reports to the cluster. Each report says that the node has no uplinks
/// left waiting to be committed. A node skips the report if the cluster has committed no uplinks
/// since the previous report.
const SETTLE_EVERY: Duration = Duration::from_secs(60);

/// The state that a node needs to boot and run without a quorum. This struct also tracks when the
/// node should next tell the cluster that all its uplinks are committed.
#[derive(Debug, Default)]
pub(crate) struct QuorumLoss {
    /// Whether the node has logged the loss of its majority, and not yet its return.
    has_warned: bool,
    /// Index of the last Raft log entry that contained an uplink.
    last_uplink: u64,
    /// The time at which this node was left without a Raft leader, or `None` while there is a
    /// leader.
    since: Option<WallTime>,
}

impl QuorumLoss {
    pub(crate) fn handle_leader(&mut self, cx: &mut Context, now: Now, has_started: bool) {
        let has_leader = cx.leader.is_some();
        if has_leader {
            cx.timers.cancel(Timer::StartAlone);
            cx.timers.cancel(Timer::LostMajority);
        } else if !has_started {
            cx.timers.set_by(Timer::StartAlone, now.instant + ALONE_AFTER);
        } else if !self.has_warned {
            cx.timers.set_by(Timer::LostMajority, now.instant + WARN_AFTER);
        }
        if has_leader && core::mem::take(&mut self.has_warned) {
            tracing::info!("the majority of the cluster is back");
        }
        self.since = (!has_leader).then(|| self.since.unwrap_or(now.wall));
    }

    /// Records that the Raft log entry at `index` contained an uplink.
    pub(crate) fn note_frame(&mut self, cx: &mut Context, now: Instant, index: u64) {
        if core::mem::replace(&mut self.last_uplink, index) != index {
            cx.timers.set_by(Timer::Settled, now + SETTLE_EVERY);
        }
    }

    pub(crate) fn complete_cluster_info(&self, cx: &Context, mut info: ClusterInfo) -> ClusterInfo {
        info.kept = kept(cx);
        if info.kept.dropped > 0 {
            info.advice.push(format!(
                "{} frames were lost since the start of this node, because its inbox was full: \
                 free some disk space, or raise storage.hold",
                info.kept.dropped
            ));
        }
        if info.kept.joins > 0 {
            info.advice.push(format!(
                "joins that were answered without a majority wait on this node: {}; keep its data \
                 folder, or these devices must join again",
                info.kept.joins
            ));
        }
        let downlinks: usize = cx.mac.local_queues().all().map(|queue| queue.items.len()).sum();
        if downlinks > 0 {
            info.advice.push(format!(
                "downlinks that only this node knows, sent or not: {downlinks}; their events \
                 follow when the majority is back"
            ));
        }
        info.no_quorum_since = self.since.filter(|_| !info.quorum);
        if !info.quorum {
            super::services::describe(cx, &mut info);
        }
        info
    }

    /// Ends the wait for a Raft leader at boot, and starts serving without a leader.
    pub(crate) fn start_alone(&mut self, cx: &mut Context, now: Now) {
        if cx.phase != Phase::Starting {
            return;
        }
        if !cx.state.may_serve() || !cx.state.member(cx.node).is_some_and(store::Member::is_live) {
            // The node might still be replaying its Raft log, so check again later.
            return cx.timers.set(Timer::StartAlone, now.instant + ALONE_AFTER);
        }
        self.warn_of_lost_majority(cx);
        cx.serve();
    }

    pub(crate) fn warn_of_lost_majority(&mut self, cx: &Context) {
        self.has_warned = true;
        let others = cx.state.live_members().filter(|(id, _)| *id != cx.node);
        let missing = others.filter(|(id, _)| !cx.peers.is_connected(*id));
        let missing: Vec<&str> = missing.map(|(_, member)| &*member.identity.name).collect();
        tracing::warn!(
            unreachable = missing.join(","),
            "no majority of the cluster answers: this node takes frames, acknowledges them with \
             its reserved frame counters, and buffers them until the others are back"
        );
    }

    /// Reports to the cluster that this node has no uncommitted uplinks left. The replicated state
    /// remembers gaps in each device's uplink frame counters, so that it can accept late uplinks.
    /// After every node has reported that all its uplinks are committed, no late uplink can arrive.
    /// The cluster can then forget the gaps in the frame counters.
    pub(crate) fn report_settled(&self, cx: &mut Context, now: Now) {
        let index = cx.state.applied_index();
        let reported = cx.state.member(cx.node).and_then(|member| member.settled);
        if reported >= Some(self.last_uplink) {
            return;
        }
        let is_settled = cx.mac.is_settled() && cx.inbox.is_settled();
        if cx.quorum && is_settled && !cx.outbox.is_open(Owner::Settled) {
            cx.propose(Owner::Settled, Command::Settled { node: cx.node, index });
        } else {
            cx.timers.set(Timer::Settled, now.instant + SETTLE_EVERY / 10);
        }
    }
}

/// Returns what waits on this node's disk for the cluster.
pub(crate) fn kept(cx: &Context) -> BufferedUplinks {
    let stats = cx.mac.buffer_stats();
    BufferedUplinks {
        frames: (stats.frames + cx.inbox.kept(cx.quorum)) as u64,
        acknowledged: stats.acked as u64,
        since: stats.since,
        dropped: cx.metrics.drops.count(DropReason::UplinkBufferFull),
        joins: cx.local_sessions.len() as u64,
    }
}
