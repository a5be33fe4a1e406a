//! Frames that a gateway brings all at once, or that wait for a majority, become events whatever
//! their counters are. Those that cannot are an alert.

use std::collections::BTreeSet;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use clock::WallTime;
use serde_json::{Value, json};
use tests::webhook::Webhook;
use tests::{Tern, eventually, traffic};

use super::integrations::{GATEWAY, add, await_alert, provision, send, single, status_when};
use super::readings::push;
use super::{SOON, cluster_of, cluster_with};

/// Sends uplinks of the first device in one datagram. Each `rxpk` also gets the fields `more`.
fn push_all(node: &Tern, f_cnts: &[u32], more: &Value) {
    let gateway = GATEWAY.parse().unwrap();
    let datagram = |f_cnt| traffic::push(gateway, 1, f_cnt, traffic::data(0, f_cnt, false));
    let rxpk = |f_cnt: &u32| {
        let report: Value = serde_json::from_slice(&datagram(*f_cnt)[12..]).unwrap();
        let mut fields = report["rxpk"][0].as_object().unwrap().clone();
        fields.extend(more.as_object().cloned().unwrap_or_default());
        fields
    };
    let report = json!({"rxpk": f_cnts.iter().map(rxpk).collect::<Vec<_>>()}).to_string();
    push(node, &[&datagram(0)[..12], report.as_bytes()].concat());
}

/// Waits for a number of uplinks, and returns them in the order of their counters.
fn uplinks(node: &Tern, count: usize) -> Vec<Value> {
    eventually("the uplinks are in the log", SOON, || {
        let (_, page) = node.call("GET", "/api/v1/events?event=up&limit=50", "");
        let events = page["events"].as_array()?;
        let mut all: Vec<_> = events.iter().map(|event| event["body"].clone()).collect();
        all.sort_by_key(|up| up["fCnt"].as_u64());
        (all.len() >= count).then_some(all)
    })
}

fn counters(node: &Tern, count: usize) -> Vec<Value> {
    uplinks(node, count).iter().map(|up| up["fCnt"].clone()).collect()
}

fn allow_restarts(node: &Tern) {
    node.ok(&["device", "update", &traffic::dev_eui(0).to_string(), "--skip-fcnt-check", "true"]);
}

pub(super) fn wall_time() -> WallTime {
    WallTime::UNIX_EPOCH.saturating_add(SystemTime::now().duration_since(UNIX_EPOCH).unwrap())
}

fn minutes_ago(minutes: u64) -> Value {
    let seconds = SystemTime::now().duration_since(UNIX_EPOCH).unwrap().as_secs() - 60 * minutes;
    json!(WallTime::from_unix_secs(seconds.try_into().unwrap()))
}

#[test]
fn a_backlog_that_looks_like_a_restart_is_kept_in_any_order() {
    for backlog in [[1, 2, 3, 4], [3, 1, 4, 2]] {
        let node = single();
        allow_restarts(&node);
        send(&node, 1, 5);
        push_all(&node, &backlog, &Value::Null);
        assert_eq!(counters(&node, 5), [1, 2, 3, 4, 5]);
    }
}

#[test]
fn an_old_frame_that_looks_like_a_restart_does_not_silence_a_device_with_a_high_counter() {
    let node = single();
    allow_restarts(&node);
    for (f_cnt, count) in [60_000, 120_000, 140_000, 1, 140_001].into_iter().zip(1..) {
        push_all(&node, &[f_cnt], &Value::Null);
        assert!(counters(&node, count).contains(&json!(f_cnt)));
    }
}

/// Activates the first device with the keys of the device `keys_of`.
fn activate(node: &Tern, keys_of: u32) {
    let (eui, dev_addr) = (traffic::dev_eui(0).to_string(), traffic::dev_addr(0).to_string());
    let key = format!("{keys_of:08x}{}", "5a".repeat(12));
    let keys = ["--nwk-s-key", &key, "--app-s-key", &key];
    node.ok(&[&["device", "activate", &eui, "--dev-addr", &dev_addr][..], &keys].concat());
}

#[test]
fn a_backlog_is_accepted_across_an_activation_with_new_keys() {
    let node = single();
    send(&node, 1, 3);
    activate(&node, 7);
    // The old keys verify what was skipped, and what the gateway has stored. They verify no more.
    push_all(&node, &[4, 3, 2], &Value::Null);
    push_all(&node, &[5], &json!({"delayed": true, "time": minutes_ago(5)}));
    assert_eq!(counters(&node, 3), [2, 3, 5]);
}

