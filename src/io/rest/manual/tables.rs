//! Generates the manual's tables of errors and metrics. Error codes and metric names are taken from
//! the production code rather than listed by hand.

use std::collections::BTreeMap;
use std::fmt::Write as _;

use api::wire::{Metric, NodeInfo};
use api::{ApiError, Unavailable};
use broker::BrokerConfig;
use clock::{Instant, Now, WallTime};
use host::event_loop::metrics::Stats;
use mac::{MacConfig, NodeId};
use node::NetworkSettings;
use node::{Config, Node};
use secrets::Vault;

use super::super::metrics::HttpMetrics;

/// Errors that the web layer itself returns, as tuples of HTTP status, error code and meaning.
const WEB: [(u16, u8, &str); 5] = [
    (404, 5, "There is no such path."),
    (405, 12, "The path has other methods."),
    (408, 8, "The body took longer than 20 s."),
    (413, 8, "The body is longer than 1 MiB, or with firmware 2 MiB."),
    (503, 8, "All connections are in use. Only `/health` is answered."),
];

/// Returns a table with the HTTP status, the error code and the meaning of each error.
pub(super) fn errors() -> String {
    let text = String::new;
    let invalid = ApiError::invalid("", "");
    let mut rows: Vec<(u16, u8, &str)> = [
        (invalid, "A value cannot be used. `details` names the field."),
        (ApiError::Unauthenticated(text()), "The token is missing, unknown or has expired."),
        (ApiError::PermissionDenied(text()), "The caller may not do this."),
        (ApiError::NotFound(text()), "There is no such object, or the caller may not see it."),
        (ApiError::AlreadyExists(text()), "There is such an object already."),
        (ApiError::Conflict(text()), "The object is in a state that does not allow this."),
        (ApiError::ResourceExhausted(text()), "A limit is reached, or too many logins failed."),
        (
            ApiError::Unavailable(Unavailable::NoQuorum),
            "Not now: no quorum, a full disk, or the node starts or stops. Nothing was changed.",
        ),
        (
            ApiError::UnknownOutcome,
            "The change may have been made or not. Read the object before you try again.",
        ),
    ]
    .map(|(error, meaning)| (error.http_status(), error.grpc_code(), meaning))
    .into();
    rows.extend(WEB);
    rows.sort_by_key(|(status, ..)| *status);
    let mut table = "| Status | `code` | Meaning |\n|---|---|---|\n".to_owned();
    for (status, code, meaning) in rows {
        writeln!(table, "| {status} | {code} | {meaning} |").unwrap();
    }
    table
}

/// Returns the metrics of a freshly created node.
fn of_node() -> Vec<Metric> {
    let id = NodeId(1);
    let config = Config {
        node: id,
        vault: Vault::new(1, &[0; 32]),
        listeners: 1,
        mac: MacConfig::new(id, lorawan::NetId::default()),
        broker: BrokerConfig::new(id),
        network: NetworkSettings::default(),
        identity: store::NodeIdentity::default(),
        bootstrap: None,
        info: NodeInfo::default(),
        ticktime: clock::Duration::from_secs(10),
        rules: node::MemberSettings::default(),
        history: None,
    };
    let now = Now { instant: Instant::from_secs(1), wall: WallTime::UNIX_EPOCH };
    Node::new(config, 1, [0; 32]).metrics(now)
}

/// Returns the text that a freshly created node serves at `/metrics`.
fn text() -> String {
    let mut metrics = of_node();
    metrics.extend(Stats::default().metrics());
    HttpMetrics::default().text(&metrics)
}

/// Returns a table with the name, type and description of each metric served at `/metrics`.
pub(super) fn metrics() -> String {
    let text = text();
    let mut table = "| Name | Kind | Meaning |\n|---|---|---|\n".to_owned();
    let mut lines = text.lines();
    while let Some(line) = lines.next() {
        let Some((name, meaning)) = line.strip_prefix("# HELP ").and_then(|l| l.split_once(' '))
        else {
            continue;
        };
        let kind = lines.next().and_then(|line| line.rsplit(' ').next()).unwrap_or_default();
        writeln!(table, "| `{name}` | {kind} | {meaning} |").unwrap();
    }
    table
}

/// Names of the metrics that shipped in Tern's first release. The name and type of a released
/// metric must never change.
const RELEASED: [&str; 13] = [
    "tern_downlinks_total",
    "tern_events_total",
    "tern_gateway_datagrams_total",
    "tern_gateway_refused_total",
    "tern_http_refused_total",
    "tern_http_requests_total",
    "tern_members_total",
    "tern_mqtt_closed_total",
    "tern_mqtt_refused_total",
    "tern_network_total",
    "tern_proposals_failed_total",
    "tern_uplinks_refused_total",
    "tern_uplinks_total",
];

#[test]
fn metrics_keep_their_names_and_follow_the_rules_of_prometheus() {
    let text = text();
    let types: Vec<_> =
        text.lines().filter_map(|line| line.strip_prefix("# TYPE ")?.split_once(' ')).collect();
    let kinds: BTreeMap<_, _> = types.iter().copied().collect();
    assert_eq!(kinds.len(), types.len(), "each name is used once");
    for name in RELEASED {
        assert_eq!(kinds.get(name), Some(&"counter"), "{name}");
    }
    for (name, kind) in &kinds {
        assert_eq!(*kind == "counter", name.ends_with("_total"), "{name} is a {kind}");
        // OpenMetrics and OpenTelemetry shorten the counter name `x_total` to `x`. Check that the
        // shortened name does not collide with another metric.
        let counter = format!("{name}_total");
        assert!(!kinds.contains_key(counter.as_str()), "{name} and {counter}");
    }
}
