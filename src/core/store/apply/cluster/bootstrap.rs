//! Applies three kinds of log entry: the creation of the cluster, a node's boot, and an increase in
//! the feature level. Raising the feature level enables new features.

use std::sync::Arc;

use mac::NodeId;
use mac::transition::void_ranges;
use planted_bugs::Bug;

use crate::apply::{Applied, ApplyResult, Change};
use crate::legacy::{LEVEL_V0_1, OldRule};
use crate::model::{Tenant, User};
use crate::state::Cluster;
use crate::{Id, Member, NodeIdentity, Refusal, Reply, State};

/// The parameters for creating a new cluster.
pub(crate) struct BootstrapParams<'a> {
    pub(crate) cluster_id: Id,
    pub(crate) cluster_name: &'a str,
    pub(crate) node: NodeId,
    pub(crate) feature_level: Option<u32>,
}

impl State {
    pub(crate) fn bootstrap(
        &mut self,
        bootstrap: &BootstrapParams<'_>,
        admin: &User,
        tenant: &Tenant,
        initial_members: &[(NodeId, NodeIdentity)],
        applied: &mut Applied,
    ) -> ApplyResult {
        let BootstrapParams { cluster_id, cluster_name, node, feature_level } = *bootstrap;
        if let Some(cluster) = &self.core.cluster {
            return Err(Refusal::AlreadyExists(format!("cluster {}", cluster.id)));
        }
        let name = cluster_name.to_owned();
        self.core.cluster = Some(Cluster { id: cluster_id, name, parent: None });
        let feature_level = feature_level.unwrap_or(LEVEL_V0_1);
        self.core.feature_level = feature_level;
        let booted_at = self.time();
        let member = Member { feature_level, booted_at, ..Member::default() };
        self.members.insert(node, member.clone());
        for (node, identity) in initial_members {
            self.members.insert(*node, Member { identity: identity.clone(), ..member.clone() });
            applied.changes.push(Change::Member(*node));
        }
        let admin = User { created_at: booted_at, updated_at: booted_at, ..admin.clone() };
        self.index.user_added(&admin);
        self.users.insert(admin.id, Arc::new(admin));
        let tenant = Tenant { created_at: booted_at, updated_at: booted_at, ..tenant.clone() };
        self.index.tenant_added(&tenant);
        self.tenants.insert(tenant.id, Arc::new(tenant));
        Ok(Reply::Done)
    }

    /// Records that a node has booted. Booting invalidates the downlink frame counters that were
    /// reserved for the node. The node might have forgotten which counters it used, for example if
    /// its disk was restored from an older copy. The persistent MQTT sessions that were connected
    /// to the node are marked as disconnected.
    pub(crate) fn boot(
        &mut self,
        node: NodeId,
        boot: u64,
        feature_level: u32,
        identity: Option<&NodeIdentity>,
        applied: &mut Applied,
    ) -> ApplyResult {
        let known = self.members.get(&node).cloned().unwrap_or_default();
        if boot <= known.boot {
            let text = format!(
                "start {boot} of node {} comes after start {}: two processes run with one \
                 identity (a copied data folder?)",
                node.0, known.boot
            );
            return Err(Refusal::Invalid(text));
        }
        if !known.is_live() {
            return Err(Refusal::Invalid(format!("node {} was removed from the cluster", node.0)));
        }
        let booted_at = self.time();
        let moved = identity.filter(|identity| **identity != known.identity);
        let identity = identity.cloned().unwrap_or_else(|| known.identity.clone());
        if moved.is_some() || feature_level != known.feature_level {
            applied.changes.push(Change::Member(node));
        }
        self.members.insert(node, Member { boot, feature_level, booted_at, identity, ..known });
        self.assign_join_lanes();
        self.revoke_ranges(node);
        self.disconnect_clients_of(node, applied);
        Ok(Reply::Done)
    }

    /// Revokes every reservation of downlink frame counters that `node` holds.
    pub(super) fn revoke_ranges(&mut self, node: NodeId) {
        let holds = |session: &mac::DeviceSession| {
            let ranges = [session.n_f_cnt_down.range, session.a_f_cnt_down.range];
            ranges.into_iter().flatten().any(|range| range.owner == node)
        };
        let holders =
            self.devices.values().filter(|device| device.sessions.current_and_pending().any(holds));
        let holders: Vec<_> = holders.map(|device| device.dev_eui).collect();
        let reclaims = planted_bugs::planted(Bug::TwoAllocators)
            && self.member(node).is_some_and(|one| one.status == crate::MemberStatus::Down);
        for dev_eui in holders {
            self.change_device(dev_eui, |device| {
                if let Some(session) = device.sessions.current_mut().filter(|_| reclaims) {
                    let counter = &mut session.n_f_cnt_down;
                    counter.next = counter.range.map_or(counter.next, |range| range.lo);
                }
                device
                    .sessions
                    .current_and_pending_mut()
                    .for_each(|session| void_ranges(session, node));
            });
        }
    }

    pub(crate) fn raise_feature_level(&mut self, level: u32) -> ApplyResult {
        if level < self.core.feature_level {
            let text = format!("the feature level is {} already", self.core.feature_level);
            return Err(Refusal::Invalid(text));
        }
        let mut live = self.members.iter().filter(|(_, member)| member.is_live());
        let behind = live.find(|(_, member)| member.feature_level < level);
        if let Some((node, member)) = behind {
            let known = member.feature_level;
            let text = format!("node {} knows feature level {known}, not {level}", node.0);
            return Err(Refusal::Invalid(text));
        }
        self.rise_to(level);
        Ok(Reply::Done)
    }

    /// Raises the feature level to at least `level`, and sets up what the new rules need.
    pub(crate) fn rise_to(&mut self, level: u32) {
        let ended = OldRule::EventsAgeByWallClock;
        if self.is_under(ended) && !ended.holds_at(level) {
            self.events.count_ticks_from(self.core.ticks);
        }
        if !self.supports(crate::Feature::SparedEvents) && crate::Feature::SparedEvents.is_in(level)
        {
            self.begin_sparing();
        }
        self.core.feature_level = self.core.feature_level.max(level);
        self.assign_join_lanes();
    }
}
