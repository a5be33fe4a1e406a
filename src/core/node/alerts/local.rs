//! What a node keeps in memory for alerts, and the calls by which the I/O layer reaches it. Each
//! node tells its own MQTT clients of every change, so a client hears it once, on any node.

use std::collections::BTreeMap;

use broker::BrokerView;
use clock::Now;
use imbl::OrdMap;
use lorawan::{DevEui, GatewayEui};
use reports::alert_text::{KINDS, channel_name, describe, topic_of};
use reports::metrics::{catalog, number};
use reports::{Metric, RefusedJoins};
use reports::{WatchLevel, WatchLine};
use store::alerts::{AlertChannel, AlertStep, Alerts};
use store::{Change, Event, EventRecord, State};

use super::joins::JoinRefusals;
use super::{Fleet, Notification, View};
use crate::machine::Node;

/// The MQTT topic of a test.
pub const TEST_TOPIC: &str = "$SYS/alerts/cluster/test";

#[derive(Debug, Default)]
pub(crate) struct LocalAlerts {
    own: Alerts,
    /// The number of the cluster's last change that the MQTT clients have got.
    published: u64,
    /// See [`Fleet::heard_by`]. It has at most one entry for each registered device.
    heard_by: OrdMap<DevEui, GatewayEui>,
    joins: JoinRefusals,
    /// Notifications by channel, and by whether they were sent.
    notifications: BTreeMap<(AlertChannel, bool), u64>,
    left_out: usize,
}

impl LocalAlerts {
    /// Counts a line of the live view if it tells of a refused join-request.
    pub(crate) fn handle_line(&mut self, now: Now, state: &State, line: &WatchLine) {
        if let Some(dev_eui) = line.dev_eui
            && line.kind == "join"
            && line.level != WatchLevel::Good
        {
            self.joins.add(now, state, dev_eui, &line.verdict);
        }
    }

    pub(crate) fn refused_joins(&self, now: Now, state: &State) -> Vec<RefusedJoins> {
        self.joins.report(now, state)
    }

    pub(crate) fn metrics(&self, state: &State) -> [Metric; 4] {
        let cluster = state.alerts();
        let mut open = [0_u64; KINDS.len()];
        for alert in cluster.open().chain(self.own.open()) {
            open[alert.key.kind as usize] += 1;
        }
        let open = KINDS.map(|(kind, name, _)| ([name.to_owned()], number(open[kind as usize])));
        let counts = self.notifications.iter().map(|((channel, is_sent), count)| {
            let result = if *is_sent { "sent" } else { "failed" };
            ([channel_name(*channel).to_owned(), result.to_owned()], *count)
        });
        let channels = self.notifications.keys().filter(|(_, is_sent)| *is_sent);
        let waiting = channels.map(|(channel, _)| {
            let waiting = cluster.last_change().saturating_sub(state.alert_delivery(*channel).sent);
            ([channel_name(*channel).to_owned()], number(waiting))
        });
        [
            catalog::ALERTS.export(open),
            catalog::ALERTS_LEFT_OUT.single(number(self.left_out)),
            catalog::ALERT_CHANGES_WAITING.export(waiting),
            catalog::ALERT_NOTIFICATIONS.export(counts),
        ]
    }
}

impl Node {
    /// Notes which gateway hears which device, and publishes new changes of the cluster's alerts.
    pub(crate) fn alerts_applied(&mut self, now: Now, events: &[EventRecord], changes: &[Change]) {
        let heard_by = &mut self.alerts.heard_by;
        for record in events {
            if let Event::Up(up) = &record.event
                && let Some(best) = up.receptions.iter().max_by_key(|one| one.rssi_dbm)
                && heard_by.get(&record.device.dev_eui) != Some(&best.gateway)
            {
                heard_by.insert(record.device.dev_eui, best.gateway);
            }
        }
        for change in changes {
            if let Change::Device(dev_eui) = change
                && self.state.device(*dev_eui).is_none()
            {
                heard_by.remove(dev_eui);
            }
        }
        let last = self.state.last_alert_change();
        let before = core::mem::replace(&mut self.alerts.published, last);
        if before < last {
            self.publish_alerts(now, &self.state.alerts(), before);
        }
    }

    /// Forgets what a snapshot has outdated, and publishes the changes that it has skipped.
    pub(crate) fn alerts_restored(&mut self, now: Now) {
        self.alerts.heard_by.clear();
        self.alerts_applied(now, &[], &[]);
    }

    fn publish_alerts(&mut self, now: Now, alerts: &Alerts, after: u64) {
        for (_, change) in alerts.changes_after(after) {
            if let Ok(json) = serde_json::to_vec(&describe(&change.alert, change.ended_at)) {
                let view = BrokerView { now, state: &self.state };
                self.broker.handle_notice(view, &topic_of(&change.alert.key), json);
            }
        }
    }

    /// Returns what the machines of [`crate::alerts`] read.
    pub fn alert_view(&self, now: Now) -> View {
        View {
            now,
            node: self.node,
            name: self.identity.name.clone(),
            leader: self.leader,
            is_stopped_by_disk: self.disk_full && !self.quorum,
            state: self.state.clone(),
            own: self.alerts.own.clone(),
        }
    }

    /// Returns what the search for problems of gateways and devices reads.
    pub fn alert_fleet(&self, now: Now) -> Fleet {
        let paths = self.gateway_paths(now);
        let ids = self.state.gateways().map(|gateway| gateway.gateway_id);
        let uses = ids.map(|id| (id, self.mac.airtime_used(now.instant, id)));
        let airtime = uses.filter(|(_, uses)| !uses.is_empty()).collect();
        Fleet { view: self.alert_view(now), paths, heard_by: self.alerts.heard_by.clone(), airtime }
    }

    /// Ends a search for problems.
    ///
    /// * `own`: the steps for the node's own alerts.
    /// * `left_out`: see [`super::Rules::left_out`].
    pub fn handle_alert_search(&mut self, now: Now, own: &[AlertStep], left_out: usize) {
        self.alerts.left_out = left_out;
        self.alerts.joins.prune(now, &self.state);
        let before = self.alerts.own.last_change();
        for step in own {
            self.alerts.own.take(step, now.wall);
        }
        self.publish_alerts(now, &self.alerts.own.clone(), before);
        self.settle(now);
    }

    /// Publishes a test to this node's MQTT clients.
    pub fn handle_alert_test(&mut self, now: Now, test: &Notification) {
        let json = serde_json::json!({"id": test.id, "title": test.subject, "detail": test.text});
        let view = BrokerView { now, state: &self.state };
        self.broker.handle_notice(view, TEST_TOPIC, json.to_string().into_bytes());
        self.settle(now);
    }

    /// Counts the tries of a channel. A call without any makes the channel appear in the metrics.
    pub fn count_notifications(&mut self, channel: AlertChannel, sent: u64, failed: u64) {
        for (is_sent, count) in [(true, sent), (false, failed)] {
            *self.alerts.notifications.entry((channel, is_sent)).or_default() += count;
        }
    }
}
