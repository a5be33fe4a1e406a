//! Tests what protects the data folder of a stopped node from an operator's mistakes.

use std::os::unix::fs::PermissionsExt as _;

use super::*;

fn give_erlang_cookie(node: &mut Tern, cookie: &str) {
    let path = node.data().with_file_name(".erlang.cookie");
    std::fs::write(&path, cookie).unwrap();
    std::fs::set_permissions(&path, std::fs::Permissions::from_mode(0o400)).unwrap();
    node.export("HOME", path.parent().unwrap().to_str().unwrap());
}

#[test]
fn a_member_does_not_start_without_its_cookie() {
    reproduce("stopped_node::a_member_does_not_start_without_its_cookie");
    let mut nodes = cluster_of::<2>();
    nodes.iter_mut().for_each(Tern::kill);
    give_erlang_cookie(&mut nodes[0], "QWHZKXNRTBVMCYLPGDSF");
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

#[test]
fn a_member_uses_erlangs_cookie_and_does_not_keep_it() {
    reproduce("stopped_node::a_member_uses_erlangs_cookie_and_does_not_keep_it");
    let [_n1, mut n2] = cluster_of();
    n2.kill();
    give_erlang_cookie(&mut n2, COOKIE);
    n2.set("cluster.cookie", "");
    n2.start_again();
    members_are(&n2, &[1, 2]);
    assert!(!n2.data().join("cluster.cookie").exists());
}

#[test]
fn a_member_is_reset_only_by_force() {
    reproduce("stopped_node::a_member_is_reset_only_by_force");
    let [_n1, mut n2] = cluster_of();
    n2.kill();
    let said = refused(&n2, &["node", "reset", "--yes"]);
    assert!(said.contains("with n1@127.0.0.1, which") && !set_aside(&n2, "reset"), "{said}");
    n2.ok(&["node", "reset", "--yes", "--force"]);
    assert!(set_aside(&n2, "reset"));
}

#[test]
fn a_reset_asks_keeps_the_cookie_and_can_be_undone() {
    reproduce("stopped_node::a_reset_asks_keeps_the_cookie_and_can_be_undone");
    const DEVICE: &str = "70b3d57ed0001234";
    const RESET: [&str; 3] = ["node", "reset", "--yes"];
    let [mut node] = singles();
    add_device(&node, DEVICE);
    assert!(refused(&node, &RESET).contains("must be stopped"));
    node.kill();
    let said = refused(&node, &["node", "reset"]);
    assert!(said.contains("1 device") && said.contains("--yes"), "{said}");
    let done = node.json(&RESET);
    assert!(node.json(&RESET)["archive"].is_null());
    for file in std::fs::read_dir(done["archive"].as_str().unwrap()).unwrap() {
        let file = file.unwrap();
        std::fs::rename(file.path(), node.data().join(file.file_name())).unwrap();
    }
    // A single server may make up a cookie.
    node.set("cluster.cookie", "");
    node.start_again();
    devices_are(&node, &[DEVICE]);

    node.kill();
    node.ok(&RESET);
    assert!(node.data().join("cluster.cookie").exists());
    node.start_again();
    devices_are(&node, &[]);
}
