//! Tests changes that meet on different nodes, and the commands for many devices.

use serde_json::json;

use super::{add_device, cluster_of, refused, reproduce, singles};

const DEVICE: &str = "70b3d57ed0001234";

#[test]
fn of_three_nodes_that_change_one_version_at_once_exactly_one_wins() {
    reproduce("fleet::of_three_nodes_that_change_one_version_at_once_exactly_one_wins");
    let nodes = cluster_of::<3>();
    add_device(&nodes[0], DEVICE);
    let path = format!("/api/devices/{DEVICE}");
    for round in 0..10 {
        let (_, read) = nodes[round % 3].call("GET", &path, "");
        let put = format!("{path}?ifUpdatedAt={}", read["updatedAt"].as_str().unwrap());
        let statuses = std::thread::scope(|scope| {
            let calls = [0, 1, 2].map(|at: usize| {
                let mut body = json!({"device": read["device"]});
                body["device"]["name"] = json!(format!("{round} by {at}"));
                let (node, put) = (&nodes[at], &put);
                scope.spawn(move || node.call("PUT", put, &body.to_string()).0)
            });
            calls.map(|call| call.join().unwrap())
        });
        let mut sorted = statuses;
        sorted.sort_unstable();
        assert_eq!(sorted, [200, 409, 409], "round {round}");
        let winner = statuses.iter().position(|status| *status == 200).unwrap();
        for node in &nodes {
            let name = node.call("GET", &path, "").1["device"]["name"].take();
            assert_eq!(name, format!("{round} by {winner}"));
        }
    }
}

#[test]
fn more_devices_than_one_batch_are_moved_and_deleted_by_command() {
    reproduce("fleet::more_devices_than_one_batch_are_moved_and_deleted_by_command");
    let [node] = singles();
    add_device(&node, DEVICE);
    node.ok(&["application", "add", "hall"]);
    let euis: Vec<String> = (1..300_u64).map(|number| format!("{number:016x}")).collect();
    for batch in euis.chunks(100) {
        let device = |eui: &String| json!({"device": {"devEui": eui}});
        let body = json!({"devices": batch.iter().map(device).collect::<Vec<_>>(),
            "applicationId": "office", "deviceProfileId": "room"});
        let (status, report) = node.call("POST", "/api/v1/devices/import-many", &body.to_string());
        assert_eq!((status, &report["refused"]), (200, &json!(0)), "{report}");
    }
    let devices = node.json(&["summary"])["devices"].take();
    assert_eq!((&devices["noKeys"], &devices["neverSeen"]), (&json!(299), &json!(1)));
    assert!(node.ok(&["device", "list", "--state", "never-seen"]).contains("room-5"));
    assert_eq!(node.json(&["device", "state", "room-5"])["hasRootKeys"], true);

    let in_hall = || node.json(&["device", "list", "--application", "hall"])["totalCount"].take();
    let moving = ["device", "move", "--from", "office", "--application", "hall", "--dry-run"];
    assert_eq!(node.ok(&moving).trim(), "300 would be moved, 0 unchanged, 0 refused");
    assert_eq!(in_hall(), 0);
    assert_eq!(node.ok(&moving[..6]).trim(), "300 moved, 0 unchanged, 0 refused");
    assert_eq!(in_hall(), 300);

    let mut deleting = vec!["device", "delete", "nobody"];
    deleting.extend(euis.iter().map(String::as_str));
    assert!(refused(&node, &deleting).contains("there is no device `nobody`"));
    assert_eq!(in_hall(), 1);
}
