//! The Raft leader's handling of unreachable members. The leader marks a member as `Cleaned` after
//! a long absence, so that the cluster stops waiting for that member. If `cluster.autoheal_mode` is
//! set to `reboot`, the leader also restarts members that return from a network partition. The
//! leader also cleans up after disconnected MQTT clients: it publishes their wills and expires
//! their sessions.

use std::collections::BTreeMap;

use broker::BrokerView;
use clock::{Duration, Instant, Now};
use cluster::autoclean::{self, Autoclean, Observation};
use mac::NodeId;
use planted_bugs::Bug;
use store::{ClusterSettings, Command, MemberStatus, State};

use crate::context::{Context, Phase};
use crate::membership::liveness::Liveness;
use crate::membership::rules::{HealMode, MemberSettings};
use crate::outbox::Owner;
use crate::peers::PeerMessage;
use crate::timers::Timer;

/// The state that the leader keeps about members that are unreachable or have just reconnected.
#[derive(Debug, Default)]
pub(crate) struct LeaderChecks {
    autoclean: Autoclean,
    leads: bool,
    /// Measures how long the Raft log has been idle. The first value is the index of the last
    /// applied log entry. The `Instant` is the time at which the leader first noticed that this
    /// entry had been applied.
    idle: Option<(u64, Instant)>,
    /// The members that have reconnected after a network partition. Each entry records when the
    /// leader saw the member reconnect, and the member's boot counter at that moment.
    healing: BTreeMap<NodeId, (Instant, u64)>,
    /// The restart in progress, if any. The tuple holds the member's ID, its boot counter before
    /// the restart, and the time when the leader requested the restart.
    rebooting: Option<(NodeId, u64, Instant)>,
    /// The members that the leader does not hear, and when it first noticed that.
    silent_since: BTreeMap<NodeId, Instant>,
}

/// How long the leader waits for one member to restart before asking the next member to restart.
const REBOOT_MAX: Duration = Duration::from_secs(60);

impl LeaderChecks {
    /// Begins or ends the checks. They run while this node leads a quorum and serves, and each
    /// such time begins without what an earlier one has seen.
    pub(crate) fn follow_leadership(&mut self, cx: &mut Context, now: Instant) {
        let leads = cx.is_leader() && cx.quorum && cx.phase == Phase::Serving || usurps(cx);
        if core::mem::replace(&mut self.leads, leads) == leads {
            return;
        }
        if !planted_bugs::planted(Bug::CleanedTooEarly) {
            self.autoclean.reset();
        }
        self.rebooting = None;
        self.healing.clear();
        self.silent_since.clear();
        cx.timers.set(Timer::LeaderChecks, now);
    }

    pub(crate) fn handle_timer(&mut self, cx: &mut Context, liveness: &Liveness, now: Now) {
        if !self.leads {
            return;
        }
        cx.timers.set(Timer::LeaderChecks, now.instant + autoclean::CHECK_INTERVAL);
        self.clean(cx, liveness, now.instant);
        self.reboot_healed(cx, liveness, now.instant);
        self.expire_sessions(cx, now.instant);
        let dead = dead_members(cx, liveness);
        let silent = self.silent_members(cx, liveness, now.instant);
        cx.broker.publish_orphaned_wills(BrokerView { now, state: &cx.state }, &dead, &silent);
    }

    /// Returns the members that count as down, each with the time since which it is unheard.
    fn silent_members(
        &mut self,
        cx: &Context,
        liveness: &Liveness,
        now: Instant,
    ) -> BTreeMap<NodeId, Instant> {
        let before = core::mem::take(&mut self.silent_since);
        let mut silent = BTreeMap::new();
        for (id, member) in cx.state.live_members() {
            if id != cx.node && !liveness.hears(id) {
                let since = before.get(&id).copied().unwrap_or(now);
                self.silent_since.insert(id, since);
                silent.extend((member.status == MemberStatus::Down).then_some((id, since)));
            }
        }
        silent
    }

    /// Proposes a no-op log entry when an MQTT session is due to expire. Sessions expire by the
    /// cluster's replicated clock, which only advances when a log entry is applied. In an idle
    /// cluster, the clock would otherwise stand still and no session would ever expire.
    fn expire_sessions(&mut self, cx: &mut Context, now: Instant) {
        let index = cx.state.applied_index();
        self.idle.take_if(|(known, _)| *known != index);
        let idle = now.since(self.idle.get_or_insert((index, now)).1);
        let left = cx.state.next_session_end().map(Duration::from_micros);
        if left.is_some_and(|left| left <= idle) {
            cx.propose(Owner::Tick, Command::RaiseFeatureLevel(cx.state.feature_level()));
        }
    }

