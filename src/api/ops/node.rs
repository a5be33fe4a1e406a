//! API operations on this node and on the cluster. This module also handles requests for the event
//! log and for the `tern watch` feed.

use std::collections::BTreeMap;

use lorawan::{DevEui, GatewayEui};
use secrets::Secret;
use store::levels::FINISH_FIRST;
use store::limits::MEMBERS_MAX;
use store::{Command, Feature, ShareStrategy};

use crate::context::{Action, RequestContext, denied, parse_eui};
use crate::effect::ClusterRequest;
use crate::error::ApiError;
use crate::feed::{EventReader, TenantScope, Watcher};
use crate::operation::{EventFilter, MemberFilter, Outcome, WatchFilter};
use crate::wire::{ClusterSettings, Empty, WatchLine};

/// Default number of events per page.
const EVENTS_DEFAULT: u32 = 100;
/// Maximum number of events per page, even if the caller requests more.
const EVENTS_MAX: u32 = 1_000;
/// Minimum length of a backup passphrase, in characters. Anyone who obtains the backup file could
/// brute-force a short passphrase.
const PASSPHRASE_MIN: usize = 8;

/// Returns the error for a change that has to wait until the cluster upgrade is finished. Nodes
/// that run an older Tern version could not decode the resulting Raft log entry.
pub(crate) fn unfinished_upgrade() -> ApiError {
    ApiError::Conflict(format!("this is switched off until an upgrade is finished: {FINISH_FIRST}"))
}

