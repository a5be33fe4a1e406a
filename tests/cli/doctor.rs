//! Tests `tern doctor` with real nodes. The tests cover both a failing and a passing case for each
//! of the command's checks.

use std::fs::{self, Permissions};
use std::io::{BufRead, BufReader, Write};
use std::net::{SocketAddr, TcpListener, TcpStream, UdpSocket};
use std::os::unix::fs::PermissionsExt;
use std::os::unix::net::UnixListener;
use std::process::Command;
use std::time::Duration;

use serde_json::{Value, json};
use tests::process::plain;
use tests::wall_clock::WallClock;
use tests::{Tern, eventually};

use crate::api::tls::Files;

const BINARY: &str = env!("CARGO_BIN_EXE_tern");
const COOKIE: &str = "hT7qLm2xW9cRv4Kd8sNb3ZfY6gJp5uEa";
const PATIENCE: Duration = Duration::from_secs(30);
/// The configuration file for `tern doctor`. The file contains the same settings that the test
/// harness ([`Tern`]) passes to each node. The file also sets a node name that resolves on every
/// machine.
const SETTINGS: &str = "node.name = 'n@127.0.0.1'\nstorage.reserve = '1MiB'\n[listen]\n\
    gateways = '127.0.0.1:1700, 127.0.0.1:1680'\nmqtt = '127.0.0.1:1883'\n\
    http = '127.0.0.1:8080'\npeers = '127.0.0.1:6369'\nstation = ''\n";

/// C source of an `LD_PRELOAD` library that simulates a badly configured machine for one process.
/// The simulated problems make `tern doctor` print warnings. The library slows down disk syncs, and
/// limits `SO_RCVBUF` to the Linux default. With the library loaded, looking up a `.invalid` host
/// name fails immediately, without a DNS query.
const POOR_MACHINE: &str = r#"
#define _GNU_SOURCE
#include <dlfcn.h>
#include <netdb.h>
#include <string.h>
#include <sys/syscall.h>
#include <unistd.h>

int fdatasync(int file) { usleep(60000); return syscall(SYS_fdatasync, file); }

int setsockopt(int socket, int level, int name, const void *value, socklen_t length) {
    int limit = 212992;
    if (level == SOL_SOCKET && name == SO_RCVBUF) value = &limit;
    return syscall(SYS_setsockopt, socket, level, name, value, length);
}

int getaddrinfo(const char *host, const char *port, const struct addrinfo *hints,
                struct addrinfo **found) {
    if (strstr(host, ".invalid")) return EAI_NONAME;
    return ((__typeof__(&getaddrinfo))dlsym(RTLD_NEXT, "getaddrinfo"))(host, port, hints, found);
}
"#;

/// A test node, initially stopped, and its settings. The test passes the same settings to the node
/// and to `tern doctor`.
struct TestNode {
    tern: Tern,
    settings: Vec<String>,
}

impl TestNode {
    fn new(name: &str) -> Self {
        let mut tern = Tern::prepare(BINARY.as_ref(), "EU868", &[]);
        tern.set("listen.peers", "127.0.0.1:6369");
        fs::write(tern.data().with_file_name("tern.toml"), SETTINGS).unwrap();
        let mut node = Self { tern, settings: Vec::new() };
        node.set("node.name", &format!("{name}@127.0.0.1"));
        node
    }

    fn set(&mut self, name: &str, value: &str) {
        self.tern.set(name, value);
        self.settings.push(format!("--set={name}={value}"));
    }

    /// * `more`: extra settings that are passed to `tern doctor` but not to the node.
    fn command(&self, more: &[&str]) -> Command {
        let mut command = plain(BINARY.as_ref());
        command.args(["doctor", "--port-offset", &self.tern.port_offset().to_string()]);
        command.arg("--config").arg(self.tern.data().with_file_name("tern.toml"));
        command.env("TERN_DATA", self.tern.data()).env("TERN_REGION", "EU868").args(&self.settings);
        command.args(more.iter().flat_map(|setting| ["--set", setting]));
        command
    }

    fn examine(&self, more: &[&str]) -> Report {
        Report::of(&mut self.command(more))
    }
}

struct Report(Value);

impl Report {
    /// Runs `tern doctor`, and checks the properties that every report must have.
    fn of(command: &mut Command) -> Self {
        let output = command.arg("--json").output().unwrap();
        let report: Value = serde_json::from_slice(&output.stdout).expect("JSON");
        assert_eq!(output.status.code(), Some(i32::from(report["failures"] != 0)), "{report:#}");
        for check in report["checks"].as_array().unwrap() {
            assert_eq!(check["verdict"] == "ok", check["advice"].is_null(), "{check}");
        }
        Self(report)
    }

