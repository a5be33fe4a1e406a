//! Builds the advice about cluster members that `tern cluster status` prints for the operator.

use cluster::join::TWO_VOTERS;
use reports::MemberInfo;
use store::{MemberStatus, SchemaCopy, State};

/// Returns advice for the operator if the quorum is lost, the cluster has only two members, or a
/// joining node is unreachable.
pub(crate) fn about_members(members: &[MemberInfo], quorum: bool) -> Vec<String> {
    let mut advice = Vec::new();
    if !quorum {
        let text = "no quorum: without a majority of the voters nothing can be changed; bring the \
                    missing nodes back. If they have new addresses, write these into the settings \
                    (cluster.static.seeds or cluster.join). Only if they are lost for good: `tern \
                    cluster recover`";
        advice.push(text.to_owned());
    }
    if !quorum && members.iter().filter(|one| one.votes).count() == 2 {
        let text = "two voters have two ways out: bring the missing one back and then add a \
                    witness (node.witness), or give it up with `tern cluster recover` on the voter \
                    that is left";
        advice.push(text.to_owned());
    } else if members.iter().filter(|one| one.schema != SchemaCopy::Ram.name()).count() == 2 {
        advice.push(TWO_VOTERS.to_owned());
    }
    let joining = MemberStatus::Joining.name();
    let stuck = members.iter().filter(|one| one.status == joining && !one.running);
    advice.extend(stuck.map(|one| {
        format!(
            "{} is joining, but no node reaches it at {}: start it, or correct its node.name and \
             start it again; if it never comes, `tern cluster remove {}`",
            one.name, one.address, one.node_id
        )
    }));
    advice
}

/// Names the first gateway and the first integration whose site has no member, which is usually a
/// misspelling.
pub(crate) fn about_sites(state: &State) -> Vec<String> {
    let known: Vec<_> = state.live_members().filter_map(|(_, member)| member.site).collect();
    let about = |kind: &str, id: &dyn core::fmt::Display, site: Option<store::SiteName>| {
        let site = site.filter(|site| !known.contains(site))?;
        Some(format!(
            "{kind} {id} is at the site {site}, but no member is: set node.site on a node there, \
             or correct it with `tern {kind} update {id} --site NAME`"
        ))
    };
    let gateway = state.gateways().find_map(|one| about("gateway", &one.gateway_id, one.site));
    let integration = state.integrations().find_map(|one| about("integration", &one.id, one.site));
    gateway.into_iter().chain(integration).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_operator_learns_what_is_wrong_with_the_members() {
        let member = MemberInfo::default;
        assert!(about_members(&[member()], true).is_empty());
        assert!(about_members(&[member(), member()], true)[0].contains("add a third"));
        let voter = || MemberInfo { votes: true, ..member() };
        assert!(about_members(&[voter(), voter()], false)[1].contains("two ways out"));
        let three = [member(), member(), member()];
        assert!(about_members(&three, false)[0].contains("no quorum"));
        let (status, name) = ("joining".to_owned(), "n4@wrong".to_owned());
        let stuck = MemberInfo { status, name, node_id: 2_822, ..member() };
        let advice = about_members(&[member(), member(), stuck], true);
        assert!(advice[0].contains("n4@wrong") && advice[0].contains("remove 2822"), "{advice:?}");
    }
}
