//! Applies changes to the cluster's membership. This module admits new members and updates the
//! status of existing members. The cluster keeps a tombstone record for each removed member.
//!
//! No two members ever have the same Raft ID. A new member's Raft ID is 1,000 plus the index of the
//! log entry that admitted the member. New IDs are unique because log indexes never repeat. The
//! offset of 1,000 keeps new IDs above the IDs of the initial members. A node with an empty Raft
//! log is always assigned a new Raft ID, even if the node was a member before. Reusing the old Raft
//! ID would be unsafe. The empty node has to replay the Raft log from the beginning. If the node
//! kept its old Raft ID, it would find itself listed as a voter in old log entries. Relying on that
//! outdated voter list, the node could elect itself leader.

use mac::NodeId;

use crate::apply::{Applied, ApplyResult, Change};
use crate::legacy::OldRule;
use crate::limits::REVOKED_MAX;
use crate::{
    ClusterSettings, Member, MemberStatus, NodeIdentity, Refusal, Reply, SchemaCopy, State,
};

/// The offset for the Raft IDs of new members. A member that is admitted by log entry `n` is
/// assigned the ID `ADMITTED_ABOVE + n`.
pub(super) const ADMITTED_ABOVE: u64 = 1_000;

impl State {
    pub(crate) fn admit_member(
        &mut self,
        identity: &NodeIdentity,
        feature_level: u32,
        replaces: Option<NodeId>,
        schema: Option<SchemaCopy>,
        applied: &mut Applied,
    ) -> ApplyResult {
        self.need_cluster()?;
        if feature_level < self.core.feature_level {
            return Err(Refusal::Invalid(format!(
                "the cluster uses feature level {}, {} knows {feature_level}: upgrade it",
                self.core.feature_level, identity.name
            )));
        }
        let gone = replaces.filter(|id| self.members.get(id).is_some_and(Member::is_live));
        if schema.is_none() {
            self.check_voter_room(gone)?;
        }
        let taken = self.live_members().find(|(id, member)| {
            member.identity.name == identity.name
                && Some(*id) != gone
                && member.identity.key != identity.key
        });
        if taken.is_some() {
            return Err(Refusal::AlreadyExists(format!(
                "Cannot add member {0} as a member with the same name exists already: {0}",
                identity.name
            )));
        }
        let id = NodeId(ADMITTED_ABOVE + self.core.applied);
        // A log entry can contain several proposals, but it can admit only one node. Raft IDs are
        // derived from the entry's log index, so admitting two nodes in one entry would give both
        // the same ID.
        if self.members.contains_key(&id) {
            return Err(Refusal::InUse("another node is being admitted: try again".into()));
        }
        // Cancel any earlier, unfinished admission of the same node. A replaced member goes at
        // once, too, if it has no vote to hand over.
        let unfinished: Vec<NodeId> = self
            .live_members()
            .filter(|(id, member)| match Some(*id) == gone {
                true => schema.or(member.schema).is_some(),
                false => {
                    member.identity.key == identity.key && member.status == MemberStatus::Joining
                }
            })
            .map(|(id, _)| id)
            .collect();
        for id in unfinished {
            self.put_status(id, MemberStatus::Leaving, applied);
        }
        // A node that rejoins under a new Raft ID might still have uplinks that it buffered under
        // its old ID. The cluster must still accept those uplinks when they arrive. The `settled`
        // field records the log index at which the node last reported an empty uplink buffer. The
        // new member record therefore inherits this field from the old record.
        let replaced = gone.and_then(|id| self.member(id)).map(|old| old.settled);
        let settled = self.horizon_if_gaps().and_then(|now| replaced.unwrap_or(Some(now.index)));
        let member = Member {
            boot: 0,
            feature_level,
            booted_at: self.time(),
            identity: identity.clone(),
            status: MemberStatus::Joining,
            replaces: gone,
            settled,
            cleaned_at: None,
            schema,
            site: None,
        };
        self.members.insert(id, member);
        applied.changes.push(Change::Member(id));
        Ok(Reply::Admitted(id))
    }

