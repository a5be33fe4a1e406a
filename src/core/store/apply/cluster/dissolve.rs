//! Dissolves a cluster that holds no user data, so that its nodes can join another cluster that
//! they have discovered.
//!
//! Dissolving a cluster cannot lose an acknowledged write, because the `Dissolve` command goes
//! through the same Raft log as every write. If a write is applied first, the cluster is no longer
//! empty and refuses to dissolve. If `Dissolve` is applied first, all later writes are rejected.

use crate::apply::ApplyResult;
use crate::legacy::OldRule;
use crate::raft_log::properties::Class;
use crate::{Refusal, Reply, State};

impl State {
    /// Returns whether the cluster holds nothing.
    fn is_unused(&self) -> bool {
        if self.is_under(OldRule::DissolveIgnoresEvents) {
            return self.is_unused_by_old_rule();
        }
        self.inventory().is_empty()
    }

    /// Returns the address of the cluster that this cluster is merging into. Returns `None` unless
    /// a `Dissolve` command has been applied.
    pub fn dissolved_into(&self) -> Option<&str> {
        self.core.dissolved_into.as_deref()
    }

    pub(crate) fn dissolve(&mut self, into: &str, members: u32) -> ApplyResult {
        // Reject the command if the member count has changed. When two clusters without user data
        // discover each other, the smaller one dissolves and its nodes join the larger one. If this
        // cluster has gained members since the command was proposed, it might now be larger than
        // the cluster that it wants to join. Both clusters might then dissolve, and their nodes
        // would have no cluster left to join.
        if !self.is_unused() || u32::try_from(self.live_members().count()) != Ok(members) {
            return Err(Refusal::InUse("the cluster has changed meanwhile".into()));
        }
        self.core.dissolved_into = Some(into.to_owned());
        Ok(Reply::Done)
    }

    /// Rejects every command except `Boot` after the cluster has applied `Dissolve`.
    pub(crate) fn check_not_dissolved(&self, class: Class) -> Result<(), Refusal> {
        if self.dissolved_into().is_none() || class == Class::Boot {
            return Ok(());
        }
        let text = "this empty cluster joins another one: try again in a few seconds";
        Err(Refusal::InUse(text.into()))
    }
}
