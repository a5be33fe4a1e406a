//! The Raft proposals that a node makes on its own initiative. For example, a node announces that
//! it has booted, and the leader updates the members' statuses.

use std::collections::{BTreeMap, VecDeque};

use clock::{Duration, Instant, Now, WallTime};
use store::limits::FEATURE_LEVEL;
use store::{Command, MemberStatus, NodeId, Proposal, Reply, RequestId};

use crate::config::BootstrapConfig;
use crate::context::{Context, Phase};
use crate::effect::Effect;

/// Delay before the node retries one of its own housekeeping proposals, such as the announcement
/// that it has booted.
const RETRY_AFTER: Duration = Duration::from_millis(100);

/// A housekeeping proposal: one that the node makes on its own initiative, rather than on behalf of
/// a device or a client.
#[derive(Clone, Debug)]
pub(crate) enum Housekeeping {
    Bootstrap(Box<BootstrapConfig>),
    Boot,
    /// Take old data to the lowest feature level at which a node serves.
    Rise,
    /// Skip ahead in the downlink frame counters. The node has booted from a copy of its data
    /// folder. The original node might have kept running after the copy was made, and used more
    /// downlink frame counters. The node cannot tell which counter values were used, so it skips
    /// ahead to avoid reusing any of them.
    SkipFCnts(WallTime),
    /// Commit a no-op log entry. The cluster's replicated clock advances only when an entry is
    /// committed.
    Tick,
    /// Report that this node has no uncommitted uplinks left. The value is the index of the last
    /// Raft log entry that this node has applied.
    Settled(u64),
    /// Change a member's status in the replicated state to match the failure detector's findings.
    Status(NodeId, MemberStatus),
    /// Record the site of this node.
    Site,
}

/// How far the node's start has come in the log.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum StartStep {
    /// The log has no entry for the node's current boot yet.
    #[default]
    Unreported,
    /// It has that entry, but old data must still rise, or counters be skipped.
    Booted,
    /// Like `Booted`, and the operator was told which members hold up the rise.
    Blocked,
    Done,
}

/// Makes the node's own proposals, and repeats those that have failed.
#[derive(Debug, Default)]
pub(crate) struct Housekeeper {
    bootstrap: Option<Box<BootstrapConfig>>,
    /// This field is set if the node booted from a copy of a data folder. The value is the time at
    /// which the copy was made, according to the cluster's replicated clock.
    copied_at: Option<WallTime>,
    step: StartStep,
    /// The site is proposed at most once in each boot, so that a refusal causes no loop.
    has_proposed_site: bool,
    pending: BTreeMap<RequestId, Housekeeping>,
    /// When each failed proposal is repeated, the earliest first.
    retries: VecDeque<(Instant, RequestId)>,
}

impl Housekeeper {
    pub(crate) fn new(bootstrap: Option<BootstrapConfig>) -> Self {
        Self { bootstrap: bootstrap.map(Box::new), ..Self::default() }
    }

    /// Returns whether the cluster has committed all that this node's start needs.
    pub(crate) fn has_reported(&self) -> bool {
        self.step == StartStep::Done
    }

    pub(crate) fn is_idle(&self) -> bool {
        self.pending.is_empty()
    }

    /// Returns the members for which a new status is proposed.
    pub(crate) fn status_changes(&self) -> impl Iterator<Item = NodeId> {
        self.pending.values().filter_map(|proposal| {
            let Housekeeping::Status(member, _) = proposal else { return None };
            Some(*member)
        })
    }

    pub(crate) fn poll_timeout(&self) -> Option<(Instant, &'static str)> {
        self.retries.front().map(|(at, _)| (*at, "own proposal"))
    }

    pub(crate) fn handle_timeout(&mut self, cx: &mut Context, now: Now) {
        while let Some((_, request)) = self.retries.pop_front_if(|(at, _)| *at <= now.instant) {
            self.propose(cx, request);
        }
    }

