//! Admits members whose schema is in RAM, and records that a member shall change its copy.
//!
//! Such a member is admitted anew at each start, and cannot remember the id of an earlier request.
//! So its admission names the latest member with its key, and is refused if there is a later one:
//! a request of a process that has ended cannot displace the process that runs.

use crate::apply::{Applied, ApplyResult, Change};
use crate::limits::MEMBERS_MAX;
use crate::{
    Member, MemberStatus, NodeId, NodeIdentity, RAM_MEMBERS_MAX, Refusal, Reply, SchemaCopy, State,
};

/// Returns whether a member votes, or would if it were reachable.
fn is_voter(member: &Member) -> bool {
    let is_on_its_way = matches!(member.status, MemberStatus::Joining | MemberStatus::Leaving);
    member.schema() == SchemaCopy::Disc && !is_on_its_way
}

impl State {
    pub(crate) fn admit_ram_member(
        &mut self,
        identity: &NodeIdentity,
        feature_level: u32,
        replaces: Option<NodeId>,
        applied: &mut Applied,
    ) -> ApplyResult {
        let (name, mut schema, mut others) = (&identity.name, SchemaCopy::Ram, 0);
        for (id, member) in self.live_members() {
            if member.identity.key != identity.key && Some(id) != replaces {
                others += usize::from(member.schema() != SchemaCopy::Disc);
            } else if is_voter(member) {
                return Err(Refusal::InUse(format!(
                    "{name} is a voter, and a node with its schema in RAM cannot take its vote: \
                     start the node with node.schema=disc, or run `tern cluster remove {name}`"
                )));
            } else if Some(id) > replaces {
                return Err(Refusal::InUse(format!("{name} was admitted meanwhile: try again")));
            } else if member.schema() == SchemaCopy::ToDisc && Some(id) == replaces {
                schema = SchemaCopy::ToDisc;
            }
        }
        check_ram_room(others)?;
        let reply = self.admit_member(identity, feature_level, replaces, Some(schema), applied)?;
        // An operator's choice of RAM copies holds for the node, whatever its raft id.
        if let (Reply::Admitted(new), Some(old)) = (&reply, replaces)
            && let Some(history) = &mut self.core.history
            && let Some(copies) = history.copies.get(&old).cloned()
        {
            history.copies.insert(*new, copies);
        }
        Ok(reply)
    }

    pub(crate) fn set_schema_copy(
        &mut self,
        node: NodeId,
        on_disk: bool,
        applied: &mut Applied,
    ) -> ApplyResult {
        let Some(member) = self.member(node).filter(|member| member.is_live()) else {
            return Err(Refusal::NotFound(format!("member {}", node.0)));
        };
        let name = &member.identity.name;
        let schema = match (member.schema(), on_disk) {
            (SchemaCopy::Disc | SchemaCopy::ToDisc, true)
            | (SchemaCopy::Ram | SchemaCopy::ToRam, false) => return Ok(Reply::Done),
            // The node may have ended its old storage already, so there is no way back.
            (SchemaCopy::ToDisc | SchemaCopy::ToRam, _) => return Err(still_changing(name)),
            _ if matches!(member.status, MemberStatus::Joining | MemberStatus::Leaving) => {
                let status = member.status.name();
                return Err(Refusal::InUse(format!("{name} is {status}: try again later")));
            }
            (SchemaCopy::Ram, true) => {
                self.check_voter_room(None)?;
                SchemaCopy::ToDisc
            }
            (SchemaCopy::Disc, false) => {
                self.check_to_ram(node)?;
                SchemaCopy::ToRam
            }
        };
        let member = Member { schema: Some(schema), ..member.clone() };
        self.members.insert(node, member);
        applied.changes.push(Change::Member(node));
        Ok(Reply::Done)
    }

    /// Refuses a further voter if the cluster has as many as it can have.
    ///
    /// * `gone`: the member that the new one replaces.
    pub(super) fn check_voter_room(&self, gone: Option<NodeId>) -> Result<(), Refusal> {
        let places = self.live_members().filter(|(_, member)| member.has_voter_place());
        if places.filter(|(id, _)| Some(*id) != gone).count() < MEMBERS_MAX {
            return Ok(());
        }
        // The text is replicated, so it stays as the releases wrote it.
        Err(Refusal::LimitReached(format!("a cluster has {MEMBERS_MAX} members at most")))
    }

    /// Refuses to let the last voter go while members without a vote would stay behind.
    pub(super) fn check_voter_stays(&self, node: NodeId) -> Result<(), Refusal> {
        let others = || self.live_members().filter(|(id, _)| *id != node);
        if others().any(|(_, member)| is_voter(member))
            || others().all(|(_, member)| member.schema() == SchemaCopy::Disc)
        {
            return Ok(());
        }
        Err(Refusal::InUse(format!(
            "{} is the last voter, and the other members have their schema in RAM: first run \
             `tern db set-copy schema NODE disc` for one of them",
            self.member_name(node)
        )))
    }

    fn check_to_ram(&self, node: NodeId) -> Result<(), Refusal> {
        let others = || self.live_members().filter(|(id, _)| *id != node).map(|(_, one)| one);
        // Two voters that go at the same time were each judged as if the other one stayed.
        if let Some(other) = others().find(|one| one.schema() == SchemaCopy::ToRam) {
            return Err(still_changing(&other.identity.name));
        }
        if !others().any(is_voter) {
            let name = self.member_name(node);
            return Err(Refusal::InUse(format!("{name} is the last voter, and must keep the log")));
        }
        check_ram_room(others().filter(|one| one.schema() != SchemaCopy::Disc).count())
    }
}

fn check_ram_room(others: usize) -> Result<(), Refusal> {
    if others < RAM_MEMBERS_MAX {
        return Ok(());
    }
    Err(Refusal::LimitReached(format!(
        "a cluster has {RAM_MEMBERS_MAX} members with their schema in RAM at most: take out one \
         that is gone with `tern cluster remove`"
    )))
}

fn still_changing(name: &str) -> Refusal {
    Refusal::InUse(format!("{name} is still changing its copy of schema: wait until it is done"))
}
