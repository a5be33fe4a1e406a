//! Checks what signals do to a node: none ends it without a drain, and process 1 obeys at once.

use std::fs::File;
use std::io::{BufRead as _, BufReader};
use std::net::UdpSocket;
use std::path::Path;
use std::process::{Child, Command, ExitStatus, Stdio};
use std::time::Duration;

use rustix::process::{Pid, Signal, kill_process};
use tests::process::plain;
use tests::traffic::{self, GATEWAY, TrafficConfig};
use tests::{Tern, eventually};

const BINARY: &str = env!("CARGO_BIN_EXE_tern");
const SOON: Duration = Duration::from_secs(30);
const DEVICES: TrafficConfig = TrafficConfig {
    devices: 3,
    joiners: 0,
    every: Duration::from_secs(1),
    confirmed_each: 1,
    join_each: 1,
    rx2_dr: 5,
};

/// A process that is killed when this value is dropped.
struct Process(Child);

impl Process {
    fn ended(&mut self) -> ExitStatus {
        eventually("the process ends", SOON, || self.0.try_wait().unwrap())
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

#[test]
fn a_signal_is_ignored_or_drains_the_node() {
    let mut tern = Tern::start(BINARY.as_ref(), "EU868", &[]);
    traffic::provision(&tern, &[GATEWAY.to_owned()], DEVICES);
    for name in ["HUP", "USR1", "USR2", "ALRM", "VTALRM", "PROF", "IO"] {
        tern.signal(name);
        eventually(name, SOON, || tern.log().contains(&format!("SIG{name}")).then_some(()));
        assert_eq!(tern.get("/health/ready").unwrap().0, 200);
    }
    let socket = UdpSocket::bind("127.0.0.1:0").unwrap();
    socket.set_read_timeout(Some(SOON)).unwrap();
    for (device, name) in (0..).zip(["INT", "QUIT", "PWR"]) {
        let frame = traffic::data(device, 0, false);
        socket.send_to(&traffic::push(GATEWAY.parse().unwrap(), 7, 1, frame), tern.udp()).unwrap();
        socket.recv(&mut [0; 16]).unwrap();
        tern.signal(name);
        assert_eq!(tern.ended(SOON).code(), Some(0), "{name}");
        tern.start_again();
    }
    let events = tern.ok(&["events", "--after", "0", "--json"]);
    assert_eq!(events.lines().filter(|line| line.contains("/event/up")).count(), 3, "{events}");
}

/// After a hangup, each write to standard error fails, as it does here on a closed pipe.
#[test]
fn a_node_outlives_its_terminal_and_still_stops_in_order() {
    let tern = Tern::prepare(BINARY.as_ref(), "EU868", &[]);
    let mut serve = plain(BINARY.as_ref());
    serve.args(["serve", "--region", "EU868", "--set", "storage.reserve=1MiB", "--data"]);
    serve.arg(tern.data()).stderr(Stdio::piped());
    for listener in ["gateways", "mqtt", "http", "peers"] {
        serve.args(["--set", &format!("listen.{listener}=127.0.0.1:0")]);
    }
    let mut node = Process(serve.spawn().unwrap());
    BufReader::new(node.0.stderr.take().unwrap()).read_line(&mut String::new()).unwrap();
    kill_process(Pid::from_child(&node.0), Signal::HUP).unwrap();
    eventually("the node is ready", SOON, || tern.run(&["health"]).status.success().then_some(()));
    kill_process(Pid::from_child(&node.0), Signal::TERM).unwrap();
    assert_eq!(node.ended().code(), Some(0));
}

/// Runs `tern COMMAND --config PIPE` as process 1, and signals it while it waits for its settings.
fn status_as_process_1(command: &str, pipe: &Path, signal: Signal) -> ExitStatus {
    let mut unshare = plain("unshare".as_ref());
    unshare.args(["--pid", "--fork", "--kill-child", BINARY, command, "--config"]).arg(pipe);
    let mut parent = Process(unshare.spawn().unwrap());
    // The writing end opens only when the reading end is open.
    let flags = rustix::fs::OFlags::WRONLY | rustix::fs::OFlags::NONBLOCK;
    let open = || rustix::fs::open(pipe, flags, rustix::fs::Mode::empty()).ok();
    let _writer = File::from(eventually("it reads its settings", SOON, open));
    let ps = Command::new("ps").args(["-o", "pid=", "--ppid", &parent.0.id().to_string()]).output();
    let child = String::from_utf8(ps.unwrap().stdout).unwrap();
    kill_process(Pid::from_raw(child.trim().parse().unwrap()).unwrap(), signal).unwrap();
    parent.ended()
}

#[test]
#[ignore = "second tier: needs root"]
fn process_1_obeys_before_it_has_read_its_settings() {
    let unshared = Command::new("unshare").args(["--pid", "--fork", "true"]).status();
    assert!(unshared.unwrap().success(), "this test needs root and PID namespaces");
    let folder = tempfile::tempdir().unwrap();
    let pipe = folder.path().join("tern.toml");
    assert!(Command::new("mkfifo").arg(&pipe).status().unwrap().success());
    assert_eq!(status_as_process_1("serve", &pipe, Signal::TERM).code(), Some(0));
    assert_eq!(status_as_process_1("serve", &pipe, Signal::INT).code(), Some(0));
    assert_eq!(status_as_process_1("doctor", &pipe, Signal::TERM).code(), Some(143));
}
