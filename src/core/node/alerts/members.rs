//! Finds the problems of the members and of the history, and those that a node has by itself.

use std::collections::BTreeSet;

use eventual_store::{Shortage, Status};
use reports::{BackupStatus, MemberAlert, MemberDetails};
use store::NodeId;
use store::alerts::{AlertKey, AlertKind, AlertSubject};

use super::rules::Finding;
use super::{Findings, View};

const NO_MAJORITY: &str = "It reaches no leader, so it refuses changes and buffers frames. Bring \
                           the other nodes back, or mend the network.";
const SPLIT_BRAIN: &str = "It was restored or recovered from a cluster that still runs, so it \
                           serves no gateways. Decide which of the two shall stay.";
const DISK_FULL: &str = "Less than storage.reserve is free under the data folder. Free some space.";
const DISK_STALLED: &str = "It hangs, or takes seconds for a write, so the node is not ready. \
                            Check the disk and the kernel's log.";
const OVERLOADED: &str = "Frames arrive faster than it can handle them. Look for a gateway that \
                          floods it, or give it a faster machine.";

const fn about(node: NodeId, kind: AlertKind) -> AlertKey {
    AlertKey { tenant: None, kind, subject: AlertSubject::Node(node) }
}

const fn about_cluster(kind: AlertKind) -> AlertKey {
    AlertKey { tenant: None, kind, subject: AlertSubject::Cluster }
}

fn cluster_name(view: &View) -> &str {
    view.state.cluster().map_or("", |cluster| &cluster.name)
}

impl Findings {
    /// Returns the problems that keep a node from the log, so that it must tell of them itself.
    pub fn of_own(view: &View) -> Self {
        let mut findings = Self::of_local_deliveries(view);
        let disk = about(view.node, AlertKind::Disk);
        if view.is_stopped_by_disk && view.state.alerts().get(&disk).is_some() {
            findings.uncertain.insert(disk);
        } else if view.is_stopped_by_disk {
            findings.add(disk, &view.name, DISK_FULL.to_owned());
            if view.leader.is_some_and(|leader| leader != view.node) {
                findings.left_to_leader.insert(disk);
            }
        }
        if view.is_stalled_alone {
            findings.add(disk, &view.name, DISK_STALLED.to_owned());
        }
        if view.is_halted {
            findings.add(about(view.node, AlertKind::SplitBrain), &view.name, SPLIT_BRAIN.into());
        }
        if view.leader.is_none() {
            findings.add(about(view.node, AlertKind::NoMajority), &view.name, NO_MAJORITY.into());
            let loss = about(view.node, AlertKind::FramesDropped);
            let is_new = !view.recent_loss.is_empty() && view.state.alerts().get(&loss).is_none();
            if is_new {
                findings.add(loss, &view.name, view.recent_loss.clone());
            }
        }
        findings
    }

    fn of_local_deliveries(view: &View) -> Self {
        // It is about this node, because the majority has its own alert for the tenant.
        let (mut findings, key) = (Self::default(), about(view.node, AlertKind::IntegrationBehind));
        for (id, local) in view.local_deliveries.iter().filter(|(_, it)| !it.error.is_empty()) {
            let Some(one) = view.state.integration(*id) else { continue };
            let detail = format!(
                "The events for {} wait on {}, because the last try has failed: {}.",
                one.name, view.name, local.error
            );
            let first = Finding { name: view.name.clone(), detail, count: 0 };
            findings.found.entry(key).or_insert(first).count += 1;
        }
        findings
    }

    /// Returns the problems in the members' reports and in this node's history.
    pub fn of_cluster(view: &View, members: &[MemberDetails], history: Option<&Status>) -> Self {
        let mut findings = Self::default();
        for member in members {
            findings.add_member(member);
            findings.add_loss(member);
            findings.add_link(member, members);
            findings.add_backup(member);
        }
        findings.add_drops(view, members);
        findings.add_unknown_gateways(view, members);
        let key = about_cluster(AlertKind::HistoryCopies);
        let Some(history) = history else {
            findings.uncertain.insert(key);
            return findings;
        };
        // A single server has one copy of everything, and its operator knows that.
        let is_news =
            |one: &Shortage| members.len() > 1 || !matches!(one, Shortage::NotEnoughMembers { .. });
        if let Some(shortage) = history.tables.iter().find_map(|one| one.shortage.filter(is_news)) {
            findings.add(key, cluster_name(view), format!("{shortage}."));
        }
        findings
    }

    /// While a member is overloaded, that alert tells of its drops.
    fn add_loss(&mut self, member: &MemberDetails) {
        let key = about(NodeId(member.info.node_id), AlertKind::FramesDropped);
        match member.report.as_ref().filter(|report| !report.overloaded) {
            Some(report) if report.recent_loss.is_empty() => {}
            Some(report) => self.add(key, &member.info.name, report.recent_loss.clone()),
            None => self.uncertain.extend([key]),
        }
    }