    /// Asserts that the report lists `check` with the given verdict. Each string in `words` must
    /// appear in the `text` or `advice` field of the report entry.
    #[track_caller]
    fn says(&self, verdict: &str, check: &str, words: &[&str]) -> &Self {
        let fits = |one: &Value| {
            let text = format!("{} {}", one["text"], one["advice"]);
            one["verdict"] == verdict
                && one["check"] == check
                && words.iter().all(|word| text.contains(word))
        };
        let is_there = self.0["checks"].as_array().unwrap().iter().any(fits);
        assert!(is_there, "no {verdict} of {check} with {words:?} in {:#}", self.0);
        self
    }

    #[track_caller]
    fn failures(&self, count: u64) -> &Self {
        assert_eq!(self.0["failures"], count, "{:#}", self.0);
        self
    }
}

#[test]
fn before_the_first_start_the_doctor_finds_wrong_settings_and_taken_ports() {
    let node = TestNode::new("n1");
    let report = node.examine(&[]);
    report.failures(0).says("ok", "node", &["no node runs"]).says("ok", "rights", &["can create"]);
    for check in ["settings", "port", "name", "cookie"] {
        report.says("ok", check, &[]);
    }
    let folder = fs::read_dir(node.tern.data().parent().unwrap()).unwrap();
    assert_eq!(folder.count(), 1, "nothing but the settings");

    node.examine(&["listen.htp=1"]).failures(1).says("failure", "settings", &["listen.http"]);
    let report = Report::of(node.command(&[]).env_remove("TERN_REGION"));
    report.failures(0).says("ok", "settings", &[]).says("ok", "port", &[]);
    let report = node.examine(&["storage.reserve=99999999GiB"]);
    report.failures(1).says("failure", "disk-space", &["storage.reserve"]);
    let report = node.examine(&["listen.https=127.0.0.1:0"]);
    report.says("failure", "settings", &["tls.certificate"]);

    let _gateways = UdpSocket::bind(node.tern.udp()).unwrap();
    let _mqtt = TcpListener::bind(node.tern.mqtt()).unwrap();
    let _peers = TcpListener::bind(node.tern.peers()).unwrap();
    let (report, pid) = (node.examine(&[]), format!("pid {}", std::process::id()));
    for setting in ["listen.gateways", "listen.mqtt", "listen.peers"] {
        report.failures(3).says("failure", "port", &[setting, &pid]);
    }
    node.examine(&["listen.peers=127.0.0.1:6369-6469"]).says("ok", "port", &["listen.peers"]);
    let text = String::from_utf8(node.command(&[]).output().unwrap().stdout).unwrap();
    let mut lines = text.lines().skip_while(|line| !line.starts_with("FAIL  port "));
    assert!(lines.nth(1).unwrap().trim_start().starts_with("-> stop it"), "{text}");
}

#[test]
fn the_doctor_finds_a_poor_machine_and_names_that_do_not_resolve() {
    let (node, files) = (TestNode::new("n1"), tempfile::tempdir().unwrap());
    let (source, library) = (files.path().join("poor.c"), files.path().join("poor.so"));
    fs::write(&source, POOR_MACHINE).unwrap();
    let built =
        Command::new("cc").args(["-shared", "-fPIC", "-o"]).args([&library, &source]).status();
    assert!(built.unwrap().success());
    let poor = |more: &[&str]| Report::of(node.command(more).env("LD_PRELOAD", &library));
    poor(&["node.name=n1@own.invalid", "mqtt.connections_max=4000000000"])
        .failures(0)
        .says("warning", "udp-buffer", &["net.core.rmem_max=4194304"])
        .says("warning", "open-files", &["LimitNOFILE"])
        .says("warning", "name", &["own.invalid"])
        .says("warning", "disk-speed", &[]);
    poor(&[
        "node.name=n1@own.invalid",
        "cluster.discovery=static",
        "cluster.static.seeds=a.invalid",
    ])
    .says("failure", "name", &["own.invalid"])
    .says("failure", "name", &["seed a.invalid:6369"])
    .says("failure", "cookie", &["TERN_CLUSTER__COOKIE"]);
    poor(&["cluster.join=n2@b.invalid"]).says("failure", "name", &["b.invalid", "cluster.join"]);
    let report = Report::of(node.command(&[]).env("TERN_DATA", "/dev/shm/tern-never-made"));
    report.says("warning", "disk-speed", &["tmpfs"]);

    // In the rest of this test, the expected results of `tern doctor` depend on the real machine.
    let report = node.examine(&["mqtt.connections_max=1", "http.connections_max=1"]);
    report.says("ok", "open-files", &["258"]);
    if let Ok(limit) = fs::read_to_string("/proc/sys/net/core/rmem_max") {
        let is_enough = limit.trim().parse::<u64>().unwrap() >= 4 << 20;
        report.says(if is_enough { "ok" } else { "warning" }, "udp-buffer", &[]);
    }
    let disk = env!("CARGO_TARGET_TMPDIR");
    let report = Report::of(node.command(&[]).env("TERN_DATA", disk).env("LD_PRELOAD", &library));
    report.says("warning", "disk-speed", &["SSD"]);
    let free = rustix::fs::statvfs(disk).map(|disk| disk.f_bavail * disk.f_frsize).unwrap();
    if free > 2 << 30 {
        report.says("ok", "disk-space", &["free"]);
    }
    // Other tests keep the disk busy, so `tern doctor` might correctly report the disk as slow.
    let report = Report::of(node.command(&[]).env("TERN_DATA", disk));
    let checks = report.0["checks"].as_array().unwrap();
    let speed = checks.iter().find(|check| check["check"] == "disk-speed").unwrap();
    let ms: f64 = speed["text"].as_str().unwrap().rsplit(' ').nth(1).unwrap().parse().unwrap();
    assert!(if speed["verdict"] == "ok" { ms <= 50.0 } else { ms >= 50.0 }, "{speed}");
}

