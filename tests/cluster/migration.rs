//! `tern migrate chirpstack` from a second node, and PyPI's `chirpstack-api` as a client.

use std::process::Command;

use serde_json::{Value, json};
use tests::webhook::Webhook;
use tests::{Tern, traffic};

use super::integrations::{add, provision, send};
use super::{refused, singles};
use crate::command_line::{json, ok};

fn admin_key(node: &Tern) -> String {
    node.json(&["api-key", "add", "admin", "--admin"])["token"].as_str().unwrap().to_owned()
}

#[test]
fn devices_go_on_sending_after_a_migration_and_a_later_run_undoes_nothing() {
    let ([old, new], hook) = (singles(), Webhook::start(|_| 200));
    provision(&old, 3);
    old.ok(&["profile", "update", "load", "--codec", "cayenne-lpp"]);
    add(&old, "http", &hook.url(), &[]);
    let (key, url) = (admin_key(&old), format!("http://{}", old.http()));
    // The counts of applications and devices: created, changed, unchanged, kept.
    let migrate = |more: &[&str]| {
        let report =
            new.json(&[&["migrate", "chirpstack", &url, "--api-key", &key], more].concat());
        let counts =
            |row: &Value| ["created", "changed", "unchanged", "kept"].map(|it| row[it].clone());
        json!([counts(&report["result"][1]), counts(&report["result"][4])])
    };
    let (device, queue) = (traffic::dev_eui(0).to_string(), |node: &Tern| {
        node.call("GET", &format!("/api/devices/{}/queue", traffic::dev_eui(0)), "").1["totalCount"]
            .take()
    });
    send(&old, 3, 1);
    old.ok(&["queue", "push", &device, "--fport", "5", "--hex", "01"]);
    assert_eq!(migrate(&["--dry-run"]), json!([[1, 0, 0, 0], [3, 0, 0, 0]]));
    assert_eq!(new.call("GET", "/api/applications/load", "").0, 404);
    assert_eq!(migrate(&[]), json!([[1, 0, 0, 0], [3, 0, 0, 0]]));
    assert_eq!((migrate(&[]), queue(&new)), (json!([[0, 0, 1, 0], [0, 0, 3, 0]]), json!(1)));
    for path in ["/api/applications/load", "/api/applications/load/integrations/http"] {
        let [there, here] = [&old, &new].map(|node| node.call("GET", path, "").1);
        assert_eq!(
            [&there["application"], &there["integration"]],
            [&here["application"], &here["integration"]]
        );
    }

    old.call("DELETE", &format!("/api/devices/{device}/queue"), "");
    send(&old, 3, 2);
    new.ok(&["application", "update", "load", "--rename", "renamed"]);
    assert_eq!((migrate(&[]), queue(&new)), (json!([[0, 0, 0, 1], [0, 3, 0, 0]]), json!(0)));
    send(&new, 3, 3);
    assert_eq!(migrate(&["--overwrite"]), json!([[0, 1, 0, 0], [0, 0, 0, 3]]));
    send(&new, 3, 4);
    assert_eq!(
        new.call("GET", "/api/device-profiles/load", "").1["deviceProfile"]["payloadCodecRuntime"],
        "CAYENNE_LPP"
    );
    assert!(refused(&new, &["tenant", "get", "tern"]).contains("give its id"));
}

#[test]
fn a_repeated_migration_keeps_an_activation_that_was_made_here() {
    let [old, new] = singles();
    provision(&old, 1);
    let (key, url) = (admin_key(&old), format!("http://{}", old.http()));
    let migrate = ["migrate", "chirpstack", &url, "--api-key", &key];
    let (device, other) = (traffic::dev_eui(0).to_string(), "ab".repeat(16));
    let key_here =
        || new.json(&["device", "activation", &device])["deviceActivation"]["appSKey"].take();
    new.ok(&migrate);
    new.ok(&["device", "activate", &device, "--nwk-s-key", &other, "--app-s-key", &other]);
    assert!(new.ok(&migrate).contains("other keys here"));
    assert_eq!(key_here(), json!(other));
    new.ok(&[&migrate[..], &["--overwrite"]].concat());
    assert_ne!(key_here(), json!(other));
}

