//! Proposes the changes of the history's layout that no operator asks for.
//!
//! Each is proposed at every report until the state has it, so a failed proposal needs no retry.

use clock::Duration;
use store::{Command, LayoutUpdate, Proposal, RequestId};

use crate::effect::Effect;
use crate::machine::{Node, Phase};

impl Node {
    pub(super) fn propose_layout_updates(&mut self) {
        let can_propose = self.quorum && self.phase == Phase::Serving;
        let Some(config) = self.history.config.filter(|_| can_propose) else { return };
        let (node, is_witness) = (self.node, self.rules.witness);
        let role = (self.state.is_history_witness(node) != is_witness)
            .then_some(LayoutUpdate::Witness { node, is_witness });
        let factor = config.initial_factor.filter(|_| !self.state.has_chosen_factor());
        let factor = factor.map(LayoutUpdate::InitialFactor);
        let expired = self.expired_member(config.tombstone_lifetime);
        for update in [role, factor, expired].into_iter().flatten() {
            let (request, command) = (self.next_request(), Command::UpdateLayout(update));
            self.effects.push_back(Effect::Propose(Proposal { request, command }));
        }
    }

    /// On the leader, finds a member of the layout that has been cleaned for `lifetime`.
    fn expired_member(&self, lifetime: Duration) -> Option<LayoutUpdate> {
        if self.leader != Some(self.node) {
            return None;
        }
        self.state.live_members().find_map(|(node, member)| {
            let cleaned_at = member.cleaned_at?;
            let age = Duration::from_micros(self.state.ticks().saturating_sub(cleaned_at));
            let is_due =
                age >= lifetime && self.state.history_layout().members.contains_key(&node.0);
            is_due.then_some(LayoutUpdate::LeaveOut { node, cleaned_at })
        })
    }

    /// Returns a request id that no other node or start has.
    fn next_request(&mut self) -> RequestId {
        self.history.proposals += 1;
        let own = self.boot << 32 | self.history.proposals;
        RequestId((u128::from(self.node.0) << 64 | u128::from(own)).to_be_bytes())
    }
}
