//! The bounds of the event log are settings of the cluster.

use serde_json::json;
use tests::eventually;

use super::SOON;
use super::integrations::{send, single};

const SETTINGS: &str = "/api/v1/cluster/settings";

#[test]
fn the_bounds_of_the_event_log_are_set_outlast_a_crash_and_tell_the_covered_outage() {
    let mut node = single();
    let shown = node.ok(&["cluster", "set"]);
    assert!(shown.contains("max_event_bytes: 1GiB\nmax_event_age: 7d\n"), "{shown}");
    node.ok(&["cluster", "set", "--max-event-bytes", "8GiB", "--max-event-age", "30d"]);
    node.kill();
    node.start_again();
    send(&node, 1, 1);
    let settings = eventually("the event is counted", SOON, || {
        Some(node.json(&["cluster", "set"])).filter(|it| it["eventLog"]["bytes"] != 0)
    });
    assert_eq!(settings["maxEventBytes"], 8_u64 << 30);
    assert_eq!(settings["eventLog"]["coversSeconds"], 30 * 86_400);
    assert!(node.ok(&["cluster", "set"]).contains("covers an outage of 30 days"));
    let metrics = node.get("/metrics").unwrap().1;
    assert!(metrics.contains("tern_event_log_covers_seconds 2592000"), "{metrics}");

    // A client may write back what it has read.
    assert_eq!(node.call("PUT", SETTINGS, &settings.to_string()).0, 200);
    for (body, range) in [
        (json!({"maxEventBytes": 1}), "from 64 MiB to 16 GiB"),
        (json!({"maxEventAge": "91d"}), "from 1h to 90d"),
    ] {
        let (status, answer) = node.call("PUT", SETTINGS, &body.to_string());
        assert!(status == 400 && answer.to_string().contains(range), "{status} {answer}");
    }
}
