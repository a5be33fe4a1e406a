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
use store::limits::ELAPSED_MICROS_MAX_LEVEL_2;
use store::{ClusterSettings, Feature, MemberStatus, State};

use crate::machine::{Node, Phase};
use crate::membership::proposals::Housekeeping;
use crate::membership::rules::{HealMode, MemberSettings};
use crate::peers::PeerMessage;

/// The state that the leader keeps about members that are unreachable or have just reconnected.
#[derive(Debug, Default)]
pub(crate) struct LeaderChecks {
    autoclean: Autoclean,
    check_at: Option<Instant>,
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
    /// Whether this node has already logged its reminder to finish the cluster upgrade.
    pub(crate) has_advised_finish: bool,
}

/// How long the leader waits for one member to restart before asking the next member to restart.
const REBOOT_MAX: Duration = Duration::from_secs(60);

impl LeaderChecks {
    pub(crate) fn poll_timeout(&self) -> Option<(Instant, &'static str)> {
        self.check_at.map(|at| (at, "members that are away"))
    }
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

impl Node {
    /// Runs the leader's periodic checks on the cluster members. The checks only run while this
    /// node is the leader, has a quorum and is serving traffic. At any other time, this method
    /// resets its timers and clears the list of members that are waiting to be restarted.
    pub(crate) fn run_leader_checks(&mut self, now: Now) {
        let leads = self.leader == Some(self.node) && self.quorum && self.phase == Phase::Serving;
        let usurps = planted_bugs::planted(Bug::CleanedByMinority) && !self.quorum;
        if !leads && !usurps {
            if !planted_bugs::planted(Bug::CleanedTooEarly) {
                self.leader_checks.autoclean.reset();
            }
            (self.leader_checks.check_at, self.leader_checks.rebooting) = (None, None);
            self.leader_checks.healing.clear();
            self.leader_checks.silent_since.clear();
            return;
        }
        if self.leader_checks.check_at.is_some_and(|at| at > now.instant) {
            return;
        }
        self.leader_checks.check_at = Some(now.instant + autoclean::CHECK_INTERVAL);
        // The autoclean check marks long-absent members as `Cleaned`. Do not run it until the
        // cluster has been upgraded to `Feature::Autoclean`. Older versions of Tern always
        // remove a `Cleaned` member from the set of Raft voters.
        if self.state.supports(Feature::Autoclean) {
            self.clean(now.instant, usurps);
        }
        self.reboot_healed(now.instant);
        self.expire_sessions(now.instant);
        let (dead, silent) = (self.dead_members(), self.silent_members(now.instant));
        self.broker.publish_orphaned_wills(BrokerView { now, state: &self.state }, &dead, &silent);
    }

    /// Returns the members that count as down, each with the time since which it is unheard.
    fn silent_members(&mut self, now: Instant) -> BTreeMap<NodeId, Instant> {
        let before = core::mem::take(&mut self.leader_checks.silent_since);
        let mut silent = BTreeMap::new();
        for (id, one) in self.state.live_members() {
            if id != self.node && !self.liveness.hears(id) {
                let since = before.get(&id).copied().unwrap_or(now);
                self.leader_checks.silent_since.insert(id, since);
                silent.extend((one.status == MemberStatus::Down).then_some((id, since)));
            }
        }
        silent
    }

    /// Proposes a no-op log entry when an MQTT session is due to expire. Sessions expire by the
    /// cluster's replicated clock, which only advances when a log entry is applied. In an idle
    /// cluster, the clock would otherwise stand still and no session would ever expire.
    fn expire_sessions(&mut self, now: Instant) {
        let index = self.state.applied_index();
        self.leader_checks.idle.take_if(|(known, _)| *known != index);
        let idle = now.since(self.leader_checks.idle.get_or_insert((index, now)).1);
        // In a cluster that is still compatible with Tern 0.1.0, each log entry advances the
        // cluster's clock by at most one minute. While any session has an expiry pending, propose a
        // no-op whenever the Raft log has been idle for 30 seconds. Otherwise the cluster's clock
        // would fall behind real time.
        let is_short = !self.state.supports(Feature::LongTicks);
        let step = if is_short { ELAPSED_MICROS_MAX_LEVEL_2 / 2 } else { u64::MAX };
        let left = self.state.next_session_end().map(|left| Duration::from_micros(left.min(step)));
        if self.housekeeping.is_empty() && left.is_some_and(|left| left <= idle) {
            self.start_housekeeping(Housekeeping::Tick);
        }
    }

    /// Returns the members that the leader presumes dead. The MQTT clients of a dead member are
    /// assumed to be disconnected. A member that falls silent without closing its connections might
    /// still be serving clients on the other side of a network partition. Silence is therefore not
    /// enough for the leader to presume that all its clients are gone. A silent member is presumed
    /// dead only after the autoclean timeout, when its status becomes `Cleaned`.
    fn dead_members(&self) -> Vec<NodeId> {
        let members = self.state.live_members();
        let silent_since = members.filter(|(id, _)| *id != self.node && !self.liveness.hears(*id));
        let dead = silent_since.filter(|(id, one)| {
            one.status == MemberStatus::Cleaned
                || one.status == MemberStatus::Down && !self.liveness.fell_silent(*id)
        });
        dead.map(|(id, _)| id).collect()
    }

