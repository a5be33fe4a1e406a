//! Tests a three-node cluster under many kinds of network faults. A load balancer spreads the
//! gateway's datagrams across the nodes. For example, two PUSH_DATA datagrams and a PULL_DATA can
//! each go to a different node.
//!
//! The test expects that, under every fault, each uplink is delivered exactly once and each
//! confirmed uplink is acknowledged.

use std::collections::{BTreeMap, BTreeSet};
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;
use std::time::{Duration, Instant};

use lorawan::Frame;
use serde_json::Value;
use tests::balancer::{Balancer, Forwarded, Target};
use tests::namespaces::Network;
use tests::proxy::{Conditions, Proxy};
use tests::traffic::{self, Sent, Traffic, TrafficConfig, TrafficLog};
use tests::{Tern, eventually};

use super::{COOKIE, SOON, reproduce};

/// The traffic that the test generates. Each device waits a few seconds between uplinks, so that
/// its receive windows close before the next uplink. All downlinks go through one gateway with one
/// radio. An RX2 downlink at SF12 would occupy the gateway's radio for more than a second. A busy
/// radio makes other downlinks miss RX1 and fall back to RX2. At SF12, each RX2 downlink would
/// block the radio long enough to push more downlinks into RX2, so the congestion would never
/// clear. To keep each transmission short, the test sets RX2 to SF7. If two uplinks are one second
/// apart, the first uplink's RX2 coincides with the second uplink's RX1, so their downlinks could
/// collide. Confirmed uplinks are therefore sent every 450 ms, an interval that does not divide
/// evenly into one second.
const TRAFFIC: TrafficConfig = TrafficConfig {
    devices: 64,
    joiners: 0,
    every: Duration::from_millis(50),
    confirmed_each: 9,
    join_each: 1_000_000,
    rx2_dr: 5,
};
/// Duration of each fault. This must be longer than the cluster's failover time ([`SETTLE`]). The
/// fault duration must also exceed the interval between two uplinks from the same device. If a
/// fault delays an uplink for that long, the device's next uplink reaches the server first. The
/// server then rejects the older uplink.
const FAULT: Duration = Duration::from_secs(6);
/// Pause between the end of a fault and the next fault.
const QUIET: Duration = Duration::from_secs(5);
/// Maximum failover time after a fault begins. This is enough time for one leader election plus two
/// uplink deduplication windows.
const SETTLE: Duration = Duration::from_millis(2_500);
/// Maximum time for the nodes to reconnect after a fault ends. Reconnecting takes at most the
/// longest retry delay plus one handshake.
const MENDED: Duration = Duration::from_millis(1_500);
/// The time from an uplink until both of its receive windows (RX1 and RX2) have passed.
const WINDOWS: Duration = Duration::from_secs(2);
/// The time that a node is given to safely store an uplink after receiving it. If the node suffers
/// a fault during this period, the test tolerates losing the uplink.
const IN_FLIGHT: Duration = Duration::from_millis(500);

/// The name of the fault that drops all messages from the leader to a single follower. Messages
/// between the two followers are not affected. The follower that cannot hear the leader is still
/// the owner of its devices, so it remains responsible for their downlinks. No other node steps
/// in to send downlinks to those devices. During this fault, the test tolerates missing
/// acknowledgements, but every uplink must be delivered.
const ONE_WAY: &str = "what the leader says to one follower disappears";

/// A record of an injected fault: its name, the affected node and its timing.
#[derive(Debug)]
struct InjectedFault {
    name: &'static str,
    node: Option<usize>,
    from: Instant,
    until: Instant,
    /// The time at which all three nodes were ready again after the fault.
    whole: Instant,
}

/// The nodes of the test, with their TCP proxies (`Proxy`) and the load balancer.
struct Site<'a> {
    network: &'a Network,
    nodes: Vec<Tern>,
    proxies: Vec<Proxy>,
    balancer: Balancer,
    injected: Vec<InjectedFault>,
    /// The folder with the scripts that run each node in the network namespace of its host.
    _scripts: tempfile::TempDir,
}

fn prepared(network: &Network, scripts: &Path, host: u8) -> Tern {
    let script = scripts.join(format!("tern-{host}"));
    let text = network.script(host, env!("CARGO_BIN_EXE_tern"));
    std::fs::write(&script, text).unwrap();
    std::fs::set_permissions(&script, std::fs::Permissions::from_mode(0o755)).unwrap();
    let mut node = Tern::prepare(&script, "EU868", &[]);
    node.live_at(Network::host(host));
    node.set("node.name", &format!("n{host}@{}", Network::host(host)));
    node.set("cluster.cookie", COOKIE);
    node
}