    pub(crate) fn handle_failure(&mut self, now: Instant, request: RequestId) {
        match self.pending.get(&request) {
            // The leader checks the member's status again, and makes a new proposal if necessary.
            Some(Housekeeping::Status(..)) => drop(self.pending.remove(&request)),
            Some(_) => self.retries.push_back((now + RETRY_AFTER, request)),
            None => {}
        }
    }

    /// Makes the node's first proposal, once a leader is known.
    pub(crate) fn report_boot(&mut self, cx: &mut Context) {
        // Announce this node's boot to the cluster even if a full disk is blocking normal
        // proposals. Boot announcements (`Boot` commands) are exempt from the restriction on
        // writing to a full disk.
        if cx.leader.is_none() || self.step != StartStep::Unreported || !self.pending.is_empty() {
            return;
        }
        // If no cluster exists yet, this node proposes creating one. If another bootstrap node has
        // already created the cluster, this node just announces that it has booted.
        let own = match self.bootstrap.take() {
            Some(bootstrap) if cx.state.cluster().is_none() => Housekeeping::Bootstrap(bootstrap),
            Some(_) | None => self.first_report(cx),
        };
        self.start(cx, own);
    }

    /// Takes the next step after the node's boot is in the log. The last one begins the service.
    pub(crate) fn continue_start(&mut self, cx: &mut Context) {
        let is_waiting = self
            .pending
            .values()
            .any(|own| matches!(own, Housekeeping::Rise | Housekeeping::SkipFCnts(_)));
        if matches!(self.step, StartStep::Unreported | StartStep::Done) || is_waiting {
            return;
        }
        if !cx.state.may_serve() {
            return self.rise(cx);
        }
        if let Some(copied_at) = self.copied_at.take() {
            return self.start(cx, Housekeeping::SkipFCnts(copied_at));
        }
        self.step = StartStep::Done;
        if cx.phase == Phase::Starting {
            cx.serve();
        }
    }

    fn rise(&mut self, cx: &mut Context) {
        let Some(why) = cx.state.why_no_rise() else { return self.start(cx, Housekeeping::Rise) };
        if core::mem::replace(&mut self.step, StartStep::Blocked) != StartStep::Blocked {
            tracing::warn!("{why}");
        }
    }

    /// Proposes the node's site if the state has another.
    pub(crate) fn report_site(&mut self, cx: &mut Context) {
        let may_propose = self.has_reported() && cx.quorum;
        if may_propose && !self.has_proposed_site && cx.state.member_site(cx.node) != cx.rules.site
        {
            self.has_proposed_site = true;
            self.start(cx, Housekeeping::Site);
        }
    }

    /// Proposes a command on the node's own behalf, under a new request ID. For example, a node
    /// uses this method to announce its boot to the cluster.
    pub(crate) fn start(&mut self, cx: &mut Context, own: Housekeeping) {
        let request = RequestId(cx.random_bytes());
        self.pending.insert(request, own);
        self.propose(cx, request);
    }

    fn propose(&mut self, cx: &mut Context, request: RequestId) {
        let drawn = cx.random_id();
        let command = match self.pending.get(&request) {
            Some(Housekeeping::Bootstrap(bootstrap)) => Command::Bootstrap {
                cluster_id: bootstrap.cluster_id.unwrap_or(drawn),
                cluster_name: bootstrap.cluster_name.clone(),
                node: cx.node,
                admin: bootstrap.admin.clone(),
                tenant: bootstrap.tenant.clone(),
                initial_members: bootstrap.founders.clone(),
                feature_level: Some(bootstrap.feature_level),
            },
            Some(Housekeeping::Boot) => Command::Boot {
                node: cx.node,
                boot: cx.boot,
                feature_level: FEATURE_LEVEL,
                identity: Some(cx.identity.clone()),
            },
            // Each try decides anew, because members start and are upgraded meanwhile.
            Some(Housekeeping::Rise) => match cx.state.rise().filter(|_| !cx.state.may_serve()) {
                Some(command) => command,
                None => return drop(self.pending.remove(&request)),
            },
            Some(Housekeeping::SkipFCnts(copied_at)) => Command::SkipFCnts(*copied_at),
            // As a no-op, set the feature level to the value that it already has.
            Some(Housekeeping::Tick) => Command::RaiseFeatureLevel(cx.state.feature_level()),
            Some(Housekeeping::Settled(index)) => Command::Settled { node: cx.node, index: *index },
            Some(Housekeeping::Status(node, status)) => {
                Command::SetMemberStatus { node: *node, status: *status }
            }
            Some(Housekeeping::Site) => Command::SetMemberSite(cx.node, cx.rules.site),
            None => return,
        };
        cx.effects.push_back(Effect::Propose(Proposal::new(request, command)));
    }

