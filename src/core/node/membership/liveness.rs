//! Tracks which of the other nodes are alive. This module runs the failure detector, and reports
//! changes in a member's liveness as events. On the Raft leader, this module also commits each
//! member's status to the replicated state.
//!
//! Any message from a node, or a new connection to that node, is evidence that the node is alive.
//! The cluster's correctness never depends on a member's status. If a member's status in the
//! replicated state disagrees with the failure detector, the leader proposes a corrected status.
//! Each member's status changes at most once a second. This module never overwrites the statuses
//! `Joining`, `Leaving` and `Revoked`, because other parts of the server manage them.

use std::collections::BTreeMap;

use clock::{Duration, Instant, Now};
use cluster::failure_detector::{Effect, FailureDetector, PeerState};
use futures_channel::oneshot::Receiver;
use mac::NodeId;
use planted_bugs::Bug;
use reports::{MemberEvent, MemberEventKind, MemberEventPage};
use serde_json::Value;
use store::{Change, Command, Member, MemberStatus};

use crate::context::{Advance, Context, Phase};
use crate::feeds::MemberFeed;
use crate::outbox::Owner;
use crate::peers::PeerMessage;
use crate::timers::Timer;

/// Minimum time between two proposals to change the same member's status.
const CHANGE_EVERY: Duration = Duration::from_secs(1);
/// When a member comes back after being down, the leader pings it at this interval. The member's
/// response tells the leader how much of the Raft log the member has applied.
const PING_EVERY: Duration = Duration::from_millis(500);
/// A member is considered caught up if it is fewer than this many Raft log entries behind the
/// leader.
const CAUGHT_UP_WITHIN: u64 = 100;
/// Maximum number of pending indirect probes. In an indirect probe, another node asks this node to
/// ping a silent member.
const PROBES_MAX: usize = 256;
/// How many sequence numbers each Raft log entry reserves for membership events. The log entry at
/// `index` reserves the sequence numbers starting at `index * EVENTS_PER_ENTRY`. The first 128
/// sequence numbers are for events that the log entry causes. The last 128 sequence numbers are for
/// events that this node detects locally before it applies the next log entry. For example, this
/// node might detect that a member has stopped responding.
const EVENTS_PER_ENTRY: u64 = 256;

/// The status that another node reported in its most recent [`PeerMessage::Pong`].
#[derive(Clone, Copy, Debug)]
pub(crate) struct PeerReport {
    pub(crate) applied: u64,
    pub(crate) boot: u64,
    /// Number of uplinks on that node that have been waiting several seconds to be committed.
    pub(crate) buffered: u64,
}

/// The last known status of a member. The node compares a new status with this record to decide
/// which membership events to emit.
#[derive(Clone, Debug)]
struct KnownStatus {
    status: MemberStatus,
    /// The member's boot counter at the time it was marked as down.
    down_boot: Option<u64>,
    /// Whether the member was down because of a network partition, rather than because its process
    /// had stopped.
    partitioned: bool,
    /// Whether the member has fallen silent and this node has already emitted `PartitionOccurred`
    /// for it.
    reported: bool,
}

/// This node's view of which other nodes are alive.
#[derive(Debug)]
pub(crate) struct Liveness {
    detector: FailureDetector,
    /// The pending indirect probes: requests from other nodes to check whether a member is alive.
    /// Each entry holds the node that requested the probe, the member to ping, and the deadline for
    /// responding.
    probes: Vec<(NodeId, NodeId, Instant)>,
    probe_timeout: Duration,
    reports: BTreeMap<NodeId, PeerReport>,
    changed_at: BTreeMap<NodeId, Instant>,
    known: BTreeMap<NodeId, KnownStatus>,
    /// The counters that give membership events their sequence numbers. The first field is a Raft
    /// log index, and both counters reset to zero when that index changes. The tuple's second field
    /// counts the membership events caused by the log entry at that index. The tuple's third field
    /// counts the membership events that this node has detected locally.
    sequences: (u64, u64, u64),
    feed: MemberFeed,
}

