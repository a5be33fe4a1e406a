//! What a node can tell about itself and its gateways at any moment.

use std::collections::BTreeMap;

use clock::{Duration, Now, WallTime};
use cluster::autoclean;
use gateway::Gateways;
use lorawan::GatewayEui;
use reports::metrics::{catalog, number};
use reports::{Health, Metric, NodeInfo, NodeState, PartitionInfo, UnknownGateway};

use crate::GatewayPath;
use crate::machine::Node;
use crate::membership::autoclean::clean_rules;
use crate::membership::partition::Connectivity;
use crate::peers::Ages;

impl Node {
    /// Returns when any node has last heard a gateway.
    pub fn gateway_path(&self, now: Now, id: GatewayEui) -> Option<GatewayPath> {
        let own = self.gateways.known(id).map(|known| Ages {
            seen: now.instant.since(known.last_seen),
            pull: known.path_at.map(|at| now.instant.since(at)),
            is_connected: known.link.map(|link| link.is_open),
        });
        let others = self.peers.paths.latest(now.instant, id);
        let Ages { seen, pull, is_connected } = Ages::least(own, others)?;
        let micros = i64::try_from(seen.as_micros()).unwrap_or(i64::MAX);
        Some(GatewayPath {
            last_seen_at: WallTime::from_unix_micros(now.wall.unix_micros().saturating_sub(micros)),
            age_ms: millis(seen),
            pull_age_ms: pull.map(millis),
            is_connected,
        })
    }

    /// Returns the paths to the gateways that were heard under their present registration.
    pub fn gateway_paths(&self, now: Now) -> BTreeMap<GatewayEui, GatewayPath> {
        let heard = self.state.gateways().filter_map(|gateway| {
            let path = self.gateway_path(now, gateway.gateway_id)?;
            path.is_of(gateway).then_some((gateway.gateway_id, path))
        });
        heard.collect()
    }

    /// Returns the limited sub-bands that a gateway has used within the last hour.
    pub fn airtime_used(&self, now: Now, id: GatewayEui) -> Vec<mac::AirtimeUse> {
        self.mac.airtime_used(now.instant, id)
    }

    /// Returns the unregistered gateways that send to this node. Their number is bounded.
    pub fn unknown_gateways(&self, now: Now) -> Vec<UnknownGateway> {
        unknown_gateways(now, &self.gateways, |_| true)
    }

    /// Returns the node's health, without the reason and the load, which only its host knows.
    pub fn health(&self, now: Now) -> Health {
        let state = self.node_state();
        let overloaded = self.metrics.drops.is_overloaded(now.instant);
        Health { ready: state == NodeState::Ready, state, overloaded, ..Health::default() }
    }

    /// Returns the node's identity, its position in the log, and what it has dropped.
    pub fn info(&self, now: Now) -> NodeInfo {
        let cluster = self.state.cluster();
        NodeInfo {
            uptime: now.instant.as_micros() / 1_000_000,
            applied: self.state.applied_index(),
            events: (self.state.first_event(), self.state.next_event()),
            cluster_id: cluster.map(|cluster| cluster.id.to_string()).unwrap_or_default(),
            cluster_name: cluster.map(|cluster| cluster.name.clone()).unwrap_or_default(),
            dropped: self.metrics.drops.list(),
            ..self.info.clone()
        }
    }

    /// Returns which nodes can talk with each other.
    pub fn partitions(&self) -> PartitionInfo {
        let connectivity = Connectivity {
            node: self.node,
            state: &self.state,
            peers: &self.peers,
            partition: &self.partition,
            leader: self.leader,
            rules: self.rules,
        };
        connectivity.info()
    }

    /// Returns the rules of autoclean that are in force.
    pub fn autoclean_rules(&self) -> autoclean::Rules {
        clean_rules(&self.state, &self.rules)
    }

    /// Returns the node's metrics, without those of its host.
    pub fn metrics(&self, now: Now) -> Vec<Metric> {
        let mut metrics = self.metrics.export();
        metrics.push(catalog::RECORDS.export(self.records.counts.samples()));
        metrics.push(datagrams(&self.gateways));
        metrics.extend(self.gauges(now));
        metrics.extend(self.alerts.metrics(&self.state));
        metrics.extend(crate::fuota::metrics::export(&self.state));
        metrics.push(crate::integrations::lag_metric(&self.state, now.wall));
        metrics.push(crate::integrations::set_aside_metric(&self.state));
        let held = number(self.state.held_event_count() as u64);
        metrics.push(catalog::HELD_EVENTS.export([([], held)]));
        metrics.extend(self.metrics.export_times());
        metrics
    }
}

/// Returns the wall-clock time of an instant in the past.
pub(crate) fn wall_time(now: Now, at: clock::Instant) -> WallTime {
    let ago = i64::try_from(now.instant.since(at).as_micros()).unwrap_or(0);
    WallTime::from_unix_micros(now.wall.unix_micros().saturating_sub(ago))
}

/// Returns the unregistered gateways that send to this node, as far as `wants` selects them.
pub(crate) fn unknown_gateways(
    now: Now,
    gateways: &Gateways,
    wants: impl Fn(GatewayEui) -> bool,
) -> Vec<UnknownGateway> {
    let unknown = gateways.unregistered().filter(|(eui, _)| wants(*eui));
    unknown
        .map(|(eui, known)| UnknownGateway {
            gateway_id: eui.to_string(),
            address: known.last_address.to_string(),
            first_seen_at: Some(wall_time(now, known.first_seen)),
            last_seen_at: Some(wall_time(now, known.last_seen)),
            datagrams: known.datagrams,
        })
        .collect()
}

fn millis(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}

/// Returns the metric that counts gateway datagrams, summed over all listening sockets.
fn datagrams(gateways: &Gateways) -> Metric {
    let sample = |(kind, sum): (&str, u64)| ([kind.to_owned()], sum);
    catalog::GATEWAY_DATAGRAMS.export(gateways.stats().into_iter().map(sample))
}

#[cfg(test)]
mod tests {
    use gateway::semtech::{Header, PushData, Stat, TxReply, Version};

    use super::*;

    #[test]
    fn the_datagrams_of_all_listeners_are_one_family() {
        let mut gateways = Gateways::default();
        (0..2).for_each(|seed| gateways.add_semtech(seed));
        let gateway = GatewayEui::from_be_bytes([1; 8]);
        let head = Header { version: Version::V2, token: 1, gateway };
        let push = PushData { stat: Some(Stat::default()), ..PushData::default() }.encode(head);
        let mut take = |listener, times, datagram: &[u8]| {
            let from = ([192, 0, 2, 1], 1_700).into();
            for _ in 0..times {
                let now = clock::Instant::ZERO;
                gateways.handle_datagram(now, listener, from, datagram, |_| true);
            }
        };
        take(0, 2, &push);
        take(0, 1, b"?");
        take(1, 3, &push);
        take(1, 7, &TxReply::OK.encode(head));
        let family = datagrams(&gateways);
        let value = |kind: &str| {
            let wanted = vec![("reason", kind.to_owned())];
            family.samples.iter().find(|(labels, _)| *labels == wanted).map(|(_, value)| *value)
        };
        assert_eq!(value("push_data"), Some(5.0));
        assert_eq!(value("tx_ack_unknown"), Some(7.0));
        assert_eq!(value("unreadable"), Some(1.0));
        assert_eq!(value("pull_data"), Some(0.0));
    }
}
