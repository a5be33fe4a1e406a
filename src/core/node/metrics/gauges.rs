//! A node's gauge metrics, which let an operator see at a glance whether something is wrong. Gauges
//! derived from the replicated state have the same value on every node that has applied the whole
//! Raft log.

use clock::Now;
use gateway::Protocol;
use reports::metrics::{catalog, number};
use reports::{Metric, NodeState};
use store::MemberStatus;

use crate::context::Context;
use crate::status;

/// The member statuses, in the order in which the `tern_cluster_members` gauge lists them. Nodes
/// with the status `Revoked` are no longer members, so the gauge does not count them.
const STATUSES: [MemberStatus; 6] = [
    MemberStatus::Joining,
    MemberStatus::Up,
    MemberStatus::Healing,
    MemberStatus::Leaving,
    MemberStatus::Down,
    MemberStatus::Cleaned,
];

/// Returns all gauges of the node.
pub(crate) fn export(cx: &Context, now: Now) -> Vec<Metric> {
    let state = &cx.state;
    let buffer = cx.mac.buffer_stats();
    let events = state.event_log_usage();
    let uptime_s = number(now.instant.as_micros()) / 1e6;
    vec![
        catalog::UPTIME_SECONDS.single(uptime_s),
        catalog::READY.single(f64::from(cx.node_state() == NodeState::Ready)),
        catalog::QUORUM.single(f64::from(cx.leader.is_some())),
        catalog::LEADER.single(f64::from(cx.is_leader())),
        members_by_status(cx),
        catalog::LOG_APPLIED_INDEX.single(number(state.applied_index())),
        catalog::EVENT_LOG_BYTES.single(number(events.bytes)),
        catalog::EVENT_LOG_COVERS_SECONDS.single(events.covers.as_secs_f64()),
        catalog::DEVICES.single(number(state.device_count())),
        gateways_by_state(cx, now),
        relay_gateways_by_state(cx, now),
        catalog::GATEWAY_CONNECTIONS.export(
            [("station", Protocol::Station), ("mqtt", Protocol::Mqtt)].map(|(name, protocol)| {
                ([name.to_owned()], number(cx.gateways.connections.count(protocol)))
            }),
        ),
        catalog::FOREIGN_GATEWAYS.single(number(cx.gateways.foreign(now.instant).count())),
        catalog::DUTY_CYCLE_USED.single(cx.mac.highest_airtime_share(now.instant)),
        catalog::MQTT_CLIENTS.single(number(cx.broker.client_count())),
        catalog::MQTT_SESSIONS.single(number(state.client_session_count())),
        catalog::FRAMES_IN_HAND.single(number(cx.mac.frames_in_progress())),
        catalog::FRAMES_KEPT.single(number(buffer.frames + cx.inbox.kept(cx.quorum))),
        catalog::FRAMES_KEPT_BYTES.single(number(buffer.bytes)),
        catalog::JOINS_KEPT.single(number(cx.local_sessions.len())),
        catalog::DOWNLINKS_KEPT
            .single(number(cx.mac.local_queues().all().map(|one| one.items.len()).sum::<usize>())),
    ]
}

/// Returns a gauge that counts the cluster members by status. The gauge has a sample for every
/// status, even if the count is 0, so that alert rules can refer to any status.
fn members_by_status(cx: &Context) -> Metric {
    let members = |status: MemberStatus| {
        let of_status = cx.state.members().filter(|(_, member)| member.status == status);
        ([status.name().to_owned()], number(of_status.count()))
    };
    catalog::CLUSTER_MEMBERS.export(STATUSES.map(members))
}

/// Returns a gauge that counts the registered gateways by state. A gateway is online if any
/// node in the cluster is receiving messages from it. If no node has received anything from a
/// registered gateway since booting, the gateway's state is `never_seen` rather than `offline`.
/// As a result, an alert on offline gateways does not fire for a gateway that has never
/// connected.
fn gateways_by_state(cx: &Context, now: Now) -> Metric {
    let (mut online, mut offline, mut never_seen) = (0_u64, 0_u64, 0_u64);
    for gateway in cx.state.gateways() {
        match status::gateway_path(cx, now, gateway.gateway_id) {
            Some(path) if path.is_present(gateway.stats_interval_s) => online += 1,
            Some(_) => offline += 1,
            None => never_seen += 1,
        }
    }
    let states = [("online", online), ("offline", offline), ("never_seen", never_seen)];
    let states = states.map(|(state, count)| ([state.to_owned()], number(count)));
    catalog::GATEWAYS.export(states)
}

