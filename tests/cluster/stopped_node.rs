//! Tests what protects the data folder of a stopped node from an operator's mistakes.

use super::*;

#[test]
fn a_member_does_not_start_without_its_cookie() {
    reproduce("stopped_node::a_member_does_not_start_without_its_cookie");
    let mut nodes = cluster_of::<2>();
    nodes.iter_mut().for_each(Tern::kill);
    for node in &mut nodes {
        node.set("cluster.cookie", "");
        node.spawn();
        assert!(!node.ended(SOON).success());
        assert!(node.log().contains("but no cookie is given"), "{}", node.log());
        assert!(!node.data().join("cluster.cookie").exists());
        node.set("cluster.cookie", COOKIE);
        node.spawn();
    }
    nodes.iter_mut().for_each(Tern::wait_ready);
    members_are(&nodes[1], &[1, 2]);
}
