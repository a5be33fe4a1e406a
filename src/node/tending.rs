//! The leader's care for members that were away: it cleans those that stay away, and lets those
//! that are back start their services anew if the operator wants that. The leader also ends the
//! wills and the sessions of MQTT clients that have gone.

use std::collections::BTreeMap;

use clock::{Duration, Instant, Now};
use cluster::autoclean::{self, Autoclean, Sight};
use mac::NodeId;
use sabotage::Bug;
use store::limits::{ELAPSED_MICROS_MAX_LEVEL_2, RELEASED_LEVEL, RETURN_LEVEL};
use store::{ClusterSettings, MemberStatus, State};

use crate::broker::BrokerView;
use crate::effect::Effect;
use crate::machine::{Node, Phase};
use crate::own::Own;
use crate::peers::PeerMessage;
use crate::rules::{HealMode, Rules};

/// What the leader remembers about members that were away.
#[derive(Debug, Default)]
pub(crate) struct Tending {
    autoclean: Autoclean,
    look_at: Option<Instant>,
    /// The newest log index, and since when the leader has seen no other.
    idle: Option<(u64, Instant)>,
    /// The members that were cut off and are back: when the leader first saw that, and the number
    /// of their starts.
    healing: BTreeMap<NodeId, (Instant, u64)>,
    /// The member that starts its services anew, and its number of starts before.
    rebooting: Option<(NodeId, u64, Instant)>,
    /// Whether this node has logged that the upgrade can be finished.
    pub(crate) has_advised_finish: bool,
}

/// Time that the leader gives a member for its restart before it turns to the next one.
const REBOOT_MAX: Duration = Duration::from_secs(60);

impl Tending {
    pub(crate) fn poll_timeout(&self) -> Option<(Instant, &'static str)> {
        self.look_at.map(|at| (at, "members that are away"))
    }
}

/// The rules for cleaning members: those of the cluster, or else those of this node.
pub(crate) fn clean_rules(state: &State, own: &Rules) -> autoclean::Rules {
    let ClusterSettings { autoclean_ms, min_members, .. } = state.cluster_settings();
    let min = min_members.and_then(|least| usize::try_from(least).ok());
    autoclean::Rules {
        after: autoclean_ms.map_or(own.autoclean.after, Duration::from_millis),
        min_members: min.unwrap_or(own.autoclean.min_members),
    }
}

impl Node {
    /// Starts or stops to look after the members. Only the leader does it, and only with a quorum.
    pub(crate) fn tend(&mut self, now: Now) {
        let leads = self.leader == Some(self.node) && self.quorum && self.phase == Phase::Serving;
        let usurps = sabotage::planted(Bug::CleanedByMinority) && !self.quorum;
        if !leads && !usurps {
            if !sabotage::planted(Bug::CleanedTooEarly) {
                self.tending.autoclean.reset();
            }
            (self.tending.look_at, self.tending.rebooting) = (None, None);
            self.tending.healing.clear();
            return;
        }
        if self.tending.look_at.is_some_and(|at| at > now.instant) {
            return;
        }
        self.tending.look_at = Some(now.instant + autoclean::LOOK_EVERY);
        // An older version of Tern would take the vote of a cleaned member in every case.
        if self.state.feature_level() >= RETURN_LEVEL {
            self.clean(now.instant, usurps);
        }
        self.reboot_healed(now.instant);
        self.expire_sessions(now.instant);
        let dead = self.dead_members();
        self.broker.publish_orphaned_wills(BrokerView { now, state: &self.state }, &dead);
    }

    /// Writes a log entry that changes nothing when an MQTT session is due to end. Time passes in
    /// the state only with entries, so an idle cluster would keep the session.
    fn expire_sessions(&mut self, now: Instant) {
        let index = self.state.applied_index();
        self.tending.idle.take_if(|(known, _)| *known != index);
        let idle = now.since(self.tending.idle.get_or_insert((index, now)).1);
        // At the level of version 0.1.0, one entry lets at most a minute pass.
        let is_short = self.state.feature_level() <= RELEASED_LEVEL;
        let step = if is_short { ELAPSED_MICROS_MAX_LEVEL_2 / 2 } else { u64::MAX };
        let left = self.state.next_session_end().map(|left| Duration::from_micros(left.min(step)));
        if self.own.is_empty() && left.is_some_and(|left| left <= idle) {
            self.ask(Own::Tick);
        }
    }

