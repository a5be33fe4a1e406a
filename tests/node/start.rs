//! Makes the start of a node fail or wait in the ordinary ways. Each message must name the file,
//! the setting or the node that is meant, and say what to do.

use std::collections::BTreeSet;
use std::fs;
use std::net::{TcpListener, UdpSocket};
use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _, chown};
use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::time::Duration;

use tests::process::plain;
use tests::{Tern, eventually};

const BINARY: &str = env!("CARGO_BIN_EXE_tern");
const COOKIE: &str = "aWm4Qz81LpYx7Kc2vTn0Rj5sEd9Hb3Gf6UoX1ZqMtW0";
const SOON: Duration = Duration::from_secs(40);
/// The user `nobody`. Root may read every file, so root runs the node as this user.
const NOBODY: u32 = 65_534;

fn prepared(name: &str) -> Tern {
    let mut node = Tern::prepare(BINARY.as_ref(), "EU868", &[]);
    node.set("node.name", &format!("{name}@127.0.0.1"));
    node.set("listen.peers", "127.0.0.1:6369");
    node.set("cluster.cookie", COOKIE);
    node
}

#[track_caller]
fn has_all(said: &str, words: &[&str]) {
    assert!(words.iter().all(|word| said.contains(word)), "{words:?} are not all in: {said}");
}

#[track_caller]
fn fails(mut node: Tern, words: &[&str]) {
    node.spawn();
    assert!(!node.ended(SOON).success());
    has_all(&node.log(), words);
}

fn with(name: &str, value: &str) -> Tern {
    let mut node = prepared("n1");
    node.set(name, value);
    node
}

#[test]
fn an_address_that_cannot_be_used_is_named_by_its_setting() {
    let node = prepared("n1");
    let _taken = UdpSocket::bind(node.udp()).unwrap();
    let holder = format!("(pid {}) holds it", std::process::id());
    fails(node, &["listen.gateways", &holder, "--port-offset"]);
    let node = prepared("n1");
    let _taken = TcpListener::bind(node.peers()).unwrap();
    fails(node, &["Change listen.peers", &holder]);
    fails(with("listen.mqtt", "127.0.0.1:8080"), &["listen.mqtt", "another listen setting"]);
    // No machine has this address (RFC 5737).
    for setting in ["listen.peers", "listen.http"] {
        fails(with(setting, "192.0.2.1:6369"), &[setting, "an address of this machine"]);
    }
    fails(with("cluster.address", "a b"), &["a b", "Correct cluster.address"]);
}

#[test]
fn a_file_that_is_missing_damaged_or_in_use_is_named() {
    let mut node = with("listen.https", "127.0.0.1:0");
    node.set("tls.certificate", "lost.pem");
    fails(node, &["tls.certificate", "lost.pem", "correct the path"]);
    let mut node = prepared("n1");
    node.export("TERN_CONFIG", "lost.toml");
    fails(node, &["lost.toml", "correct the path"]);

    let node = prepared("n1");
    let data = node.data().display().to_string();
    fs::write(&data, "").unwrap();
    fails(node, &[&data, "name a folder with --data"]);

    let node = prepared("n1");
    let file = node.data().join("tern.redb");
    fs::create_dir(node.data()).unwrap();
    fs::write(&file, [7; 8_192]).unwrap();
    fails(node, &[file.to_str().unwrap(), "`tern restore`"]);

    let node = prepared("n1");
    fs::create_dir(node.data()).unwrap();
    let lock = fs::File::create(node.data().join("lock")).unwrap();
    lock.lock().unwrap();
    fails(node, &["is in use by", "Stop that process"]);
}

