//! Records the site that a member reports. The history's layout follows at the end of the entry.

use crate::apply::{Applied, ApplyResult, Change};
use crate::{Member, NodeId, Reply, SiteName, State};

impl State {
    pub(crate) fn set_member_site(
        &mut self,
        node: NodeId,
        site: Option<SiteName>,
        applied: &mut Applied,
    ) -> ApplyResult {
        let member = Member { site, ..self.need_live_member(node)?.clone() };
        self.members.insert(node, member);
        applied.changes.push(Change::Member(node));
        Ok(Reply::Done)
    }
}
