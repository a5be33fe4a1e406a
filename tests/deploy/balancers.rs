//! Runs `deploy/keepalived.conf` and `deploy/nginx.conf`, unchanged, with the real programs in
//! front of three nodes. Each machine is a network namespace with the address from these files.
//!
//! Source: keepalived.conf(5); github.com/nginx/nginx, `src/stream/ngx_stream_proxy_module.c`.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::net::{Ipv4Addr, UdpSocket};
use std::os::unix::fs::PermissionsExt as _;
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use serde_json::Value;
use tests::namespaces::Network;
use tests::traffic::{self, GATEWAY};
use tests::{Tern, eventually};

use super::forwarder::{DEVICES, Forwarder};
use super::{BINARY, output_of, root};

/// The address that gateways send to.
const FRONT: Ipv4Addr = Ipv4Addr::new(192, 168, 0, 10);
/// The host of nginx. The nodes are on hosts 1 to 3.
const BALANCER: u8 = 4;
/// Gives a program its own folders for process ids and logs.
const PRIVATE: &str = r#"mount -t tmpfs run /run; mount -t tmpfs log /var/log
mkdir /var/log/nginx; ln -s /dev/stderr /var/log/nginx/error.log; exec "$@""#;

struct Machines {
    programs: Vec<Child>,
    nodes: Vec<Tern>,
    network: Network,
    folder: tempfile::TempDir,
}

/// Starts a cluster of three nodes, and runs a test in the namespace of their switch.
fn run(test: impl FnOnce(&mut Machines) + Send) {
    let network = Network::build(BALANCER);
    std::thread::scope(|scope| {
        scope.spawn(|| {
            network.enter();
            let folder = tempfile::tempdir().unwrap();
            let mut machines = Machines { programs: vec![], nodes: vec![], network, folder };
            machines.start_nodes();
            test(&mut machines);
        });
    });
}

impl Machines {
    fn ip(&self, host: u8, words: &str) -> String {
        output_of(Command::new("ip").args(["-n", &self.network.name(host)]).args(words.split(' ')))
    }

    fn start_nodes(&mut self) {
        self.ip(0, "address add 192.168.0.30/24 dev bridge");
        for host in 1..=3 {
            let address = Ipv4Addr::new(192, 168, 0, 10 + host);
            self.ip(host, &format!("address add {address}/24 dev eth0"));
            let script = self.folder.path().join(format!("tern-{host}"));
            fs::write(&script, self.network.script(host, BINARY)).unwrap();
            fs::set_permissions(&script, fs::Permissions::from_mode(0o755)).unwrap();
            let mut node = Tern::prepare(&script, "EU868", &[]);
            node.use_usual_ports();
            node.live_at(address);
            node.set("listen.gateways", "0.0.0.0:1700");
            node.set("listen.http", "0.0.0.0:8080");
            node.set("node.name", &format!("n{host}@{address}"));
            node.set("cluster.cookie", "aWm4Qz81LpYx7Kc2vTn0Rj5sEd9Hb3Gf6UoX1ZqMtW0");
            node.set("cluster.discovery", "static");
            node.set("cluster.static.seeds", "192.168.0.11, 192.168.0.12, 192.168.0.13");
            node.spawn();
            self.nodes.push(node);
        }
        self.nodes.iter_mut().for_each(Tern::wait_ready);
        let first = &self.nodes[0];
        eventually("three nodes vote", Duration::from_secs(60), || {
            let (_, cluster) = first.call("GET", "/api/v1/cluster", "");
            let voters = cluster["members"].as_array()?.iter().filter(|one| one["votes"] == true);
            (voters.count() == 3 && cluster["quorum"] == true).then_some(())
        });
        traffic::provision(first, &[GATEWAY.to_owned()], DEVICES);
        // The profile of the other devices does not let them join.
        first.ok(&["profile", "add", "otaa", "--mac-version", "1.0.3"]);
        let joiner = traffic::dev_eui(DEVICES.devices).to_string();
        first.ok(&["device", "update", &joiner, "--profile", "otaa"]);
    }

    /// Starts a program on a host. It is process 1, so that its workers end with it.
    fn start(&mut self, host: u8, words: &[&str], file: &str) {
        let log = File::options().create(true).append(true).open(self.folder.path().join("log"));
        let log = log.unwrap();
        let mut command = Command::new("ip");
        command.args(["netns", "exec", &self.network.name(host)]);
        command.args(["unshare", "--pid", "--fork", "--kill-child", "--mount-proc"]);
        command.args(["sh", "-ec", PRIVATE, "sh"]).args(words).arg(root().join(file));
        command.stdin(Stdio::null()).stdout(log.try_clone().unwrap()).stderr(log);
        self.programs.push(command.spawn().unwrap());
    }

    fn start_keepalived(&mut self) {
        let words = ["/usr/sbin/keepalived", "--dont-fork", "--log-console", "--use-file"];
        (1..=3).for_each(|host| self.start(host, &words, "deploy/keepalived.conf"));
    }

    fn start_nginx(&mut self) {
        self.ip(BALANCER, &format!("address add {FRONT}/24 dev eth0"));
        self.start(BALANCER, &["/usr/sbin/nginx", "-g", "daemon off;", "-c"], "deploy/nginx.conf");
    }

    fn node(&mut self, host: u8) -> &mut Tern {
        &mut self.nodes[usize::from(host) - 1]
    }