#[test]
#[ignore = "known fault: new ABP keys lose an uplink that was heard seconds before the activation"]
fn known_fault_an_uplink_on_its_way_outlasts_an_activation_with_new_keys() {
    let node = single();
    send(&node, 1, 3);
    let heard = wall_time().to_gps().since_epoch().as_millis();
    activate(&node, 7);
    push_all(&node, &[4], &json!({"tmms": u64::try_from(heard).unwrap()}));
    assert_eq!(counters(&node, 2), [3, 4]);
}

#[test]
fn a_node_without_a_quorum_counts_the_frames_that_wait_for_a_session() {
    let [first, mut second] = cluster_of();
    provision(&first, 1);
    second.stop();
    push(&first, &traffic::push(GATEWAY.parse().unwrap(), 1, 1, traffic::data(9, 1, false)));
    eventually("the frame is counted", SOON, || {
        first.get("/metrics")?.1.contains("\ntern_frames_kept 1\n").then_some(())
    });
}

#[test]
fn a_backlog_is_accepted_behind_the_first_uplink_after_an_activation() {
    let node = single();
    send(&node, 1, 3);
    activate(&node, 0);
    send(&node, 1, 40);
    // The keys are the same, so the frame with counter 3 is a recording.
    push_all(&node, &[3, 10, 11], &Value::Null);
    assert_eq!(counters(&node, 4), [3, 10, 11, 40]);
}

#[test]
fn overtaken_frames_without_a_time_keep_the_order_of_their_counters() {
    let node = single();
    send(&node, 1, 9);
    send(&node, 1, 10);
    push_all(&node, &[4, 2], &Value::Null);
    push_all(&node, &[3], &json!({"delayed": true}));
    let time = |up: &Value| serde_json::from_value::<WallTime>(up["time"].clone()).unwrap();
    assert!(uplinks(&node, 5).iter().map(time).is_sorted());
}

#[test]
#[ignore = "known fault: a graph counts a late uplink as lost if its time is before the range"]
fn known_fault_an_uplink_that_has_come_late_is_not_lost() {
    let node = single();
    send(&node, 1, 1);
    send(&node, 1, 3);
    push_all(&node, &[2], &json!({"delayed": true, "time": minutes_ago(120)}));
    uplinks(&node, 3);
    let device = traffic::dev_eui(0).to_string();
    eventually("nothing is lost", SOON, || {
        let graph = node.json(&["device", "history", &device, "--last", "30m"]);
        let sum = |name: &str| -> Option<f64> {
            let series = graph["series"].as_array()?.iter().find(|one| one["name"] == name)?;
            series["values"].as_array()?.iter().map(Value::as_f64).sum()
        };
        (sum("uplinks")? > 1.0 && sum("lost")? < 1.0).then_some(())
    });
}

/// Lets `node` buffer uplinks while `other` is down, and then starts both again.
fn push_without_majority(node: &mut Tern, other: &mut Tern, f_cnts: &[u32]) {
    other.kill();
    eventually("the majority is missed", SOON, || {
        node.log().contains("no majority of the cluster").then_some(())
    });
    push_all(node, f_cnts, &Value::Null);
    eventually("the frames are buffered", SOON, || {
        (node.call("GET", "/api/v1/cluster", "").1["kept"]["frames"] == f_cnts.len()).then_some(())
    });
    // A frame counts as buffered before it is on the disk, so a kill could come too early.
    node.stop();
    other.spawn();
    node.start_again();
}

#[test]
fn a_backlog_that_looks_like_a_restart_is_kept_while_there_is_no_majority() {
    let [mut node, mut other] = cluster_of();
    provision(&node, 1);
    allow_restarts(&node);
    send(&node, 1, 5);
    push_without_majority(&mut node, &mut other, &[3, 1, 4, 2]);
    assert_eq!(counters(&node, 5), [1, 2, 3, 4, 5]);
}

#[test]
fn a_device_that_restarts_while_there_is_no_majority_loses_no_reading() {
    let [mut node, mut other] = cluster_of();
    provision(&node, 1);
    allow_restarts(&node);
    // These are confirmed, so that the later ones are no copies of them.
    for (f_cnt, count) in (0..=3).zip(1..) {
        let frame = traffic::data(0, f_cnt, true);
        push(&node, &traffic::push(GATEWAY.parse().unwrap(), 1, f_cnt, frame));
        uplinks(&node, count);
    }
    push_without_majority(&mut node, &mut other, &[2, 0, 1]);
    assert_eq!(counters(&node, 7), [0, 0, 1, 1, 2, 2, 3]);
}