impl<'a> Site<'a> {
    fn start(network: &'a Network) -> Self {
        let scripts = tempfile::tempdir().unwrap();
        let mut nodes: Vec<Tern> =
            (1..=3).map(|host| prepared(network, scripts.path(), host)).collect();
        let proxy = |(host, node): (u8, &mut Tern)| {
            let proxy = Proxy::start((Network::front(host), 6_369).into(), node.peers());
            node.set("cluster.address", &proxy.address().to_string());
            proxy
        };
        let proxies: Vec<Proxy> = (1..).zip(&mut nodes).map(proxy).collect();
        let first = proxies[0].address().to_string();
        nodes.iter_mut().skip(1).for_each(|node| node.set("cluster.join", &first));
        nodes.iter_mut().for_each(Tern::spawn);
        nodes.iter_mut().for_each(Tern::wait_ready);
        let target = |node: &Tern| Target { udp: node.udp(), http: node.http() };
        let targets = nodes.iter().map(target).collect();
        let balancer = Balancer::start((Network::hub(), 1_700).into(), targets);
        let site =
            Self { network, nodes, proxies, balancer, injected: Vec::new(), _scripts: scripts };
        site.is_whole();
        site
    }

    /// Waits until all nodes are voters, connected to each other, and ready.
    fn is_whole(&self) {
        eventually("three nodes that are whole", SOON, || {
            let whole = |node: &Tern| {
                let (status, info) = node.call("GET", "/api/v1/cluster", "");
                let members = info["members"].as_array().cloned().unwrap_or_default();
                let up = |one: &Value| one["votes"] == true && one["running"] == true;
                status == 200 && members.len() == 3 && members.iter().all(up)
            };
            (self.balancer.ready() == 3 && self.nodes.iter().all(whole)).then_some(())
        });
    }

    /// Returns the leader and the two followers.
    fn roles(&self) -> (usize, usize, usize) {
        eventually("a leader", SOON, || {
            let (_, info) = self.nodes[0].call("GET", "/api/v1/cluster", "");
            let leads =
                |node: &Tern| node.call("GET", "/api/v1/cluster", "").1["nodeId"] == info["leader"];
            let leader = self.nodes.iter().position(leads)?;
            Some((leader, (leader + 1) % 3, (leader + 2) % 3))
        })
    }

    /// Injects a fault, keeps it active for a fixed time ([`FAULT`]), and then waits until all
    /// nodes are ready again.
    fn inject(
        &mut self,
        name: &'static str,
        node: Option<usize>,
        begin: impl FnOnce(&mut Self),
        end: impl FnOnce(&mut Self),
    ) {
        let from = Instant::now();
        begin(self);
        std::thread::sleep(FAULT);
        end(self);
        let until = Instant::now();
        self.is_whole();
        println!("{name}: whole again after {:?}", until.elapsed());
        self.injected.push(InjectedFault { name, node, from, until, whole: Instant::now() });
        std::thread::sleep(QUIET);
    }

    fn conditions(&self, conditions: Conditions) {
        self.proxies.iter().for_each(|proxy| proxy.conditions(conditions));
    }
}

fn host(node: usize) -> u8 {
    u8::try_from(node + 1).unwrap()
}

