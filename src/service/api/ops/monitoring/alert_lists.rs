//! Answers the API's calls about alerts. The alerts come from the node, and their acknowledgements
//! from the history, so both work without a quorum.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use backend::History;
use clock::WallTime;
use eventual_store::{Key, Query, READ_ROWS_MAX, Span};
use futures_util::future::join_all;
use history::{Note, Owner, tables};
use node::alerts::{Notification, Settings, TEST_TOPIC, View};
use reports::alert_text::{channel_name, describe, id_of, is_critical};
use store::alert_recipients::TenantDelivery;
use store::alerts::{Alert, AlertChannel, AlertKey, AlertKind, AlertSubject};
use store::{Id, NodeId, State};

use super::alerts::ListAlerts;
use crate::context::{PAGE_MAX, RequestContext};
use crate::{ApiError, wire};

/// Maximum number of reads for the acknowledgements of one list.
const READS_MAX: usize = 8;
const CHANNELS: [AlertChannel; 2] = [AlertChannel::Mail, AlertChannel::Hook];

/// The alerts that a caller sees.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct AlertScope {
    /// By tenant, whether the caller may acknowledge alerts of devices, and of gateways. The key
    /// `None` stands for the cluster and its members.
    pub(super) rights: BTreeMap<Option<Id>, (bool, bool)>,
    /// The tenants in which the caller is limited, each with the applications that it reaches, and
    /// whether it may change them.
    pub(super) limited: BTreeMap<Id, BTreeMap<Id, bool>>,
}

impl AlertScope {
    /// Returns whether the caller may acknowledge an alert, or `None` if it does not see it.
    fn right(&self, state: &State, key: &AlertKey) -> Option<bool> {
        let (devices, gateways) = *self.rights.get(&key.tenant)?;
        let is_gateway = matches!(
            key.kind,
            AlertKind::GatewaySilent
                | AlertKind::GatewayAirtime
                | AlertKind::GatewayNotConnected
                | AlertKind::RelayGatewaySilent
        );
        match (key.tenant.and_then(|tenant| self.limited.get(&tenant)), key.subject) {
            _ if is_gateway => Some(gateways),
            (None, _) => Some(devices),
            (Some(applications), AlertSubject::Device(dev_eui)) => {
                applications.get(&state.device(dev_eui)?.application_id).copied()
            }
            // The alert of a group names devices and integrations of any application.
            (Some(_), _) => None,
        }
    }

    /// Returns whether the caller sees an alert. An unknown gateway is for all who may register it.
    pub(super) fn sees(&self, state: &State, key: &AlertKey) -> bool {
        let may_register = || self.rights.values().any(|(_, gateways)| *gateways);
        self.right(state, key).is_some()
            || (key.kind == AlertKind::GatewayUnknown && may_register())
    }

    /// Returns whether the caller may acknowledge an alert.
    fn may_acknowledge(&self, state: &State, key: &AlertKey) -> bool {
        self.right(state, key) == Some(true)
    }
}

/// Returns the alerts that the node knows.
pub(super) async fn view_of(cx: &RequestContext) -> Result<View, ApiError> {
    cx.backend.with_node(|node, now| node.alert_view(now)).await
}

pub(super) fn warning(view: &View, is_enabled: bool) -> Option<String> {
    if !is_enabled {
        Some("this node looks for no problems: alerts.enabled is false".to_owned())
    } else if view.leader.is_none() {
        Some("this node has no majority: the cluster's alerts may be outdated".to_owned())
    } else {
        None
    }
}

/// Returns where the acknowledgement of an alert lies, unless its subject is deleted.
fn key_of(state: &State, alert: &Alert) -> Option<Key> {
    let owner = match alert.key.subject {
        AlertSubject::Cluster => Owner::Network,
        AlertSubject::Node(id) => Owner::Node(id.0),
        AlertSubject::Group => Owner::Tenant(alert.key.tenant?.0),
        AlertSubject::Gateway(eui) => state.gateway_owner(eui)?,
        AlertSubject::Device(eui) => state.device_owner(eui)?,
    };
    Some(Note::acknowledgement_key(owner, alert.key.kind as u16, alert.since).1)
}

fn names(state: &State, members: &BTreeSet<u64>) -> String {
    let names: Vec<_> = members.iter().map(|id| state.member_name(NodeId(*id))).collect();
    names.join(", ")
}

