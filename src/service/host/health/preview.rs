//! Says what would follow from draining or removing a member, given the members' current reports.

use reports::{
    ActionPreview, ClusterMembers, MemberContact, MemberDetails, MemberPreview, NodeState,
};

use crate::health::alerts::failure_tolerance;

/// Returns the preview for `member`, which is one of `cluster`.
pub(crate) fn of_member(cluster: &ClusterMembers, member: &MemberDetails) -> MemberPreview {
    let others: Vec<_> =
        cluster.members.iter().filter(|one| one.info.node_id != member.info.node_id).collect();
    MemberPreview {
        name: member.info.name.clone(),
        drain: drain(member, &others),
        remove: remove(cluster, member, &others),
    }
}

fn refused(refusal: String) -> ActionPreview {
    ActionPreview { refusal, ..ActionPreview::default() }
}

/// Returns `1 gateway` or `2 gateways`.
fn counted(count: u64, noun: &str) -> String {
    format!("{count} {noun}{}", if count == 1 { "" } else { "s" })
}

/// Whether a member takes over gateways and clients. Without a report, that is presumed.
fn serves(member: &MemberDetails) -> bool {
    let is_serving =
        |state| matches!(state, NodeState::Ready | NodeState::NoQuorum | NodeState::DiskFull);
    let presumably = member.info.running && !member.info.witness;
    member.report.as_ref().map_or(presumably, |report| is_serving(report.state))
}

fn drain(member: &MemberDetails, others: &[&MemberDetails]) -> ActionPreview {
    let name = &member.info.name;
    let Some(report) = &member.report else {
        return refused(match member.contact {
            MemberContact::TooOld => {
                format!("{name} runs an older version: run `tern drain` on its machine.")
            }
            MemberContact::Answered | MemberContact::Unreachable => {
                format!("{name} is not reached: {}.", member.error)
            }
        });
    };
    if report.state == NodeState::Draining {
        return refused(format!("{name} drains already."));
    }
    if matches!(report.state, NodeState::Starting | NodeState::Stopping) {
        return refused(format!("{name} does not serve: {}.", report.reason));
    }
    let mut preview = ActionPreview::default();
    preview.effects.push(format!(
        "{name} answers 503 at /health/ready, so that load balancers send new traffic elsewhere. \
         It stays a member, and the drain can be undone."
    ));
    hand_over(&mut preview, member, others);
    if others.iter().any(|one| serves(one)) && report.exclusive_gateways > 0 {
        preview.warnings.push(format!(
            "Only {name} is in contact with {}. It still takes their frames, but no longer \
             acknowledges their PULL_DATA. Stop it only when they send to another node.",
            counted(report.exclusive_gateways, "gateway")
        ));
    }
    preview
}

/// Adds what draining and removing have in common: the leadership and the clients move.
fn hand_over(preview: &mut ActionPreview, member: &MemberDetails, others: &[&MemberDetails]) {
    if member.info.leads && others.iter().any(|one| one.info.running && one.info.votes) {
        preview.effects.push("Another member becomes the leader.".to_owned());
    }
    if !others.iter().any(|one| serves(one)) {
        preview.warnings.push("No other member serves gateways and clients now.".to_owned());
    } else if let Some(report) = member.report.as_ref().filter(|report| report.mqtt_clients > 0) {
        preview.effects.push(format!(
            "It disconnects {}. Persistent sessions go on at any other node.",
            counted(report.mqtt_clients, "MQTT client")
        ));
    }
}

