//! Tests etcd discovery against a real etcd server.

use std::path::Path;
use std::process::Command;

use tests::discovery::Etcd;

use super::*;

fn with_etcd(nodes: &mut [Tern], url: &str, prefix: &str) {
    let lines = format!(
        "cluster.discovery = etcd
         cluster.etcd.server = {url}
         cluster.etcd.prefix = {prefix}
         cluster.etcd.node_ttl = 1m"
    );
    configure(nodes, &lines);
}

fn key_of(node: &Tern) -> String {
    format!("emqcl/tern/nodes/tern@{}", node.peers().ip())
}

fn value(etcd: &Etcd, key: &str) -> String {
    etcd.ctl(&["get", key, "--print-value-only"])
}

#[test]
#[ignore = "second tier: needs etcd"]
fn the_guide_with_etcd_gives_one_cluster_at_all_first_starts() {
    let etcd = Etcd::start();
    for round in 0..rounds() {
        let mut nodes = machines(3);
        with_etcd(&mut nodes, &etcd.url, &format!("emqcl{round}"));
        start_as_one(&mut nodes);
    }
}

/// Starts four nodes at the same time. The etcd server also holds keys that do not belong to this
/// cluster. After a node is killed, its etcd key must expire.
fn four_nodes(version: &str) {
    let etcd = Etcd::start();
    for round in 0..std::env::var("TERN_ROUNDS").map_or(0, |_| rounds()) {
        let mut nodes = machines(4);
        with_etcd(&mut nodes, &etcd.url, &format!("round{round}"));
        configure(&mut nodes, &format!("cluster.etcd.version = {version}"));
        start_as_one(&mut nodes);
    }
    let api = &version[1..];
    let (put, only) =
        if api == "2" { ("set", &[][..]) } else { ("put", &["--print-value-only"][..]) };
    let read = |key: &str| etcd.ctl_of(api, &[&["get", key], only].concat());
    let mut nodes = machines(5);
    let elsewhere = nodes.pop().unwrap().peers().to_string();
    for key in ["emqcl/tern/nodes2/n", "emqcl/zebra/nodes/n"] {
        etcd.ctl_of(api, &[put, key, &elsewhere]);
    }
    etcd.ctl_of(api, &[put, "emqcl/tern/nodes/rubbish", "no address"]);
    with_etcd(&mut nodes, &etcd.url, "emqcl");
    configure(&mut nodes, &format!("cluster.etcd.version = {version}\ncluster.etcd.node_ttl = 4s"));
    start_as_one(&mut nodes);
    let key = key_of(&nodes[3]);
    wait("the keys", &nodes, || {
        read(&key) == nodes[3].peers().to_string() && read("emqcl/tern/genesis") == "founded"
    });
    assert!(!get(&nodes[0], "/api/v1/discovery").to_string().contains(&elsewhere));
    nodes[3].kill();
    wait("the key ends", &nodes, || read(&key).is_empty());
    assert_eq!(read("emqcl/tern/genesis"), "founded");
}

#[test]
#[ignore = "second tier: needs etcd"]
fn etcd_v3() {
    four_nodes("v3");
}

#[test]
#[ignore = "second tier: needs etcd"]
fn etcd_v2() {
    four_nodes("v2");
}

/// Starts only the first node, which acquires the etcd lock for creating the cluster. The node
/// cannot finish creating the cluster without the other nodes.
fn first_holds_the_lock(etcd: &Etcd, nodes: &mut [Tern]) {
    with_etcd(nodes, &etcd.url, "emqcl");
    configure(nodes, "cluster.etcd.node_ttl = 4s\ncluster.expect = 3");
    nodes[0].spawn();
    wait("the lock", nodes, || value(etcd, "emqcl/tern/genesis").starts_with("founding "));
}

#[test]
#[ignore = "second tier: needs etcd"]
fn etcd_lock_holder_dies() {
    let (etcd, mut nodes) = (Etcd::start(), machines(4));
    first_holds_the_lock(&etcd, &mut nodes);
    nodes[0].kill();
    start_as_one(&mut nodes[1..]);
}

