//! The alerts of the cluster: which are open, the latest changes, and how far each channel has sent
//! them. The leader decides and sends. Because all this is replicated, the next leader neither
//! repeats an alert nor forgets one that was not sent.

use std::sync::Arc;

use clock::WallTime;
use imbl::OrdMap;
use lorawan::{DevEui, GatewayEui};
use minicbor::{Decode, Encode};

use crate::apply::ApplyResult;
use crate::{Id, NodeId, Refusal, Reply, State};

/// Maximum number of open alerts.
pub const ALERTS_MAX: usize = 5_000;
/// How many of the latest changes are kept.
pub const ALERT_CHANGES_MAX: usize = 2_000;
/// Maximum number of steps in one [`crate::Command::RecordAlerts`].
pub const ALERT_STEPS_MAX: usize = 128;

/// What is wrong. Acknowledgements are stored under these numbers, too.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
#[cbor(index_only)]
pub enum AlertKind {
    /// A node is not in contact with a majority.
    #[n(0)]
    NoMajority = 0,
    /// The leader does not reach a member.
    #[n(1)]
    MemberDown = 1,
    /// A member's disk is full, or almost.
    #[n(2)]
    Disk = 2,
    /// A member's clock is wrong.
    #[n(3)]
    Clock = 3,
    /// A member's TLS certificate is near its end.
    #[n(4)]
    Certificate = 4,
    /// The history has too few copies.
    #[n(5)]
    HistoryCopies = 5,
    /// No node hears a gateway.
    #[n(6)]
    GatewaySilent = 6,
    /// A device has missed several uplinks.
    #[n(7)]
    DeviceSilent = 7,
    /// A device reports a low battery.
    #[n(8)]
    BatteryLow = 8,
    /// The join-requests of a device are refused.
    #[n(9)]
    JoinsRefused = 9,
    /// Integrations of a tenant fail, or the log will drop what they have not delivered.
    #[n(10)]
    IntegrationBehind = 10,
    /// A member drops frames because it cannot keep up.
    #[n(11)]
    Overloaded = 11,
    /// A gateway has no air time left for answers.
    #[n(12)]
    GatewayAirtime = 12,
    /// Integrations of a tenant have set events aside.
    #[n(13)]
    IntegrationSetAside = 13,
    /// Codecs of a tenant keep failing.
    #[n(14)]
    CodecFailing = 14,
    /// A member has dropped frames.
    #[n(15)]
    FramesDropped = 15,
    /// A decoded value has passed a threshold.
    #[n(16)]
    ValueOutOfRange = 16,
    /// Gateways send without being registered.
    #[n(17)]
    GatewayUnknown = 17,
    /// No running node has ever heard some gateways of a tenant.
    #[n(18)]
    GatewayNotConnected = 18,
    /// Devices of a tenant have neither root keys nor a session.
    #[n(19)]
    DeviceWithoutKeys = 19,
    /// Many downlinks of a tenant are not sent.
    #[n(20)]
    DownlinksFailing = 20,
    /// A member has dropped MQTT messages or other data that is no frame.
    #[n(21)]
    DataDropped = 21,
    /// A member does not hear another one that runs.
    #[n(22)]
    LinkDown = 22,
    /// A member's scheduled backup has failed.
    #[n(23)]
    BackupFailed = 23,
    /// A restored or recovered node has found a node of the cluster that it was made from.
    #[n(24)]
    SplitBrain = 24,
    /// The uplinks of a device are refused.
    #[n(25)]
    UplinksRefused = 25,
    /// The records of the audit log wait for its target, or for the history.
    #[n(26)]
    AuditBehind = 26,
    /// A tenant has used up a quota.
    #[n(27)]
    QuotaReached = 27,
    /// The heartbeats of some relay gateways of a tenant have stopped.
    #[n(28)]
    RelayGatewaySilent = 28,
    /// A relay hears a device of its application that is not among its devices.
    #[n(29)]
    RelayUnknownDevice = 29,
    /// Calls to some roaming partners fail.
    #[n(30)]
    RoamingFailing = 30,
    /// Queued downlinks of some devices of a tenant have failed, or are too long to be sent.
    #[n(31)]
    CommandsFailing = 31,
}

