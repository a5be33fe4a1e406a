//! Tests how nodes leave a cluster, and how running or dead nodes are removed from it.

use serde_json::json;
use tests::proxy::Conditions;
use tests::{Tern, eventually};

use super::wire::behind;
use super::{
    SOON, add_device, cluster_of, devices_are, joined, members_are, name, place, prepared, refused,
    reproduce, set_aside, singles,
};

const DEVICE: &str = "70b3d57ed0001234";

/// Nodes join a cluster and then leave it again.
#[test]
fn join_leave_basic() {
    reproduce("leave::join_leave_basic");
    let [n1, n2, n3] = singles();
    add_device(&n1, DEVICE);
    let status = |names: &str| {
        format!("Join the cluster successfully.\nCluster status: [{{running_nodes,[{names}]}}]\n")
    };
    let said = n2.ok(&["cluster", "join", &place(1, &n1)]);
    assert_eq!(said, status("'n1@127.0.0.1','n2@127.0.0.1'"));
    n3.ok(&["cluster", "join", &place(1, &n1)]);
    for node in [&n1, &n2, &n3] {
        members_are(node, &[1, 2, 3]);
        devices_are(node, &[DEVICE]);
    }
    let said = n2.ok(&["cluster", "leave"]);
    let alone =
        "Leave the cluster successfully.\nCluster status: [{running_nodes,['n2@127.0.0.1']}]\n";
    assert_eq!(said, alone);
    n3.ok(&["cluster", "leave"]);
    // After leaving, each node is the only member of a new, empty cluster.
    for (node, number) in [(&n2, 2), (&n3, 3)] {
        members_are(node, &[number]);
        devices_are(node, &[]);
        assert!(set_aside(node, "removed"));
        is_left(node);
    }
    members_are(&n1, &[1]);
    devices_are(&n1, &[DEVICE]);
}

/// A node cannot remove itself with `force-leave`, and the last node of a cluster cannot leave.
#[test]
fn force_leave_self_ignored_and_the_last_stays() {
    reproduce("leave::force_leave_self_ignored_and_the_last_stays");
    let [n1] = singles();
    for own in ["n1", &name(1), "1"] {
        assert_eq!(n1.ok(&["cluster", "force-leave", own]), "Ignore.\n");
    }
    let said = refused(&n1, &["cluster", "leave"]);
    assert!(said.contains("Failed to leave the cluster: node_not_in_cluster"), "{said}");
    let said = refused(&n1, &["cluster", "remove", "n7@127.0.0.1"]);
    assert!(said.contains("{node_not_in_cluster,'n7@127.0.0.1'}"), "{said}");
    members_are(&n1, &[1]);
}

#[test]
fn a_member_on_another_host_is_removed_by_its_short_name() {
    reproduce("leave::a_member_on_another_host_is_removed_by_its_short_name");
    let [n1] = singles();
    let mut n2 = prepared(2);
    n2.set("node.name", "n2@localhost");
    n2.set("cluster.join", &n1.peers().to_string());
    n2.spawn();
    n2.wait_ready();
    n1.ok(&["cluster", "remove", "n2"]);
    members_are(&n1, &[1]);
}

/// An operator removes a running node through the API.
#[test]
#[ignore = "second tier: slow"]
fn web_admin_remove_server() {
    reproduce("leave::web_admin_remove_server");
    let [n1, _n2, mut n3] = cluster_of();
    let (status, answer) = n1.call("DELETE", "/api/servers/n3@127.0.0.1", "");
    assert_eq!((status, &answer["state"]), (200, &json!("done")), "{answer}");
    let ended = n3.ended(SOON);
    assert_eq!(ended.code(), Some(0), "{}", n3.log());
    assert!(n3.log().contains("removed from cluster"), "{}", n3.log());
    assert!(set_aside(&n3, "removed"));
    members_are(&n1, &[1, 2]);
    // After a restart, the removed node must not rejoin the cluster automatically, and must not
    // serve clients.
    n3.spawn();
    eventually("it runs", SOON, || n3.get("/health/live"));
    members_are(&n3, &[3]);
    members_are(&n1, &[1, 2]);
    is_left(&n3);
}

/// Checks that a node's health endpoint, status commands and log output all report that the node
/// has left its cluster. Each message must suggest the commands `tern cluster join` and
/// `tern cluster standalone`.
fn is_left(node: &Tern) {
    let advice = ["has left its cluster", "tern cluster join", "tern cluster standalone"];
    let says = |what: &str, text: &str| {
        assert!(advice.iter().all(|part| text.contains(part)), "{what}: {text}");
    };
    let body = eventually("it says that it has left", SOON, || {
        let (status, body) = node.get("/health/ready")?;
        (status == 503 && body.contains("\"state\":\"left\"")).then_some(body)
    });
    says("health", &body);
    let state = node.ok(&["node", "status"]);
    says("node status", &state);
    assert!(!state.lines().any(|line| line.starts_with("state") && line.contains("ready")));
    says("cluster status", &String::from_utf8_lossy(&node.run(&["cluster", "status"]).stderr));
    eventually("its log says so", SOON, || node.log().contains("is not ready").then_some(()));
    says("log", &node.log());
}