    /// Returns the members whose MQTT clients count as gone. A silent member may only be cut off,
    /// with its clients still connected, so it counts only after it was cleaned.
    fn dead_members(&self) -> Vec<NodeId> {
        let members = self.state.live_members();
        let unheard = members.filter(|(id, _)| *id != self.node && !self.liveness.hears(*id));
        let dead = unheard.filter(|(id, one)| {
            one.status == MemberStatus::Cleaned
                || one.status == MemberStatus::Down && !self.liveness.fell_silent(*id)
        });
        dead.map(|(id, _)| id).collect()
    }

    fn clean(&mut self, now: Instant, usurps: bool) {
        let others = || self.state.live_members().filter(|(id, _)| *id != self.node);
        let away = others().filter(|(id, _)| !self.liveness.hears(*id));
        let down = others().filter(|(_, one)| one.status == MemberStatus::Down || usurps);
        // A member that joins or leaves may stay away for ever. It must not stop the cleaning.
        let full = [MemberStatus::Up, MemberStatus::Healing, MemberStatus::Down];
        let members = self.state.live_members().filter(|(_, one)| full.contains(&one.status));
        let sight = Sight {
            away: away.map(|(id, _)| id.0).collect(),
            down: down.map(|(id, _)| id.0).collect(),
            members: members.count(),
            is_changing: self.own.values().any(|own| matches!(own, Own::Status(..))),
        };
        let mut rules = clean_rules(&self.state, &self.rules);
        if sabotage::planted(Bug::CleanedBelowLeast) {
            rules.min_members = 0;
        }
        if sabotage::planted(Bug::NeverCleaned) {
            self.tending.autoclean.reset();
        }
        if let Some(id) = self.tending.autoclean.look(now, rules, &sight) {
            let name = self.state.member(NodeId(id)).map_or("", |member| &member.plate.name);
            tracing::warn!(
                node = name,
                "this member has been away for the time cluster.autoclean: the cluster no longer \
                 waits for it; it can return at any time"
            );
            self.ask(Own::Status(NodeId(id), MemberStatus::Cleaned));
        }
    }

    /// Records which members heal after a cut. A member can heal between two looks of the leader.
    pub(crate) fn note_healing(&mut self, now: Instant) {
        for (id, one) in self.state.live_members() {
            if one.status == MemberStatus::Healing && self.liveness.was_parted(id, one.boot) {
                self.tending.healing.entry(id).or_insert((now, one.boot));
            }
        }
    }

    /// In the mode `reboot`, tells one member after the other to start its services anew after it
    /// was cut off.
    fn reboot_healed(&mut self, now: Instant) {
        let Some(after) = self.rules.autoheal.filter(|_| self.rules.heal_mode == HealMode::Reboot)
        else {
            return;
        };
        // A member is usually level again before the configured time has passed.
        let returned = [MemberStatus::Healing, MemberStatus::Up];
        self.tending.healing.retain(|id, (_, boot)| {
            let member = self.state.member(*id);
            member.is_some_and(|one| one.boot == *boot && returned.contains(&one.status))
        });
        self.note_healing(now);
        if let Some((id, boot, since)) = self.tending.rebooting {
            let is_back = self
                .state
                .member(id)
                .is_none_or(|one| one.boot > boot && one.status == MemberStatus::Up);
            if sabotage::planted(Bug::RebootedTogether) {
                self.tending.healing.remove(&id);
            } else if !is_back && now.since(since) < REBOOT_MAX {
                return;
            }
            self.tending.rebooting = None;
        }
        let mut due = self.tending.healing.iter();
        let due = due.find(|(_, (since, _))| now.since(*since) >= after);
        if let Some((id, (_, boot))) = due.map(|(id, at)| (*id, *at)) {
            tracing::info!(node = id.0, "this member was cut off: it starts its services anew");
            self.tending.rebooting = Some((id, boot, now));
            self.peers.tell(id, PeerMessage::Reboot { boot });
        }
    }

    /// Starts the services of this node anew, because the leader asks for it.
    pub(crate) fn handle_reboot(&mut self, from: NodeId, boot: u64) {
        if self.leader == Some(from) && boot == self.boot && self.phase == Phase::Serving {
            tracing::warn!("this node was cut off and starts its services anew, as configured");
            self.effects.push_back(Effect::Restart);
        }
    }
}
