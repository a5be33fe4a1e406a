//! Tests `tern migrate lorawan-server`. The files in `tests/data/lorawan-server` are no real
//! export: they follow `src/lorawan_admin.erl` in the gotthardp/lorawan-server repository.

use std::fs;
use std::net::UdpSocket;
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::{Value, json};
use tests::traffic::{self, GATEWAY};
use tests::{Tern, eventually};

const SOON: Duration = Duration::from_secs(20);
const JOINED: &str = "70b3d57ed0000000";

/// Sends a confirmed uplink at the gateway's time 0, and returns the answer's `txpk`.
fn answer(tern: &Tern, f_cnt: u32) -> Value {
    let socket = UdpSocket::bind("127.0.0.1:0").unwrap();
    socket.set_read_timeout(Some(SOON)).unwrap();
    socket.send_to(&hex::decode(format!("02000102{GATEWAY}")).unwrap(), tern.udp()).unwrap();
    let push = traffic::push(GATEWAY.parse().unwrap(), 2, 0, traffic::data(0, f_cnt, true));
    socket.send_to(&push, tern.udp()).unwrap();
    let mut buffer = [0; 2_000];
    loop {
        let length = socket.recv(&mut buffer).expect("a PULL_RESP");
        if buffer[3] == 3 {
            return serde_json::from_slice::<Value>(&buffer[4..length]).unwrap()["txpk"].take();
        }
    }
}

#[test]
fn devices_of_a_backup_are_answered_and_a_second_run_replaces_nothing() {
    let tern = Tern::start(env!("CARGO_BIN_EXE_tern").as_ref(), "EU868", &[]);
    let folder = tempfile::tempdir().unwrap();
    for file in fs::read_dir(tests::root().join("tests/data/lorawan-server")).unwrap().flatten() {
        fs::copy(file.path(), folder.path().join(file.file_name())).unwrap();
    }
    let edit = |file: &str, from: &str, to: &str| {
        let path = folder.path().join(file);
        fs::write(&path, fs::read_to_string(&path).unwrap().replace(from, to)).unwrap();
    };
    let command = ["migrate", "lorawan-server", folder.path().to_str().unwrap()];
    let devices = |more: &[&str]| {
        let row = tern.json(&[&command[..], more].concat())["result"][4].take();
        ["created", "changed", "unchanged", "kept"].map(|action| row[action].as_u64().unwrap())
    };
    let counters = || {
        let session = tern.json(&["device", "activation", JOINED])["deviceActivation"].take();
        ["fCntUp", "nFCntDown"].map(|name| session[name].as_u64().unwrap())
    };

    assert_eq!(devices(&["--dry-run"]), [3, 0, 0, 0]);
    assert_eq!(tern.json(&["gateway", "list"])["totalCount"], 0);
    assert_eq!((devices(&[]), counters()), ([3, 0, 0, 0], [42, 8 + 4_096]));
    let abp = tern.json(&["profile", "get", "meters (ABP)"])["deviceProfile"].take();
    assert_eq!(json!([abp["abpRx1Delay"], abp["payloadCodecRuntime"]]), json!([5, "CAYENNE_LPP"]));

    tern.ok(&["device", "update", JOINED, "--rename", "renamed"]);
    edit("nodes.json", "\"fcntdown\":7", "\"fcntdown\":9");
    let report = tern.ok(&command);
    assert!(report.contains("--replace-session") && report.contains("connector plant"), "{report}");
    assert_eq!(counters(), [42, 8 + 4_096]);
    assert_eq!(devices(&["--replace-session"]), [0, 1, 1, 1]);

    let txpk = answer(&tern, 42);
    let window = json!([txpk["tmst"], txpk["datr"]]);
    let windows = [json!([5_000_000, "SF8BW125"]), json!([6_000_000, "SF9BW125"])];
    assert!(windows.contains(&window), "{txpk}");
    let frame = STANDARD.decode(txpk["data"].as_str().unwrap()).unwrap();
    assert!(u16::from_le_bytes([frame[6], frame[7]]) >= 10 + 4_096, "{txpk}");
    eventually("the uplink counts", SOON, || (counters()[0] == 43).then_some(()));
    assert_eq!(devices(&["--replace-session"]), [0, 0, 1, 2]);
    tern.ok(&["device", "get", "renamed"]);

    let activate = |eui: &str, key: &str, f_cnt_down: &str| {
        let device = ["device", "activate", eui, "--dev-addr", "00420001"];
        let session = ["--nwk-s-key", key, "--app-s-key", key, "--fcnt-down", f_cnt_down];
        tern.ok(&[&device[..], &session[..]].concat());
    };
    let (made_up, real) = ("0200000000420001", "70b3d57ed0000077");
    for (f_cnt_down, must_join) in [("16383", false), ("16384", true)] {
        activate(made_up, &"11".repeat(16), f_cnt_down);
        let report = tern.ok(&[&command[..], &["--replace-session"]].concat());
        assert_eq!(report.contains("has to join again"), must_join, "{report}");
    }
    let old = tern.json(&["device", "get", made_up])["device"].take();
    let application = old["applicationId"].as_str().unwrap();
    tern.ok(&["device", "delete", made_up]);
    tern.ok(&["device", "add", real, "--application", application, "--profile", "meters (ABP)"]);
    activate(real, "000000015a5a5a5a5a5a5a5a5a5a5a5a", "0");

    edit("devices.json", JOINED.to_uppercase().as_str(), "70B3D57ED0000009");
    let output = tern.run(&command);
    let report = String::from_utf8_lossy(&output.stdout);
    assert!(!output.status.success() && report.contains("has given its session"), "{report}");
    assert!(report.contains(&format!("device {real} has its address")), "{report}");
    assert!(!tern.run(&["device", "get", made_up]).status.success());
}