pub(super) async fn list(
    history: &dyn History,
    view: &View,
    scope: &AlertScope,
    request: &ListAlerts,
    kinds: &[AlertKind],
) -> wire::AlertList {
    let ListAlerts { query, ended, .. } = request;
    let offset = query.offset;
    let limit = query.limit.min(PAGE_MAX);
    let cluster = view.state.alerts();
    let mut all: Vec<(&Alert, Option<WallTime>)> = Vec::new();
    for alerts in [&cluster, &view.own] {
        if *ended {
            let changes = alerts.changes_after(0).filter(|(_, one)| one.ended_at.is_some());
            all.extend(changes.map(|(_, one)| (&one.alert, one.ended_at)));
        } else {
            all.extend(alerts.open().map(|alert| (alert, None)));
        }
    }
    all.retain(|(alert, _)| scope.sees(&view.state, &alert.key));
    all.retain(|(alert, _)| kinds.is_empty() || kinds.contains(&alert.key.kind));
    all.sort_by_key(|(alert, ended_at)| Reverse(ended_at.unwrap_or(alert.since)));
    let keys: Vec<_> = all.iter().map(|(alert, _)| key_of(&view.state, alert)).collect();
    let (notes, warning) = acknowledgements(history, &view.state, &keys).await;
    let mut list =
        wire::AlertList { warnings: warning.into_iter().collect(), ..Default::default() };
    for ((alert, ended_at), key) in all.into_iter().zip(keys) {
        let note = key.and_then(|key| notes.get(&key));
        if list.total_count >= offset && list.total_count - offset < limit {
            list.result.push(wire::Alert {
                acknowledgement: note.cloned().map(|Note { text, author, written_at }| {
                    wire::Acknowledgement { author, comment: text, written_at }
                }),
                can_acknowledge: !ended && scope.may_acknowledge(&view.state, &alert.key),
                ..describe(alert, ended_at)
            });
        }
        list.total_count += 1;
        list.unacknowledged += u32::from(note.is_none());
        list.critical += u32::from(note.is_none() && is_critical(alert.key.kind));
    }
    list
}

/// Reads the acknowledgements between the lowest and the highest key, and says what may be missing.
async fn acknowledgements(
    history: &dyn History,
    state: &State,
    keys: &[Option<Key>],
) -> (BTreeMap<Key, Note>, Option<String>) {
    let (mut notes, mut warning) = (BTreeMap::new(), None);
    let ends = keys.iter().flatten().min().zip(keys.iter().flatten().max());
    let mut rest = ends.map(|(from, to)| Span { from: *from, to: *to });
    for _ in 0..READS_MAX {
        let Some(span) = rest else { break };
        let (table, limit, filter) = (tables::ACKNOWLEDGEMENTS, READ_ROWS_MAX, Vec::new());
        let query = Query { table, subject: None, span, newest_first: true, limit, filter };
        let answer = match history.read(query).await {
            Ok(answer) => answer,
            Err(error) => return (notes, Some(format!("acknowledgements are missing: {error}"))),
        };
        notes.extend(answer.rows.iter().filter_map(|row| Some((row.key, Note::from_row(row)?))));
        if answer.may_be_outdated() {
            let missing = names(state, &answer.missing);
            warning = Some(format!("acknowledgements may be outdated: no answer from {missing}"));
        }
        rest = answer.rest;
    }
    let cut = rest.map(|_| "the acknowledgements of the oldest alerts were not read".to_owned());
    (notes, cut.or(warning))
}

pub(super) async fn acknowledge(
    history: &dyn History,
    view: &View,
    scope: &AlertScope,
    id: &str,
    note: Option<Note>,
) -> Result<wire::AlertReceipt, ApiError> {
    let cluster = view.state.alerts();
    let alert = cluster.open().chain(view.own.open()).find(|one| id_of(one) == id);
    let alert = alert.filter(|alert| scope.sees(&view.state, &alert.key));
    let Some((alert, key)) = alert.and_then(|one| Some((one, key_of(&view.state, one)?))) else {
        let id: String = id.chars().take(80).collect();
        return Err(ApiError::NotFound(format!("there is no open alert `{id}`")));
    };
    if !scope.may_acknowledge(&view.state, &alert.key) {
        let why = "this needs an administrator of what the alert is about";
        return Err(ApiError::PermissionDenied(why.to_owned()));
    }
    let value = note.map(|note| note.to_bytes()).transpose();
    let value = value.map_err(|error| ApiError::invalid("comment", error.to_string()))?;
    let receipt = history.write(tables::ACKNOWLEDGEMENTS, key, value).await?;
    let missing = Some(&receipt.missing).filter(|missing| !missing.is_empty());
    let warning = missing.map(|all| format!("not yet known to {}", names(&view.state, all)));
    Ok(wire::AlertReceipt { warnings: warning.into_iter().collect() })
}

