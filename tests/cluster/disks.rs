//! Fills the disks of a cluster's nodes one after the other, and then frees the space again.
//!
//! Each node stores its data on a small tmpfs file system. Only root can mount a tmpfs.

use std::fs::File;
use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::process::Command;

use tests::{Tern, eventually};

use super::{SOON, members_are, name, prepared, reproduce};

/// Size of each disk in MiB.
const DISK_MIB: u64 = 64;
/// The number of bytes to leave free on a nearly full disk. The value is low enough that the node
/// reports its disk as full. The remaining space is still enough for the node to append to its Raft
/// log.
const SPARE: u64 = 6 << 20;

/// Three nodes with one small disk each.
struct Site {
    nodes: Vec<Tern>,
}

impl Site {
    /// Creates the disks, and starts the nodes.
    fn build() -> Self {
        let mut site = Self { nodes: Vec::new() };
        for number in 1..=3 {
            let node = prepared(number);
            std::fs::create_dir(node.data()).expect("a new folder");
            let size = format!("size={DISK_MIB}m,mode=700");
            let mut mount = Command::new("mount");
            mount.args(["-t", "tmpfs", "-o", &size, "tern-test"]).arg(node.data());
            let output = mount.output().expect("mount runs");
            let said = String::from_utf8_lossy(&output.stderr);
            assert!(output.status.success(), "this test needs root, to mount a tmpfs: {said}");
            site.nodes.push(node);
        }
        let seeds: Vec<_> = site.nodes.iter().map(|node| node.peers().to_string()).collect();
        for node in &mut site.nodes {
            node.set("cluster.discovery", "static");
            node.set("cluster.static.seeds", &seeds.join(","));
            node.spawn();
        }
        site.nodes.iter_mut().for_each(Tern::wait_ready);
        site.nodes.iter().for_each(|node| members_are(node, &[1, 2, 3]));
        site
    }
}

impl Drop for Site {
    fn drop(&mut self) {
        for node in &mut self.nodes {
            node.kill();
            let _ = Command::new("umount").arg(node.data()).status();
        }
    }
}

/// Returns the path of the dummy file that the test writes to use up a node's disk space.
fn filler(node: &Tern) -> PathBuf {
    node.data().join("filler")
}

/// Fills the disk that contains `path`, and then frees `spare` bytes.
fn fill(path: &Path, spare: u64) {
    let mut file = File::create(path).expect("a new file");
    while file.write_all(&[0; 1 << 16]).is_ok() {}
    let length = file.metadata().expect("an open file").len();
    file.set_len(length.saturating_sub(spare)).expect("a shorter file");
}

/// Asks `node` which member is the leader, and returns the leader's position in the list of nodes.
pub(super) fn leader(node: &Tern) -> Option<usize> {
    let (_, info) = node.call("GET", "/api/v1/cluster", "");
    let leader = info["members"].as_array()?.iter().find(|one| one["leads"] == true)?;
    (1..=3_u8).position(|number| leader["name"] == name(number).as_str())
}

fn adds(node: &Tern, application: &str) -> Option<()> {
    node.run(&["application", "add", application]).status.success().then_some(())
}

#[test]
#[ignore = "second tier: needs root"]
fn a_full_disk_moves_the_leader_and_two_full_disks_refuse_all_but_deletions() {
    reproduce("disks::a_full_disk_moves_the_leader_and_two_full_disks_refuse_all_but_deletions");
    let site = Site::build();
    let nodes = &site.nodes;
    let first = eventually("a leader", SOON, || leader(&nodes[0]));
    let (second, third) = ((first + 1) % 3, (first + 2) % 3);
    let (full, low, free) = (&nodes[first], &nodes[second], &nodes[third]);
    let names = [first, second].map(|place| name(u8::try_from(place).unwrap() + 1));

    fill(&filler(full), 0);
    eventually("another node leads", SOON, || leader(free).filter(|now| *now != first));
    eventually("the others decide", SOON, || adds(free, "one"));
    let line = format!("disk full: {}", names[0]);
    eventually("the status names it", SOON, || {
        free.ok(&["cluster", "status"]).contains(&line).then_some(())
    });
    let (status, health) = full.get("/health/ready").unwrap();
    assert!(status == 503 && health.contains(&names[0]), "{status} {health}");
    let sample = format!("tern_disk_full{{name=\"{}\"}} 1", names[0]);
    let (_, metrics) = free.get("/metrics").unwrap();
    assert!(metrics.contains(&sample), "{metrics}");

    fill(&filler(low), SPARE);
    let mut tries = 0;
    eventually("changes are refused", SOON, || {
        tries += 1;
        let output = free.run(&["application", "add", &format!("more{tries}")]);
        String::from_utf8_lossy(&output.stderr).contains("disk full").then_some(())
    });
    eventually("every node says whose disks are full", SOON, || {
        let (status, health) = free.get("/health/ready")?;
        (status == 503 && names.iter().all(|name| health.contains(name))).then_some(())
    });
    free.ok(&["application", "delete", "one", "--yes"]);

    for node in [full, low] {
        std::fs::remove_file(filler(node)).expect("it is there");
    }
    eventually("changes are accepted again", SOON, || adds(free, "two"));
    eventually("all nodes are ready again", SOON, || {
        let ready =
            |node: &Tern| node.get("/health/ready").is_some_and(|(status, _)| status == 200);
        nodes.iter().all(ready).then_some(())
    });
}
