//! The metrics that a node collects while it runs. The node counts everything that it rejects,
//! broken down by reason. Histograms record how long it takes to process uplinks.

pub(crate) mod drops;
pub(crate) mod gauges;

use broker::Incident;
use clock::Duration;
use lorawan::{DownlinkMacCommand, MacCommand as _};
use mac::{Milestone, NodeId, PlanReply};
use reports::Metric;
use reports::metrics::{Histogram, ReasonCounts, catalog};
use store::{Command, Reply};

use self::drops::Drops;

/// Upper bounds of the buckets in the uplink latency histograms, in milliseconds.
///
/// By default, a node spends 200 ms collecting copies of an uplink from different gateways. It then
/// waits another 100 ms before it sends the downlink. At least 300 ms therefore normally pass
/// between receiving an uplink and sending the downlink. The histogram buckets up to 700 ms reveal
/// processing delays on top of this 300 ms wait. The last four bounds are the RX1 and RX2 deadlines
/// for data uplinks and for join-requests. The histogram therefore shows how often a downlink
/// misses its deadline. After a data uplink, the deadline is 800 ms for RX1 and 1,800 ms for RX2.
/// After a join-request, the deadlines are 4,800 ms and 5,800 ms. By default, a downlink must leave
/// the node 200 ms before its window opens (`mac::GATEWAY_DELAY_DEFAULT`). The receive windows open
/// 1 s and 2 s after a data uplink, and 5 s and 6 s after a join-request (LoRaWAN Regional
/// Parameters, RECEIVE_DELAY and JOIN_ACCEPT_DELAY).
const FRAME_MS: [u64; 9] = [100, 250, 350, 500, 700, 800, 1_800, 4_800, 5_800];

/// A node's counters and its uplink latency histograms. [`catalog`] describes each of them.
#[derive(Debug)]
pub(crate) struct Metrics {
    pub(crate) downlinks: ReasonCounts,
    mac_requests: ReasonCounts,
    pub(crate) decodes: ReasonCounts,
    pub(crate) integration_events: ReasonCounts,
    pub(crate) gateway_refused: ReasonCounts,
    pub(crate) mqtt_closed: ReasonCounts,
    pub(crate) mqtt_refused: ReasonCounts,
    pub(crate) network: ReasonCounts,
    pub(crate) events: ReasonCounts,
    pub(crate) members: ReasonCounts,
    pub(crate) proposals_failed: ReasonCounts,
    pub(crate) uplinks: ReasonCounts,
    pub(crate) uplinks_refused: ReasonCounts,
    pub(crate) calls_over_quota: std::collections::BTreeMap<store::Id, u64>,
    pub(crate) drops: Drops,
    accepted: Histogram,
    responded: Histogram,
}

impl Default for Metrics {
    fn default() -> Self {
        Self {
            downlinks: ReasonCounts::default(),
            mac_requests: ReasonCounts::default(),
            decodes: ReasonCounts::default(),
            integration_events: ReasonCounts::default(),
            gateway_refused: ReasonCounts::default(),
            mqtt_closed: ReasonCounts::default(),
            mqtt_refused: ReasonCounts::default(),
            network: ReasonCounts::default(),
            events: ReasonCounts::default(),
            members: ReasonCounts::default(),
            proposals_failed: ReasonCounts::default(),
            uplinks: ReasonCounts::default(),
            uplinks_refused: ReasonCounts::default(),
            calls_over_quota: std::collections::BTreeMap::new(),
            drops: Drops::default(),
            accepted: Histogram::new(&FRAME_MS),
            responded: Histogram::new(&FRAME_MS),
        }
    }
}

impl Metrics {
    /// Records how long an uplink took to reach the processing step `step`, measured from the
    /// arrival of its first copy.
    pub(crate) fn reached(&self, step: Milestone, after: Duration) {
        match step {
            Milestone::Accepted => self.accepted.observe(after),
            Milestone::Responded => self.responded.observe(after),
        }
    }

