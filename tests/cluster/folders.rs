//! Tests data folders that operators have copied, restored or mixed up.

use std::path::PathBuf;
use std::process::Command;
use std::time::Duration;

use tests::{Tern, eventually};

use super::{
    SOON, add_device, cluster_of, devices_are, members_are, reproduce, set_aside, singles,
};

const DEVICE: &str = "70b3d57ed0001234";

/// Copies the data folder of a stopped node with `cp -a`, and returns the path of the copy.
fn backup_of(node: &Tern) -> PathBuf {
    let copy = node.data().with_file_name("backup");
    let copied = Command::new("cp").arg("-a").arg(node.data()).arg(&copy).status();
    assert!(copied.unwrap().success());
    copy
}

/// Replaces the data folder of a stopped node with a copy.
fn restore(node: &Tern, backup: PathBuf) {
    std::fs::remove_dir_all(node.data()).unwrap();
    std::fs::rename(backup, node.data()).unwrap();
}

fn node_id(node: &Tern) -> u64 {
    node.json(&["cluster", "status"])["nodeId"].as_u64().unwrap()
}

/// One of three nodes boots from an old copy of its data folder. Only one of the other two nodes
/// has the complete Raft log. The test stops the up-to-date node, and then starts the node whose
/// log is incomplete. Every committed change must survive.
#[test]
fn a_restored_folder_never_votes_with_what_it_has_forgotten() {
    reproduce("folders::a_restored_folder_never_votes_with_what_it_has_forgotten");
    let [mut n1, mut n2, mut n3] = cluster_of();
    let before = node_id(&n3);
    n3.stop();
    let backup = backup_of(&n3);
    n3.start_again();
    members_are(&n1, &[1, 2, 3]);
    n2.stop();
    add_device(&n1, DEVICE);
    n3.stop();
    restore(&n3, backup);
    n3.spawn();
    eventually("it says what it waits for", SOON, || {
        let (status, health) = n3.get("/health/ready")?;
        (status == 503 && health.contains("is a copy") && health.contains("n2@")).then_some(())
    });
    n1.stop();
    n2.spawn();
    let ready = |node: &Tern| node.get("/health/ready").map(|(status, _)| status);
    eventually("the second node answers", SOON, || ready(&n2));
    // Time for several elections, which the two must not win.
    std::thread::sleep(Duration::from_secs(4));
    assert_eq!((ready(&n2), ready(&n3)), (Some(503), Some(503)), "{}", n3.log());
    n1.start_again();
    for node in [&n1, &n2, &n3] {
        members_are(node, &[1, 2, 3]);
        devices_are(node, &[DEVICE]);
    }
    assert!(node_id(&n3) > before && set_aside(&n3, "pre-join"));
}

/// A node's data folder is restored from the same backup twice in a row. When the node first boots
/// from the backup, it rejoins the cluster under a new Raft ID. The cluster retires the node's
/// original Raft ID. The backup still contains the retired Raft ID, so after the second restore the
/// node boots with an ID that the cluster rejects.
#[test]
#[ignore = "second tier: slow"]
fn a_folder_can_be_restored_twice() {
    reproduce("folders::a_folder_can_be_restored_twice");
    let [n1, _n2, mut n3] = cluster_of();
    n3.stop();
    let backup = backup_of(&n3);
    for _ in 0..2 {
        n3.kill();
        let copied =
            Command::new("cp").arg("-a").arg(&backup).arg(backup.with_extension("2")).status();
        assert!(copied.unwrap().success());
        restore(&n3, backup.with_extension("2"));
        n3.start_again();
        members_are(&n1, &[1, 2, 3]);
        assert!(n3.get("/health/ready").is_some_and(|(status, _)| status == 200), "{}", n3.log());
    }
}