/// What an alert is about.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
pub enum AlertSubject {
    /// The cluster as a whole.
    #[n(0)]
    Cluster,
    /// A member.
    #[n(1)]
    Node(#[n(0)] NodeId),
    /// More devices or gateways of the tenant than get an alert each.
    #[n(2)]
    Group,
    /// A gateway.
    #[n(3)]
    Gateway(#[n(0)] GatewayEui),
    /// A device.
    #[n(4)]
    Device(#[n(0)] DevEui),
}

/// Names an open alert. Those of the cluster and its members sort first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
pub struct AlertKey {
    /// Who sees it, beside the global administrators.
    #[n(0)]
    pub tenant: Option<Id>,
    /// What is wrong.
    #[n(1)]
    pub kind: AlertKind,
    /// What it is about.
    #[n(2)]
    pub subject: AlertSubject,
}

/// One alert.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Alert {
    /// Its name among the open alerts.
    #[n(0)]
    pub key: AlertKey,
    /// The name of its subject when it was raised.
    #[n(1)]
    pub name: String,
    /// What was seen, and what to do.
    #[n(2)]
    pub detail: String,
    /// How many devices or gateways a group has; otherwise 1.
    #[n(3)]
    pub count: u32,
    /// The `count` of the last change that told of it.
    #[n(4)]
    pub told_count: u32,
    /// When the problem was first seen.
    #[n(5)]
    pub since: WallTime,
}

/// What people are told: an alert was raised, has got worse, or has ended.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct AlertChange {
    /// The alert.
    #[n(0)]
    pub alert: Alert,
    /// When it ended, if this is its all-clear.
    #[n(1)]
    pub ended_at: Option<WallTime>,
}

/// One decision about an alert. Taking it twice changes nothing.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub enum AlertStep {
    /// Open an alert, unless its key has one.
    #[n(0)]
    Raise(#[n(0)] Alert),
    /// Give an open group another size.
    #[n(1)]
    Count(#[n(0)] AlertKey, #[n(1)] u32),
    /// End the alert that began at this time.
    #[n(2)]
    Clear(#[n(0)] AlertKey, #[n(1)] WallTime),
    /// Give an open alert another detail, and tell people again if the flag is set. Only for
    /// [`AlertKind::ValueOutOfRange`], whose feature it needs.
    #[n(3)]
    Detail(#[n(0)] AlertKey, #[n(1)] String, #[n(2)] bool),
}

/// A way by which notifications leave the cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
#[cbor(index_only)]
pub enum AlertChannel {
    /// E-mail.
    #[n(0)]
    Mail,
    /// An HTTP request.
    #[n(1)]
    Hook,
}

/// How far a channel has come.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct AlertDelivery {
    /// The number of the last change that was sent.
    #[n(0)]
    pub sent: u64,
    /// When it was sent.
    #[n(1)]
    pub sent_at: Option<WallTime>,
    /// Why the try after that has failed, or else who has refused it; empty if all is well.
    #[n(2)]
    pub error: String,
}

/// Open alerts and their latest changes. A clone shares its memory.
#[derive(Clone, Debug, Default)]
pub struct Alerts {
    open: OrdMap<AlertKey, Arc<Alert>>,
    changes: OrdMap<u64, Arc<AlertChange>>,
}

impl Alerts {
    /// Returns the open alerts, in the order of their keys.
    pub fn open(&self) -> impl ExactSizeIterator<Item = &Alert> {
        self.open.values().map(Arc::as_ref)
    }

    /// Returns the open alert with this key.
    pub fn get(&self, key: &AlertKey) -> Option<&Alert> {
        self.open.get(key).map(Arc::as_ref)
    }

    /// Returns the number of the latest change. The first has the number 1.
    pub fn last_change(&self) -> u64 {
        self.changes.get_max().map_or(0, |(number, _)| *number)
    }

    /// Returns the changes that are still kept and have a number above `after`, oldest first.
    pub fn changes_after(&self, after: u64) -> impl Iterator<Item = (u64, &AlertChange)> {
        let later = self.changes.range(after.saturating_add(1)..);
        later.map(|(number, change)| (*number, change.as_ref()))
    }

    /// Like [`Self::changes_after`], for one tenant.
    pub fn changes_of(&self, tenant: Id, after: u64) -> impl Iterator<Item = (u64, &AlertChange)> {
        self.changes_after(after).filter(move |(_, one)| one.alert.key.tenant == Some(tenant))
    }

    /// Takes one step at the time `now`.
    pub fn take(&mut self, step: &AlertStep, now: WallTime) {
        match step {
            AlertStep::Raise(alert) => {
                if self.open.len() < ALERTS_MAX && !self.open.contains_key(&alert.key) {
                    self.open.insert(alert.key, Arc::new(alert.clone()));
                    self.tell(alert.clone(), None);
                }
            }
            AlertStep::Count(key, count) => {
                let Some(alert) = self.open.get_mut(key).map(Arc::make_mut) else { return };
                alert.count = *count;
                if *count / 2 >= alert.told_count.max(1) {
                    alert.told_count = *count;
                    let alert = alert.clone();
                    self.tell(alert, None);
                }
            }
            AlertStep::Detail(key, detail, is_news) => {
                let Some(alert) = self.open.get_mut(key).map(Arc::make_mut) else { return };
                if core::mem::replace(&mut alert.detail, detail.clone()) != *detail && *is_news {
                    let alert = alert.clone();
                    self.tell(alert, None);
                }
            }
            AlertStep::Clear(key, since) => {
                if let Some(alert) = self.get(key).filter(|one| one.since == *since).cloned() {
                    self.open.remove(key);
                    self.tell(alert, Some(now.max(*since)));
                }
            }
        }
    }

    fn tell(&mut self, alert: Alert, ended_at: Option<WallTime>) {
        self.changes.insert(self.last_change() + 1, Arc::new(AlertChange { alert, ended_at }));
        if self.changes.len() > ALERT_CHANGES_MAX
            && let Some(oldest) = self.changes.get_min().map(|(number, _)| *number)
        {
            self.changes.remove(&oldest);
        }
    }
}

impl State {
    /// Returns the alerts of the cluster.
    pub fn alerts(&self) -> Alerts {
        Alerts { open: self.open_alerts.clone(), changes: self.alert_changes.clone() }
    }

    /// Returns [`Alerts::last_change`] of the cluster's alerts.
    pub fn last_alert_change(&self) -> u64 {
        self.alert_changes.get_max().map_or(0, |(number, _)| *number)
    }

    /// Returns how far a channel has sent the changes of the cluster's alerts.
    pub fn alert_delivery(&self, channel: AlertChannel) -> AlertDelivery {
        self.alert_deliveries.get(&channel).cloned().unwrap_or_default()
    }

    pub(crate) fn record_alerts(&mut self, steps: &[AlertStep]) -> ApplyResult {
        if steps.len() > ALERT_STEPS_MAX {
            return Err(Refusal::LimitReached(format!("at most {ALERT_STEPS_MAX} alerts at once")));
        }
        let mut alerts = self.alerts();
        let before = alerts.last_change();
        for step in steps {
            alerts.take(step, self.time());
        }
        self.count_tenant_changes(&alerts, before);
        (self.open_alerts, self.alert_changes) = (alerts.open, alerts.changes);
        Ok(Reply::Done)
    }

    /// A former leader can report late, so a channel never goes back.
    pub(crate) fn record_alert_delivery(
        &mut self,
        channel: AlertChannel,
        delivery: &AlertDelivery,
    ) -> ApplyResult {
        if delivery.sent > self.last_alert_change() {
            return Err(Refusal::NotFound(format!("change {} of alerts", delivery.sent)));
        }
        if delivery.sent >= self.alert_delivery(channel).sent {
            self.alert_deliveries.insert(channel, delivery.clone());
        }
        Ok(Reply::Done)
    }
}