/// Injects each kind of fault in turn.
fn inject_all(site: &mut Site<'_>) {
    let (leader, one, _) = site.roles();
    site.inject(
        "a follower's cable is out",
        Some(one),
        |site| site.network.cable(host(one), false),
        |site| site.network.cable(host(one), true),
    );
    site.inject(
        "the leader's cable is out",
        Some(leader),
        |site| site.network.cable(host(leader), false),
        |site| site.network.cable(host(leader), true),
    );
    let (leader, _, follower) = site.roles();
    let front = Network::front(host(follower));
    site.inject(
        ONE_WAY,
        Some(follower),
        |site| site.network.blackhole(host(leader), front, true),
        |site| site.network.blackhole(host(leader), front, false),
    );
    let slow = Conditions {
        delay: Duration::from_millis(25),
        jitter: Duration::from_millis(30),
        ..Conditions::default()
    };
    site.inject(
        "wires are slow",
        None,
        |site| site.conditions(slow),
        |site| {
            site.conditions(Conditions::default());
        },
    );
    // The TCP proxy in front of a node blocks only that node's incoming connections. The node's
    // outgoing connections keep working, so its heartbeats reach the other nodes.
    let held = Conditions { blackhole: true, ..Conditions::default() };
    let (leader, follower, _) = site.roles();
    site.inject(
        "links to a follower are held back",
        Some(follower),
        |site| site.proxies[follower].conditions(held),
        |site| site.proxies[follower].conditions(Conditions::default()),
    );
    site.inject(
        "links to the leader are held back",
        Some(leader),
        |site| site.proxies[leader].conditions(held),
        |site| site.proxies[leader].conditions(Conditions::default()),
    );
    let (leader, ..) = site.roles();
    site.inject(
        "the leader stands still",
        Some(leader),
        |site| site.nodes[leader].signal("STOP"),
        |site| site.nodes[leader].signal("CONT"),
    );
    let (leader, ..) = site.roles();
    site.inject(
        "the leader is killed",
        Some(leader),
        |site| site.nodes[leader].kill(),
        |site| site.nodes[leader].start_again(),
    );
}

/// Counts how often the event log of a node contains each uplink. The map's key consists of the
/// device and the frame counter.
fn delivered(node: &Tern) -> BTreeMap<(String, u64), usize> {
    let (mut counts, mut after) = (BTreeMap::new(), 0);
    loop {
        let from = after.to_string();
        let page = node.ok(&["events", "--after", &from, "--limit", "1000", "--json"]);
        let events: Vec<Value> =
            page.lines().map(|line| serde_json::from_str(line).unwrap()).collect();
        let Some(last) = events.last() else { return counts };
        after = last["sequence"].as_u64().unwrap();
        for event in events.iter().filter(|event| event["event"] == "up") {
            let body = &event["body"];
            let dev_eui = body["deviceInfo"]["devEui"].as_str().unwrap().to_owned();
            *counts.entry((dev_eui, body["fCnt"].as_u64().unwrap_or(0))).or_insert(0) += 1;
        }
    }
}

/// Returns the `tmst` of each uplink that was acknowledged.
fn answered(ledger: &TrafficLog) -> BTreeSet<u32> {
    let mut answered = BTreeSet::new();
    for down in &ledger.downs {
        let Ok(Frame::Data(frame)) = Frame::parse(&down.bytes) else { continue };
        let windows = [1, 2].map(|delay: u32| down.tmst.wrapping_sub(delay * 1_000_000));
        let uplink = windows.into_iter().find(|tmst| {
            matches!(ledger.sent.get(tmst), Some(Sent::Data { device, confirmed: true, .. })
                if traffic::dev_addr(*device) == frame.dev_addr)
        });
        if frame.fctrl.ack {
            answered.insert(uplink.expect("an acknowledgement of something"));
        }
    }
    answered
}

/// Decides which failures the test tolerates for an uplink, given the injected faults. Returns two
/// flags: whether the test tolerates losing the uplink, and whether the test tolerates a missing
/// acknowledgement.
///
/// An uplink is allowed to be lost if the node that received it was affected by a fault at the
/// time. Acknowledging an uplink involves up to three nodes: the receiving node, the leader, and
/// the node responsible for the device. A fault on any node can therefore prevent an
/// acknowledgement. The test tolerates missing acknowledgements near the beginning and the end of
/// each fault.
fn excused(injected: &[InjectedFault], Forwarded { at, node }: Forwarded) -> (bool, bool) {
    let within = |from: Instant, until: Instant| at + IN_FLIGHT > from && at < until;
    let lost = |one: &InjectedFault| one.node == Some(node) && within(one.from, one.whole);
    let late = |one: &InjectedFault| {
        let settled = if one.name == ONE_WAY { one.until } else { one.from + SETTLE };
        within(one.from - WINDOWS, settled)
            || within(one.until - WINDOWS, one.whole.max(one.until + MENDED))
    };
    let lost = injected.iter().any(lost);
    (lost, lost || injected.iter().any(late))
}

/// Counts of confirmed uplinks: how many were sent, and how many were acknowledged. The map has one
/// entry for each half second of each fault.
type Table = BTreeMap<(usize, u128), (usize, usize)>;

fn print(site: &Site<'_>, table: &Table) {
    for (number, one) in site.injected.iter().enumerate() {
        let of = table.iter().filter(|((fault, _), _)| *fault == number);
        let cells: Vec<String> = of.map(|(_, (all, acked))| format!("{acked}/{all}")).collect();
        println!("{}: {}", one.name, cells.join(" "));
    }
}

