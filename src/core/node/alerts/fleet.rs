//! Finds the problems of gateways and devices. It visits every device, so it runs outside the
//! node's loop.
//!
//! A device whose gateway is silent is not reported: the gateway's alert stands for it. Beyond
//! [`SINGLES_MAX`] problems of one kind in one tenant, one alert counts the rest.

use std::collections::{BTreeMap, BTreeSet};

use crate::GatewayPath;
use clock::{Duration, WallTime};
use imbl::OrdMap;
use lorawan::{DevEui, GatewayEui};
use mac::AirtimeUse;
use reports::device_activity::{Activity, battery_of};
use reports::{BatteryState, DeviceState, MemberAlert, MemberDetails, MemberReport, RefusedFrames};
use store::alerts::{ALERTS_MAX, AlertKey, AlertKind, AlertSubject, Alerts};
use store::model::Device;
use store::{Id, State};

use super::refusals::REFUSALS_KEPT;
use super::rules::Finding;
use super::{Findings, View, airtime, thresholds};

/// Maximum number of alerts of one kind in one tenant that are about one device or gateway.
pub(super) const SINGLES_MAX: usize = 100;
/// Each device adds this to the time between two searches: a minute for a million.
pub const PAUSE_PER_DEVICE: Duration = Duration::from_micros(60);
/// About the longest time between a gateway's last message and the `since` of its alert.
const NOTICED_WITHIN: Duration = Duration::from_secs(300);
/// For so long, a relay's report of an unknown device is a problem.
const RELAY_REPORT_KEPT: Duration = Duration::from_secs(7 * 86_400);
/// A gateway may have heard the very frame that a relay reports so much later.
const RELAY_REPORT_DELAY: Duration = Duration::from_secs(30);
/// For so long, a failed downlink is a problem, unless the device acknowledges a later one.
const COMMAND_FAILURE_COUNTS_FOR: Duration = Duration::from_hours(24);

/// What the leader knows about gateways and devices.
#[derive(Clone, Debug)]
pub struct Fleet {
    pub(super) view: View,
    pub(super) paths: BTreeMap<GatewayEui, GatewayPath>,
    /// The gateway that has heard each device's last uplink best, as far as this boot has seen.
    pub(super) heard_by: OrdMap<DevEui, GatewayEui>,
    /// The gateways that have sent in a limited sub-band within the last hour.
    pub(super) airtime: BTreeMap<GatewayEui, Vec<AirtimeUse>>,
}

/// The problems of one kind in one tenant.
#[derive(Default)]
struct Bucket {
    /// How many have an alert of their own.
    open: usize,
    /// How many have none.
    others: usize,
    /// The first of the others.
    first: Vec<(AlertKey, Finding)>,
}

pub(super) struct Search<'a> {
    fleet: &'a Fleet,
    pub(super) state: &'a State,
    pub(super) now: WallTime,
    alerts: Alerts,
    findings: &'a mut Findings,
    buckets: BTreeMap<(Id, AlertKind), Bucket>,
    /// The length of all [`Bucket::first`] together.
    kept: usize,
    /// When the last alert about a gateway, or about a tenant's group of them, has ended.
    returns: BTreeMap<AlertKey, WallTime>,
    /// From when to when gateways had alerts.
    outages: BTreeMap<WallTime, WallTime>,
    /// By tenant and profile, the recent failures of the codec.
    pub(super) codec_failures: BTreeMap<(Id, Id), u32>,
    /// The gateways that no node has heard since its start, but whose devices are silent.
    missed: BTreeSet<GatewayEui>,
}

const fn gateway_key(tenant: Id, subject: AlertSubject) -> AlertKey {
    AlertKey { tenant: Some(tenant), kind: AlertKind::GatewaySilent, subject }
}

