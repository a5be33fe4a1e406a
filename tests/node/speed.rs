//! Tests `tern bench`, the write-ahead log after a kill, and a node under a flood.

use std::net::UdpSocket;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use gateway::semtech::{Upstream, parse_upstream};
use serde_json::{Value, json};
use tests::{Tern, eventually};

const SOON: Duration = Duration::from_secs(60);

fn with_fleet() -> (Tern, String) {
    let tern = Tern::start(env!("CARGO_BIN_EXE_tern").as_ref(), "EU868", &[]);
    let fleet = tern.data().with_file_name("fleet.json").display().to_string();
    tern.ok(&["bench", "setup", "--fleet", &fleet, "--devices", "40", "--gateways", "20"]);
    (tern, fleet)
}

fn bench(tern: &Tern, fleet: &str, more: &[&str]) -> Value {
    let (udp, mqtt) = (tern.udp().to_string(), tern.mqtt().to_string());
    let run = ["bench", "run", "--fleet", fleet, "--udp", &udp, "--mqtt", &mqtt];
    tern.json(&[&run, ["--rate", "20", "--for", "2s"].as_slice(), more].concat())
}

#[test]
fn a_benchmark_counts_every_uplink_and_leaves_nothing_behind() {
    let (tern, fleet) = with_fleet();
    let again = tern.run(&["bench", "setup", "--fleet", &fleet]);
    assert!(String::from_utf8_lossy(&again.stderr).contains("tern bench remove"));
    let first = bench(&tern, &fleet, &["--copies", "3", "--pid", &tern.pid().to_string()]);
    assert_eq!([&first["delivered"], &first["lost"], &first["duplicates"]], [40, 0, 0]);
    assert!(first["eventLatency"]["medianMs"].as_f64() >= Some(200.0), "{first}");
    assert!(first["peakMemoryMib"].as_f64() > Some(1.0), "{first}");
    let (_, metrics) = tern.get("/metrics").unwrap();
    let sent =
        metrics.lines().find(|line| line.starts_with("tern_downlinks_total{reason=\"sent\""));
    assert!(sent.is_none_or(|line| line.ends_with(" 0")), "no MAC requests: {sent:?}");
    let second = bench(&tern, &fleet, &["--confirmed", "100"]);
    assert_eq!([&second["delivered"], &second["confirmed"]], [40, 40]);
    assert!(second["acknowledged"].as_u64() > Some(0), "{second}");
    tern.ok(&["bench", "remove", "--fleet", &fleet]);
    assert!(!tern.ok(&["tenant", "list"]).contains("bench-"));
    assert!(!tern.ok(&["mqtt-user", "list"]).contains("bench-"));
}

#[test]
fn a_killed_node_needs_its_write_ahead_log_and_a_stopped_one_has_none() {
    let mut tern = Tern::start(env!("CARGO_BIN_EXE_tern").as_ref(), "EU868", &[]);
    tern.ok(&["application", "add", "first"]);
    tern.ok(&["application", "add", "last"]);
    tern.kill();
    let (log, aside) = (tern.data().join("tern.wal"), tern.data().with_file_name("aside"));
    std::fs::rename(&log, &aside).unwrap();
    tern.spawn();
    assert!(!tern.ended(SOON).success());
    assert!(tern.log().contains("Put back the tern.wal"), "{}", tern.log());
    std::fs::rename(&aside, &log).unwrap();
    tern.start_again();
    assert!(tern.ok(&["application", "list"]).contains("last"));
    tern.stop();
    assert!(!log.exists());
}

#[test]
fn the_flood_of_one_gateway_is_dropped_and_told_while_the_others_are_served() {
    let (mut tern, fleet) = with_fleet();
    tern.stop();
    tern.set("alerts.delay", "1s");
    tern.set("storage.hold", "16MiB");
    tern.start_again();
    // An uplink from an unknown address, 200 times in a datagram.
    let one = tests::loopback::push_data(&[0x40, 9, 9, 9, 9, 0, 0, 0, 1, 2, 3, 4], 1);
    let Ok(Upstream::PushData(header, mut push)) = parse_upstream(&one) else { panic!() };
    push.rxpks = vec![push.rxpks[0].clone(); 200];
    tern.ok(&["gateway", "add", &header.gateway.to_string(), "--tenant", "tern"]);
    let (datagram, is_over, udp) = (push.encode(header), AtomicBool::new(false), tern.udp());
    std::thread::scope(|scope| {
        scope.spawn(|| {
            let (socket, begun) = (UdpSocket::bind("127.0.0.1:0").unwrap(), Instant::now());
            while !is_over.load(Ordering::Relaxed) && begun.elapsed() < SOON {
                socket.send_to(&datagram, udp).unwrap();
                std::thread::sleep(Duration::from_millis(1));
            }
        });
        eventually("the node says that it is overloaded", SOON, || {
            let (status, body) = tern.get("/health/ready")?;
            let health: Value = serde_json::from_str(&body).ok()?;
            (status == 200 && health["overloaded"] == json!(true)).then_some(())
        });
        eventually("the alert", SOON, || {
            let (_, alerts) = tern.call("GET", "/api/v1/alerts?limit=9", "");
            alerts.to_string().contains("overloaded").then_some(())
        });
        // The kernel can drop any datagram, if the machine is busy with other tests.
        let report = bench(&tern, &fleet, &[]);
        is_over.store(true, Ordering::Relaxed);
        assert!(report["delivered"].as_u64() > Some(20), "{report}");
    });
    assert!(tern.call("GET", "/api/v1/node", "").1.to_string().contains("uplink_buffer_full"));
}

#[test]
fn what_the_kernel_drops_while_the_process_stands_still_is_reported() {
    let tern = Tern::start(env!("CARGO_BIN_EXE_tern").as_ref(), "EU868", &[]);
    let socket = UdpSocket::bind("127.0.0.1:0").unwrap();
    let send = |bytes: usize| socket.send_to(&vec![0; bytes], tern.udp()).unwrap();
    tern.signal("STOP");
    // Three times the largest buffer that the node can get.
    for _ in 0..400 {
        send(60_000);
    }
    tern.signal("CONT");
    eventually("the report", SOON, || {
        send(1);
        let (_, node) = tern.call("GET", "/api/v1/node", "");
        node.to_string().contains("datagram_not_received").then_some(())
    });
}
