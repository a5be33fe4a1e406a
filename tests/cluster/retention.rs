//! Measures three nodes whose history is large: reads, memory, room on disk, and a restart.
//!
//! * `TERN_DEVICES`, `TERN_FRAMES`: how many devices send how many frames each.
//! * `TERN_RATE`: uplinks a second.

use std::net::UdpSocket;
use std::os::unix::fs::MetadataExt as _;
use std::time::{Duration, Instant};

use serde_json::Value;
use tests::traffic::{self, TrafficConfig};
use tests::{Tern, eventually};

use super::kills::{nodes, number};
use super::{SOON, name};

const GATEWAYS: [&str; 2] = ["0016c001ff10a235", "0016c001ff10a236"];
const TRAFFIC: &str = "/api/v1/history/traffic?last=24h";

fn get(node: &Tern, path: &str) -> Option<Value> {
    let (status, answer) = node.call("GET", path, "");
    (status == 200).then_some(answer)
}

fn uplinks(node: &Tern) -> Option<f64> {
    let graph = get(node, TRAFFIC)?;
    let series = graph["series"].as_array()?.iter().find(|one| one["name"] == "uplinks")?;
    Some(series["values"].as_array()?.iter().filter_map(Value::as_f64).sum())
}

/// Lets each device send one frame, which two gateways at two nodes hear.
fn send_round(nodes: &[Tern], devices: u32, f_cnt: u32) {
    let (socket, since) = (UdpSocket::bind("127.0.0.1:0").unwrap(), Instant::now());
    let pause = Duration::from_secs(1) / number("TERN_RATE", 1_500);
    for device in 0..devices {
        std::thread::sleep((pause * device).saturating_sub(since.elapsed()));
        let frame = traffic::data(device, f_cnt, false);
        for (gateway, node) in GATEWAYS.iter().zip(nodes.iter().cycle().skip(device as usize % 3)) {
            let datagram = traffic::push(gateway.parse().unwrap(), 1, device, frame.clone());
            socket.send_to(&datagram, node.udp()).unwrap();
        }
    }
    eventually(&format!("frame {f_cnt} of each device is counted"), SOON, || {
        (uplinks(&nodes[0])? == f64::from(devices * f_cnt)).then_some(())
    });
}

fn memory_mib(node: &Tern) -> u64 {
    let status = std::fs::read_to_string(format!("/proc/{}/status", node.pid())).unwrap();
    let line = status.lines().find_map(|line| line.strip_prefix("VmRSS:")).unwrap();
    line.trim().trim_end_matches(" kB").parse::<u64>().unwrap() >> 10
}

fn timed(node: &Tern, path: &str) -> Value {
    let since = Instant::now();
    let answer = get(node, path).unwrap();
    println!("{:>5} ms  {path}", since.elapsed().as_millis());
    assert_eq!(answer["warning"], "", "{path}");
    answer
}

#[test]
#[ignore = "measurement: `make soak` runs it with a release build"]
fn frames_retention_at_scale() {
    let (devices, frames) = (number("TERN_DEVICES", 5_000), number("TERN_FRAMES", 100));
    let (mut nodes, every) = (nodes(3), Duration::ZERO);
    let config =
        TrafficConfig { devices, joiners: 0, every, confirmed_each: 1, join_each: 1, rx2_dr: 0 };
    traffic::provision(&nodes[0], &GATEWAYS.map(str::to_owned), config);
    for f_cnt in 1..=frames {
        send_round(&nodes, devices, f_cnt);
        if f_cnt % frames.div_ceil(5) == 0 {
            let memory: Vec<_> = nodes.iter().map(memory_mib).collect();
            println!("{} frames: the nodes use {memory:?} MiB", devices * f_cnt);
        }
    }
    let of_device = format!("/api/v1/history/frames?limit=1000&devEui={}", traffic::dev_eui(0));
    let count = |page: Value| page["frames"].as_array().unwrap().len();
    assert_eq!(count(timed(&nodes[1], "/api/v1/history/frames?limit=100")), 100);
    assert_eq!(count(timed(&nodes[1], &of_device)), frames as usize);
    timed(&nodes[1], TRAFFIC);
    timed(&nodes[1], &format!("/api/v1/history/devices/{}?last=24h", traffic::dev_eui(0)));

    nodes[2].kill();
    let since = Instant::now();
    nodes[2].start_again();
    println!("after a kill a node serves in {:.1?}", since.elapsed());
    eventually("the node is level", SOON, || {
        let info = get(&nodes[2], "/api/v1/tables")?;
        let own = info["members"].as_array()?.iter().find(|one| one["name"] == name(3))?;
        (own["history"]["level"] == true).then_some(())
    });
    println!("and is level in {:.1?}", since.elapsed());
    assert_eq!(uplinks(&nodes[2]), Some(f64::from(devices * frames)));
    let size = |node: &Tern| node.data().join("history.redb").metadata().unwrap().blocks() * 512;
    let bytes = nodes.iter().map(size).sum::<u64>() / u64::from(2 * devices * frames);
    println!("the files have {bytes} bytes for each copy of a frame");
}
