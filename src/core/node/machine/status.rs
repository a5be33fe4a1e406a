//! What a node can tell about itself and its gateways at any moment.

use std::collections::BTreeMap;
use std::net::SocketAddr;

use clock::{Duration, Now};
use cluster::autoclean;
use gateway::GatewayKind;
use lorawan::GatewayEui;
use reports::metrics::{catalog, number};
use reports::{
    ClusterInfo, Health, MemberReport, Metric, NodeInfo, NodeState, PartitionInfo, UnknownGateway,
};

use super::Node;
use crate::alerts::{Fleet, View};
use crate::integrations::{self, BufferedEvents, DeliveryView};
use crate::membership::autoclean::clean_rules;
use crate::metrics::gauges;
use crate::{GatewayPath, status};

/// A gateway counts as sending to a node for this long after its last datagram. A packet forwarder
/// sends a PULL_DATA every 5 to 10 s.
const GATEWAY_RECENT: Duration = Duration::from_secs(30);
/// The same for one that is not registered. A station that is refused waits longer between tries.
const UNKNOWN_RECENT: Duration = Duration::from_secs(120);
const UNKNOWN_REPORTED_MAX: usize = 16;

impl Node {
    /// Returns when any node has last heard a gateway.
    pub fn gateway_path(&self, now: Now, id: GatewayEui) -> Option<GatewayPath> {
        status::gateway_path(&self.cx, now, id)
    }

    /// Returns the paths to the gateways that were heard under their present registration.
    pub fn gateway_paths(&self, now: Now) -> BTreeMap<GatewayEui, GatewayPath> {
        status::gateway_paths(&self.cx, now)
    }

    /// Returns the limited sub-bands that a gateway has used within the last hour.
    pub fn airtime_used(&self, now: Now, id: GatewayEui) -> Vec<mac::AirtimeUse> {
        self.cx.mac.airtime_used(now.instant, id)
    }

    /// Returns how the node treats a gateway whose datagram has come from `source`: a listener and
    /// the sender's address.
    pub fn gateway_kind(&self, source: (u8, SocketAddr), gateway: GatewayEui) -> GatewayKind {
        self.settings.gateway_kind(&self.cx.state, source, gateway)
    }

    /// Returns the unregistered gateways that send to this node. Their number is bounded.
    pub fn unknown_gateways(&self, now: Now) -> Vec<UnknownGateway> {
        status::unknown_gateways(now, &self.cx.gateways, |_| true)
    }

    /// Returns the node's health, without the reason and the load, which only its host knows.
    pub fn health(&self, now: Now) -> Health {
        let state = self.cx.node_state();
        let overloaded = self.cx.metrics.drops.is_overloaded(now.instant);
        Health { ready: state == NodeState::Ready, state, overloaded, ..Health::default() }
    }

    /// Returns the node's identity, its position in the log, and what it has dropped.
    pub fn info(&self, now: Now) -> NodeInfo {
        let cluster = self.cx.state.cluster();
        NodeInfo {
            uptime: now.instant.as_micros() / 1_000_000,
            applied: self.cx.state.applied_index(),
            events: (self.cx.state.first_event(), self.cx.state.next_event()),
            cluster_id: cluster.map(|cluster| cluster.id.to_string()).unwrap_or_default(),
            cluster_name: cluster.map(|cluster| cluster.name.clone()).unwrap_or_default(),
            dropped: self.cx.metrics.drops.list(),
            region: self.settings.default_region(&self.cx.state),
            ..self.info.clone()
        }
    }

    /// Returns which nodes can talk with each other.
    pub fn partitions(&self) -> PartitionInfo {
        self.partition.connectivity(&self.cx).info()
    }

    /// Returns the rules of autoclean that are in force.
    pub fn autoclean_rules(&self) -> autoclean::Rules {
        clean_rules(&self.cx.state, &self.cx.rules)
    }