    /// Counts what the cluster has planned for a downlink of the node `own`.
    pub(crate) fn count_planned(
        &mut self,
        own: NodeId,
        state: &store::State,
        command: &Command,
        reply: &Reply,
    ) {
        if let Command::PlanDownlink(plan) = command
            && let Reply::Plan(PlanReply::Planned { requests, item, .. }) = reply
            && plan.owner == own
        {
            for request in DownlinkMacCommand::walk(requests).map_while(Result::ok) {
                self.mac_requests.count(request.name());
            }
            if plan.class_b_c && item.is_some() {
                let is_class_c = state.device(plan.dev_eui).is_none_or(|one| state.is_class_c(one));
                self.downlinks.count(if is_class_c { "class_c" } else { "class_b" });
            }
        }
    }

    pub(crate) fn count_incident(&mut self, incident: &Incident) {
        let refused = &mut self.mqtt_refused;
        match incident {
            Incident::Ended { cause, .. } => self.mqtt_closed.count(cause.name()),
            Incident::NotAllowed { .. } => refused.count("not_allowed"),
            Incident::NotGranted { reason, .. } | Incident::PublishRefused { reason } => {
                refused.count(reason.name());
            }
            Incident::NotReading { .. } => refused.count("slow_reader"),
            Incident::NoSession { .. } => refused.count("no_session"),
            Incident::QuotaExceeded { .. } => refused.count("refused_by_log"),
            Incident::Unlogged(_) | Incident::Denied { .. } => {}
            Incident::BadCommand { .. } => refused.count("bad_command"),
        }
    }

    /// Returns all counters, for the HTTP layer to render as text.
    pub(crate) fn export(&self) -> Vec<Metric> {
        // Without `..`, a counter that is not exported does not compile.
        let Self {
            downlinks,
            mac_requests,
            decodes,
            integration_events,
            calls_over_quota,
            gateway_refused,
            mqtt_closed,
            mqtt_refused,
            network,
            events,
            members,
            proposals_failed,
            uplinks,
            uplinks_refused,
            drops,
            accepted: _,
            responded: _,
        } = self;
        vec![
            catalog::DOWNLINKS.export(downlinks.samples()),
            catalog::MAC_REQUESTS.export(mac_requests.samples()),
            catalog::DECODES.export(decodes.samples()),
            catalog::INTEGRATION_EVENTS.export(integration_events.samples()),
            catalog::CALLS_OVER_QUOTA
                .export(calls_over_quota.iter().map(|(id, count)| ([id.to_string()], *count))),
            catalog::GATEWAY_REFUSED.export(gateway_refused.samples()),
            catalog::MQTT_CLOSED.export(mqtt_closed.samples()),
            catalog::MQTT_REFUSED.export(mqtt_refused.samples()),
            catalog::NETWORK.export(network.samples()),
            catalog::EVENTS.export(events.samples()),
            catalog::MEMBERS.export(members.samples()),
            catalog::PROPOSALS_FAILED.export(proposals_failed.samples()),
            catalog::UPLINKS.export(uplinks.samples()),
            catalog::UPLINKS_REFUSED.export(uplinks_refused.samples()),
            drops.metric(),
        ]
    }

    /// Returns the uplink latency histograms, for the HTTP layer to render.
    pub(crate) fn export_times(&self) -> [Metric; 2] {
        [
            catalog::UPLINK_ACCEPT_SECONDS.single(&self.accepted),
            catalog::UPLINK_ANSWER_SECONDS.single(&self.responded),
        ]
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn counters_come_out_grouped_by_name() {
        let mut metrics = Metrics::default();
        metrics.uplinks_refused.count("mic");
        metrics.uplinks_refused.count("mic");
        metrics.uplinks_refused.count("crc");
        metrics.uplinks.count("accepted");
        let families = metrics.export();
        let of = |name: &str| families.iter().find(|family| family.name == name).unwrap();
        let reason = |text: &str, value: f64| (vec![("reason", text.to_owned())], value);
        assert_eq!(
            of("tern_uplinks_refused_total").samples,
            [reason("crc", 1.0), reason("mic", 2.0)]
        );
        assert_eq!(of("tern_uplinks_total").samples, [reason("accepted", 1.0)]);
        assert!(of("tern_mqtt_closed_total").samples.is_empty());
    }
}