    /// Waits until exactly one of `hosts` has the virtual address, and returns that host.
    fn holder(&self, forwarder: &mut Forwarder, hosts: &[u8]) -> u8 {
        let has_it = |host: &u8| self.ip(*host, "address").contains(&format!(" {FRONT}/"));
        let mut holders = Vec::new();
        forwarder.until("one machine has the address", |_| {
            holders = hosts.iter().copied().filter(has_it).collect();
            holders.len() == 1
        });
        holders[0]
    }

    /// The switch drops everything from and to a host. Nobody gets an error or sees a link go down.
    fn silence(&self, host: u8) {
        self.ip(0, &format!("link set port{host} nomaster"));
    }

    /// Returns the numbers of the forwarder's uplinks that have become events.
    fn events(&mut self, host: u8) -> BTreeSet<u16> {
        let node = self.node(host);
        let page = |after| node.ok(&["events", "--after", after, "--limit", "1000", "--json"]);
        let events = ["0", "1000", "2000"].map(page).concat();
        let number = |line: &str| {
            let event: Value = serde_json::from_str(line).unwrap();
            let name = event["body"]["deviceInfo"]["deviceName"].as_str().unwrap();
            let device: u64 = name.trim_start_matches("device-").parse().unwrap();
            let fcnt = event["body"]["fCnt"].as_u64().unwrap();
            u16::try_from(fcnt * u64::from(DEVICES.devices) + device).unwrap()
        };
        events.lines().filter(|line| line.contains("/event/up")).map(number).collect()
    }
}

impl Drop for Machines {
    fn drop(&mut self) {
        for program in &mut self.programs {
            let _ = program.kill();
            let _ = program.wait();
        }
        if std::thread::panicking() {
            println!("{}", fs::read_to_string(self.folder.path().join("log")).unwrap_or_default());
        }
    }
}

fn without(hosts: &[u8]) -> Vec<u8> {
    (1..=3).filter(|host| !hosts.contains(host)).collect()
}

#[test]
#[ignore = "second tier: needs root, keepalived and nginx"]
fn keepalived_moves_the_address_to_the_best_node_that_is_left() {
    run(|machines| {
        machines.start_keepalived();
        let mut forwarder = Forwarder::new((FRONT, 1700).into(), 1);
        forwarder.until_served("at the first node");
        forwarder.join();

        let drained = machines.holder(&mut forwarder, &without(&[]));
        machines.node(drained).ok(&["drain"]);
        let silent = machines.holder(&mut forwarder, &without(&[drained]));
        forwarder.until_served("after a drain");

        machines.silence(silent);
        let last = machines.holder(&mut forwarder, &without(&[drained, silent]));
        forwarder.until_served("after a machine has fallen silent");

        machines.node(drained).kill();
        let node = machines.node(last);
        forwarder.until("no majority", |_| node.get("/health/ready").unwrap().0 == 503);
        // Longer than keepalived needs to act on two failed checks.
        let later = forwarder.sent + 35;
        forwarder.until("a node that is not ready keeps the address", |forwarder| {
            forwarder.acknowledged.range(later..forwarder.sent.max(later)).next().is_some()
        });
    });
}

#[test]
#[ignore = "second tier: needs root, keepalived and nginx"]
fn nginx_passes_downlinks_and_turns_away_from_a_silent_node() {
    run(|machines| {
        machines.start_nginx();
        let mut forwarder = Forwarder::new((FRONT, 1700).into(), 1);
        forwarder.until_served("by three nodes");
        forwarder.join();

        machines.silence(1);
        forwarder.until_served("after a machine has fallen silent");

        // These get no answer, so that nginx takes the two other nodes for failed, too.
        let stray = UdpSocket::bind(("0.0.0.0", 0)).unwrap();
        (0..4).for_each(|_| drop(stray.send_to(&[0; 200], (FRONT, 1700))));
        let later = forwarder.sent + 15;
        forwarder.until("time passes", |forwarder| forwarder.sent >= later + 10);
        assert!(forwarder.acknowledged.range(later..later + 10).next().is_some());
    });
}

/// Measures the table in `docs/reference/performance.md`. The gateway sends a PULL_DATA every ten
/// seconds, and the fault comes just after one. The numbers are tenths of a second since the fault.
#[test]
#[ignore = "measurement: `make soak` counts the losses behind balancers"]
fn losses() {
    let measure = |balancer: &str, fault: &str| {
        run(|machines| {
            if balancer == "nginx" {
                machines.start_nginx()
            } else {
                machines.start_keepalived()
            }
            let mut forwarder = Forwarder::new((FRONT, 1700).into(), 10);
            forwarder.until_served("before the fault");
            let hosts = if balancer == "nginx" { None } else { Some(without(&[])) };
            let host = hosts.map_or(1, |hosts| machines.holder(&mut forwarder, &hosts));
            forwarder.until("a PULL_DATA", |forwarder| forwarder.sent % 100 == 1);
            let first = forwarder.sent;
            match fault {
                "silence" => machines.silence(host),
                signal => machines.node(host).signal(signal),
            }
            (0..730).for_each(|_| forwarder.step());
            let (events, uplinks) = (machines.events(without(&[host])[0]), first..first + 700);
            let since = |all: Vec<u16>| all.into_iter().map(|one| one - first).collect::<Vec<_>>();
            let lost = since(uplinks.clone().filter(|one| !events.contains(one)).collect());
            let unanswered = since(forwarder.lost(uplinks).1);
            println!("{balancer}, {fault}:\n  no event {lost:?}\n  no downlink {unanswered:?}");
            assert!(lost.len() < 70, "a tenth of all uplinks is lost");
        });
    };
    std::thread::scope(|scope| {
        for balancer in ["keepalived", "nginx"] {
            for fault in ["silence", "TERM"] {
                scope.spawn(move || measure(balancer, fault));
            }
        }
    });
}