#[test]
fn the_same_bytes_after_a_second_restart_without_a_majority_are_a_second_reading() {
    let [node, mut other] = cluster_of();
    provision(&node, 1);
    allow_restarts(&node);
    send(&node, 1, 5);
    other.kill();
    // For the first 12 s, these are retransmissions.
    let mut tmst = 0_u32;
    eventually("two frames are buffered", SOON * 2, || {
        let buffered = node.call("GET", "/api/v1/cluster", "").1["kept"]["frames"].as_u64();
        tmst += 100_000;
        push_all(&node, &[0], &json!({"tmst": tmst}));
        std::thread::sleep(Duration::from_secs(1));
        (buffered >= Some(2)).then_some(())
    });
    other.spawn();
    assert_eq!(counters(&node, 3)[..2], [0, 0]);
}

#[test]
fn a_late_uplink_has_the_plausible_one_of_its_times_and_is_part_of_a_replay() {
    let (node, hook) = (single(), Webhook::start(|_| 200));
    add(&node, "hook", &hook.url(), &[]);
    send(&node, 1, 2);
    let heard = minutes_ago(120);
    push_all(&node, &[1], &json!({"time": heard, "tmms": 1_379_840_000}));
    assert_eq!(uplinks(&node, 2)[0]["time"], heard);
    status_when(&node, "hook", |status| status["delivered"] == 2);
    node.ok(&["integration", "replay", "hook", "--since", minutes_ago(60).as_str().unwrap()]);
    status_when(&node, "hook", |status| status["delivered"] == 4);
}

#[test]
fn a_backlog_that_begins_with_its_newest_frame_has_the_gateway_s_times() {
    let node = single();
    let heard = minutes_ago(10);
    push_all(&node, &[2, 1], &json!({"time": heard}));
    assert_eq!(uplinks(&node, 2)[0]["time"], heard);
}

/// Shows the node that the gateway's clock is right. Returns the number of uplinks that it took,
/// and the time at which `tmst` was 900 s.
fn prove_clock(node: &Tern) -> (u32, WallTime) {
    // The gateway's clock counts as right only if the frame is not held up on a busy machine.
    let mut f_cnt = 0;
    let right = eventually("a frame arrives in time", SOON, || {
        let time = wall_time();
        f_cnt += 1;
        push_all(node, &[f_cnt], &json!({"time": time, "tmst": 900_000_000}));
        let arrival = uplinks(node, f_cnt as usize).pop()?["time"].take();
        let arrival: WallTime = serde_json::from_value(arrival).unwrap();
        (arrival.since(time) < Duration::from_secs(1)).then_some(time)
    });
    (f_cnt, right)
}

#[test]
fn a_backlog_with_the_bytes_of_live_uplinks_has_readings_of_its_own() {
    let node = single();
    allow_restarts(&node);
    let (f_cnt, right) = prove_clock(&node);
    let push_old = |minutes: i64| {
        let time = WallTime::from_unix_secs(right.unix_micros() / 1_000_000 - 60 * minutes);
        push_all(&node, &[0], &json!({"time": time, "tmst": (15 - minutes) * 60_000_000}));
    };
    // The first meets the deduplication window of the live uplink, the second its memory.
    push_all(&node, &[0], &json!({"tmst": 850_000_000}));
    push_old(5);
    uplinks(&node, f_cnt as usize + 2);
    push_all(&node, &[100], &Value::Null);
    uplinks(&node, f_cnt as usize + 3);
    push_old(1);
    assert_eq!(counters(&node, f_cnt as usize + 4)[..3], [0, 0, 0]);
}

#[test]
fn a_slow_copy_of_the_last_uplink_is_no_restart_if_it_has_its_time() {
    let node = single();
    allow_restarts(&node);
    let (f_cnt, right) = prove_clock(&node);
    // The device's time for retransmissions passes.
    std::thread::sleep(Duration::from_secs(13));
    // The very same time could be that of a clock that stands still.
    let time = right.saturating_add(Duration::from_millis(1));
    push_all(&node, &[f_cnt], &json!({"time": time, "tmst": 900_001_000}));
    push_all(&node, &[100], &Value::Null);
    assert_eq!(counters(&node, f_cnt as usize + 1)[f_cnt as usize], 100);
}