/// A node that has left its cluster can be put back into service as a single-node cluster. After
/// leaving, the node reports "not ready" until an operator runs `tern cluster standalone`.
/// Registering a gateway or storing other data on the node has the same effect as
/// `tern cluster standalone`. An operator who stores data on the node evidently intends to keep
/// using it as a single-node cluster.
#[test]
#[ignore = "second tier: slow"]
fn a_node_that_has_left_is_made_of_use_again() {
    reproduce("leave::a_node_that_has_left_is_made_of_use_again");
    let [n1, mut n2, n3] = cluster_of();
    let said = n1.ok(&["cluster", "standalone"]);
    assert_eq!(said, "This node has not left its cluster: nothing to do.\n");
    n2.ok(&["cluster", "leave"]);
    n3.ok(&["cluster", "leave"]);
    is_left(&n2);
    let said = n2.ok(&["cluster", "standalone"]);
    assert_eq!(said, "This node is a cluster of its own now and ready.\n");
    assert_eq!(n2.get("/health/ready").unwrap().0, 200);
    n2.stop();
    n2.start_again();
    assert!(!n2.ok(&["node", "status"]).contains("standalone"), "it has been told");
    is_left(&n3);
    n3.ok(&["gateway", "add", "0016c001ff10a235"]);
    assert_eq!(n3.get("/health/ready").unwrap().0, 200);
}

/// The cluster removes a dead node. The node learns of its removal when it starts again.
#[test]
fn remove_dead_node() {
    reproduce("leave::remove_dead_node");
    let [n1, n2, mut n3] = cluster_of();
    n3.kill();
    let said = n1.ok(&["cluster", "remove", &name(3)]);
    assert!(said.starts_with("Remove the node from cluster successfully.\n"), "{said}");
    for node in [&n1, &n2] {
        members_are(node, &[1, 2]);
    }
    n3.spawn();
    assert_eq!(n3.ended(SOON).code(), Some(0), "{}", n3.log());
    assert!(n3.log().contains("removed from cluster"), "{}", n3.log());
    members_are(&n1, &[1, 2]);
}

/// A node that has left a cluster can rejoin it immediately, as a new member.
#[test]
#[ignore = "second tier: slow"]
fn leave_then_join_quickly() {
    reproduce("leave::leave_then_join_quickly");
    let nodes: [Tern; 4] = cluster_of();
    let [n1, n2, ..] = &nodes;
    let before = n2.json(&["cluster", "status"])["nodeId"].clone();
    n2.ok(&["cluster", "leave"]);
    n2.ok(&["cluster", "join", &place(1, n1)]);
    nodes.iter().for_each(|node| members_are(node, &[1, 2, 3, 4]));
    assert_ne!(n2.json(&["cluster", "status"])["nodeId"], before, "a new member");
}

/// When an operator runs `tern drain` on the leader, that node transfers leadership to another
/// node. The drained node also fails its readiness check, so that load balancers stop using it.
#[test]
fn a_drained_node_passes_the_leadership_on() {
    reproduce("leave::a_drained_node_passes_the_leadership_on");
    let nodes: [Tern; 3] = cluster_of();
    let (_, info) = nodes[0].call("GET", "/api/v1/cluster", "");
    let leader = info["leader"].clone();
    let of = |node: &&Tern| node.call("GET", "/api/v1/cluster", "").1["nodeId"] == leader;
    let leading = nodes.iter().find(of).unwrap();
    leading.ok(&["drain"]);
    eventually("another leads", SOON, || {
        let (_, info) = leading.call("GET", "/api/v1/cluster", "");
        (info["leader"].is_u64() && info["leader"] != leader).then_some(())
    });
    let (status, body) = leading.get("/health/ready").unwrap();
    assert!(status == 503 && body.contains("\"draining\""), "{status} {body}");
}

/// The other members can complete a node's departure before that node has received the log entry
/// for it. The node then restarts without having answered the command, which must still succeed.
#[test]
#[ignore = "second tier: slow"]
fn a_node_that_lags_behind_reports_that_it_has_left() {
    reproduce("leave::a_node_that_lags_behind_reports_that_it_has_left");
    let mut nodes = [1, 2, 3].map(prepared);
    let proxy = behind(&mut nodes[2]);
    let [n1, _n2, n3] = joined(nodes);
    // The leader sends log entries over its own connection to `n3`, which the proxy holds up.
    proxy.conditions(Conditions { blackhole: true, ..Conditions::default() });
    let said = n3.ok(&["cluster", "leave"]);
    assert!(said.starts_with("Leave the cluster successfully.\n"), "{said}");
    members_are(&n1, &[1, 2]);
    members_are(&n3, &[3]);
}
