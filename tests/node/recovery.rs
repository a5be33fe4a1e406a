//! Tests disaster recovery. Some tests restore a backup on an empty machine. Other tests recover a
//! cluster that has permanently lost its quorum. The devices must keep working, and the server must
//! never reuse a downlink frame counter or a JoinNonce.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use demo::fleet::FleetEvent;
use emulator::{AppUplink, DeviceEffect};
use lorawan::{DevEui, EU868};
use serde_json::json;
use tests::audit::DownlinkFCnts;
use tests::site::{Site, otaa};
use tests::{Tern, eventually};

const GATEWAY: &str = "0016c001ff10a235";
const KEY: &str = "00112233445566778899aabbccddeeff";
const DEVICES: [&str; 2] = ["70b3d57ed0001234", "70b3d57ed0001235"];
/// Timeout for sending an uplink and receiving the reply. The timeout covers both receive windows,
/// plus a margin for a busy machine.
const EXCHANGE: Duration = Duration::from_secs(12);
const SOON: Duration = Duration::from_secs(40);
const PASSPHRASE: &str = "correct horse battery";

/// Prepares a node that communicates only with nodes on this machine.
fn prepared(number: u8) -> Tern {
    let mut node = Tern::prepare(env!("CARGO_BIN_EXE_tern").as_ref(), "EU868", &[]);
    node.set("node.name", &format!("n{number}@127.0.0.1"));
    node.set("listen.peers", "127.0.0.1:6369");
    node.set("cluster.address", "127.0.0.1:0");
    node
}

/// Registers the gateway and the devices.
fn provision(node: &Tern) {
    node.ok(&["gateway", "add", GATEWAY]);
    node.ok(&["application", "add", "office"]);
    node.ok(&["profile", "add", "room"]);
    for device in DEVICES {
        node.ok(&["device", "add", device, "--app-key", KEY]);
    }
}

/// All downlink frame counters and JoinNonces that the nodes have sent over the air.
#[derive(Default)]
struct SentCounters {
    f_cnts: DownlinkFCnts,
    join_nonces: BTreeSet<(DevEui, u32)>,
}

impl SentCounters {
    fn note(&mut self, event: &FleetEvent) {
        match event {
            FleetEvent::Transmitted { frame, .. } => self.f_cnts.note(&frame.phy_payload),
            FleetEvent::Device { dev_eui, effect: DeviceEffect::Joined { join_nonce, .. } } => {
                let is_new = self.join_nonces.insert((*dev_eui, join_nonce.0));
                assert!(is_new, "JoinNonce {} of {dev_eui} is used twice", join_nonce.0);
            }
            _ => {}
        }
    }

    fn join(&mut self, site: &Site, device: &str) {
        let dev_eui: DevEui = device.parse().unwrap();
        for _ in 0..3 {
            site.fleet.join(dev_eui).unwrap();
            let joined = site.expect("the end of a join", EXCHANGE, |event| {
                self.note(event);
                match event {
                    FleetEvent::Device { effect: DeviceEffect::Joined { .. }, .. } => Some(true),
                    FleetEvent::Device { effect: DeviceEffect::JoinFailed, .. } => Some(false),
                    _ => None,
                }
            });
            if joined {
                return;
            }
        }
        panic!("{device} does not come in");
    }

    /// Sends confirmed uplinks until the server acknowledges one.
    fn uplink(&mut self, site: &Site, device: &str) {
        let dev_eui: DevEui = device.parse().unwrap();
        for number in 0..5 {
            site.fleet.send(dev_eui, AppUplink::confirmed(10, vec![number])).unwrap();
            let acked = site.expect("the end of an uplink", EXCHANGE, |event| {
                self.note(event);
                match event {
                    FleetEvent::Device { effect: DeviceEffect::Done { acked, .. }, .. } => {
                        Some(*acked)
                    }
                    _ => None,
                }
            });
            if acked {
                return;
            }
        }
        panic!("{device} is not acknowledged");
    }
}

/// Writes a passphrase file, and returns the command-line options that select it.
fn with_passphrase(folder: &Path, text: &str) -> [String; 2] {
    let path = folder.join(format!("passphrase-{}", text.len()));
    std::fs::write(&path, format!("{text}\n")).unwrap();
    ["--passphrase-file".to_owned(), path.display().to_string()]
}

fn said(node: &Tern, arguments: &[&str]) -> (bool, String) {
    let output = node.run(arguments);
    (output.status.success(), String::from_utf8_lossy(&output.stderr).into_owned())
}