/// Returns each node's metrics for rejected uplinks and failed proposals.
fn refusals(site: &Site<'_>) -> String {
    let of = |node: &Tern| {
        let metrics = node.get("/metrics").map(|(_, text)| text).unwrap_or_default();
        let wanted = ["tern_uplinks_refused_total{", "tern_proposals_failed_total{"];
        let found = metrics.lines().filter(|line| wanted.iter().any(|one| line.starts_with(one)));
        found.map(|line| format!("{line}\n")).collect::<String>()
    };
    let nodes = site.nodes.iter().enumerate();
    nodes.map(|(node, one)| format!("n{}:\n{}", node + 1, of(one))).collect()
}

/// * `ended`: the time at which the test stopped waiting for acknowledgements.
fn check(site: &Site<'_>, ledger: &TrafficLog, ended: Instant) {
    let forwarded = site.balancer.uplinks();
    let logs: Vec<_> = site.nodes.iter().map(delivered).collect();
    assert!(logs.iter().all(|log| *log == logs[0]), "all nodes have the same events");
    let twice: Vec<_> = logs[0].iter().filter(|(_, count)| **count != 1).collect();
    assert!(twice.is_empty(), "delivered twice: {twice:?}");
    let answered = answered(ledger);
    let (mut lost, mut unanswered, mut table) = (Vec::new(), Vec::new(), Table::new());
    let mut must_be_answered = 0;
    for (tmst, sent) in &ledger.sent {
        let (Some(forwarded), Sent::Data { device, fcnt, confirmed }) = (forwarded.get(tmst), sent)
        else {
            continue;
        };
        let (may_be_lost, may_be_silent) = excused(&site.injected, *forwarded);
        let uplink = (traffic::dev_eui(*device).to_string(), u64::from(*fcnt));
        let fault = site.injected.iter().rposition(|one| one.from <= forwarded.at);
        let since = fault.map(|fault| forwarded.at - site.injected[fault].from);
        let what = || {
            let name = fault.map(|fault| site.injected[fault].name);
            format!("{uplink:?} by n{}, {since:?} after {name:?}", forwarded.node + 1)
        };
        let is_there = logs[0].contains_key(&uplink);
        if !is_there && !may_be_lost {
            lost.push(what());
        }
        if !is_there || !confirmed {
            continue;
        }
        let is_answered = answered.contains(tmst);
        if let (Some(fault), Some(since)) = (fault, since) {
            let cell = table.entry((fault, since.as_millis() / 500)).or_default();
            *cell = (cell.0 + 1, cell.1 + usize::from(is_answered));
        }
        if !may_be_silent && forwarded.at + WINDOWS < ended {
            must_be_answered += 1;
            unanswered.extend((!is_answered).then(what));
        }
    }
    let counts = (ledger.sent.len(), forwarded.len(), logs[0].len(), answered.len());
    println!("sent, forwarded, delivered, acknowledged: {counts:?}");
    println!("those that had to be acknowledged: {must_be_answered}");
    print(site, &table);
    assert!(lost.is_empty(), "lost: {lost:#?}\n{}", refusals(site));
    assert!(unanswered.is_empty(), "without an answer: {unanswered:#?}");
    assert!(must_be_answered > 30 && counts.3 > 80, "hardly any acknowledgements");
}

#[test]
#[ignore = "second tier: needs root"]
fn whatever_breaks_uplinks_are_delivered_once_and_answered() {
    reproduce("network::whatever_breaks_uplinks_are_delivered_once_and_answered");
    let network = Network::build(3);
    // The test thread enters a network namespace and cannot leave it again, so run the test in a
    // separate thread.
    let living = || {
        network.enter();
        let mut site = Site::start(&network);
        traffic::provision(&site.nodes[0], &[traffic::GATEWAY.to_owned()], TRAFFIC);
        let traffic = Traffic::start(site.balancer.address(), TRAFFIC);
        eventually("the first answers", SOON, || (traffic.ledger().downs.len() > 2).then_some(()));
        inject_all(&mut site);
        let ended = Instant::now();
        let ledger = traffic.finish();
        super::wire::at_rest(&site.nodes);
        check(&site, &ledger, ended);
    };
    let ended = std::thread::scope(|scope| scope.spawn(living).join());
    drop(network);
    if let Err(panic) = ended {
        std::panic::resume_unwind(panic);
    }
}
