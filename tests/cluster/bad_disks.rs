//! A disk that hangs, or that has damaged an event, stops no more than it touches.

use host::storage::{Database, inspect};
use mqtt::{ClientConfig, Version};
use serde_json::Value;
use tests::hanging_disk::HangingDisk;
use tests::mqtt_client::MqttClient;
use tests::webhook::Webhook;
use tests::{Tern, eventually, traffic};

use super::disks::leader;
use super::integrations::{GATEWAY, add, await_alert, counters, provision, send, single};
use super::{SOON, cluster_with, joined, optimised_program, prepared};

fn await_state(node: &Tern, status: u16, state: &str) {
    eventually(state, SOON, || {
        let (found, health) = node.get("/health/ready")?;
        (found == status && health.contains(&format!("\"{state}\""))).then_some(())
    });
}

#[test]
fn a_leader_whose_disk_hangs_leaves_its_work_to_the_others_and_returns() {
    let mut nodes = [1, 2, 3].map(prepared);
    nodes.iter_mut().for_each(|node| node.set("alerts.delay", "1s"));
    let disks = nodes.each_mut().map(HangingDisk::under);
    let nodes = joined(nodes);
    let first = eventually("a leader", SOON, || leader(&nodes[0]));
    let (hung, other, hook) = (&nodes[first], &nodes[(first + 1) % 3], Webhook::start(|_| 200));
    provision(other, 1);
    add(other, "hook", &hook.url(), &[]);
    send(hung, 1, 1);

    disks[first].hang();
    await_state(hung, 503, "diskstalled");
    eventually("another leader", SOON, || leader(other).filter(|now| *now != first));
    let uplink = traffic::push(GATEWAY.parse().unwrap(), 1, 1, traffic::data(0, 2, false));
    std::net::UdpSocket::bind("127.0.0.1:0").unwrap().send_to(&uplink, hung.udp()).unwrap();
    eventually("its frame arrives", SOON, || counters(&hook).contains(&2.into()).then_some(()));
    await_alert(other, "It hangs", true);

    disks[first].resume();
    await_state(hung, 200, "ready");
    await_alert(other, "It hangs", false);
    send(hung, 1, 3);
}

fn uplinks(node: &Tern) -> Vec<Value> {
    let (status, mut page) = node.call("GET", "/api/v1/events?after=0&event=up&limit=99", "");
    assert_eq!(status, 200, "{page}");
    serde_json::from_value(page["events"].take()).unwrap()
}

fn f_cnts(node: &Tern) -> Vec<Value> {
    uplinks(node).iter().map(|event| event["body"]["fCnt"].clone()).collect()
}

/// Sends five uplinks, and restarts the node with a flipped bit in the event of the third.
fn damage_the_third_of_five(node: &mut Tern) {
    (1..=5).for_each(|f_cnt| send(node, 1, f_cnt));
    let sequence = uplinks(node)[2]["sequence"].as_u64().unwrap();
    let made = node.json(&["mqtt-user", "add", "writer", "--all", "--publish"]);
    let writer = ClientConfig::new(Version::V5, "writer");
    let writer = writer.account("writer", made["password"].as_str().unwrap());
    // Without a snapshot, the next start would write the event anew from the log.
    let event = eventually("a snapshot", 4 * SOON, || {
        MqttClient::connect(node.mqtt(), &writer).cause_a_snapshot();
        node.stop();
        let database = Database::open_folder(&node.data()).unwrap();
        let (_, event) = database.events(sequence, 1).unwrap().remove(0);
        let is_covered = inspect::snapshot_of(&database).unwrap().state.next_event() > sequence;
        drop(database);
        if !is_covered {
            node.start_again();
        }
        is_covered.then_some(event)
    });
    let file = node.data().join("tern.redb");
    let mut bytes = std::fs::read(&file).unwrap();
    let is_copy = |at: &usize| bytes[*at] == event[0] && bytes[*at..].starts_with(&event);
    for at in (0..bytes.len()).filter(is_copy).collect::<Vec<_>>() {
        bytes[at + event.len() / 2] ^= 1;
    }
    std::fs::write(file, bytes).unwrap();
    node.start_again();
}

fn await_drop(node: &Tern, reason: &str) {
    let sample = format!("tern_dropped_total{{reason=\"{reason}\"}} 1\n");
    eventually(reason, SOON, || node.get("/metrics")?.1.contains(&sample).then_some(()));
}

#[test]
#[ignore = "second tier: slow"]
fn a_single_server_names_a_damaged_event_and_serves_and_backs_up_the_rest() {
    let (mut node, hook) = (single(), Webhook::start(|_| 200));
    add(&node, "hook", &hook.url(), &[]);
    node.ok(&["integration", "pause", "hook"]);
    damage_the_third_of_five(&mut node);
    assert_eq!(f_cnts(&node), [1, 2, 4, 5]);
    await_drop(&node, "event_damaged");
    await_alert(&node, "data_dropped", true);
    node.kill();
    node.start_again();

    let folder = tempfile::tempdir().unwrap();
    let [file, phrase] =
        ["backup", "phrase"].map(|it| folder.path().join(it).display().to_string());
    std::fs::write(&phrase, "correct horse battery").unwrap();
    node.ok(&["backup", &file, "--passphrase-file", &phrase]);
    node.stop();
    let mut restored = prepared(2);
    restored.ok(&["restore", &file, "--passphrase-file", &phrase]);
    restored.start_again();
    restored.ok(&["integration", "resume", "hook"]);
    eventually("the others arrive", SOON, || (counters(&hook) == [1, 2, 4, 5]).then_some(()));
}

#[test]
#[ignore = "second tier: slow"]
fn a_damaged_event_is_repaired_from_another_member() {
    let [mut first, _second] = cluster_with(|node| node.use_binary(&optimised_program()));
    provision(&first, 1);
    damage_the_third_of_five(&mut first);
    assert_eq!(f_cnts(&first), [1, 2, 3, 4, 5]);
    await_drop(&first, "damaged_copy");
}