    /// Returns the node's metrics, without those of its host.
    pub fn metrics(&self, now: Now) -> Vec<Metric> {
        let mut metrics = self.cx.metrics.export();
        metrics.push(catalog::RECORDS.export(self.records.counts.samples()));
        metrics.push(self.join_servers.metric());
        metrics.extend(self.roaming.metrics());
        metrics.push(status::datagrams(&self.cx.gateways, self.unread_datagrams));
        metrics.extend(gauges::export(&self.cx, now));
        metrics.extend(self.alerts.metrics(&self.cx.state));
        metrics.extend(crate::fuota::metrics::export(&self.cx.state));
        metrics.push(integrations::lag_metric(&self.cx, now.wall));
        metrics.push(integrations::set_aside_metric(&self.cx.state));
        let state = &self.cx.state;
        let undelivered = state.audit_target().map_or(0, |it| state.next_audit_record() - it.next);
        metrics.push(catalog::AUDIT_UNDELIVERED.export([([], number(undelivered))]));
        metrics.push(catalog::AUDIT_NOTES.export(self.cx.audit_notes.counts.samples()));
        let held = number(self.cx.state.held_event_count() as u64);
        metrics.push(catalog::HELD_EVENTS.export([([], held)]));
        metrics.extend(self.cx.metrics.export_times());
        metrics
    }

    /// Returns what the machines of [`crate::alerts`] read.
    pub fn alert_view(&self, now: Now) -> View {
        self.alerts.view(&self.cx, now)
    }

    /// Returns what the search for problems of gateways and devices reads.
    pub fn alert_fleet(&self, now: Now) -> Fleet {
        self.alerts.fleet(&self.cx, now)
    }

    /// Completes a cluster status response with this node's local information. The method adds
    /// statistics on buffered uplinks, and the time at which the node lost the quorum.
    pub fn complete_cluster_info(&self, info: ClusterInfo) -> ClusterInfo {
        self.quorum_loss.complete_cluster_info(&self.cx, info)
    }

    /// Returns how many committed frames wait for their traces; `None` until the history begins.
    pub fn awaited_traces(&self) -> Option<usize> {
        self.history.awaited_traces()
    }

    /// Returns `None` unless this node has integrations to deliver or to give out. A halted cluster
    /// has a twin that delivers the same events.
    pub fn delivery_view(&self) -> Option<DeliveryView> {
        integrations::delivery_view(&self.cx)
    }

    /// Reads up to `limit` buffered uplinks, and returns the events of one application.
    pub fn buffered_events(
        &self,
        application: store::Id,
        after: Option<mac::BufferPosition>,
        limit: usize,
    ) -> BufferedEvents {
        integrations::buffered_events(&self.cx, application, after, limit)
    }

    /// Returns this node's report. The caller adds state, load, memory and disk, and turns `url`,
    /// which is the address of the HTTP listener here, into a URL.
    pub fn member_report(&self, now: Now) -> MemberReport {
        let mut gateways = 0;
        let mut exclusive_gateways = 0;
        for (gateway, known) in self.cx.gateways.registered() {
            let is_recent = now.instant.since(known.last_seen) < GATEWAY_RECENT;
            if known.link.map_or(is_recent, |link| link.is_open) {
                let serves = |node| self.cx.peers.serves(node);
                let other = self.cx.peers.paths.freshest(now.instant, gateway, serves);
                gateways += 1;
                exclusive_gateways += u64::from(other.is_none_or(|(_, age)| age >= GATEWAY_RECENT));
            }
        }
        let members = self.cx.state.live_members();
        let heard =
            members.filter(|(id, _)| *id == self.cx.node || self.cx.peers.is_connected(*id));
        let unknown = self.cx.gateways.unregistered().filter(|(id, known)| {
            now.instant.since(known.last_seen) < UNKNOWN_RECENT
                && self.cx.state.gateway(*id).is_none()
        });
        let unknown = unknown.map(|(id, _)| id.to_string());
        MemberReport {
            version: self.info.version.clone(),
            uptime: now.instant.as_micros() / 1_000_000,
            url: self.info.listen.http.clone(),
            has_leader: self.cx.leader.is_some(),
            overloaded: self.cx.metrics.drops.is_overloaded(now.instant),
            recent_loss: self.cx.metrics.drops.recent_loss(now.instant),
            recent_drops: self.cx.metrics.drops.recent_drops(now.instant),
            unknown_gateways: unknown.take(UNKNOWN_REPORTED_MAX).collect(),
            failing_downlinks: self.records.failing_downlinks(now),
            hears: heard.map(|(_, member)| member.identity.name.clone()).collect(),
            kept: crate::frames::no_quorum::kept(&self.cx),
            gateways,
            exclusive_gateways,
            mqtt_clients: self.cx.broker.client_count() as u64,
            refused_uplinks: self.alerts.refused_uplinks(now, &self.cx.state),
            refused_joins: self.alerts.refused_joins(now, &self.cx.state),
            performance: self.records.performance(now),
            ..MemberReport::default()
        }
    }
}