#[test]
#[ignore = "second tier: needs etcd"]
fn an_etcd_that_dies_with_the_lock_gives_one_cluster() {
    let (mut etcd, mut nodes) = (Etcd::start(), machines(3));
    first_holds_the_lock(&etcd, &mut nodes);
    etcd.kill();
    nodes[1..].iter_mut().for_each(Tern::spawn);
    nodes.iter().for_each(|node| reports(node, "Connection refused"));
    etcd.start_empty();
    are_one(&nodes);
    assert!(!nodes.iter().any(|node| set_aside(node, "pre-join")), "{}", logs(&nodes));
}

/// The nodes are configured with two etcd addresses, but nothing listens at the first address.
/// After the cluster has formed, the test kills the working etcd server and restarts it with no
/// data.
#[test]
#[ignore = "second tier: needs etcd"]
fn etcd_down_after_forming() {
    let (mut etcd, mut nodes) = (Etcd::start(), machines(5));
    let dead = nodes.pop().unwrap().http();
    with_etcd(&mut nodes, &format!("http://{dead}, {}", etcd.url), "emqcl");
    let id = start_as_one(&mut nodes[..3]);
    etcd.kill();
    reports(&nodes[0], &format!("etcd at {}", etcd.url));
    is_undisturbed(&nodes[..3], &id, "office");
    etcd.start_empty();
    wait("the keys are back", &nodes, || {
        let is_listed = |node: &Tern| !value(&etcd, &key_of(node)).is_empty();
        nodes[..3].iter().all(is_listed) && value(&etcd, "emqcl/tern/genesis") == "founded"
    });

    nodes.iter_mut().for_each(Tern::kill);
    nodes[3].spawn();
    reports(&nodes[3], "etcd says that this cluster exists");
    // Even without a quorum, a member must list its discovered nodes in the response to
    // `GET /api/v1/discovery`.
    nodes[0].spawn();
    reports(&nodes[0], "\"liveNodes\":[\"tern@");
    nodes[1..3].iter_mut().for_each(Tern::spawn);
    assert_eq!(are_one(&nodes), id);
}

/// Creates a CA called `name`, and uses it to issue one certificate. The certificate is valid both
/// for a server at `ip` and for a client. etcd would treat a common name (CN) as the client's user
/// name, so the certificate omits that field.
fn certify(folder: &Path, name: &str, ip: &str) -> [std::path::PathBuf; 3] {
    let key = "-newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes";
    let script = format!(
        "openssl req -x509 {key} -keyout {name}.key -out {name}.pem -subj /CN={name} && \
         openssl req -x509 {key} -keyout {name}-own.key -out {name}-own.pem -subj /O=test \
         -CA {name}.pem -CAkey {name}.key -addext subjectAltName=IP:{ip} \
         -addext basicConstraints=CA:FALSE"
    );
    let made = Command::new("sh").args(["-c", &script]).current_dir(folder).output().unwrap();
    assert!(made.status.success(), "{}", String::from_utf8_lossy(&made.stderr));
    [".pem", "-own.pem", "-own.key"].map(|end| folder.join(format!("{name}{end}")))
}

#[test]
#[ignore = "second tier: needs etcd"]
fn etcd_with_tls_and_a_user() {
    let folder = tempfile::tempdir().unwrap();
    let etcd = Etcd::start_with_tls(|ip| certify(folder.path(), "right", ip));
    certify(folder.path(), "wrong", "127.0.0.1");
    for line in ["user add root:secret", "user grant-role root root", "auth enable"] {
        assert!(!etcd.ctl(&line.split(' ').collect::<Vec<_>>()).is_empty(), "{line}");
    }
    let mut nodes = machines(4);
    with_etcd(&mut nodes, &etcd.url, "emqcl");
    let files = folder.path().display();
    let lines = format!(
        "cluster.etcd.username = root
         cluster.etcd.password = secret
         cluster.etcd.ssl.cacertfile = {files}/right.pem
         cluster.etcd.ssl.certfile = {files}/right-own.pem
         cluster.etcd.ssl.keyfile = {files}/right-own.key"
    );
    configure(&mut nodes, &lines);
    nodes[2].set("cluster.etcd.password", "guessed");
    nodes[3].set("cluster.etcd.ssl.cacertfile", &format!("{files}/wrong.pem"));
    nodes[2..].iter_mut().for_each(Tern::spawn);
    start_as_one(&mut nodes[..2]);
    reports(&nodes[2], "authentication failed");
    reports(&nodes[3], "authority");
    assert!(!logs(&nodes).contains("guessed"));
}