#[test]
fn two_frames_in_turn_are_no_retransmissions_while_there_is_no_majority() {
    let [node, mut other] = cluster_of();
    provision(&node, 1);
    allow_restarts(&node);
    // A confirmed frame can be retransmitted for ten minutes.
    let mut tmst = 0;
    let mut push_confirmed = |f_cnt| {
        tmst += 100_000;
        let frame = traffic::data(0, f_cnt, true);
        push(&node, &traffic::push(GATEWAY.parse().unwrap(), 1, tmst, frame));
    };
    push_confirmed(1);
    uplinks(&node, 1);
    other.kill();
    for (f_cnt, count) in [0, 1, 0].into_iter().zip(1..) {
        eventually("the frame is buffered", SOON, || {
            push_confirmed(f_cnt);
            let (_, cluster) = node.call("GET", "/api/v1/cluster", "");
            (cluster["kept"]["frames"] == count).then_some(())
        });
    }
    other.spawn();
    assert_eq!(counters(&node, 4), [0, 0, 1, 1]);
}

#[test]
fn the_same_bytes_after_a_time_without_a_leader_are_a_second_reading() {
    let mut node = single();
    allow_restarts(&node);
    push_all(&node, &[1], &Value::Null);
    uplinks(&node, 1);
    node.stop();
    // The device's time for retransmissions passes.
    std::thread::sleep(Duration::from_secs(13));
    node.start_again();
    push_all(&node, &[1], &json!({"tmst": 20_000_000}));
    assert_eq!(counters(&node, 2), [1, 1]);
}

#[test]
fn a_backlog_that_meets_a_node_after_its_restart_has_the_gateway_s_times() {
    let mut node = single();
    let (f_cnt, right) = prove_clock(&node);
    node.stop();
    node.start_again();
    let heard = WallTime::from_unix_secs(right.unix_micros() / 1_000_000 - 600);
    push_all(&node, &[f_cnt + 1], &json!({"time": heard, "tmst": 300_000_000}));
    let up = uplinks(&node, f_cnt as usize + 1).pop().unwrap();
    assert_eq!((&up["time"], &up["late"]), (&json!(heard), &json!(true)));
    // The counter does not bear this time out.
    push_all(&node, &[f_cnt + 2], &json!({"time": heard, "tmst": 700_000_000}));
    assert_ne!(uplinks(&node, f_cnt as usize + 2).pop().unwrap()["late"], true);
    // A device that restarts for each reading sends the same bytes each time.
    allow_restarts(&node);
    for minutes in 5..8 {
        let time = heard.saturating_add(Duration::from_secs(60 * minutes));
        push_all(&node, &[0], &json!({"time": time, "tmst": (5 + minutes) * 60_000_000}));
    }
    assert_eq!(counters(&node, f_cnt as usize + 5)[..3], [0, 0, 0]);
}

#[test]
fn uplinks_with_one_time_of_their_gateway_are_separate_points_also_across_a_restart() {
    let (mut node, influxdb) = (single(), Webhook::start(|_| 200));
    let url = format!("http://127.0.0.1:{}/write?db=lora", influxdb.port);
    add(&node, "influx", &url, &["--influxdb"]);
    send(&node, 1, 3);
    let frozen = json!({"time": minutes_ago(5)});
    push_all(&node, &[1], &frozen);
    uplinks(&node, 2);
    node.stop();
    node.start_again();
    push_all(&node, &[2], &frozen);
    eventually("the points have three times", SOON, || {
        let writes = &influxdb.endpoint().taken;
        let lines = writes.iter().filter_map(|post| post.body.as_str()).flat_map(str::lines);
        let times: BTreeSet<_> = lines.map(|line| line.rsplit(' ').next()).collect();
        (times.len() == 3).then_some(())
    });
}

#[test]
fn a_counter_that_jumps_too_far_is_an_alert() {
    let node = single();
    send(&node, 1, 1);
    push_all(&node, &[20_000], &Value::Null);
    await_alert(&node, "frame counter did not fit", true);
}

#[test]
fn a_node_without_a_quorum_raises_the_alert_for_its_own_drops() {
    let [node, mut peer] = cluster_with(|node| node.set("alerts.delay", "1s"));
    provision(&node, 1);
    send(&node, 1, 1);
    peer.kill();
    await_alert(&node, "no_majority", true);
    push_all(&node, &[20_000], &Value::Null);
    await_alert(&node, "frames_dropped", true);
}

#[test]
fn a_skipped_frame_that_is_no_longer_awaited_is_an_alert_also_without_a_time() {
    let node = single();
    node.ok(&["cluster", "set", "--late-max", "1s"]);
    send(&node, 1, 5_000);
    let mut skipped = 1..;
    eventually("a frame is refused", SOON, || {
        // The cluster's clock advances with its log.
        node.ok(&["gateway", "update", GATEWAY, "--description", &skipped.start.to_string()]);
        push_all(&node, &[skipped.next()?], &Value::Null);
        node.get("/metrics")?.1.contains("uplink_f_cnt").then_some(())
    });
    await_alert(&node, "frames_dropped", true);
}