impl Liveness {
    pub(crate) fn new(own: NodeId, ticktime: Duration, seed: [u8; 32]) -> Self {
        Self {
            detector: FailureDetector::new(own.0, ticktime, seed),
            probes: Vec::new(),
            probe_timeout: ticktime / 4,
            reports: BTreeMap::new(),
            changed_at: BTreeMap::new(),
            known: BTreeMap::new(),
            sequences: (0, 0, 0),
            feed: MemberFeed::default(),
        }
    }

    /// Returns the time at which [`Self::poll_detector`] must next be called, and a short string
    /// that describes the reason.
    pub(crate) fn poll_timeout(&self) -> Option<(Instant, &'static str)> {
        self.detector.poll_timeout()
    }

    /// Allocates a sequence number for a membership event. The Raft log entry at `index` reserves
    /// 256 sequence numbers for membership events. Returns `None` if no sequence number is left for
    /// the event. The first 128 sequence numbers are for events that the log entry causes, and the
    /// rest are for events that this node detects locally.
    fn next_sequence(&mut self, index: u64, decided: bool) -> Option<u64> {
        if self.sequences.0 != index {
            self.sequences = (index, 0, 0);
        }
        let half = EVENTS_PER_ENTRY / 2;
        let (count, base) =
            if decided { (&mut self.sequences.1, 0) } else { (&mut self.sequences.2, half) };
        let next_sequence = (*count < half).then_some(index * EVENTS_PER_ENTRY + base + *count)?;
        *count += 1;
        Some(next_sequence)
    }

    /// Records a member's current status, and returns the events to emit for the status change, in
    /// order.
    fn transitions(&mut self, id: NodeId, member: &Member) -> Vec<MemberEventKind> {
        let before = self.known.insert(
            id,
            KnownStatus {
                status: member.status,
                down_boot: None,
                partitioned: false,
                reported: false,
            },
        );
        let old = before.as_ref().map(|known| known.status);
        let Some(known) = self.known.get_mut(&id) else { return Vec::new() };
        if let Some(before) = &before {
            known.down_boot = before.down_boot;
            (known.partitioned, known.reported) = (before.partitioned, before.reported);
        }
        if old == Some(member.status) {
            return Vec::new();
        }
        match member.status {
            MemberStatus::Joining => vec![MemberEventKind::Joining],
            MemberStatus::Leaving => vec![MemberEventKind::Leaving],
            MemberStatus::Cleaned => vec![MemberEventKind::Cleaned],
            MemberStatus::Revoked => vec![MemberEventKind::Left],
            MemberStatus::Down => {
                known.down_boot = Some(member.boot);
                vec![MemberEventKind::Down]
            }
            MemberStatus::Healing => {
                known.partitioned = known.down_boot == Some(member.boot);
                // If this node noticed the member going silent, it has already emitted a
                // `PartitionOccurred` event. Do not emit a second `PartitionOccurred` event.
                let is_new = known.partitioned && !known.reported;
                let partitioned = is_new.then_some(MemberEventKind::PartitionOccurred);
                partitioned.into_iter().chain([MemberEventKind::Healing]).collect()
            }
            MemberStatus::Up => {
                let healed = core::mem::take(&mut known.partitioned);
                (known.reported, known.down_boot) = (false, None);
                let healed = healed.then_some(MemberEventKind::PartitionHealed);
                healed.into_iter().chain([MemberEventKind::Up]).collect()
            }
        }
    }
}

/// Returns the status that a member should have, or `None` if its status in the replicated state
/// needs no change.
fn wanted(
    member: &Member,
    life: PeerState,
    report: Option<PeerReport>,
    applied: u64,
) -> Option<MemberStatus> {
    let (status, alive) = (member.status, life == PeerState::Alive);
    match status {
        MemberStatus::Up | MemberStatus::Healing if life == PeerState::Down => {
            Some(MemberStatus::Down)
        }
        // A member that was down is responding again. The member has either restarted or been cut
        // off by a network partition. If the member has restarted, it must stay `Down` until the
        // cluster has recorded the restart. The member's ping response contains its boot counter.
        // If the replicated state holds the same boot counter, the member either has not restarted
        // or its restart is already recorded.
        MemberStatus::Down | MemberStatus::Cleaned
            if alive && report.is_some_and(|report| report.boot == member.boot) =>
        {
            let skips = planted_bugs::planted(Bug::HealingSkipped);
            Some(if skips { MemberStatus::Up } else { MemberStatus::Healing })
        }
        // A member has fully recovered when it has caught up with the Raft log and has no backlog
        // of uncommitted uplinks.
        MemberStatus::Healing
            if alive
                && report.is_some_and(|report| {
                    report.applied + CAUGHT_UP_WITHIN > applied && report.buffered == 0
                }) =>
        {
            Some(MemberStatus::Up)
        }
        MemberStatus::Up
        | MemberStatus::Healing
        | MemberStatus::Down
        | MemberStatus::Joining
        | MemberStatus::Leaving
        | MemberStatus::Cleaned
        | MemberStatus::Revoked => None,
    }
}