impl RequestContext<'_> {
    /// Returns the tenants whose events and live activity the caller is allowed to see.
    fn tenant_scope(&self) -> TenantScope {
        if self.caller.is_admin {
            return TenantScope::All;
        }
        let state = self.view.state;
        let tenants = state.tenants().map(|one| one.id);
        TenantScope::Tenants(tenants.filter(|id| self.rights(*id).read).collect())
    }

    pub(crate) fn read_events(&self, filter: &EventFilter) -> Result<Action, ApiError> {
        let state = self.view.state;
        let application = match filter.application_id.as_str() {
            "" => None,
            text => Some(self.application(text)?.id),
        };
        // Accept any well-formed DevEUI without looking it up, so that a deleted device's events
        // remain readable.
        let device = match filter.dev_eui.as_str() {
            "" => None,
            text => match text.parse::<DevEui>() {
                Ok(dev_eui) => Some(dev_eui),
                Err(_) => Some(self.device(text)?.0.dev_eui),
            },
        };
        let from = filter.after.map_or(state.next_event(), |after| after.saturating_add(1));
        let limit = if filter.limit == 0 { EVENTS_DEFAULT } else { filter.limit.min(EVENTS_MAX) };
        let reader = EventReader::new(from.max(1), limit, application, device, self.tenant_scope());
        Ok(Action::Read { reader, wait: filter.wait })
    }

    pub(crate) fn watch(&self, filter: &WatchFilter) -> Result<Action, ApiError> {
        let device = match filter.dev_eui.as_str() {
            "" => None,
            text => match text.parse::<DevEui>() {
                Ok(dev_eui) => Some(dev_eui),
                Err(_) => Some(self.device(text)?.0.dev_eui),
            },
        };
        let gateway = match filter.gateway_id.as_str() {
            "" => None,
            text => Some(parse_eui::<GatewayEui>("gatewayId", text)?),
        };
        let watcher =
            Watcher { after: filter.after, device, gateway, tenant_scope: self.tenant_scope() };
        Ok(Action::Watch { watcher, wait: filter.wait })
    }

    pub(crate) fn watch_members(&self, filter: &MemberFilter) -> Result<Action, ApiError> {
        if !self.caller.is_admin {
            return Err(denied("a global administrator"));
        }
        Ok(Action::WatchMembers { after: filter.after, wait: filter.wait })
    }

    pub(crate) fn get_node(&self) -> Result<Action, ApiError> {
        let state = self.view.state;
        let mut info = self.view.node.info();
        info.state = self.view.node.state();
        info.applied = state.applied_index();
        info.events = (state.first_event(), state.next_event());
        info.counts = BTreeMap::new();
        for (kind, count) in [
            ("tenants", state.tenants().count()),
            ("users", state.users().count()),
            ("applications", state.applications().count()),
            ("gateways", state.gateways().count()),
            ("devices", state.device_count()),
        ] {
            info.counts.insert(kind.to_owned(), u64::try_from(count).unwrap_or(u64::MAX));
        }
        if !self.caller.is_admin {
            info.data = String::new();
            info.counts.clear();
        }
        Ok(Action::Respond(Outcome::Node(Box::new(info))))
    }

    pub(crate) fn note_refusals(&self, reason: &str, count: u64) -> Result<Action, ApiError> {
        self.need_admin()?;
        Ok(Action::Report(WatchLine {
            time: self.view.now.wall,
            kind: "http".to_owned(),
            verdict: match count {
                1 => format!("request refused: {reason}"),
                count => format!("{count} requests refused: {reason}"),
            },
            ..WatchLine::default()
        }))
    }

    /// Describes the cluster. Only a global administrator can see the cluster description, because
    /// it contains the nodes' addresses.
    pub(crate) fn get_cluster(&self, request: ClusterRequest) -> Result<Action, ApiError> {
        if self.caller.is_admin {
            return Ok(Action::Host(request));
        }
        Err(ApiError::PermissionDenied("this needs a global administrator".into()))
    }

    /// Reports which nodes can reach each other. Only global administrators can see this report.
    pub(crate) fn get_partitions(&self) -> Result<Action, ApiError> {
        if !self.caller.is_admin {
            return Err(denied("a global administrator"));
        }
        Ok(Action::Respond(Outcome::Partitions(Box::new(self.view.node.partitions()))))
    }

    pub(crate) fn get_cluster_settings(&self) -> Result<Action, ApiError> {
        if !self.caller.is_admin {
            return Err(denied("a global administrator"));
        }
        let rules = self.view.node.clean_rules();
        let mut settings = ClusterSettings {
            autoclean: Some(lenient::duration_text(rules.after)),
            min_members: u32::try_from(rules.min_members).ok(),
            shared_strategy: Some(self.view.state.share_strategy().name().to_owned()),
            ..ClusterSettings::default()
        };
        for (limit, _, value) in settings.limits() {
            *value = Some(self.view.state.mqtt_limit(limit));
        }
        Ok(Action::Respond(Outcome::ClusterSettings(Box::new(settings))))
    }

    pub(crate) fn set_cluster_settings(
        &self,
        mut settings: ClusterSettings,
    ) -> Result<Action, ApiError> {
        self.need_admin()?;
        let mut now = self.view.state.cluster_settings();
        if let Some(text) = &settings.autoclean {
            let after = cluster::autoclean::read_autoclean(text);
            let after = after.map_err(|why| ApiError::invalid("autoclean", why))?;
            now.autoclean_ms = Some(u64::try_from(after.as_millis()).unwrap_or(u64::MAX));
        }
        if let Some(least) = settings.min_members {
            let max = u32::try_from(MEMBERS_MAX).unwrap_or(u32::MAX);
            if !(1..=max).contains(&least) {
                let why = format!("a number from 1 to {max} is needed");
                return Err(ApiError::invalid("minMembers", why));
            }
            now.min_members = Some(least);
        }
        if let Some(text) = &settings.shared_strategy {
            self.need_broker_level()?;
            let name = text.trim().to_lowercase().replace('-', "_");
            let known = ShareStrategy::ALL.map(ShareStrategy::name).join(", ");
            let unknown = ApiError::invalid("sharedStrategy", format!("one of {known} is needed"));
            let found = ShareStrategy::ALL.into_iter().find(|one| one.name() == name);
            now.share_strategy = Some(found.ok_or(unknown)?);
        }
        for (limit, field, value) in settings.limits() {
            let Some(value) = *value else { continue };
            if !limit.range().contains(&value) {
                let (least, most) = limit.range().into_inner();
                let why = format!("a number from {least} to {most} is needed");
                return Err(ApiError::invalid(field, why));
            }
            now.mqtt_limits.get_or_insert_default().insert(limit, value);
        }
        // An older version of Tern exits when it encounters a Raft log entry that it cannot decode.
        let needed =
            if now.mqtt_limits.is_some() { Feature::MqttLimits } else { Feature::ClusterSettings };
        if !self.view.state.supports(needed) {
            return Err(unfinished_upgrade());
        }
        Action::one(Command::SetClusterSettings(now))
    }

    pub(crate) fn change_cluster(&self, request: ClusterRequest) -> Result<Action, ApiError> {
        self.need_admin()?;
        Ok(Action::Host(request))
    }

    /// Validates a backup request. Only global administrators can take a backup, because it
    /// contains the keys of all devices.
    pub(crate) fn may_back_up(&self, passphrase: &Secret) -> Result<Action, ApiError> {
        self.need_admin()?;
        if passphrase.expose().chars().count() < PASSPHRASE_MIN {
            let why = format!("at least {PASSPHRASE_MIN} characters are needed");
            return Err(ApiError::invalid("passphrase", why));
        }
        Ok(Action::Respond(Outcome::Empty(Empty {})))
    }

    pub(crate) fn drain(&self) -> Result<Action, ApiError> {
        if self.caller.is_writing_admin() {
            return Ok(Action::Drain);
        }
        Err(denied("a global administrator"))
    }

    pub(crate) fn end_drain(&self) -> Result<Action, ApiError> {
        if !self.caller.is_writing_admin() {
            return Err(denied("a global administrator"));
        }
        if self.view.node.is_ending() {
            let why = "this node is stopping: start it again when its process has ended";
            return Err(ApiError::Conflict(why.to_owned()));
        }
        Ok(Action::EndDrain)
    }
}