    pub(crate) fn set_member_status(
        &mut self,
        node: NodeId,
        status: MemberStatus,
        applied: &mut Applied,
    ) -> ApplyResult {
        self.need_cluster()?;
        let Some(member) = self.members.get(&node).filter(|member| member.is_live()) else {
            return Err(Refusal::NotFound(format!("member {}", node.0)));
        };
        // A member in the `Leaving` status cannot become active again, even if the leader starts
        // receiving messages from it again.
        let leaving = member.status == MemberStatus::Leaving;
        if leaving && status != MemberStatus::Revoked {
            return Err(Refusal::Invalid(format!("member {} is leaving", node.0)));
        }
        let out = matches!(status, MemberStatus::Leaving | MemberStatus::Revoked);
        if out && self.live_members().count() == 1 {
            return Err(Refusal::InUse("the last node cannot leave".into()));
        }
        if status == MemberStatus::Leaving {
            self.check_member_stays(node)?;
            self.check_voter_stays(node)?;
        }
        let was_given_up = member.status == MemberStatus::Cleaned;
        if status == MemberStatus::Revoked {
            self.revoke_ranges(node);
            self.disconnect_clients_of(node, applied);
        } else if status == MemberStatus::Cleaned && !self.is_under(OldRule::CleanedMemberKeepsAll)
        {
            self.revoke_ranges(node);
            self.limit_clients_of(node, true);
        } else if was_given_up {
            self.limit_clients_of(node, false);
        }
        self.put_status(node, status, applied);
        self.reassign_from_offline_members(applied);
        self.trim_tombstones();
        Ok(Reply::Done)
    }

    pub(crate) fn remove_member(
        &mut self,
        node: NodeId,
        by: NodeId,
        applied: &mut Applied,
    ) -> ApplyResult {
        if self.member(by).is_none_or(|it| !it.is_live() || it.status == MemberStatus::Leaving) {
            return Err(Refusal::InUse("this node has been removed itself".into()));
        }
        self.set_member_status(node, MemberStatus::Leaving, applied)
    }

    /// Two members can each be told to leave, or to remove the other, at the same moment.
    fn check_member_stays(&self, node: NodeId) -> Result<(), Refusal> {
        let mut others = self.live_members().filter(|(id, _)| *id != node);
        if others.any(|(_, other)| other.status != MemberStatus::Leaving)
            || self.is_under(OldRule::LastMemberMayLeave)
        {
            return Ok(());
        }
        Err(Refusal::InUse("all other nodes are leaving, and the last node cannot leave".into()))
    }

    pub(crate) fn set_cluster_settings(&mut self, settings: &ClusterSettings) -> ApplyResult {
        if let Some(retention) = settings.retention {
            self.set_retention(retention)?;
        }
        self.core.settings = Some(settings.clone());
        Ok(Reply::Done)
    }

    fn put_status(&mut self, node: NodeId, status: MemberStatus, applied: &mut Applied) {
        if let Some(member) = self.members.get(&node) {
            let replaces = member.replaces.filter(|_| status == MemberStatus::Joining);
            let cleaned_at = self.cleaned_at(member, status);
            let member = Member { status, replaces, cleaned_at, ..member.clone() };
            self.members.insert(node, member);
            applied.changes.push(Change::Member(node));
        }
    }

    fn trim_tombstones(&mut self) {
        let revoked = self.members().filter(|(_, member)| !member.is_live());
        let mut revoked: Vec<NodeId> = revoked.map(|(id, _)| id).collect();
        // A member in memory leaves a tombstone at each start, and cannot return with old data.
        revoked.sort_by_key(|id| !self.is_in_memory(*id));
        let excess = revoked.len().saturating_sub(REVOKED_MAX);
        for id in revoked.into_iter().take(excess) {
            self.members.remove(&id);
        }
    }

    fn need_cluster(&self) -> Result<(), Refusal> {
        if self.cluster().is_none() {
            // The text is replicated, so it stays as the releases wrote it.
            return Err(Refusal::Invalid("members need feature level 2 of the log".into()));
        }
        Ok(())
    }
}
