//! Tests for the `Dissolve` command. The command shuts down a cluster so that its nodes can join
//! another cluster. It succeeds only if the cluster holds no user data.

use super::*;

pub(super) fn dissolve(members: u32) -> Command {
    Command::Dissolve { into: "n9:6369".into(), members }
}

fn add_application() -> Command {
    Command::PutApplication(create(application(id(77), TENANT, "office")))
}

#[test]
fn a_change_and_the_end_of_a_cluster_exclude_each_other() {
    let mut used = Log::unused();
    used.done(add_application());
    used.refused(dissolve(1));
    assert_eq!(used.state.dissolved_into(), None);

    let mut empty = Log::unused();
    empty.refused(dissolve(2));
    empty.done(dissolve(1));
    empty.refused(add_application());
    groups::through_a_snapshot(&mut empty);
    assert_eq!(empty.state.dissolved_into(), Some("n9:6369"));
}