pub(super) fn channels(settings: Option<&Settings>, view: &View) -> wire::AlertChannels {
    let describe = |channel: AlertChannel| {
        let name = channel_name(channel).to_owned();
        let Some(target) = settings.and_then(|all| all.targets.get(&channel)) else {
            return wire::AlertChannel { name, ..Default::default() };
        };
        let delivery = view.state.alert_delivery(channel);
        let waiting = view.state.last_alert_change().saturating_sub(delivery.sent);
        wire::AlertChannel {
            name,
            target: target.clone(),
            waiting: u32::try_from(waiting).unwrap_or(u32::MAX),
            sent_at: delivery.sent_at,
            error: delivery.error,
        }
    };
    let (name, target) = ("mqtt".to_owned(), "$SYS/alerts/#".to_owned());
    let mqtt = wire::AlertChannel { name, target, ..Default::default() };
    let tenants = settings.filter(|it| it.mails_tenants).and_then(|_| mail_of_tenants(&view.state));
    wire::AlertChannels {
        node: view.name.clone(),
        is_enabled: settings.is_some(),
        channels: [mqtt].into_iter().chain(CHANNELS.map(describe)).chain(tenants).collect(),
    }
}

/// Sums up the mail of all tenants, if any has recipients.
fn mail_of_tenants(state: &State) -> Option<wire::AlertChannel> {
    let mut sum = wire::AlertChannel { name: "tenants".to_owned(), ..Default::default() };
    for (before, tenant) in state.tenants_with_recipients().enumerate() {
        let TenantDelivery { delivery, waiting } = state.tenant_delivery(tenant);
        sum.target = match before {
            0 => "the recipients of 1 tenant".to_owned(),
            _ => format!("the recipients of {} tenants", before + 1),
        };
        sum.waiting = sum.waiting.saturating_add(u32::try_from(waiting).unwrap_or(u32::MAX));
        sum.sent_at = sum.sent_at.max(delivery.sent_at);
        if let Some(tenant) = state.tenant(tenant).filter(|_| !delivery.error.is_empty()) {
            sum.error = format!("for {}, {}", tenant.name, delivery.error);
        }
    }
    Some(sum).filter(|sum| !sum.target.is_empty())
}

/// The test passes no limit and waits for no leader: it shows whether this node can send.
pub(super) async fn test(
    cx: &RequestContext,
    view: &View,
) -> Result<wire::AlertChannels, ApiError> {
    let outbound = cx.backend.outbound()?;
    let mut report = channels(outbound.alert_settings().as_ref(), view);
    if !report.is_enabled {
        return Err(ApiError::Conflict("alerts.enabled is false on this node".to_owned()));
    }
    let (notification, now) = (&Notification::test(view), view.now.wall);
    let copy = notification.clone();
    cx.backend.with_node(move |node, now| node.handle_alert_test(now, &copy)).await?;
    // The recipients of a tenant have their own test.
    report.channels.truncate(1 + CHANNELS.len());
    let Some((mqtt, others)) = report.channels.split_first_mut() else { return Ok(report) };
    (mqtt.target, mqtt.sent_at) = (TEST_TOPIC.to_owned(), Some(now));
    let set_up = others.iter_mut().zip(CHANNELS).filter(|(one, _)| !one.target.is_empty());
    let tries = set_up.map(|(one, channel)| async move {
        let result = outbound.notify(channel, notification.clone()).await;
        let result = result.unwrap_or_else(|error| Err(error.to_string()));
        (one.sent_at, one.error) =
            (result.is_ok().then_some(now), result.err().unwrap_or_default());
    });
    join_all(tries.collect::<Vec<_>>()).await;
    Ok(report)
}
