//! Gateways that have connections: Basics Stations and MQTT forwarders.

mod credentials;
mod failures;
mod fleets;
mod forwarders;
mod mesh;

use std::time::Duration;

use serde_json::{Value, json};
use tests::station::Files;
use tests::traffic::{self, TrafficConfig};
use tests::{Tern, eventually};

const GATEWAY: &str = "0016c001ff10a235";
const OTHER: &str = "0016c001ff10a236";
const SOON: Duration = Duration::from_secs(30);
/// Above 2^53, with the session byte 0x7B.
const XTIME: i64 = 0x007B_0001_8000_0001;
const CHANNEL_HZ: u32 = 868_100_000;

fn prepared(settings: &[(&str, &str)]) -> Tern {
    let mut tern = Tern::prepare(env!("CARGO_BIN_EXE_tern").as_ref(), "EU868", &[]);
    tern.take_stations();
    settings.iter().for_each(|(name, value)| tern.set(name, value));
    tern
}

/// Registers both gateways, and ten devices of [`traffic::data`].
fn provision(tern: &Tern) {
    let every = Duration::ZERO;
    let config = TrafficConfig {
        devices: 10,
        joiners: 0,
        every,
        confirmed_each: 0,
        join_each: 0,
        rx2_dr: 0,
    };
    traffic::provision(tern, &[GATEWAY, OTHER].map(str::to_owned), config);
}

fn start(settings: &[(&str, &str)]) -> (Tern, Files) {
    let mut tern = prepared(settings);
    tern.start_again();
    provision(&tern);
    let files = Files::plain(tern.station(false));
    (tern, files)
}

fn cluster() -> [Tern; 3] {
    let nodes = crate::cluster::cluster_with(Tern::take_stations);
    provision(&nodes[0]);
    nodes.iter().for_each(|node| drop(node.ok(&["mqtt-user", "list"])));
    nodes
}

fn stats(tern: &Tern, gateway: &str) -> Value {
    tern.call("GET", &format!("/api/v1/gateways/{gateway}/stats"), "").1
}

/// Waits until the gateway's page would tell of a failure, and returns its cause.
fn failure(tern: &Tern, gateway: &str, reason: &str) -> String {
    eventually(reason, SOON, || {
        let stats = stats(tern, gateway);
        let found = stats["failures"].as_array()?.iter().find(|one| one["reason"] == reason);
        Some(found?["cause"].as_str()?.to_owned())
    })
}

fn state_is(tern: &Tern, gateway: &str, state: &str) {
    let path = format!("/api/gateways/{gateway}");
    eventually(state, SOON, || {
        (tern.call("GET", &path, "").1["state"] == json!(state)).then_some(())
    });
}

/// Waits for a number of events of one kind, and returns their bodies.
fn events(tern: &Tern, kind: &str, count: usize) -> Vec<Value> {
    eventually(kind, SOON, || {
        let text = tern.ok(&["events", "--after", "0", "--limit", "1000", "--json"]);
        let all = text.lines().map(|line| serde_json::from_str::<Value>(line).unwrap());
        let found: Vec<_> =
            all.filter(|it| it["event"] == kind).map(|it| it["body"].clone()).collect();
        (found.len() >= count).then_some(found)
    })
}