impl Liveness {
    /// Returns whether this node has heard from the member recently.
    pub(crate) fn hears(&self, id: NodeId) -> bool {
        self.detector.state(id.0) == Some(PeerState::Alive)
    }

    /// Returns whether the member is back after a network partition but is not yet `Up`. Returns
    /// false if the member's boot counter shows that it has restarted since the partition began.
    pub(crate) fn was_partitioned(&self, id: NodeId, boot: u64) -> bool {
        self.known.get(&id).is_some_and(|known| known.partitioned && known.down_boot == Some(boot))
    }

    /// Returns whether the member has stopped responding without closing its connections.
    pub(crate) fn fell_silent(&self, id: NodeId) -> bool {
        self.known.get(&id).is_some_and(|known| known.reported)
    }

    /// Records that a `PartitionOccurred` event is being emitted for member `id`. Returns false if
    /// that event was already emitted, or if the member is unknown.
    fn mark_reported(&mut self, id: NodeId) -> bool {
        let known = self.known.get_mut(&id);
        known.is_some_and(|known| !core::mem::replace(&mut known.reported, true))
    }

    pub(crate) fn member_events(
        &mut self,
        after: Option<u64>,
        wait: bool,
    ) -> Receiver<MemberEventPage> {
        self.feed.watch(after, wait)
    }

    /// Emits the events of the members that have changed. Returns whether any may have.
    pub(crate) fn follow(&mut self, cx: &mut Context, now: Now, advance: Advance<'_>) -> bool {
        let Advance::Entry { applied, .. } = advance else {
            self.members_restored(cx, now);
            return true;
        };
        let mut has_changed = false;
        for change in &applied.changes {
            if let Change::Member(id) = change {
                self.member_changed(cx, now, *id);
                has_changed = true;
            }
        }
        has_changed
    }

    /// Emits a `PartitionOccurred` event for a node that has stopped responding without closing its
    /// connection. The event might be a false alarm, because a peer that has lost power looks the
    /// same as a peer behind a network partition.
    pub(crate) fn handle_peer_silent(&mut self, cx: &mut Context, now: Now, node: NodeId) {
        if self.mark_reported(node) {
            self.seen(cx, now, node, MemberEventKind::PartitionOccurred);
        }
    }

    /// Records that another node is alive.
    pub(crate) fn handle_alive(&mut self, cx: &mut Context, now: Now, node: NodeId) {
        self.detector.handle_received(now.instant, node.0);
        let confirmed = self.probes.extract_if(.., |(_, target, _)| *target == node);
        for (requester, target, until) in confirmed {
            if now.instant <= until {
                cx.peers.send(requester, PeerMessage::Probed { target });
            }
        }
    }

    /// Notifies the failure detector that the link to another node has gone down.
    pub(crate) fn handle_link_down(&mut self, now: Now, node: NodeId) {
        self.detector.handle_lost(now.instant, node.0);
    }

    pub(crate) fn handle_pong(&mut self, node: NodeId, report: PeerReport) {
        self.reports.insert(node, report);
    }

    /// Handles an indirect probe: pings the node `target` on behalf of the node `requester`.
    pub(crate) fn handle_probe(
        &mut self,
        cx: &mut Context,
        now: Now,
        requester: NodeId,
        target: NodeId,
    ) {
        if self.probes.len() < PROBES_MAX {
            let until = now.instant + self.probe_timeout;
            self.probes.push((requester, target, until));
            cx.peers.send(target, PeerMessage::Ping);
        }
    }