    fn add_link(&mut self, member: &MemberDetails, all: &[MemberDetails]) {
        let key = about(NodeId(member.info.node_id), AlertKind::LinkDown);
        let Some(report) = &member.report else { return };
        let running = all.iter().filter(|other| other.info.running).map(|other| &*other.info.name);
        let unheard: Vec<_> =
            running.filter(|name| !report.hears.iter().any(|it| it == name)).collect();
        if !unheard.is_empty() && member.alerts.contains(&MemberAlert::Partitioned) {
            let names = unheard.join(", ");
            let detail = format!("It does not hear {names}. Check the firewalls between them.");
            self.add(key, &member.info.name, detail);
        }
    }

    fn add_backup(&mut self, member: &MemberDetails) {
        let key = about(NodeId(member.info.node_id), AlertKind::BackupFailed);
        match member.report.as_ref().map(|report| report.backups.as_ref()) {
            Some(Some(backups)) if !backups.error.is_empty() => {
                self.add(key, &member.info.name, format!("The last try: {}.", backups.error));
            }
            Some(Some(BackupStatus { is_running: true, .. })) | None => {
                self.uncertain.extend([key])
            }
            Some(_) => {}
        }
    }

    /// Every member counts what the replicated state drops, so they share one alert.
    fn add_drops(&mut self, view: &View, members: &[MemberDetails]) {
        if let Some(detail) = super::access::audit_delay(&view.state) {
            self.add(about_cluster(AlertKind::AuditBehind), cluster_name(view), detail);
        }
        let mut reports =
            members.iter().filter_map(|one| Some((&one.info.name, one.report.as_ref()?)));
        if let Some((name, report)) = reports.find(|(_, it)| !it.recent_drops.is_empty()) {
            let detail = format!("{name} reports this. {}", report.recent_drops);
            self.add(about_cluster(AlertKind::DataDropped), cluster_name(view), detail);
        }
    }

    fn add_unknown_gateways(&mut self, view: &View, members: &[MemberDetails]) {
        let reports = members.iter().filter_map(|member| member.report.as_ref());
        let all: BTreeSet<_> = reports.flat_map(|report| &report.unknown_gateways).collect();
        let Some(first) = all.first() else { return };
        let finding = Finding {
            name: cluster_name(view).to_owned(),
            detail: format!("The frames of {first} are ignored until it is registered."),
            count: u32::try_from(all.len()).unwrap_or(u32::MAX),
        };
        self.found.insert(about_cluster(AlertKind::GatewayUnknown), finding);
    }

    fn add_member(&mut self, member: &MemberDetails) {
        let (info, report) = (&member.info, member.report.as_ref());
        let key = |kind| about(NodeId(info.node_id), kind);
        if report.is_none() || !info.running {
            self.uncertain
                .extend([AlertKind::Disk, AlertKind::Certificate, AlertKind::Overloaded].map(key));
        }
        if report.is_some_and(|report| report.overloaded) {
            self.add(key(AlertKind::Overloaded), &info.name, OVERLOADED.to_owned());
        }
        if info.clock_offset.is_none() || !info.running {
            self.uncertain.insert(key(AlertKind::Clock));
        }
        match report.and_then(|report| report.history.as_ref()) {
            Some(history) if !history.file_error.is_empty() => {
                let detail = format!("{} has no file for it: {}", info.name, history.file_error);
                self.add(key(AlertKind::HistoryCopies), &info.name, detail);
            }
            Some(history) if history.disk_full => {
                let detail = format!("{} has no room for it. Free some space there.", info.name);
                self.add(key(AlertKind::HistoryCopies), &info.name, detail);
            }
            Some(_) => {}
            None => self.uncertain.extend([key(AlertKind::HistoryCopies)]),
        }
        for alert in &member.alerts {
            let (kind, detail) = match alert {
                MemberAlert::Disconnected => {
                    let text = format!(
                        "It does not answer at {}. Start it, or check the network to it.",
                        info.address
                    );
                    (AlertKind::MemberDown, text)
                }
                MemberAlert::DiskAlmostFull if info.disk_full => {
                    (AlertKind::Disk, DISK_FULL.to_owned())
                }
                MemberAlert::DiskAlmostFull => {
                    (AlertKind::Disk, "More than 80 % of it is in use. Free some space.".to_owned())
                }
                // A leader on such a disk cannot commit the alert, and tells of it itself.
                MemberAlert::DiskStalled if info.leads => continue,
                MemberAlert::DiskStalled => (AlertKind::Disk, DISK_STALLED.to_owned()),
                MemberAlert::ClockSkew => {
                    let text = "It is more than 2 s away from the others. Set it by NTP.";
                    (AlertKind::Clock, text.to_owned())
                }
                MemberAlert::CertExpiring => {
                    let end = report.and_then(|report| report.certificate_expires_at);
                    let end = end.map(|at| format!("It is valid until {at}. ")).unwrap_or_default();
                    (AlertKind::Certificate, format!("{end}Renew it."))
                }
                MemberAlert::SystemMemoryHighWatermark
                | MemberAlert::RaftNoLeader
                | MemberAlert::ReplicationLag
                | MemberAlert::Partitioned => continue,
            };
            self.add(key(kind), &info.name, detail);
        }
    }
}