/// After a disk is rolled back to a snapshot, the storage file keeps its inode but lacks the most
/// recent log entries.
#[test]
fn a_disk_that_was_set_back_is_noticed_by_the_others() {
    reproduce("folders::a_disk_that_was_set_back_is_noticed_by_the_others");
    let [n1, n2, mut n3] = cluster_of();
    let before = node_id(&n3);
    let file = n3.data().join("tern.redb");
    n3.stop();
    let snapshot = std::fs::read(&file).unwrap();
    n3.start_again();
    add_device(&n1, DEVICE);
    devices_are(&n3, &[DEVICE]);
    n3.stop();
    // Overwriting the file in place preserves its inode number and creation time.
    std::fs::write(&file, snapshot).unwrap();
    // The snapshot lacks the marker of the later boot, too.
    let files = std::fs::read_dir(n3.data()).unwrap().flatten();
    for marker in files.filter(|one| one.file_name().to_string_lossy().starts_with("boot.")) {
        std::fs::remove_file(marker.path()).unwrap();
    }
    n3.start_again();
    for node in [&n1, &n2, &n3] {
        members_are(node, &[1, 2, 3]);
        devices_are(node, &[DEVICE]);
    }
    assert!(node_id(&n3) > before, "{}", n3.log());
}

/// A standalone node keeps working after its data folder is copied to a new disk. A cluster also
/// keeps working if all its nodes move to new disks at the same time.
#[test]
#[ignore = "second tier: slow"]
fn nodes_that_all_move_to_new_disks_go_on() {
    reproduce("folders::nodes_that_all_move_to_new_disks_go_on");
    let [mut alone] = singles();
    add_device(&alone, DEVICE);
    let mut nodes: [Tern; 3] = cluster_of();
    add_device(&nodes[0], DEVICE);
    let before = nodes.iter().map(node_id).collect::<Vec<_>>();
    for node in nodes.iter_mut().chain([&mut alone]) {
        node.stop();
        let copy = backup_of(node);
        restore(node, copy);
    }
    alone.start_again();
    devices_are(&alone, &[DEVICE]);
    nodes.iter_mut().for_each(Tern::spawn);
    nodes.iter_mut().for_each(Tern::wait_ready);
    for node in &nodes {
        members_are(node, &[1, 2, 3]);
        devices_are(node, &[DEVICE]);
    }
    assert_eq!(nodes.iter().map(node_id).collect::<Vec<_>>(), before);
    assert!(!nodes.iter().any(|node| set_aside(node, "pre-join")), "nobody had to copy anything");
}

/// Starts a node that is expected to reject its data folder and exit. Returns the node's log
/// output.
fn refuses(node: &mut Tern) -> String {
    node.spawn();
    assert!(!node.ended(SOON).success(), "{}", node.log());
    node.log()
}

/// A node refuses to start if its data folder mixes files from two nodes, or contains the key file
/// but no storage file.
#[test]
fn a_folder_whose_files_do_not_belong_together_is_refused() {
    reproduce("folders::a_folder_whose_files_do_not_belong_together_is_refused");
    let [mut n1, mut n2] = singles();
    add_device(&n1, DEVICE);
    n1.stop();
    n2.stop();
    let (key, foreign) = (n1.data().join("data.key"), n2.data().join("data.key"));
    let own = std::fs::read(&key).unwrap();
    std::fs::write(&key, std::fs::read(foreign).unwrap()).unwrap();
    let said = refuses(&mut n1);
    assert!(said.contains("data.key does not open the keys in this storage"), "{said}");
    std::fs::write(&key, own).unwrap();
    let storage = n1.data().join("tern.redb");
    let aside = n1.data().with_file_name("tern.redb");
    std::fs::rename(&storage, &aside).unwrap();
    let said = refuses(&mut n1);
    assert!(said.contains("data.key is there, but tern.redb is missing"), "{said}");
    std::fs::rename(&aside, &storage).unwrap();
    n1.start_again();
    devices_are(&n1, &[DEVICE]);
}