fn remove(
    cluster: &ClusterMembers,
    member: &MemberDetails,
    others: &[&MemberDetails],
) -> ActionPreview {
    let name = &member.info.name;
    if others.is_empty() {
        return refused("The last member of a cluster cannot be removed.".to_owned());
    }
    if member.info.node_id == cluster.node_id {
        return refused(format!(
            "{name} answers this request, and cannot remove itself. Ask another member, or run \
             `tern cluster leave` on its machine."
        ));
    }
    if !cluster.quorum {
        let text = "Without a quorum no member can be removed. Bring the missing nodes back. If \
                    they are lost for good, see `tern cluster recover`.";
        return refused(text.to_owned());
    }
    let Some(tolerance) = failure_tolerance(others.iter().copied()) else {
        return refused(format!(
            "Without {name} no majority of the voters would run. First start or remove the \
             members that are down."
        ));
    };
    let mut preview = ActionPreview::default();
    if member.info.running {
        preview.effects.push(format!(
            "The process of {name} ends. Its data is set aside in its data folder, not deleted."
        ));
        hand_over(&mut preview, member, others);
    } else if member.info.schema == store::SchemaCopy::Ram.name() {
        preview.effects.push(format!("If {name} starts again, it joins as a new member."));
    } else {
        preview.effects.push(format!("If {name} comes back, it sets its data aside and ends."));
        preview.warnings.push(format!(
            "{name} is not reached. It may have acknowledged readings that no other node has. \
             Before you erase its disk, start it and let it join again: they then become events."
        ));
    }
    if let Some(report) = member.report.as_ref().filter(|report| report.exclusive_gateways > 0) {
        preview.warnings.push(format!(
            "Only {name} is in contact with {}. Their frames are lost until they send to another \
             node, by a load balancer or by their settings.",
            counted(report.exclusive_gateways, "gateway")
        ));
    }
    let mut reports = others.iter().filter_map(|one| one.report.as_ref()?.history.as_ref());
    if !member.info.running && reports.any(|one| one.replication_factor == 1) {
        let text = format!("With the replication factor 1, the history that {name} holds is lost.");
        preview.warnings.push(text);
    }
    let left = counted(u64::try_from(others.len()).unwrap_or(u64::MAX), "member");
    if tolerance == 0 {
        preview.warnings.push(format!("With {left} left, the cluster survives no failure."));
    } else {
        let failures = counted(tolerance.into(), "failure");
        preview.effects.push(format!("With {left} left, the cluster survives {failures}."));
    }
    preview
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::health::alerts::tests::voters;

    /// Returns what `n1` says about the member at `index`.
    fn preview(members: Vec<MemberDetails>, index: usize) -> MemberPreview {
        let quorum = failure_tolerance(&members).is_some();
        let cluster = ClusterMembers { node_id: 1, quorum, members, ..ClusterMembers::default() };
        of_member(&cluster, &cluster.members[index])
    }

    fn says(sentences: &[String], part: &str) -> bool {
        sentences.iter().any(|sentence| sentence.contains(part))
    }

    #[test]
    fn a_removal_names_the_tolerance_that_is_left() {
        let of_three = preview(voters(&[true; 3]), 2).remove;
        assert_eq!(of_three.warnings, ["With 2 members left, the cluster survives no failure."]);
        let of_four = preview(voters(&[true, true, true, false]), 3).remove;
        assert!(says(&of_four.effects, "With 3 members left, the cluster survives 1 failure."));
        assert!(says(&of_four.warnings, "may have acknowledged readings"));
    }

    #[test]
    fn a_removal_that_cannot_be_done_is_refused_with_the_way_out() {
        for (running, index, part) in [
            (&[true][..], 0, "last member"),
            (&[true, true, true][..], 0, "tern cluster leave"),
            (&[true, false, false][..], 1, "tern cluster recover"),
            (&[true, true, false][..], 1, "First start or remove"),
        ] {
            let refusal = preview(voters(running), index).remove.refusal;
            assert!(refusal.contains(part), "{running:?}: {refusal}");
        }
    }

    #[test]
    fn a_drain_names_the_gateways_and_clients_that_depend_on_the_member() {
        let mut members = voters(&[true; 3]);
        let report = members[0].report.as_mut().unwrap();
        (report.exclusive_gateways, report.mqtt_clients) = (2, 1);
        let drain = preview(members, 0).drain;
        assert!(
            says(&drain.effects, "becomes the leader") && says(&drain.effects, "1 MQTT client.")
        );
        assert!(says(&drain.warnings, "2 gateways"));
        assert!(says(&preview(voters(&[true]), 0).drain.warnings, "No other member serves"));
        assert!(preview(voters(&[true, false]), 1).drain.refusal.contains("not reached"));
    }
}