#[test]
fn groups_class_b_packages_and_sessions_of_1_1_come_along() {
    let [old, new] = singles();
    provision(&old, 1);
    let (device, [a, b, c]) = (traffic::dev_eui(0), ["aa", "bb", "cc"].map(|it| it.repeat(16)));
    let network = format!("--f-nwk-s-int-key {a} --s-nwk-s-int-key {b} --nwk-s-enc-key {c}");
    for line in [
        "profile update load --mac-version 1.1.0 --class-b yes --ts003 2 --ts005 1",
        &format!("device keys {device} --nwk-key {a} --app-key {b} --gen-app-key {c}"),
        &format!("device activate {device} {network} --app-s-key {a} --a-fcnt-down 9"),
        "multicast add lamps --class b --ping-slot-periodicity 4 --fcnt 70",
        &format!("multicast add-device lamps {device}"),
        &format!("multicast add-gateway lamps {}", traffic::GATEWAY),
    ] {
        ok(&old, line);
    }
    let migrate = format!("migrate chirpstack http://{} --api-key {}", old.http(), admin_key(&old));
    let groups = |more: &str| json(&new, &format!("{migrate} {more}"))["result"][7].take();
    assert_eq!([&groups("--dry-run")["created"], &groups("")["created"]], [1, 1]);
    for (line, pointer) in [
        ("profile get load", "/deviceProfile/classBPingSlotDr"),
        ("profile get load", "/deviceProfile/appLayerParams"),
        (&format!("device keys {device}"), "/deviceKeys"),
        (&format!("device activation {device}"), "/deviceActivation"),
        ("multicast get lamps", "/multicastGroup"),
        ("multicast devices lamps", "/result/0/devEui"),
        ("multicast gateways lamps", "/result/0/gatewayId"),
    ] {
        let [there, here] = [&old, &new].map(|node| json(node, line).pointer(pointer).cloned());
        assert_eq!(here, Some(there.unwrap()), "{line}");
    }
    assert_eq!(groups("")["unchanged"], 1);

    ok(&old, "multicast send lamps --fport 1 --hex 01");
    ok(&new, "multicast update lamps --rename renamed");
    assert_eq!(groups("")["kept"], 1);
    assert_eq!(json(&new, "multicast get renamed")["multicastGroup"]["fCnt"], 71);
}

#[test]
fn users_come_along_with_their_roles_and_a_link_for_the_password() {
    let [old, new] = singles();
    provision(&old, 1);
    for line in [
        "application add other",
        "user add anna@example.org",
        "tenant add-user tern anna@example.org --read-application load",
    ] {
        ok(&old, line);
    }
    let migrate = format!("migrate chirpstack http://{} --api-key {}", old.http(), admin_key(&old));
    let said = ok(&new, &migrate);
    let token = said.split("#/password/").nth(1).and_then(|rest| rest.split_whitespace().next());
    let (token, password) = (token.expect(&said), "battery staple");
    let post = |path, body: Value| new.call("POST", path, &body.to_string()).1;
    post("/api/v1/password/by-link", json!({"token": token, "password": password}));
    let login =
        post("/api/internal/login", json!({"email": "anna@example.org", "password": password}));
    let status = |method, path| new.call_with(login["jwt"].as_str().unwrap(), method, path, "").0;
    assert_eq!(status("GET", "/api/applications/load"), 200);
    assert_eq!(status("DELETE", "/api/applications/load"), 403);
    assert_eq!(status("GET", "/api/applications/other"), 404);
    assert!(!ok(&new, &migrate).contains("#/password/"), "a second run invites nobody again");
}

#[test]
#[ignore = "second tier: needs Python's chirpstack-api"]
fn each_grpc_method_lets_in_whom_the_table_of_rights_says() {
    let [node] = singles();
    let root = tests::root().display();
    let password = std::fs::read_to_string(node.data().join("admin.password")).unwrap();
    let output = Command::new("/usr/bin/python3")
        .arg(format!("{root}/tests/cluster/grpc_rights.py"))
        .args([node.http().to_string(), password.trim().into(), root.to_string()])
        .env("PYTHONPATH", format!("{root}/target/python"))
        .output()
        .unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
}

#[test]
#[ignore = "second tier: needs Python's chirpstack-api"]
fn pythons_chirpstack_api_works_unchanged() {
    let [node] = singles();
    provision(&node, 1);
    (1..=12).for_each(|f_cnt| send(&node, 1, f_cnt));
    let root = tests::root().display();
    let password = std::fs::read_to_string(node.data().join("admin.password")).unwrap();
    let next =
        traffic::push("0016c001ff10a235".parse().unwrap(), 1, 1, traffic::data(0, 13, false));
    let output = Command::new("/usr/bin/python3")
        .arg(format!("{root}/tests/cluster/grpc_client.py"))
        .args([node.http().to_string(), password.trim().into(), traffic::dev_eui(0).to_string()])
        .args([node.udp().port().to_string(), hex::encode(next)])
        .env("PYTHONPATH", format!("{root}/target/python"))
        .output()
        .unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
}