impl Fleet {
    /// Adds the problems of all gateways and devices to `findings`.
    pub fn search(&self, members: &[MemberDetails], findings: &mut Findings) {
        let (state, now) = (&self.view.state, self.view.now.wall);
        findings.has_fleet = true;
        let mut search = Search {
            fleet: self,
            state,
            now,
            alerts: state.alerts(),
            findings,
            buckets: BTreeMap::new(),
            kept: 0,
            returns: BTreeMap::new(),
            outages: BTreeMap::new(),
            codec_failures: BTreeMap::new(),
            missed: BTreeSet::new(),
        };
        search.note_outages();
        let own = members.iter().find(|one| one.info.node_id == self.view.node.0);
        search.devices(own.is_none_or(|own| !own.alerts.contains(&MemberAlert::ClockSkew)));
        search.gateways();
        search.relay_gateways();
        search.partners();
        search.airtime();
        search.refusals(members, AlertKind::JoinsRefused, |report| &report.refused_joins);
        search.refusals(members, AlertKind::UplinksRefused, |report| &report.refused_uplinks);
        search.downlinks(members);
        search.integrations();
        search.set_aside();
        search.codecs();
        search.quotas();
        search.finish();
    }
}

impl Search<'_> {
    fn note_outages(&mut self) {
        let changes = self.alerts.changes_after(0);
        let ended = changes.filter_map(|(_, one)| Some((&one.alert, one.ended_at?)));
        let all = ended.chain(self.alerts.open().map(|alert| (alert, self.now)));
        for (alert, until) in all.filter(|(alert, _)| alert.key.kind == AlertKind::GatewaySilent) {
            self.returns.insert(alert.key, until);
            self.outages.insert(alert.since, until);
        }
    }

    fn devices(&mut self, is_clock_right: bool) {
        let (state, now) = (self.state, self.now);
        let activity = Activity::new(state, now);
        // A device cannot be heard while no node runs.
        let boots = state.live_members().map(|(_, member)| member.booted_at);
        let running = now.since(boots.min().unwrap_or(now));
        let step = self.clock_step();
        for device in state.devices().filter(|device| !device.is_disabled) {
            let device_state = activity.state(device);
            if device_state == DeviceState::NoKeys {
                let tenant = state.tenant_of(device.application_id);
                self.add_to_group(AlertKind::DeviceWithoutKeys, tenant, || {
                    format!("No frame of {} can be accepted. Enter its keys.", device.name)
                });
            }
            let is_silent = device_state == DeviceState::Silent;
            let is_low = battery_of(device) == BatteryState::Low;
            self.count_codec_failures(device);
            self.values(device);
            self.commands(device);
            self.unknown_to_relay(device);
            if !is_silent && !is_low {
                continue;
            }
            let Some(tenant) = state.tenant_of(device.application_id) else { continue };
            let subject = AlertSubject::Device(device.dev_eui);
            let key = |kind| AlertKey { tenant: Some(tenant), kind, subject };
            if let Some(status) = device.status.filter(|_| is_low) {
                let percent = u32::from(status.battery) * 100 / 254;
                let detail = || format!("It has reported a charge of {percent} %.");
                self.add(key(AlertKind::BatteryLow), &device.name, detail);
            }
            let Some(seen_at) = device.last_seen_at.filter(|_| is_silent) else { continue };
            let (key, limit) = (key(AlertKind::DeviceSilent), activity.limit(device));
            // A device that was heard before the step seems silent for that much longer.
            let is_due_to_step = (step..=step + limit).contains(&now.since(seen_at));
            if self.alerts.get(&key).is_some() {
                self.add(key, &device.name, String::new);
            } else if !is_clock_right || is_due_to_step || running < limit / 3 {
                self.findings.uncertain.insert(AlertKey { subject: AlertSubject::Group, ..key });
            } else if !self.lacks_gateway(device, seen_at, limit) {
                self.add(key, &device.name, || {
                    let at = WallTime::from_unix_secs(seen_at.unix_micros() / 1_000_000);
                    format!("Its last frame came at {at}. Check its battery and its coverage.")
                });
            }
        }
    }

    fn commands(&mut self, device: &Device) {
        let is_recent = |at| self.now.since(at) < COMMAND_FAILURE_COUNTS_FOR;
        let what = if device.queue.iter().any(|item| item.too_long_since.is_some()) {
            "is too long for the data rate, and waits"
        } else if device.downlink_failed_at().is_some_and(is_recent) {
            "has failed"
        } else {
            return;
        };
        let tenant = self.state.tenant_of(device.application_id);
        self.add_to_group(AlertKind::CommandsFailing, tenant, || {
            format!("A downlink for {} {what}. Its events say more.", device.name)
        });
    }

    fn values(&mut self, device: &Device) -> Option<()> {
        let state = self.state;
        // Most devices have no threshold, and need no further lookup.
        device.values.as_ref().and_then(|_| state.thresholds_of(device).next())?;
        let (tenant, kind) = (state.tenant_of(device.application_id), AlertKind::ValueOutOfRange);
        let key = AlertKey { tenant, kind, subject: AlertSubject::Device(device.dev_eui) };
        let open = self.alerts.get(&key);
        let passed = thresholds::passed(state, device, self.now, open)?;
        if open.is_some() || passed.is_certain {
            self.findings.values.insert(key, passed.clone());
        }
        self.add(key, &device.name, || passed.detail);
        Some(())
    }

    /// A device that has got a frame through in another way since the report needs no relay.
    fn unknown_to_relay(&mut self, relay: &Device) -> Option<()> {
        let (state, now) = (self.state, self.now);
        let device = state.unknown_to_relay(relay).find_map(|(report, device)| {
            let is_recent = now.since(report.at) < RELAY_REPORT_KEPT;
            let before = report.at.saturating_sub(RELAY_REPORT_DELAY);
            device.filter(|one| is_recent && !one.is_disabled && one.last_seen_at < Some(before))
        })?;
        let (tenant, kind) = (state.tenant_of(relay.application_id), AlertKind::RelayUnknownDevice);
        let key = AlertKey { tenant, kind, subject: AlertSubject::Device(relay.dev_eui) };
        self.add(key, &relay.name, || {
            format!("It hears {}, which is not among its devices.", device.name)
        });
        Some(())
    }

    /// Returns how far this node's wall clock has been set forward since the node started.
    fn clock_step(&self) -> Duration {
        let view = &self.fleet.view;
        let own = self.state.live_members().find(|(id, _)| *id == view.node);
        let by_wall = own.map_or(Duration::ZERO, |(_, own)| self.now.since(own.booted_at));
        by_wall.saturating_sub(Duration::from_micros(view.now.instant.as_micros()))
    }

    /// Returns whether a gateway's silence explains that of a device. After the gateway's return,
    /// the device gets its whole `limit` again.
    fn lacks_gateway(&mut self, device: &Device, seen_at: WallTime, limit: Duration) -> bool {
        let (state, now, due) = (self.state, self.now, seen_at.saturating_add(limit));
        let is_recent = |until: &WallTime| now.since(*until) <= limit;
        let Some(id) = self.fleet.heard_by.get(&device.dev_eui) else {
            // Its gateway is not known, so take one that fell silent together with it.
            let mut outages = self.outages.range(seen_at..=due.saturating_add(NOTICED_WITHIN));
            return outages.any(|(_, until)| is_recent(until));
        };
        let Some(gateway) = state.gateway(*id) else { return false };
        let Some(path) = self.fleet.paths.get(id) else {
            self.missed.insert(*id);
            return true;
        };
        let keys = [AlertSubject::Gateway(*id), AlertSubject::Group];
        let keys = keys.map(|subject| gateway_key(gateway.tenant_id, subject));
        path.last_seen_at < due
            || !path.is_online(gateway.stats_interval_s)
            || keys.iter().filter_map(|key| self.returns.get(key)).any(is_recent)
    }

    fn gateways(&mut self) {
        let (state, fleet) = (self.state, self.fleet);
        for gateway in state.gateways() {
            let (id, tenant) = (gateway.gateway_id, gateway.tenant_id);
            let key = gateway_key(tenant, AlertSubject::Gateway(id));
            match fleet.paths.get(&id) {
                Some(path) if path.is_online(gateway.stats_interval_s) => {}
                Some(GatewayPath { last_seen_at, .. }) => self.add(key, &gateway.name, || {
                    let at = WallTime::from_unix_secs(last_seen_at.unix_micros() / 1_000_000);
                    format!("No node has heard it since {at}. Check its power and its network.")
                }),
                None if self.missed.contains(&id) || self.alerts.get(&key).is_some() => {
                    let detail = "No node has heard it since the nodes have started.";
                    self.add(key, &gateway.name, || detail.to_owned());
                }
                // It was never connected, or the cluster has forgotten it in a restart.
                None => self.add_to_group(AlertKind::GatewayNotConnected, Some(tenant), || {
                    format!(
                        "Nothing has come from {} since the nodes have started. Check its power, \
                         and the server's address in its settings.",
                        gateway.name
                    )
                }),
            }
        }
    }

    /// The alert of a silent border gateway stands for the relay gateways behind it.
    fn relay_gateways(&mut self) {
        let (state, fleet, now) = (self.state, self.fleet, self.now);
        // No heartbeat is noted while no node runs.
        let boots = state.live_members().map(|(_, member)| member.booted_at);
        let running = now.since(boots.min().unwrap_or(now));
        for relay in state.relay_gateways().filter(|one| one.is_online(now) == Some(false)) {
            let Some(last) = &relay.heartbeat else { continue };
            let (tenant, kind) = (Some(relay.tenant_id), AlertKind::RelayGatewaySilent);
            let is_border_silent = state.gateway(last.border).is_some_and(|border| {
                let path = fleet.paths.get(&last.border);
                !path.is_some_and(|path| path.is_online(border.stats_interval_s))
            });
            if is_border_silent || running < relay.offline_after() / 2 {
                let key = AlertKey { tenant, kind, subject: AlertSubject::Group };
                self.findings.uncertain.insert(key);
                continue;
            }
            self.add_to_group(kind, tenant, || {
                let at = WallTime::from_unix_secs(last.at.unix_micros() / 1_000_000);
                format!(
                    "The last heartbeat of {} came at {at}. Check its power.",
                    relay.settings.name
                )
            });
        }
    }

    fn partners(&mut self) {
        for partner in self.state.partners() {
            if let Some(failure) = partner.failure(self.now) {
                self.add_to_group(AlertKind::RoamingFailing, None, || {
                    format!("{} ({}): {}.", partner.name, partner.net_id, failure.text)
                });
            }
        }
    }

    fn airtime(&mut self) {
        let (state, fleet) = (self.state, self.fleet);
        for (id, uses) in &fleet.airtime {
            let gateway = state.gateway(*id).filter(|one| one.enforce_duty_cycle != Some(false));
            let Some(gateway) = gateway else { continue };
            let (tenant, kind) = (Some(gateway.tenant_id), AlertKind::GatewayAirtime);
            let key = AlertKey { tenant, kind, subject: AlertSubject::Gateway(*id) };
            let group = AlertKey { subject: AlertSubject::Group, ..key };
            let is_open = self.alerts.get(&key).is_some() || self.alerts.get(&group).is_some();
            if let Some(one) = airtime::exhausted(uses, is_open) {
                self.add(key, &gateway.name, || airtime::detail(one));
            }
        }
    }

    fn refusals(
        &mut self,
        members: &[MemberDetails],
        kind: AlertKind,
        listed: fn(&MemberReport) -> &Vec<RefusedFrames>,
    ) {
        let (state, now, alerts) = (self.state, self.now, self.alerts.clone());
        let reports = members.iter().filter_map(|member| member.report.as_ref());
        let reported = reports.flat_map(listed);
        let refused: BTreeMap<DevEui, &str> = reported
            .filter_map(|one| Some((one.dev_eui.parse().ok()?, one.reason.as_str())))
            .collect();
        // The node that has refused the frames may have restarted.
        for alert in alerts.open().filter(|alert| alert.key.kind == kind) {
            if let AlertSubject::Device(dev_eui) = alert.key.subject
                && let Some(device) = state.device(dev_eui).filter(|one| !one.is_disabled)
                && state.tenant_of(device.application_id) == alert.key.tenant
                && device.last_seen_at < Some(alert.since)
                && now.since(alert.since) < REFUSALS_KEPT
            {
                self.findings.uncertain.insert(alert.key);
            }
        }
        for (dev_eui, reason) in refused {
            let Some(device) = state.device(dev_eui).filter(|one| !one.is_disabled) else {
                continue;
            };
            let tenant = state.tenant_of(device.application_id);
            let key = AlertKey { tenant, kind, subject: AlertSubject::Device(dev_eui) };
            self.add(key, &device.name, || format!("The last one: {reason}."));
        }
    }

    fn add(&mut self, key: AlertKey, name: &str, detail: impl FnOnce() -> String) {
        let Some(tenant) = key.tenant else { return };
        let bucket = self.buckets.entry((tenant, key.kind)).or_default();
        if self.alerts.get(&key).is_some() {
            bucket.open += 1;
            self.findings.uncertain.insert(key);
            return;
        }
        bucket.others += 1;
        if bucket.first.len() < SINGLES_MAX && self.kept < ALERTS_MAX {
            self.kept += 1;
            bucket.first.push((key, Finding { name: name.to_owned(), detail: detail(), count: 1 }));
        }
    }

    fn downlinks(&mut self, members: &[MemberDetails]) {
        let reports = members.iter().filter_map(|member| member.report.as_ref());
        let mut sums = BTreeMap::<Id, u64>::new();
        for one in reports.flat_map(|report| &report.failing_downlinks) {
            let tenant = one.tenant_id.parse().ok().filter(|id| self.state.tenant(*id).is_some());
            if let Some(tenant) = tenant {
                *sums.entry(tenant).or_default() += one.failed;
            }
        }
        // A member that does not answer may be the one that fails to send.
        if members.iter().any(|member| member.report.is_none()) {
            let open = self.alerts.open().map(|alert| alert.key);
            self.findings
                .uncertain
                .extend(open.filter(|it| it.kind == AlertKind::DownlinksFailing));
        }
        for (tenant, failed) in sums {
            self.add_to_group(AlertKind::DownlinksFailing, Some(tenant), || {
                format!("In the last ten minutes, {failed} could not be sent. The frames say why.")
            });
        }
    }

    /// For kinds of which a tenant has one alert. It names the first case, and counts all.
    pub(super) fn add_to_group(
        &mut self,
        kind: AlertKind,
        tenant: Option<Id>,
        detail: impl FnOnce() -> String,
    ) {
        let first = || {
            let name = tenant.and_then(|id| self.state.tenant(id)).map(|one| one.name.clone());
            Finding { name: name.unwrap_or_default(), detail: detail(), count: 0 }
        };
        let key = AlertKey { tenant, kind, subject: AlertSubject::Group };
        self.findings.found.entry(key).or_insert_with(first).count += 1;
    }

    fn finish(self) {
        for ((tenant, kind), Bucket { open, others, first }) in self.buckets {
            let key = AlertKey { tenant: Some(tenant), kind, subject: AlertSubject::Group };
            // Two thresholds, or a group of about the maximum would end and begin all the time.
            let max = if self.alerts.get(&key).is_some() { SINGLES_MAX / 2 } else { SINGLES_MAX };
            if others == 0 || (open + others <= max && first.len() == others) {
                self.findings.found.extend(first);
                continue;
            }
            let name = self.state.tenant(tenant).map(|one| one.name.clone()).unwrap_or_default();
            let names: Vec<_> = first.iter().take(3).map(|(_, one)| one.name.as_str()).collect();
            let mut detail = "These are too many for an alert each.".to_owned();
            if !names.is_empty() {
                detail = format!("{detail} Among them: {}.", names.join(", "));
            }
            let count = u32::try_from(others).unwrap_or(u32::MAX);
            self.findings.found.insert(key, Finding { name, detail, count });
        }
    }
}
