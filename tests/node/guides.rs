//! Starts nodes in the ways that the clustering guides of other servers describe: `name = value`
//! lines, Erlang's cookie and flags, and no region.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::time::Duration;

use mqtt::{ClientConfig, Qos, Version};
use tests::mqtt_client::MqttClient;
use tests::{Tern, eventually};

const ERLANG_COOKIE: &str = "TLKQWZNHBDXRUMAEYVGS";
const SOON: Duration = Duration::from_secs(40);

/// Prepares a node without a region. Its home folder is the one above its data folder.
fn prepared(arguments: &[&str]) -> Tern {
    let mut node = Tern::prepare(env!("CARGO_BIN_EXE_tern").as_ref(), "", arguments);
    node.set("listen.peers", "127.0.0.1:6369");
    node.export("HOME", node.data().parent().unwrap().to_str().unwrap());
    node
}

fn write_erlang_cookie(node: &Tern, cookie: &str, mode: u32) -> PathBuf {
    let path = node.data().with_file_name(".erlang.cookie");
    let _ = fs::remove_file(&path);
    fs::write(&path, cookie).unwrap();
    fs::set_permissions(&path, fs::Permissions::from_mode(mode)).unwrap();
    path
}

fn cookie_of(node: &Tern) -> String {
    fs::read_to_string(node.data().join("cluster.cookie")).unwrap().trim().to_owned()
}

fn text(path: &Path) -> &str {
    path.to_str().unwrap()
}

#[test]
fn a_broker_of_two_nodes_from_lines_flags_and_the_cookie_of_erlang() {
    let mut first = prepared(&[]);
    write_erlang_cookie(&first, ERLANG_COOKIE, 0o400);
    let (file, seed) = (first.data().with_file_name("emq.conf"), first.peers());
    let lines = format!(
        "## The first node\nnode.name = first@127.0.0.1\n\ncluster.discovery = static\n\
         cluster.static.seeds = [first@{seed}]\n"
    );
    fs::write(&file, lines).unwrap();
    first.export("TERN_CONFIG", text(&file));
    let flags = format!("-mnesia extra_db_nodes ['first@{seed}'] -s mnesia");
    let mut second =
        prepared(&["--name", "second@127.0.0.1", "--cookie", ERLANG_COOKIE, "--erl", &flags]);
    first.spawn();
    second.start_again();
    first.wait_ready();
    let both = "[{running_nodes,['first@127.0.0.1','second@127.0.0.1']}]";
    eventually(both, SOON, || first.ok(&["cluster", "status"]).contains(both).then_some(()));

    let account = first.json(&["mqtt-user", "add", "app", "--rule", "allow all t/#"]);
    let client = |node: &Tern, name| {
        let config = ClientConfig::new(Version::V311, name);
        MqttClient::connect(
            node.mqtt(),
            &config.account("app", account["password"].as_str().unwrap()),
        )
    };
    let mut reader = client(&second, "reader");
    reader.subscribe("t/#", Qos::AtLeastOnce).unwrap();
    client(&first, "writer").publish("t/a", "hello", Qos::AtLeastOnce).unwrap();
    assert_eq!(reader.take(1), ["hello"]);

    let said = String::from_utf8(first.run(&["profile", "add", "room"]).stderr).unwrap();
    assert!(said.contains("--region"), "{said}");
    first.ok(&["profile", "add", "room", "--region", "EU868"]);

    let doctor = first.run(&["doctor", "--config", text(&file)]).stdout;
    assert!(first.log().contains("the cookie is weak") && !first.log().contains(ERLANG_COOKIE));
    assert!(String::from_utf8(doctor).unwrap().contains("the cookie is weak"));
}

#[test]
fn a_node_that_has_a_cookie_keeps_it() {
    let mut node = prepared(&[]);
    // A node that begins alone needs no particular cookie, so a bad file does not stop it.
    let path = write_erlang_cookie(&node, "monster", 0o400);
    node.start_again();
    assert!(node.log().contains(&format!("ignores {}", text(&path))), "{}", node.log());
    let own = cookie_of(&node);
    assert_eq!(own.len(), 64);
    node.kill();
    write_erlang_cookie(&node, ERLANG_COOKIE, 0o400);
    node.start_again();
    assert_eq!(cookie_of(&node), own);
    assert!(node.log().contains("`tern cluster cookie import FILE`"), "{}", node.log());
    node.ok(&["cluster", "cookie", "import", text(&path)]);
    assert_eq!(cookie_of(&node), ERLANG_COOKIE);
    node.kill();
    node.start_again();
    node.ok(&["cluster", "cookie", "rotate"]);
    assert_eq!(cookie_of(&node).len(), 64);
}

#[test]
fn a_node_that_joins_stops_at_a_cookie_of_erlang_that_others_may_read() {
    let mut node = prepared(&[]);
    node.set("db_master", &node.peers().to_string());
    let path = write_erlang_cookie(&node, ERLANG_COOKIE, 0o644);
    node.spawn();
    assert!(!node.ended(SOON).success());
    assert!(node.log().contains(&format!("chmod 600 {}", text(&path))), "{}", node.log());
    assert!(!node.data().join("cluster.cookie").exists(), "the next start must read it again");
}