fn relay_gateways_by_state(cx: &Context, now: Now) -> Metric {
    let states = [("online", Some(true)), ("offline", Some(false)), ("never_seen", None)];
    catalog::RELAY_GATEWAYS.export(states.map(|(name, is_online)| {
        let found = cx.state.relay_gateways().filter(|one| one.is_online(now.wall) == is_online);
        ([name.to_owned()], number(found.count()))
    }))
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use clock::WallTime;
    use gateway::semtech::{Header, Version, encode_pull_data};
    use lorawan::GatewayEui;
    use store::model::Gateway;
    use store::{Command, Id, Put};

    use super::number;
    use crate::Input;
    use crate::fixtures::SingleNode;

    impl SingleNode {
        /// Returns the value of each metric sample. Each map key is the metric's name followed by
        /// its label values.
        fn values(&self) -> BTreeMap<String, f64> {
            let metrics = self.node.metrics(self.now());
            let samples = metrics.iter().flat_map(|metric| {
                metric.samples.iter().map(move |(labels, value)| {
                    let labels = labels.iter().map(|(_, label)| format!(" {label}"));
                    (metric.name.to_owned() + &labels.collect::<String>(), *value)
                })
            });
            samples.collect()
        }
    }

    #[test]
    fn the_gauges_follow_the_node_and_its_cluster() {
        let mut alone = SingleNode::new();
        let values = alone.values();
        for name in ["tern_ready", "tern_quorum", "tern_leader", "tern_cluster_members up"] {
            assert_eq!(values[name], 0.0, "{name} before the bootstrap");
        }
        alone.handle(Input::Quorum { available: true, disk_full: false, leader: Some(1) });
        let gateways = [1, 2].map(|number| GatewayEui::from_be_bytes([number; 8]));
        for gateway in gateways {
            let value = Gateway {
                gateway_id: gateway,
                name: gateway.to_string(),
                tenant_id: Id::from_random([2; 16]),
                description: String::new(),
                location: Default::default(),
                tags: Default::default(),
                metadata: Default::default(),
                stats_interval_s: 30,
                antenna_gain_ddbi: 0,
                max_eirp_dbm: None,
                downlink_rf_chain: None,
                created_at: WallTime::UNIX_EPOCH,
                updated_at: WallTime::UNIX_EPOCH,
                channel_plan: None,
                enforce_duty_cycle: None,
                credentials: None,
                is_location_locked: None,
                site: None,
            };
            let create = Command::PutGateway(Box::new(Put { must_exist: Some(false), value }));
            drop(alone.node.propose_all(
                alone.now(),
                vec![create],
                store::audit::Caller::default(),
            ));
        }
        alone.handle(Input::Quorum { available: true, disk_full: false, leader: Some(1) });
        let head = Header { version: Version::V2, token: 1, gateway: gateways[0] };
        let (from, bytes) = (([192, 0, 2, 1], 1_700).into(), encode_pull_data(head).into());
        alone.handle(Input::Datagram { listener: 0, from, bytes });
        let values = alone.values();
        for (name, value) in [
            ("tern_uptime_seconds", 90.0),
            ("tern_ready", 1.0),
            ("tern_quorum", 1.0),
            ("tern_leader", 1.0),
            ("tern_cluster_members up", 1.0),
            ("tern_cluster_members down", 0.0),
            ("tern_log_applied_index", number(alone.index)),
            ("tern_devices", 0.0),
            ("tern_gateways online", 1.0),
            ("tern_gateways offline", 0.0),
            ("tern_gateways never_seen", 1.0),
            ("tern_mqtt_clients", 0.0),
            ("tern_frames_in_hand", 0.0),
            ("tern_uplink_accept_seconds +Inf", 0.0),
        ] {
            assert_eq!(values[name], value, "{name}");
        }
        alone.uptime_s += 3_600;
        let values = alone.values();
        let states = ["online", "offline", "never_seen"];
        let counts = states.map(|state| values[&format!("tern_gateways {state}")]);
        assert_eq!(counts, [0.0, 1.0, 1.0], "one gateway has been silent for an hour");
    }
}