    pub(crate) fn handle_probed(&mut self, now: Now, via: NodeId, target: NodeId) {
        self.detector.handle_probe_response(now.instant, target.0, via.0, true);
    }

    /// Passes the current list of cluster members to the failure detector.
    pub(crate) fn watch_members(&mut self, cx: &Context, now: Now) {
        let live = cx.state.live_members().map(|(id, _)| id.0).collect();
        self.detector.set_members(now.instant, &live);
        self.reports.retain(|id, _| live.contains(&id.0));
        self.changed_at.retain(|id, _| live.contains(&id.0));
    }

    /// Lets the failure detector handle its timeouts, and discards indirect probes that have
    /// expired.
    pub(crate) fn handle_timeout(&mut self, now: Now) {
        self.detector.handle_timeout(now.instant);
        self.probes.retain(|(_, _, until)| now.instant <= *until);
    }

    /// Sends the failure detector's pings and indirect probes to other nodes, and publishes the
    /// detector's findings as events. On the Raft leader, this function also proposes any necessary
    /// changes to member statuses.
    pub(crate) fn poll_detector(&mut self, cx: &mut Context, now: Now) {
        while let Some(effect) = self.detector.poll_effect() {
            match effect {
                Effect::Ping { to } => cx.peers.send(NodeId(to), PeerMessage::Ping),
                Effect::ProbeVia { via, target } => {
                    let target = NodeId(target);
                    cx.peers.send(NodeId(via), PeerMessage::Probe { target });
                }
                Effect::Suspected { node } => {
                    self.seen(cx, now, NodeId(node), MemberEventKind::Suspected)
                }
                Effect::Down { node } => {
                    self.reports.remove(&NodeId(node));
                    self.seen(cx, now, NodeId(node), MemberEventKind::Unheard);
                }
                Effect::Up { node } => {
                    self.seen(cx, now, NodeId(node), MemberEventKind::Heard);
                    self.short_partition_ended(cx, now, NodeId(node));
                }
            }
        }
        self.write_statuses(cx, now);
    }

    /// Emits `PartitionHealed` after a brief network partition. This handles the case where the
    /// partition ended before the cluster could mark the member as down.
    fn short_partition_ended(&mut self, cx: &mut Context, now: Now, node: NodeId) {
        let Some(known) = self.known.get_mut(&node) else { return };
        if known.status == MemberStatus::Up && core::mem::take(&mut known.reported) {
            self.seen(cx, now, node, MemberEventKind::PartitionHealed);
        }
    }

    /// Publishes a membership event that this node detected locally, such as a member falling
    /// silent. This method also counts the event in the `tern_members_total` metric.
    fn seen(&mut self, cx: &mut Context, now: Now, node: NodeId, event: MemberEventKind) {
        cx.metrics.members.count(match event {
            MemberEventKind::Suspected => "suspected",
            MemberEventKind::Unheard => "unheard",
            MemberEventKind::Heard => "heard",
            MemberEventKind::PartitionOccurred => "partition_occurred",
            MemberEventKind::PartitionHealed => "partition_healed",
            MemberEventKind::Joining
            | MemberEventKind::Up
            | MemberEventKind::Down
            | MemberEventKind::Healing
            | MemberEventKind::Leaving
            | MemberEventKind::Cleaned
            | MemberEventKind::Left => return,
        });
        let index = cx.state.applied_index();
        let name = cx.state.member_name(node);
        if let Some(sequence) = self.next_sequence(index, false) {
            self.publish(
                cx,
                now,
                MemberEvent { sequence, event, name, node_id: node.0, time: now.wall },
            );
        }
    }

    /// Publishes a membership event to API clients and on this node's `$SYS` topics. Only MQTT
    /// clients with server-wide access receive the event.
    fn publish(&mut self, cx: &mut Context, now: Now, event: MemberEvent) {
        let own = cx.state.member_name(cx.node);
        if let Ok(json) = serde_json::to_vec(&event)
            && let Ok(Value::String(kind)) = serde_json::to_value(event.event)
        {
            let topic = format!("$SYS/brokers/{own}/cluster/{kind}");
            cx.publish_notice(now, &topic, json);
        }
        self.feed.add(event);
    }