    /// Handles the result of one of this node's housekeeping proposals.
    pub(crate) fn handle_reply(
        &mut self,
        cx: &mut Context,
        now: Instant,
        request: RequestId,
        reply: &Reply,
    ) {
        match (self.pending.remove(&request), reply) {
            // The cluster now exists. It does not matter whether this node or another bootstrap
            // node created the cluster.
            (Some(Housekeeping::Bootstrap(_) | Housekeeping::SkipFCnts(_)), _)
                if self.step == StartStep::Unreported =>
            {
                self.start(cx, Housekeeping::Boot)
            }
            // The same request would get the same refusal.
            (Some(Housekeeping::Rise), Reply::Refused(_)) => {
                let request = RequestId(cx.random_bytes());
                self.pending.insert(request, Housekeeping::Rise);
                self.retries.push_back((now + RETRY_AFTER, request));
            }
            (Some(Housekeeping::Boot), Reply::Refused(refusal)) => {
                cx.effects.push_back(Effect::Fatal(refusal.to_string()));
            }
            (Some(Housekeeping::Boot), _) => {
                self.step = StartStep::Booted;
                cx.mac.void_ranges();
                self.continue_start(cx);
            }
            (
                Some(
                    Housekeeping::Bootstrap(_)
                    | Housekeeping::Rise
                    | Housekeeping::SkipFCnts(_)
                    | Housekeeping::Tick
                    | Housekeeping::Settled(_)
                    | Housekeeping::Status(..)
                    | Housekeeping::Site,
                )
                | None,
                _,
            ) => {}
        }
    }

    pub(crate) fn set_copied_at(&mut self, copied_at: Option<WallTime>) {
        self.copied_at = copied_at;
    }

    /// Returns the first Raft proposal to make after booting. Normally the first proposal is
    /// `Boot`, which announces that the node has booted. A node that boots from a copied data
    /// folder might not know which downlink frame counters were already used. To avoid reusing a
    /// frame counter, the node first proposes a `SkipFCnts` command, and only then announces its
    /// boot. `SkipFCnts` advances the downlink frame counters. Proposing the same `SkipFCnts`
    /// command twice is harmless, because the counters advance only the first time. Old data
    /// must rise first, so [`Self::continue_start`] then proposes it.
    fn first_report(&mut self, cx: &Context) -> Housekeeping {
        let copied_at = self.copied_at.take_if(|_| cx.state.may_serve());
        copied_at.map_or(Housekeeping::Boot, Housekeeping::SkipFCnts)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_second_failure_does_not_displace_the_retry_of_the_first() {
        let [tick, settled] = [RequestId([1; 16]), RequestId([2; 16])];
        let pending = [(tick, Housekeeping::Tick), (settled, Housekeeping::Settled(7))].into();
        let mut housekeeper = Housekeeper { pending, ..Housekeeper::default() };
        housekeeper.handle_failure(Instant::ZERO, tick);
        housekeeper.handle_failure(Instant::ZERO + RETRY_AFTER / 2, settled);
        assert_eq!(housekeeper.poll_timeout().unwrap().0, Instant::ZERO + RETRY_AFTER);
    }
}
