//! Finds the command that admits a node, and the member that the node replaces.

use clock::{Duration, WallTime};
use store::{Command, Member, MemberStatus, NodeId, NodeIdentity, State};

/// How long an admitted node may stay silent before another node of its name takes its place.
const JOINING_SILENCE_MAX: Duration = Duration::from_secs(10);

/// A node that asks to be admitted.
pub(crate) struct Joiner {
    pub(crate) identity: NodeIdentity,
    pub(crate) feature_level: u32,
    pub(crate) is_in_memory: bool,
}

impl Joiner {
    /// Returns the command that admits the node.
    ///
    /// * `alive`: the raft ids of the members that answer.
    pub(crate) fn command(self, state: &State, alive: &[u64]) -> Command {
        let Self { identity, feature_level, is_in_memory } = self;
        let former = former_selves(state, &identity, alive);
        if is_in_memory {
            let replaces = former.last().map(|(id, _)| *id);
            return Command::AdmitRamMember { identity, feature_level, replaces };
        }
        let stays = |status| !matches!(status, MemberStatus::Joining | MemberStatus::Leaving);
        let replaces = former.into_iter().find(|(_, status)| stays(*status)).map(|(id, _)| id);
        Command::AdmitMember { identity, feature_level, replaces }
    }
}

/// Returns the members that a joining node may have been, oldest first. A member asks to join again
/// only if it has lost its Raft log, so these are the members with the node's key, and unreachable
/// ones with its name.
fn former_selves(
    state: &State,
    identity: &NodeIdentity,
    alive: &[u64],
) -> Vec<(NodeId, MemberStatus)> {
    let former = state.live_members().filter(|(id, member)| {
        let same_name = member.identity.name == identity.name && !alive.contains(&id.0);
        member.identity.key == identity.key || same_name
    });
    former.map(|(id, member)| (id, member.status)).collect()
}

/// Finds a silent member with the node's name and another key that never finished joining. The node
/// has then lost its disk while it joined, and the member must leave before the name is free.
pub(crate) fn abandoned_join(
    state: &State,
    identity: &NodeIdentity,
    alive: &[u64],
    now: WallTime,
) -> Option<NodeId> {
    let is_abandoned = |id: NodeId, member: &Member| {
        member.status == MemberStatus::Joining
            && member.identity.name == identity.name
            && member.identity.key != identity.key
            && !alive.contains(&id.0)
            && now.max(state.now()).since(member.booted_at) >= JOINING_SILENCE_MAX
    };
    state.live_members().find(|(id, member)| is_abandoned(*id, member)).map(|(id, _)| id)
}

/// Returns whether a raft id has already been used, and is therefore unavailable to a joining node.
/// A raft id cannot be assigned again after a node has booted with it, or after its member has been
/// removed.
pub(crate) fn is_taken(state: &State, id: NodeId) -> bool {
    let begun = |member: &Member| member.status != MemberStatus::Joining || member.boot > 0;
    state.member(id).is_some_and(begun)
}