#[test]
fn a_backup_and_its_passphrase_are_enough_on_an_empty_machine() {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("tern.bak").display().to_string();
    let [option, phrase] = with_passphrase(folder.path(), PASSPHRASE);
    let mut old = prepared(1);
    old.start_again();
    provision(&old);
    let password = std::fs::read_to_string(old.data().join("admin.password")).unwrap();
    let site = Site::start(
        old.udp(),
        GATEWAY,
        DEVICES.iter().map(|device| otaa(&EU868, device, KEY)).collect(),
    );
    let mut ledger = SentCounters::default();
    ledger.join(&site, DEVICES[0]);
    ledger.uplink(&site, DEVICES[0]);
    old.ok(&["backup", &file, &option, &phrase]);
    // The cluster keeps handling traffic after the backup has been taken. The following uplink and
    // OTAA join are therefore missing from the backup.
    ledger.uplink(&site, DEVICES[0]);
    ledger.join(&site, DEVICES[1]);

    let mut new = prepared(2);
    new.move_ports_like(&old);
    let restore = ["restore", &file, &option, &phrase];
    let (done, text) = said(&new, &restore);
    assert!(!done && text.contains("n1@127.0.0.1") && text.contains("still runs"), "{text}");
    old.kill();
    let text = new.ok(&restore);
    assert!(text.contains("restored 2 devices") && text.contains("new cluster"), "{text}");
    let (done, text) = said(&new, &restore);
    assert!(!done && text.contains("has data already"), "{text}");

    new.start_again();
    ledger.uplink(&site, DEVICES[0]);
    ledger.join(&site, DEVICES[1]);
    assert!(ledger.f_cnts.len() >= 3 && ledger.join_nonces.len() == 3);
    let login = json!({"email": "admin", "password": password.trim()}).to_string();
    assert_eq!(new.call("POST", "/api/internal/login", &login).0, 200, "{}", new.log());
    let (_, events) = new.call("GET", "/api/v1/events?after=0", "");
    let kinds: Vec<_> =
        events["events"].as_array().unwrap().iter().map(|one| &one["event"]).collect();
    assert_eq!(kinds[..2], ["join", "up"], "the old events are there, and new ones follow");
}

/// Starts a node and takes an encrypted backup of it. Returns the running node, the path of its
/// backup file, and the command-line arguments that supply the passphrase.
fn backup(folder: &Path) -> (Tern, PathBuf, [String; 2]) {
    let file = folder.join("tern.bak");
    let [option, phrase] = with_passphrase(folder, PASSPHRASE);
    let mut node = prepared(1);
    node.start_again();
    provision(&node);
    let arguments = ["backup", file.to_str().unwrap(), &option, &phrase, "--without-events"];
    node.ok(&arguments);
    let (done, text) = said(&node, &arguments);
    assert!(!done && text.contains("--replace"), "{text}");
    (node, file, [option, phrase])
}

#[test]
fn a_file_that_is_no_whole_backup_is_refused_in_words() {
    let folder = tempfile::tempdir().unwrap();
    let (node, file, [option, phrase]) = backup(folder.path());
    let verified = node.json(&["backup", "verify", file.to_str().unwrap(), &option, &phrase]);
    assert_eq!((&verified["devices"], &verified["passphraseChecked"]), (&json!(2), &json!(true)));
    let whole = std::fs::read(&file).unwrap();
    assert!(!whole.windows(16).any(|bytes| bytes
        == [
            0x00, 0x11, 0x22, 0x33, 0x44, 0x55, 0x66, 0x77, 0x88, 0x99, 0xAA, 0xBB, 0xCC, 0xDD,
            0xEE, 0xFF
        ]));
    let mut bent = whole.clone();
    bent[whole.len() / 2] ^= 0x10;
    let packed = [&[0x1F, 0x8B, 8, 0][..], &whole].concat();
    for (name, bytes, word) in [
        ("cut", &whole[..whole.len() - 7], "ends too early"),
        ("bent", &bent, "damaged near byte"),
        ("packed", &packed, "gunzip"),
        ("other", b"dev_eui,name\n", "no backup of Tern"),
        ("empty", b"", "the file is empty"),
    ] {
        let path = folder.path().join(name);
        std::fs::write(&path, bytes).unwrap();
        let (done, text) = said(&node, &["backup", "verify", path.to_str().unwrap()]);
        assert!(!done && text.contains(word) && text.lines().count() == 1, "{name}: {text}");
    }
    let [option, wrong] = with_passphrase(folder.path(), "wrong horse");
    let empty = prepared(2);
    let (done, text) = said(&empty, &["restore", file.to_str().unwrap(), &option, &wrong]);
    assert!(!done && text.contains("wrong passphrase"), "{text}");
    assert!(!empty.data().join("tern.redb").exists());
}

/// Waits until the cluster has the given number of voters.
fn all_vote(node: &Tern, count: usize) {
    eventually("all vote", SOON, || {
        let info = node.json(&["cluster", "status"]);
        let members = info["members"].as_array()?.iter();
        (members.filter(|one| one["votes"] == json!(true)).count() == count).then_some(())
    });
}