    /// Emits events after the cluster has committed a change to a member's status.
    fn member_changed(&mut self, cx: &mut Context, now: Now, id: NodeId) {
        let Some(member) = cx.state.member(id).cloned() else { return };
        for event in self.transitions(id, &member) {
            let Some(sequence) = self.next_sequence(cx.state.applied_index(), true) else {
                return;
            };
            let name = member.identity.name.clone();
            // A booting node replays old Raft entries, and must not write log messages about those
            // past changes a second time.
            if matches!(event, MemberEventKind::Down) && cx.phase == Phase::Serving && id != cx.node
            {
                tracing::info!(node = name, "the cluster counts a member as down");
            }
            let event = MemberEvent { sequence, event, name, node_id: id.0, time: cx.state.now() };
            self.publish(cx, now, event);
        }
    }

    /// Emits events for the members whose status changed when this node installed a Raft snapshot.
    /// If this node knew of no members before the snapshot, the method records each member's status
    /// without emitting events.
    fn members_restored(&mut self, cx: &mut Context, now: Now) {
        let first = self.known.is_empty();
        let ids: Vec<NodeId> = cx.state.members().map(|(id, _)| id).collect();
        for id in ids {
            if first {
                let Some(member) = cx.state.member(id) else { continue };
                let down_boot = (member.status == MemberStatus::Down).then_some(member.boot);
                let known = KnownStatus {
                    status: member.status,
                    down_boot,
                    partitioned: false,
                    reported: false,
                };
                self.known.insert(id, known);
            } else {
                self.member_changed(cx, now, id);
            }
        }
    }

    /// Proposes a status change for each member whose status in the replicated state is out of
    /// date. Only the Raft leader does this, based on its failure detector.
    fn write_statuses(&mut self, cx: &mut Context, now: Now) {
        let leads = cx.is_leader() && cx.quorum;
        if !leads || cx.phase != Phase::Serving || cx.state.cluster().is_none() {
            return;
        }
        let applied = cx.state.applied_index();
        let mut changes = Vec::new();
        let mut proposed = false;
        for (id, member) in cx.state.live_members() {
            let own = id == cx.node;
            let life = if own { Some(PeerState::Alive) } else { self.detector.state(id.0) };
            let report = match own {
                true => Some(PeerReport { applied, boot: member.boot, buffered: 0 }),
                false => self.reports.get(&id).copied(),
            };
            let Some(life) = life else { continue };
            use MemberStatus::{Cleaned, Down, Healing};
            let returns = matches!(member.status, Down | Healing | Cleaned);
            match wanted(member, life, report, applied) {
                Some(status) => changes.push((id, status)),
                None if returns
                    && life == PeerState::Alive
                    && !cx.timers.is_set(Timer::MemberStatuses) =>
                {
                    cx.peers.send(id, PeerMessage::Ping);
                    proposed = true;
                }
                None => {}
            }
        }
        if proposed {
            cx.timers.set_by(Timer::MemberStatuses, now.instant + PING_EVERY);
        }
        for (id, status) in changes {
            self.write_status(cx, now.instant, id, status);
        }
    }

    fn write_status(&mut self, cx: &mut Context, now: Instant, id: NodeId, status: MemberStatus) {
        if cx.outbox.is_open(Owner::MemberStatus(id)) {
            return;
        }
        if let Some(at) = self.changed_at.get(&id)
            && now < *at + CHANGE_EVERY
        {
            return cx.timers.set_by(Timer::MemberStatuses, *at + CHANGE_EVERY);
        }
        self.changed_at.insert(id, now);
        cx.propose(Owner::MemberStatus(id), Command::SetMemberStatus { node: id, status });
    }
}

/// Responds to a ping from another node.
pub(crate) fn handle_ping(cx: &mut Context, now: Now, node: NodeId) {
    let applied = cx.state.applied_index();
    let buffered = u64::try_from(cx.mac.backlog(now.instant)).ok();
    cx.peers.send(node, PeerMessage::Pong { applied, boot: cx.boot, buffered });
}