#[test]
fn the_doctor_finds_certificates_near_their_end() {
    let (node, files) = (TestNode::new("n1"), Files::new());
    for (days, verdict, words) in [
        ([-1, 89], "ok", "is valid until"),
        ([-80, 10], "warning", "expires soon"),
        ([-90, -1], "failure", "has expired"),
        ([1, 90], "failure", "is not valid before"),
    ] {
        files.issue("node", "ca", days);
        fs::set_permissions(files.path("node.key"), Permissions::from_mode(0o644)).unwrap();
        let certificate = format!("tls.certificate={}", files.path("node.pem"));
        let key = format!("tls.key={}", files.path("node.key"));
        node.examine(&["listen.https=127.0.0.1:0", &certificate, &key])
            .says(verdict, "certificate", &[words])
            .says("warning", "rights", &["tls.key"]);
    }
}

#[test]
fn beside_a_running_node_the_doctor_needs_no_region_and_finds_loose_files() {
    let mut node = TestNode::new("n1");
    node.tern.start_again();
    Report::of(node.command(&[]).env_remove("TERN_REGION"))
        .failures(0)
        .says("ok", "node", &["ready"])
        .says("ok", "rights", &[])
        .says("ok", "port", &["listen.gateways", "the node listens"])
        .says("ok", "peer", &["this node", "same cookie"]);
    // Run `tern doctor` with settings that do not match the running node: first a wrong port, then
    // a wrong cluster cookie. `tern doctor` must notice each mismatch.
    let report = node.examine(&["listen.http=127.0.0.1:8081"]);
    report.failures(0).says("warning", "settings", &[]).says("skipped", "port", &[]);
    let report = node.examine(&[&format!("cluster.cookie={COOKIE}")]);
    report.failures(0).says("warning", "cookie", &["the running node"]);

    let pid = node.tern.pid().to_string();
    assert!(Command::new("prlimit").args(["-p", &pid, "--nofile=300"]).status().unwrap().success());
    fs::set_permissions(node.tern.data().join("data.key"), Permissions::from_mode(0o644)).unwrap();
    node.examine(&[]).failures(1).says("failure", "rights", &["chmod 600", "data.key"]).says(
        "warning",
        "open-files",
        &["the running node may open 300"],
    );
    if rustix::process::geteuid().is_root() {
        node.tern.kill();
        std::os::unix::fs::chown(node.tern.data(), Some(4_711), None).unwrap();
        node.examine(&[]).says("warning", "rights", &["belongs to uid 4711"]).says(
            "failure",
            "rights",
            &["chown 4711", "node.key"],
        );
    }
}

/// Returns a port on which connection attempts get no response, as if a firewall blocked them. The
/// function fills the listener's accept queue, which makes Linux drop all further SYN packets.
fn silent_port() -> (SocketAddr, impl Sized) {
    let socket = socket2::Socket::new(socket2::Domain::IPV4, socket2::Type::STREAM, None).unwrap();
    socket.bind(&SocketAddr::from(([127, 0, 0, 1], 0)).into()).unwrap();
    socket.listen(0).unwrap();
    let address = socket.local_addr().unwrap().as_socket().unwrap();
    (address, (TcpStream::connect(address).unwrap(), socket))
}