    fn clean(&mut self, cx: &mut Context, liveness: &Liveness, now: Instant) {
        let usurps = usurps(cx);
        let others = || cx.state.live_members().filter(|(id, _)| *id != cx.node);
        let away = others().filter(|(id, _)| !liveness.hears(*id));
        let down = others().filter(|(_, member)| member.status == MemberStatus::Down || usurps);
        // A joining or leaving member might never come back. Leave those members out when comparing
        // the cluster size with `min_members`. Otherwise, the leader could give up on too many
        // absent members, leaving fewer than `min_members` that are `Up`, `Healing` or `Down`.
        let full = [MemberStatus::Up, MemberStatus::Healing, MemberStatus::Down];
        let members = cx.state.live_members().filter(|(_, member)| full.contains(&member.status));
        let members = members.filter(|(_, member)| !member.is_in_memory());
        let mut sight = Observation {
            away: away.map(|(id, _)| id.0).collect(),
            down: down.map(|(id, _)| id.0).collect(),
            members: members.count(),
            is_changing: cx.outbox.count(|owner| matches!(owner, Owner::MemberStatus(_))) > 0,
        };
        let mut rules = clean_rules(&cx.state, &cx.rules);
        if planted_bugs::planted(Bug::CleanedBelowLeast) {
            rules.min_members = 0;
        }
        // The minimum neither counts nor protects members whose storage is in memory.
        if sight.members <= rules.min_members {
            sight.down.retain(|id| cx.state.is_in_memory(NodeId(*id)));
            rules.min_members = 0;
        }
        if planted_bugs::planted(Bug::NeverCleaned) {
            self.autoclean.reset();
        }
        if let Some(id) = self.autoclean.check(now, rules, &sight) {
            let name = cx.state.member(NodeId(id)).map_or("", |member| &member.identity.name);
            tracing::warn!(
                node = name,
                "this member has been away for the time cluster.autoclean: the cluster no longer \
                 waits for it; it can return at any time"
            );
            let (node, status) = (NodeId(id), MemberStatus::Cleaned);
            cx.propose(Owner::MemberStatus(node), Command::SetMemberStatus { node, status });
        }
    }

    /// Records which members are catching up after a network partition. A member can finish
    /// catching up very quickly, so the leader's once-per-second check could miss the member's
    /// `Healing` status.
    pub(crate) fn note_healing(&mut self, cx: &Context, liveness: &Liveness, now: Instant) {
        for (id, member) in cx.state.live_members() {
            if member.status == MemberStatus::Healing && liveness.was_partitioned(id, member.boot) {
                self.healing.entry(id).or_insert((now, member.boot));
            }
        }
    }

    /// Implements the optional policy of restarting members that reconnect after a network
    /// partition. The members restart one at a time. Does nothing unless `cluster.autoheal_mode` is
    /// set to `reboot`.
    fn reboot_healed(&mut self, cx: &mut Context, liveness: &Liveness, now: Instant) {
        let Some(after) = cx.rules.autoheal.filter(|_| cx.rules.heal_mode == HealMode::Reboot)
        else {
            return;
        };
        // Keep a member on the restart list even if its status is already back to `Up`. Members
        // restart one at a time, so a member might have a long wait. A waiting member usually
        // catches up on the Raft log and becomes `Up` before its turn.
        let returned = [MemberStatus::Healing, MemberStatus::Up];
        self.healing.retain(|id, (_, boot)| {
            let member = cx.state.member(*id);
            member.is_some_and(|member| member.boot == *boot && returned.contains(&member.status))
        });
        self.note_healing(cx, liveness, now);
        if let Some((id, boot, since)) = self.rebooting {
            let is_back = cx
                .state
                .member(id)
                .is_none_or(|member| member.boot > boot && member.status == MemberStatus::Up);
            if planted_bugs::planted(Bug::RebootedTogether) {
                self.healing.remove(&id);
            } else if !is_back && now.since(since) < REBOOT_MAX {
                return;
            }
            self.rebooting = None;
        }
        let mut due = self.healing.iter();
        let due = due.find(|(_, (since, _))| now.since(*since) >= after);
        if let Some((id, (_, boot))) = due.map(|(id, at)| (*id, *at)) {
            tracing::info!(node = id.0, "this member was cut off: it starts its services anew");
            self.rebooting = Some((id, boot, now));
            cx.peers.send(id, PeerMessage::Reboot { boot });
        }
    }
}

fn usurps(cx: &Context) -> bool {
    planted_bugs::planted(Bug::CleanedByMinority) && !cx.quorum
}

/// Returns the autoclean settings. These settings determine when the leader stops expecting an
/// unreachable member to return. Cluster-wide settings take precedence over this node's own
/// settings.
pub(crate) fn clean_rules(state: &State, own: &MemberSettings) -> autoclean::Rules {
    let ClusterSettings { autoclean_ms, min_members, .. } = state.cluster_settings();
    let min = min_members.and_then(|least| usize::try_from(least).ok());
    autoclean::Rules {
        after: autoclean_ms.map_or(own.autoclean.after, Duration::from_millis),
        min_members: min.unwrap_or(own.autoclean.min_members),
    }
}

/// Returns the members that the leader presumes dead. The MQTT clients of a dead member are
/// assumed to be disconnected. A member that falls silent without closing its connections might
/// still be serving clients on the other side of a network partition. Silence is therefore not
/// enough for the leader to presume that all its clients are gone. A silent member is presumed
/// dead only after the autoclean timeout, when its status becomes `Cleaned`.
fn dead_members(cx: &Context, liveness: &Liveness) -> Vec<NodeId> {
    let members = cx.state.live_members();
    let silent_since = members.filter(|(id, _)| *id != cx.node && !liveness.hears(*id));
    let dead = silent_since.filter(|(id, member)| {
        member.status == MemberStatus::Cleaned
            || member.status == MemberStatus::Down && !liveness.fell_silent(*id)
    });
    dead.map(|(id, _)| id).collect()
}