    fn clean(&mut self, now: Instant, usurps: bool) {
        let others = || self.state.live_members().filter(|(id, _)| *id != self.node);
        let away = others().filter(|(id, _)| !self.liveness.hears(*id));
        let down = others().filter(|(_, one)| one.status == MemberStatus::Down || usurps);
        // A joining or leaving member might never come back. Leave those members out when comparing
        // the cluster size with `min_members`. Otherwise, the leader could give up on too many
        // absent members, leaving fewer than `min_members` that are `Up`, `Healing` or `Down`.
        let full = [MemberStatus::Up, MemberStatus::Healing, MemberStatus::Down];
        let members = self.state.live_members().filter(|(_, one)| full.contains(&one.status));
        let members = members.filter(|(_, one)| !one.is_in_memory());
        let mut sight = Observation {
            away: away.map(|(id, _)| id.0).collect(),
            down: down.map(|(id, _)| id.0).collect(),
            members: members.count(),
            is_changing: self
                .housekeeping
                .values()
                .any(|own| matches!(own, Housekeeping::Status(..))),
        };
        let mut rules = clean_rules(&self.state, &self.rules);
        if planted_bugs::planted(Bug::CleanedBelowLeast) {
            rules.min_members = 0;
        }
        // The minimum neither counts nor protects members whose storage is in memory.
        if sight.members <= rules.min_members {
            sight.down.retain(|id| self.state.is_in_memory(NodeId(*id)));
            rules.min_members = 0;
        }
        if planted_bugs::planted(Bug::NeverCleaned) {
            self.leader_checks.autoclean.reset();
        }
        if let Some(id) = self.leader_checks.autoclean.check(now, rules, &sight) {
            let name = self.state.member(NodeId(id)).map_or("", |member| &member.identity.name);
            tracing::warn!(
                node = name,
                "this member has been away for the time cluster.autoclean: the cluster no longer \
                 waits for it; it can return at any time"
            );
            self.start_housekeeping(Housekeeping::Status(NodeId(id), MemberStatus::Cleaned));
        }
    }

    /// Records which members are catching up after a network partition. A member can finish
    /// catching up very quickly, so the leader's once-per-second check could miss the member's
    /// `Healing` status.
    pub(crate) fn note_healing(&mut self, now: Instant) {
        for (id, one) in self.state.live_members() {
            if one.status == MemberStatus::Healing && self.liveness.was_partitioned(id, one.boot) {
                self.leader_checks.healing.entry(id).or_insert((now, one.boot));
            }
        }
    }

    /// Implements the optional policy of restarting members that reconnect after a network
    /// partition. The members restart one at a time. Does nothing unless `cluster.autoheal_mode` is
    /// set to `reboot`.
    fn reboot_healed(&mut self, now: Instant) {
        let Some(after) = self.rules.autoheal.filter(|_| self.rules.heal_mode == HealMode::Reboot)
        else {
            return;
        };
        // Keep a member on the restart list even if its status is already back to `Up`. Members
        // restart one at a time, so a member might have a long wait. A waiting member usually
        // catches up on the Raft log and becomes `Up` before its turn.
        let returned = [MemberStatus::Healing, MemberStatus::Up];
        self.leader_checks.healing.retain(|id, (_, boot)| {
            let member = self.state.member(*id);
            member.is_some_and(|one| one.boot == *boot && returned.contains(&one.status))
        });
        self.note_healing(now);
        if let Some((id, boot, since)) = self.leader_checks.rebooting {
            let is_back = self
                .state
                .member(id)
                .is_none_or(|one| one.boot > boot && one.status == MemberStatus::Up);
            if planted_bugs::planted(Bug::RebootedTogether) {
                self.leader_checks.healing.remove(&id);
            } else if !is_back && now.since(since) < REBOOT_MAX {
                return;
            }
            self.leader_checks.rebooting = None;
        }
        let mut due = self.leader_checks.healing.iter();
        let due = due.find(|(_, (since, _))| now.since(*since) >= after);
        if let Some((id, (_, boot))) = due.map(|(id, at)| (*id, *at)) {
            tracing::info!(node = id.0, "this member was cut off: it starts its services anew");
            self.leader_checks.rebooting = Some((id, boot, now));
            self.peers.send(id, PeerMessage::Reboot { boot });
        }
    }

    /// Restarts this node's services at the leader's request.
    pub(crate) fn handle_reboot(&mut self, now: Now, from: NodeId, boot: u64) {
        if self.leader == Some(from) && boot == self.boot && self.phase == Phase::Serving {
            tracing::warn!("this node was cut off and starts its services anew, as configured");
            self.drain_and_restart(now);
        }
    }
}
