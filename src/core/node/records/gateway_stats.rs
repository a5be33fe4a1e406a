//! Keeps the last status reports of the gateways that send to this node.

use std::collections::{BTreeMap, VecDeque};

use clock::{Duration, Now};
use gateway::semtech::Stat;
use gateway::{Failure, Protocol};
use lorawan::GatewayEui;
use reports::question::REPORTS_MAX;
use reports::{GatewayFailure, GatewayNode, GatewayProtocol, GatewayStat, GatewayStats};

use super::Records;
use crate::context::Context;
use crate::status::wall_time;

/// Maximum number of reports of all gateways, about 15 MB. With more than 1,000 gateways on one
/// node, each has fewer than [`REPORTS_MAX`].
const ALL_REPORTS_MAX: usize = 120_000;
/// Maximum number of gateways. At this limit, a gateway that is new here evicts another.
const GATEWAYS_MAX: usize = 30_000;
const FAILURES_KEPT: Duration = Duration::from_secs(3_600);

/// The reports of each gateway, oldest first.
#[derive(Debug, Default)]
pub(super) struct GatewayReports(BTreeMap<GatewayEui, VecDeque<GatewayStat>>);

/// TLS fails before a station has named itself, so such a failure is told without its address.
fn failures(cx: &Context, now: Now, gateway: GatewayEui) -> Vec<GatewayFailure> {
    let connections = &cx.gateways.connections;
    let own = connections.failures(Some(gateway)).map(|failed| (failed, failed.from.to_string()));
    let of_tls = connections
        .failures(None)
        .filter(|failed| matches!(failed.failure, Failure::Trust | Failure::Name));
    let all = own.chain(of_tls.map(|failed| (failed, String::new())));
    let recent = all.filter(|(failed, _)| now.instant.since(failed.at) < FAILURES_KEPT);
    let told = recent.map(|(failed, address)| GatewayFailure {
        time: wall_time(now, failed.at),
        address,
        reason: failed.failure.reason().to_owned(),
        cause: failed.failure.to_string(),
        remedy: failed.failure.remedy().unwrap_or_default().to_owned(),
    });
    told.collect()
}

impl Records {
    /// Keeps a status report of a registered gateway.
    pub(crate) fn add_report(&mut self, now: Now, gateway: GatewayEui, stat: &Stat) {
        let all = &mut self.reports.0;
        if all.len() >= GATEWAYS_MAX && !all.contains_key(&gateway) {
            all.pop_first();
            self.counts.count("gateway_reports_evicted");
        }
        let share = (ALL_REPORTS_MAX / (all.len() + 1)).clamp(1, REPORTS_MAX);
        let reports = all.entry(gateway).or_default();
        reports.drain(..reports.len().saturating_sub(share - 1));
        reports.shrink_to(2 * share);
        reports.push_back(GatewayStat {
            time: now.wall,
            rx_received: stat.rx_received,
            rx_ok: stat.rx_ok,
            rx_forwarded: stat.rx_forwarded,
            ack_percent: stat.acknowledged_permille.map(|permille| f64::from(permille) / 10.0),
            tx_received: stat.downlinks_received,
            tx_emitted: stat.tx_sent,
            latitude: stat.latitude_deg,
            longitude: stat.longitude_deg,
            altitude: stat.altitude_m,
        });
    }

    /// Returns what this node knows of a gateway.
    pub(super) fn gateway_stats(
        &self,
        cx: &Context,
        now: Now,
        gateway: GatewayEui,
    ) -> GatewayStats {
        let reports = self.reports.0.get(&gateway).into_iter().flatten().copied().collect();
        let own = cx.gateways.known(gateway).map(|known| GatewayNode {
            node: cx.identity.name.clone(),
            address: known.last_address.to_string(),
            last_seen_at: wall_time(now, known.last_seen),
            pull_age: known.path_at.map(|at| now.instant.since(at).as_secs_f64()),
            protocol: match known.link.map(|link| link.protocol) {
                None => GatewayProtocol::Udp,
                Some(Protocol::Station) => GatewayProtocol::Station,
                Some(Protocol::Mqtt) => GatewayProtocol::Mqtt,
            },
            connected_at: known
                .link
                .filter(|link| link.is_open)
                .map(|link| wall_time(now, link.since)),
            round_trip: known.link.and_then(|link| Some(link.round_trip?.as_secs_f64())),
            software: cx.gateways.connections.software(gateway).unwrap_or_default().to_owned(),
        });
        let nodes = own.into_iter().collect();
        let failures = failures(cx, now, gateway);
        GatewayStats { reports, nodes, failures, unreachable: Vec::new() }
    }
}