/// The simulator flips bits only in the storage, the write-ahead log and the history.
#[test]
fn with_a_flipped_bit_in_a_small_file_a_node_serves_or_names_the_file() {
    const DEVICE: &str = "70b3d57ed0001234";
    let mut node = Tern::start(BINARY.as_ref(), "EU868", &[]);
    node.ok(&["application", "add", "office"]);
    node.ok(&["profile", "add", "room"]);
    node.ok(&["device", "add", DEVICE, "--app-key", &"2b".repeat(16)]);
    let keys = node.json(&["device", "keys", DEVICE]);
    node.kill();
    let files = fs::read_dir(node.data()).unwrap().map(|entry| entry.unwrap().path());
    let is_small = |file: &PathBuf| (1..1_024).contains(&file.metadata().unwrap().len());
    let files: BTreeSet<_> = files.filter(is_small).collect();
    assert!(files.len() >= 5, "{files:?}");
    for file in files {
        let whole = fs::read(&file).unwrap();
        let mut damaged = whole.clone();
        damaged[whole.len() / 2] ^= 1;
        fs::write(&file, damaged).unwrap();
        if file.ends_with("data.key") {
            node.spawn();
            assert!(!node.ended(SOON).success());
            has_all(&node.log(), &["data.key does not open", "Put back"]);
            fs::write(&file, whole).unwrap();
        }
        node.start_again();
        assert_eq!(node.json(&["device", "keys", DEVICE]), keys, "{file:?}");
        node.kill();
    }
}

#[test]
fn a_file_that_this_user_may_not_use_is_named_with_the_command_that_mends_it() {
    let folder = tempfile::tempdir().unwrap();
    let mode = |path: &Path, mode| fs::set_permissions(path, fs::Permissions::from_mode(mode));
    let is_root = fs::metadata(folder.path()).unwrap().uid() == 0;
    let data = folder.path().join("data");
    // The other user may have no right to enter the folder of the program.
    let program = fs::File::open(BINARY).unwrap();
    let said = |data: &Path| {
        let mut command = plain("/proc/self/fd/0".as_ref());
        command.stdin(program.try_clone().unwrap()).current_dir(folder.path());
        command.args(["serve", "--region", "EU868", "--until-stdin-ends", "--data"]).arg(data);
        if is_root {
            command.uid(NOBODY).gid(NOBODY);
        }
        String::from_utf8(command.output().unwrap().stderr).unwrap()
    };
    mode(folder.path(), 0o555).unwrap();
    has_all(&said(&data), &[data.to_str().unwrap(), "another one with --data"]);
    mode(folder.path(), 0o755).unwrap();
    fs::create_dir(&data).unwrap();
    if is_root {
        chown(&data, Some(NOBODY), None).unwrap();
    }
    for name in ["tern.redb", "lock", "data.key"] {
        let file = data.join(name);
        fs::write(&file, "").unwrap();
        mode(&file, 0o000).unwrap();
        let command = if is_root { "chown -R 65534" } else { "chmod u+rwX" };
        has_all(&said(&data), &[&format!("{command} {}", file.display())]);
        fs::remove_file(file).unwrap();
    }
}

#[track_caller]
fn waits(node: &Tern, words: &[&str]) {
    let has = |text: &str| words.iter().all(|word| text.contains(word));
    let health = || node.get("/health/ready").filter(|(status, body)| *status == 503 && has(body));
    eventually(&format!("the health says {words:?}"), SOON, health);
}

#[test]
fn a_node_that_waits_names_the_node_that_it_waits_for() {
    let (mut n1, mut n2, mut n3) = (prepared("n1"), prepared("n2"), prepared("n3"));
    let first = n1.peers().to_string();
    n2.set("cluster.join", &first);
    n3.set("cluster.discovery", "static");
    n3.set("cluster.static.seeds", &format!("{first},{}", n3.peers()));
    n3.set("cluster.cookie", &COOKIE.chars().rev().collect::<String>());
    for node in [&mut n2, &mut n3] {
        node.spawn();
        waits(node, &[&first, "start that node"]);
    }
    n1.start_again();
    waits(&n3, &["cluster.static.seeds", &first, "the same cluster.name and cookie"]);
    let is_logged = || n3.log().contains("has no cluster yet: it waits for").then_some(());
    eventually("the log says it, too", SOON, is_logged);
    n2.wait_ready();
    eventually("n2 votes", SOON, || {
        (n1.call("GET", "/api/v1/cluster", "").1["members"][1]["votes"] == true).then_some(())
    });
    n1.kill();
    n2.kill();
    n2.spawn();
    waits(&n2, &["Not reached: n1@127.0.0.1", &first, "Start these nodes"]);
}