#[test]
fn a_survivor_shows_what_it_knows_and_goes_on_alone() {
    let mut nodes = [1, 2, 3].map(prepared);
    let first = nodes[0].peers().to_string();
    for node in &mut nodes {
        node.set("cluster.cookie", "aWm4Qz81LpYx7Kc2vTn0Rj5sEd9Hb3Gf6UoX1ZqMtW0");
    }
    nodes[1..].iter_mut().for_each(|node| node.set("cluster.join", &first));
    for node in &mut nodes {
        node.start_again();
    }
    provision(&nodes[0]);
    let [mut survivor, mut second, mut third] = nodes;
    all_vote(&survivor, 3);
    let recover = ["cluster", "recover", "--accept-data-loss"];
    let (done, text) = said(&survivor, &recover);
    assert!(!done && text.contains("has a majority"), "{text}");
    second.kill();
    third.kill();
    // An operator's first reaction to losing the quorum would probably be to restart the remaining
    // node, so do that here.
    survivor.kill();
    survivor.spawn();
    let listed = eventually("it shows its devices", SOON, || {
        let output = survivor.run(&["device", "list"]);
        output.status.success().then_some(output)
    });
    let [out, notes] = [&listed.stdout, &listed.stderr].map(|text| String::from_utf8_lossy(text));
    assert!(DEVICES.iter().all(|device| out.contains(device)), "{out}");
    assert!(notes.contains("may be out of date"), "{notes}");
    assert!(!said(&survivor, &["application", "add", "hall"]).0, "nothing can be changed");

    let before = survivor.json(&["cluster", "status"]);
    let (done, text) = said(&survivor, &["cluster", "recover"]);
    assert!(!done && text.contains("--accept-data-loss"), "{text}");
    let after = survivor.json(&recover);
    assert_ne!(after["clusterId"], before["clusterId"]);
    assert_eq!(after["members"].as_array().map(Vec::len), Some(1));
    survivor.wait_ready();
    survivor.ok(&["application", "add", "hall"]);
    assert_eq!(survivor.json(&["device", "list"])["totalCount"], json!(2));
    survivor.stop();
    survivor.start_again();
    assert_eq!(survivor.json(&["cluster", "status"])["clusterId"], after["clusterId"]);
}

fn replace_by_copy(data: &Path) {
    let copy = data.with_file_name("copy");
    assert!(Command::new("cp").arg("-a").arg(data).arg(&copy).status().unwrap().success());
    std::fs::remove_dir_all(data).unwrap();
    std::fs::rename(copy, data).unwrap();
}

#[test]
fn a_survivor_that_once_moved_to_another_disk_can_go_on_alone() {
    let mut nodes = [1, 2].map(prepared);
    let cookie = "aWm4Qz81LpYx7Kc2vTn0Rj5sEd9Hb3Gf6UoX1ZqMtW0";
    nodes.iter_mut().for_each(|node| node.set("cluster.cookie", cookie));
    let [mut survivor, mut lost] = nodes;
    survivor.start_again();
    provision(&survivor);
    survivor.stop();
    replace_by_copy(&survivor.data());
    survivor.start_again();
    lost.set("cluster.join", &survivor.peers().to_string());
    lost.start_again();
    all_vote(&survivor, 2);
    lost.kill();
    survivor.ok(&["cluster", "recover", "--accept-data-loss"]);
    survivor.wait_ready();
    assert_eq!(survivor.json(&["device", "list"])["totalCount"], json!(2));
}

/// Both machines of a two-node cluster are lost, and only a copy of one node's data folder remains.
#[test]
fn a_survivor_on_a_copied_folder_can_go_on_alone() {
    let mut nodes = [1, 2].map(prepared);
    let first = nodes[0].peers().to_string();
    nodes[1].set("cluster.join", &first);
    let cookie = "aWm4Qz81LpYx7Kc2vTn0Rj5sEd9Hb3Gf6UoX1ZqMtW0";
    nodes.iter_mut().for_each(|node| node.set("cluster.cookie", cookie));
    nodes.iter_mut().for_each(Tern::start_again);
    provision(&nodes[0]);
    let [mut survivor, mut lost] = nodes;
    all_vote(&survivor, 2);
    lost.kill();
    survivor.kill();
    replace_by_copy(&survivor.data());
    survivor.spawn();
    eventually("it says what it waits for", SOON, || {
        let (_, health) = survivor.get("/health/ready")?;
        health.contains("tern cluster recover").then_some(())
    });
    survivor.ok(&["cluster", "recover", "--accept-data-loss"]);
    survivor.wait_ready();
    assert_eq!(survivor.json(&["device", "list"])["totalCount"], json!(2));
}

/// A nightly backup job might keep running on a node that has left its cluster. A node that has
/// left its cluster has no devices or other data, so its backups are empty. An empty backup must
/// not overwrite the cluster's last good backup.
#[test]
fn an_empty_node_does_not_replace_the_backup_of_a_cluster_with_devices() {
    let folder = tempfile::tempdir().unwrap();
    let (_node, file, [option, phrase]) = backup(folder.path());
    let mut empty = prepared(2);
    empty.start_again();
    let again = ["backup", file.to_str().unwrap(), &option, &phrase, "--replace"];
    let (done, text) = said(&empty, &again);
    assert!(!done && text.contains("another cluster with 2 devices"), "{text}");
    let left = std::fs::read_dir(folder.path()).unwrap().count();
    assert_eq!(left, 2, "the passphrase and the old backup");
}
