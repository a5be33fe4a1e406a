//! A node without a quorum delivers to the web hook of its site.

use std::net::UdpSocket;

use clock::WallTime;
use serde_json::Value;
use tests::webhook::Webhook;
use tests::{eventually, traffic};

use super::integrations::{GATEWAY, add, has_error, provision, send, status_when};
use super::{SOON, cluster_with};

/// Waits for the uplink with the frame counter 2, and removes what the hook has taken.
fn take_events(hook: &Webhook) -> Vec<Value> {
    eventually("the second uplink arrives", SOON, || {
        let taken = &mut hook.endpoint().taken;
        let has_it = taken.iter().any(|post| post.body["fCnt"] == 2);
        has_it.then(|| taken.drain(..).map(|post| post.body).collect())
    })
}

#[test]
#[ignore = "second tier: waits for the loss of a quorum, a retry and a start without a leader"]
fn a_site_gets_its_uplinks_without_a_quorum_and_again_with_the_same_id_and_time() {
    let [mut node, mut peer] = cluster_with::<2>(|node| node.set("node.site", "north"));
    provision(&node, 1);
    let script = "function decodeUplink(i) { return {data: {level: i.bytes[3]}} }";
    let mut profile = node.call("GET", "/api/device-profiles/load", "").1;
    profile["deviceProfile"]["payloadCodecRuntime"] = "JS".into();
    profile["deviceProfile"]["payloadCodecScript"] = script.into();
    assert_eq!(node.call("PUT", "/api/device-profiles/load", &profile.to_string()).0, 200);
    let (near, far) = (Webhook::start(|_| 503), Webhook::start(|_| 200));
    add(&node, "near", &near.url(), &["--site", "north"]);
    add(&node, "far", &far.url(), &["--site", "south"]);
    for command in [&["integration", "get", "far"][..], &["cluster", "status"]] {
        let notes = String::from_utf8_lossy(&node.run(command).stderr).into_owned();
        assert!(notes.contains("is at the site south"), "{notes}");
    }
    send(&node, 1, 1);

    peer.kill();
    let push = traffic::push(GATEWAY.parse().unwrap(), 1, 1, traffic::data(0, 2, false));
    UdpSocket::bind("127.0.0.1:0").unwrap().send_to(&push, node.udp()).unwrap();
    eventually("a local try fails", SOON, || {
        node.get("/metrics")?.1.contains("result=\"local_failed\"").then_some(())
    });
    near.endpoint().rule = |_| 200;
    let early = take_events(&near);
    let levels: Vec<_> = early.iter().map(|event| event["object"]["level"].as_f64()).collect();
    assert_eq!(levels, [Some(1.0), Some(2.0)], "the committed event goes first");

    node.kill();
    node.spawn();
    assert_eq!(take_events(&near).last(), early.last());
    assert!(far.endpoint().taken.iter().all(|post| post.body["fCnt"] == 1));

    peer.start_again();
    for hook in [&near, &far] {
        let repeat = take_events(hook).pop().unwrap();
        for field in ["deduplicationId", "time", "object"] {
            assert_eq!(repeat[field], early[1][field], "{field}");
        }
    }
}

#[test]
#[ignore = "second tier: waits for a start without a leader"]
fn an_uplink_that_comes_during_a_start_without_a_quorum_keeps_its_time() {
    let [mut node, mut peer] = cluster_with::<2>(|node| node.set("node.site", "north"));
    provision(&node, 1);
    let hook = Webhook::start(|_| 200);
    add(&node, "near", &hook.url(), &["--site", "north"]);
    send(&node, 1, 1);
    peer.kill();
    node.kill();
    node.spawn();

    let socket = UdpSocket::bind("127.0.0.1:0").unwrap();
    let push = traffic::push(GATEWAY.parse().unwrap(), 1, 1, traffic::data(0, 2, false));
    eventually("the frame waits for the start", SOON, || {
        socket.send_to(&push, node.udp()).unwrap();
        node.get("/metrics")?.1.contains("\"queued_at_start\"").then_some(())
    });
    let queued_by = std::time::UNIX_EPOCH.elapsed().unwrap();
    let event = take_events(&hook).pop().unwrap();
    let time: WallTime = serde_json::from_value(event["time"].clone()).unwrap();
    assert!(time.since(WallTime::UNIX_EPOCH) <= queued_by, "{event}");

    peer.start_again();
    assert_eq!(take_events(&hook).pop().unwrap()["time"], event["time"]);
}

#[test]
#[ignore = "second tier: waits for the loss of a quorum, an alert and a retry"]
fn a_node_without_a_quorum_tells_of_a_failing_target_until_it_works() {
    let [node, mut peer] = cluster_with::<2>(|node| {
        node.set("node.site", "north");
        node.set("alerts.delay", "1s");
    });
    provision(&node, 1);
    let hook = Webhook::start(|_| 503);
    add(&node, "near", &hook.url(), &["--site", "north"]);
    peer.kill();
    let push = traffic::push(GATEWAY.parse().unwrap(), 1, 1, traffic::data(0, 2, false));
    UdpSocket::bind("127.0.0.1:0").unwrap().send_to(&push, node.udp()).unwrap();

    let await_signs = |fails: bool| {
        status_when(&node, "near", |it| has_error("503")(it) == fails);
        for metric in ["tern_integration_lag_seconds{", "kind=\"integration_behind\""] {
            eventually(metric, SOON, || {
                let (_, text) = node.get("/metrics")?;
                let line = text.lines().find(|line| line.contains(metric))?;
                let value: f64 = line.rsplit(' ').next()?.parse().ok()?;
                ((value > 0.0) == fails).then_some(())
            });
        }
        let output = node.run(&["cluster", "status"]);
        let text = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
        assert_eq!(text.contains("fails for 1 of 1"), fails, "{text}");
    };
    await_signs(true);
    hook.endpoint().rule = |_| 200;
    await_signs(false);
}