#[cfg(test)]
mod tests {
    use super::*;

    fn member(status: MemberStatus, boot: u64) -> Member {
        Member { status, boot, ..Member::default() }
    }

    fn report(applied: u64, boot: u64) -> Option<PeerReport> {
        Some(PeerReport { applied, boot, buffered: 0 })
    }

    #[test]
    fn a_status_is_written_where_it_is_wrong_and_never_over_what_others_decide() {
        use MemberStatus as S;
        let up = member(S::Up, 3);
        assert_eq!(wanted(&up, PeerState::Down, None, 500), Some(S::Down));
        assert_eq!(wanted(&up, PeerState::Suspected, None, 500), None);
        let down = member(S::Down, 3);
        assert_eq!(wanted(&down, PeerState::Alive, report(0, 3), 500), Some(S::Healing));
        assert_eq!(
            wanted(&down, PeerState::Alive, report(0, 4), 500),
            None,
            "its start is to come"
        );
        assert_eq!(wanted(&down, PeerState::Alive, None, 500), None);
        let healing = member(S::Healing, 3);
        assert_eq!(wanted(&healing, PeerState::Alive, report(400, 3), 500), None);
        assert_eq!(wanted(&healing, PeerState::Alive, report(401, 3), 500), Some(S::Up));
        let with_frames = report(500, 3).map(|report| PeerReport { buffered: 1, ..report });
        assert_eq!(wanted(&healing, PeerState::Alive, with_frames, 500), None);
        assert_eq!(wanted(&healing, PeerState::Down, report(401, 3), 500), Some(S::Down));
        let cleaned = member(S::Cleaned, 3);
        assert_eq!(wanted(&cleaned, PeerState::Alive, report(0, 3), 500), Some(S::Healing));
        assert_eq!(wanted(&cleaned, PeerState::Down, None, 500), None);
        for status in [S::Joining, S::Leaving, S::Revoked] {
            for life in [PeerState::Alive, PeerState::Suspected, PeerState::Down] {
                assert_eq!(wanted(&member(status, 3), life, report(500, 3), 500), None);
            }
        }
    }

    #[test]
    fn a_partition_is_told_from_a_restart_by_the_number_of_starts() {
        use MemberEventKind as N;
        use MemberStatus as S;
        let mut live = Liveness::new(NodeId(1), Duration::from_secs(10), [1; 32]);
        let id = NodeId(2);
        let mut transitions = |status, boot| live.transitions(id, &member(status, boot));
        assert_eq!(transitions(S::Joining, 0), [N::Joining]);
        assert_eq!(transitions(S::Up, 1), [N::Up]);
        assert_eq!(transitions(S::Up, 2), [], "moved, or started anew in time");
        assert_eq!(transitions(S::Down, 2), [N::Down]);
        assert_eq!(transitions(S::Healing, 2), [N::PartitionOccurred, N::Healing]);
        assert_eq!(transitions(S::Up, 2), [N::PartitionHealed, N::Up]);
        assert_eq!(transitions(S::Down, 2), [N::Down]);
        assert_eq!(transitions(S::Down, 3), [], "its start");
        assert_eq!(transitions(S::Healing, 3), [N::Healing]);
        assert_eq!(transitions(S::Up, 3), [N::Up]);
        assert_eq!(transitions(S::Leaving, 3), [N::Leaving]);
        assert_eq!(transitions(S::Revoked, 3), [N::Left]);
    }

    #[test]
    fn committed_events_have_the_same_sequence_on_every_node_whatever_each_has_seen() {
        let mut live = Liveness::new(NodeId(1), Duration::from_secs(10), [1; 32]);
        let mut other = Liveness::new(NodeId(2), Duration::from_secs(10), [2; 32]);
        assert_eq!(live.next_sequence(7, false), Some(7 * 256 + 128));
        assert_eq!(live.next_sequence(8, true), Some(8 * 256));
        assert_eq!(live.next_sequence(8, false), Some(8 * 256 + 128));
        assert_eq!(live.next_sequence(9, true), other.next_sequence(9, true));
        assert_eq!((0..200).filter_map(|_| live.next_sequence(10, true)).count(), 128);
    }
}