#[test]
fn while_a_node_forms_the_doctor_says_what_is_wrong_with_each_seed() {
    let [mut own, mut stranger, mut late, mut other, absent] =
        ["n1", "n2", "n3", "n4", "n5"].map(TestNode::new);
    let clock = WallClock::ahead_by(-90);
    late.tern.use_clock(&clock);
    for node in [&mut own, &mut late, &mut other] {
        node.set("cluster.cookie", COOKIE);
    }
    let mut running = [&mut stranger.tern, &mut late.tern, &mut other.tern];
    running.iter_mut().for_each(|tern| tern.spawn());
    running.iter_mut().for_each(|tern| tern.wait_ready());
    let [mine, foreign, behind, second, closed] =
        [&own, &stranger, &late, &other, &absent].map(|one| one.tern.peers().to_string());
    own.set("cluster.discovery", "static");
    own.set("cluster.static.seeds", &format!("{mine},{closed}"));
    own.examine(&[]).failures(0).says("warning", "peer", &[&closed, "refuses"]);
    own.tern.spawn();
    eventually("the peer port", PATIENCE, || TcpStream::connect(&mine).ok());
    let (silent, _queue) = silent_port();
    let http = other.tern.http();
    let seeds = format!("{mine},{foreign},{behind},{second},{closed},{silent},{http}");
    own.examine(&[&format!("cluster.static.seeds={seeds}")])
        .says("warning", "node", &["not ready"])
        .says("ok", "port", &["listen.peers", "the node listens"])
        .says("ok", "peer", &["this node"])
        .says("failure", "cookie", &[&foreign, "another cookie"])
        .says("failure", "clock", &["n3@", "behind"])
        .says("ok", "clock", &["n4@"])
        .says("failure", "cluster", &["n3@", "n4@"])
        .says("failure", "peer", &[&closed, "refuses"])
        .says("failure", "peer", &["silent", &format!("blocks TCP port {}", silent.port())])
        .failures(6);
}

#[test]
fn the_doctor_checks_the_members_and_does_not_disturb_them() {
    let [mut first, mut second] = ["n1", "n2"].map(TestNode::new);
    first.set("cluster.cookie", COOKIE);
    second.set("cluster.cookie", COOKIE);
    second.set("cluster.join", &first.tern.peers().to_string());
    second.examine(&[]).failures(1).says("failure", "peer", &["cluster.join", "refuses"]);
    first.tern.start_again();
    second.examine(&[]).failures(0).says("ok", "peer", &["cluster.join", "n1@"]);
    second.tern.start_again();
    first.examine(&[]).failures(0).says("ok", "peer", &["member n2@"]).says(
        "ok",
        "clock",
        &["n2@"],
    );
    assert_eq!(first.tern.json(&["cluster", "status"])["members"].as_array().unwrap().len(), 2);
    for log in [first.tern.log(), second.tern.log()] {
        assert!(!log.contains("doctor") && !log.contains("turned away"), "{log}");
    }
    second.tern.kill();
    let port = format!("TCP port {}", second.tern.peers().port());
    first.examine(&[]).says("failure", "peer", &["member n2@", "refuses", &port]);
}

#[test]
fn the_doctor_passes_on_what_discovery_says_and_checks_its_addresses() {
    let [subject, absent] = ["n1", "n2"].map(TestNode::new);
    let closed = absent.tern.peers().to_string();
    let discovery = json!({
        "kind": "dns", "enabled": true, "error": "no such name", "advice": ["mend the zone"],
        "attempts": [{"address": closed, "name": null, "result": "refused", "live": false}],
    });
    fs::create_dir(subject.tern.data()).unwrap();
    let socket = UnixListener::bind(subject.tern.data().join("tern.sock")).unwrap();
    // This thread mocks a node that is still trying to form a cluster. The mock's thread exits
    // after serving `/api/v1/discovery`, because `tern doctor` requests that path last.
    let node = std::thread::spawn(move || {
        for mut stream in socket.incoming().map(Result::unwrap) {
            let lines = BufReader::new(&stream).lines().map(Result::unwrap);
            let head: Vec<_> = lines.take_while(|line| !line.is_empty()).collect();
            let Some(path) = head.first().and_then(|line| line.split(' ').nth(1)) else { continue };
            let (status, body) = match path {
                "/api/v1/health" => (200, json!({"state": "forming"})),
                "/api/v1/discovery" => (200, discovery.clone()),
                _ => (503, json!({})),
            };
            write!(stream, "HTTP/1.1 {status} -\r\nConnection: close\r\n\r\n{body}").unwrap();
            if path == "/api/v1/discovery" {
                return;
            }
        }
    });
    subject
        .examine(&[])
        .says("failure", "discovery", &["dns: no such name", "mend the zone"])
        .says("failure", "peer", &[&closed, "discovery", "refuses"]);
    node.join().unwrap();
}

#[test]
fn a_taken_port_for_stations_is_only_a_warning_if_it_is_the_default() {
    let node = TestNode::new("n1");
    let _other = TcpListener::bind(("127.0.0.31", 3001 + node.tern.port_offset())).unwrap();
    let report = node.examine(&["listen.station=0.0.0.0:3001"]);
    report.failures(0).says("warning", "port", &["listen.station", "is taken"]);
    let report = node.examine(&["listen.station=127.0.0.31:3001"]);
    report.failures(1).says("failure", "port", &["listen.station", "is taken"]);
}
