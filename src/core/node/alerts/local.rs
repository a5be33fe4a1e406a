//! What a node keeps in memory for alerts. Each node tells its own MQTT clients of every change,
//! so a client hears it once, on any node.

use std::collections::BTreeMap;

use clock::Now;
use imbl::OrdMap;
use lorawan::{DevEui, GatewayEui};
use reports::alert_text::{KINDS, channel_name, describe, topic_of};
use reports::metrics::{catalog, number};
use reports::{Metric, RefusedFrames, WatchLevel, WatchLine};
use store::alerts::{AlertChannel, AlertStep, Alerts};
use store::{Change, Event, EventRecord, State};

use super::refusals::DeviceRefusals;
use super::{Fleet, View};
use crate::context::{Advance, Context};
use crate::status;

/// The MQTT topic of a test.
pub const TEST_TOPIC: &str = "$SYS/alerts/cluster/test";

#[derive(Debug, Default)]
pub(crate) struct LocalAlerts {
    own: Alerts,
    /// The number of the cluster's last change that the MQTT clients have got.
    published: u64,
    /// See [`Fleet::heard_by`]. It has at most one entry for each registered device.
    heard_by: OrdMap<DevEui, GatewayEui>,
    joins: DeviceRefusals,
    uplinks: DeviceRefusals,
    /// Notifications by channel, and by whether they were sent.
    notifications: BTreeMap<(AlertChannel, bool), u64>,
    left_out: usize,
}

impl LocalAlerts {
    /// Counts a line of the live view if it tells of a refused frame. Copies and repetitions are
    /// refused too, but need no remedy.
    pub(crate) fn handle_line(&mut self, now: Now, state: &State, line: &WatchLine) {
        let Some(dev_eui) = line.dev_eui.filter(|_| line.level != WatchLevel::Good) else { return };
        match &*line.kind {
            "join" => self.joins.add(now, state, dev_eui, &line.verdict),
            "uplink" if line.remedy.is_some() => {
                self.uplinks.add(now, state, dev_eui, &line.verdict)
            }
            _ => {}
        }
    }

    pub(crate) fn refused_uplinks(&self, now: Now, state: &State) -> Vec<RefusedFrames> {
        self.uplinks.report(now, state)
    }

    pub(crate) fn refused_joins(&self, now: Now, state: &State) -> Vec<RefusedFrames> {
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

    /// Notes which gateway hears which device, and publishes new changes of the cluster's alerts.
    pub(crate) fn follow(&mut self, cx: &mut Context, now: Now, advance: Advance<'_>) {
        match advance {
            Advance::Entry { applied, .. } => {
                self.note_gateways(cx, &applied.events, &applied.changes)
            }
            Advance::Snapshot { .. } => self.heard_by.clear(),
        }
        let last = cx.state.last_alert_change();
        let before = core::mem::replace(&mut self.published, last);
        if before < last {
            publish_alerts(cx, now, &cx.state.alerts(), before);
        }
    }

    fn note_gateways(&mut self, cx: &Context, events: &[EventRecord], changes: &[Change]) {
        let heard_by = &mut self.heard_by;
        for record in events {
            if let Event::Up(up) = &record.event
                && let Some(best) = up.receptions.iter().max_by_key(|reception| reception.rssi_dbm)
                && heard_by.get(&record.device.dev_eui) != Some(&best.gateway)
            {
                heard_by.insert(record.device.dev_eui, best.gateway);
            }
        }
        for change in changes {
            if let Change::Device(dev_eui) = change
                && cx.state.device(*dev_eui).is_none()
            {
                heard_by.remove(dev_eui);
            }
        }
    }

    pub(crate) fn view(&self, cx: &Context, now: Now) -> View {
        View {
            now,
            node: cx.node,
            name: cx.identity.name.clone(),
            leader: cx.leader,
            is_stopped_by_disk: cx.disk_full && !cx.quorum,
            is_stalled_alone: cx.disk_stalled && !cx.peers.has_server(),
            is_halted: cx.halted,
            recent_loss: cx.metrics.drops.recent_loss(now.instant),
            state: cx.state.clone(),
            own: self.own.clone(),
            local_deliveries: cx.local_deliveries.clone(),
        }
    }

    pub(crate) fn fleet(&self, cx: &Context, now: Now) -> Fleet {
        let paths = status::gateway_paths(cx, now);
        let ids = cx.state.gateways().map(|gateway| gateway.gateway_id);
        let uses = ids.map(|id| (id, cx.mac.airtime_used(now.instant, id)));
        let airtime = uses.filter(|(_, uses)| !uses.is_empty()).collect();
        Fleet { view: self.view(cx, now), paths, heard_by: self.heard_by.clone(), airtime }
    }

    pub(crate) fn handle_search(
        &mut self,
        cx: &mut Context,
        now: Now,
        own: &[AlertStep],
        left_out: usize,
    ) {
        self.left_out = left_out;
        self.joins.prune(now, &cx.state);
        self.uplinks.prune(now, &cx.state);
        let before = self.own.last_change();
        for step in own {
            self.own.take(step, now.wall);
        }
        publish_alerts(cx, now, &self.own, before);
    }

    pub(crate) fn count_notifications(&mut self, channel: AlertChannel, sent: u64, failed: u64) {
        for (is_sent, count) in [(true, sent), (false, failed)] {
            *self.notifications.entry((channel, is_sent)).or_default() += count;
        }
    }
}

fn publish_alerts(cx: &mut Context, now: Now, alerts: &Alerts, after: u64) {
    for (_, change) in alerts.changes_after(after) {
        if let Ok(json) = serde_json::to_vec(&describe(&change.alert, change.ended_at)) {
            cx.publish_notice(now, &topic_of(&change.alert.key), json);
        }
    }
}
