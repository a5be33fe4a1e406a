//! Proposes the changes of the history's layout that no operator asks for.
//!
//! Each is proposed at every report until the state has it, so a failed proposal needs no retry.

use clock::Duration;
use store::{Command, LayoutUpdate};

use super::History;
use crate::context::{Context, Phase};

impl History {
    pub(super) fn propose_layout_updates(&self, cx: &mut Context) {
        let can_propose = cx.quorum && cx.phase == Phase::Serving;
        let Some(config) = self.config.filter(|_| can_propose) else { return };
        let node = cx.node;
        let is_witness = cx.rules.witness;
        let role = (cx.state.is_history_witness(node) != is_witness)
            .then_some(LayoutUpdate::Witness { node, is_witness });
        let factor = config.initial_factor.filter(|_| !cx.state.has_chosen_factor());
        let factor = factor.map(LayoutUpdate::InitialFactor);
        let expired = expired_member(cx, config.tombstone_lifetime);
        for update in [role, factor, expired].into_iter().flatten() {
            cx.propose_unawaited(Command::UpdateLayout(update));
        }
    }
}

/// On the leader, finds a member of the layout that has been cleaned for `lifetime`.
fn expired_member(cx: &Context, lifetime: Duration) -> Option<LayoutUpdate> {
    if !cx.is_leader() {
        return None;
    }
    cx.state.live_members().find_map(|(node, member)| {
        let cleaned_at = member.cleaned_at?;
        let age = Duration::from_micros(cx.state.ticks().saturating_sub(cleaned_at));
        let is_due = age >= lifetime && cx.state.history_layout().members.contains_key(&node.0);
        is_due.then_some(LayoutUpdate::LeaveOut { node, cleaned_at })
    })
}
