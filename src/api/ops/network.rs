//! Operations on applications and gateways.

use clock::WallTime;
use lorawan::{DevEui, GatewayEui};
use store::model::{Application, Gateway, Location};
use store::{Command, Feature, Id, Put};

use super::users::created;
use crate::context::{
    Action, RequestContext, check_text, checked_name, contains, denied, page, parse_eui,
};
use crate::error::ApiError;
use crate::operation::Outcome;
use crate::search::{Search, has_tags};
use crate::wire::{self, Empty, GatewayState, List, ListQuery};

/// Default interval between a gateway's status reports, in seconds.
const STATS_INTERVAL_S: u32 = 30;
/// Maximum number of devices to delete in a single Raft log entry. A node applies a log entry of
/// this size within milliseconds.
const DELETED_AT_ONCE: usize = 250;

/// Operations on applications.
impl RequestContext<'_> {
    pub(crate) fn create_application(
        &mut self,
        one: wire::Application,
    ) -> Result<Action, ApiError> {
        let tenant_id = self.tenant(&one.tenant_id)?.id;
        if !self.rights(tenant_id).devices {
            return Err(denied("a device administrator"));
        }
        check_text(&one.description, &[("tags", &one.tags)])?;
        let id = self.new_id();
        let value = Application {
            id,
            tenant_id,
            name: checked_name("name", &one.name)?,
            description: one.description,
            tags: one.tags,
            ..Application::default()
        };
        let command = Command::PutApplication(Put { must_exist: Some(false), value });
        Action::done(vec![command], created(id))
    }

    fn application_to_change(&self, id: &str) -> Result<&Application, ApiError> {
        let one = self.application(id)?;
        let may = self.rights(one.tenant_id).devices;
        if may { Ok(one) } else { Err(denied("a device administrator")) }
    }

    pub(crate) fn get_application(&self, id: &str) -> Result<Action, ApiError> {
        let one = self.application(id)?;
        Ok(Action::Respond(Outcome::Application(wire::ApplicationDetails {
            application: wire::Application {
                id: one.id.to_string(),
                name: one.name.clone(),
                description: one.description.clone(),
                tenant_id: one.tenant_id.to_string(),
                tags: one.tags.clone(),
            },
            created_at: Some(one.created_at),
            updated_at: Some(one.updated_at),
        })))
    }

    pub(crate) fn update_application(&self, one: wire::Application) -> Result<Action, ApiError> {
        let old = self.application_to_change(&one.id)?;
        check_text(&one.description, &[("tags", &one.tags)])?;
        let value = Application {
            name: checked_name("name", &one.name)?,
            description: one.description,
            tags: one.tags,
            ..old.clone()
        };
        Action::one(Command::PutApplication(Put { must_exist: Some(true), value }))
    }

    pub(crate) fn delete_application(&self, id: &str) -> Result<Action, ApiError> {
        let id = self.application_to_change(id)?.id;
        let mut commands = self.without_devices([id]);
        let scope = store::model::MqttScope::Application(id);
        commands.extend(self.view.state.session_batches(|account| account.scope == scope));
        commands.push(Command::DeleteApplication(id));
        Action::done(commands, Outcome::Empty(Empty {}))
    }

    /// Builds commands that delete the devices of large applications in batches. A single large
    /// Raft log entry would delay the uplinks that are queued behind it.
    pub(crate) fn without_devices(&self, ids: impl IntoIterator<Item = Id>) -> Vec<Command> {
        let state = self.view.state;
        let all: Vec<(Id, Vec<DevEui>)> =
            ids.into_iter().map(|id| (id, state.dev_euis_of(id).collect())).collect();
        let count: usize = all.iter().map(|(_, dev_euis)| dev_euis.len()).sum();
        if count <= DELETED_AT_ONCE || !state.supports(Feature::BulkDevices) {
            return Vec::new();
        }
        let parts = all.iter().flat_map(|(id, dev_euis)| {
            dev_euis.chunks(DELETED_AT_ONCE).map(|part| (*id, part.to_vec()))
        });
        parts
            .map(|(application_id, dev_euis)| Command::DeleteDevices { application_id, dev_euis })
            .collect()
    }

    pub(crate) fn list_applications(&self, query: &ListQuery) -> Result<Action, ApiError> {
        let of = match query.tenant_id.as_str() {
            "" => None,
            tenant => Some(self.tenant(tenant)?.id),
        };
        let state = self.view.state;
        let tenants = state.tenants().filter(|one| of.is_none_or(|of| of == one.id));
        let tenants = tenants.filter(|one| self.rights(one.id).read);
        let all = tenants.flat_map(|tenant| state.applications_of(tenant.id));
        let all = all.filter(|one| contains(&query.search, &[&one.name]));
        let (total_count, items) = page(query.limit, query.offset, all);
        let item = |one: &Application| wire::ApplicationListItem {
            id: one.id.to_string(),
            created_at: Some(one.created_at),
            updated_at: Some(one.updated_at),
            name: one.name.clone(),
            description: one.description.clone(),
            tenant_id: one.tenant_id.to_string(),
        };
        let result = items.into_iter().map(item).collect();
        Ok(Action::Respond(Outcome::Applications(List { total_count, result })))
    }
}

/// Operations on gateways.
impl RequestContext<'_> {
    pub(crate) fn create_gateway(&mut self, one: wire::Gateway) -> Result<Action, ApiError> {
        let tenant = self.tenant(&one.tenant_id)?;
        if !self.rights(tenant.id).gateways {
            return Err(denied("a gateway administrator"));
        }
        let old = Gateway {
            gateway_id: parse_eui::<GatewayEui>("gatewayId", &one.gateway_id)?,
            tenant_id: tenant.id,
            name: String::new(),
            description: String::new(),
            location: Location::default(),
            tags: wire::Tags::new(),
            metadata: wire::Tags::new(),
            stats_interval_s: STATS_INTERVAL_S,
            antenna_gain_ddbi: 0,
            max_eirp_dbm: None,
            downlink_rf_chain: None,
            created_at: WallTime::UNIX_EPOCH,
            updated_at: WallTime::UNIX_EPOCH,
        };
        if let Some(other) = self.view.state.gateway(old.gateway_id) {
            let text = format!("gateway {} is registered already", other.gateway_id);
            return Err(ApiError::AlreadyExists(text));
        }
        let value = gateway_of_wire(one, old)?;
        Action::one(Command::PutGateway(Box::new(Put { must_exist: Some(false), value })))
    }

    fn gateway_to_change(&self, id: &str) -> Result<&Gateway, ApiError> {
        let one = self.gateway(id)?;
        let may = self.rights(one.tenant_id).gateways;
        if may { Ok(one) } else { Err(denied("a gateway administrator")) }
    }

    pub(crate) fn update_gateway(&self, one: wire::Gateway) -> Result<Action, ApiError> {
        let old = self.gateway_to_change(&one.gateway_id)?.clone();
        let value = gateway_of_wire(one, old)?;
        Action::one(Command::PutGateway(Box::new(Put { must_exist: Some(true), value })))
    }

    pub(crate) fn delete_gateway(&self, id: &str) -> Result<Action, ApiError> {
        Action::one(Command::DeleteGateway(self.gateway_to_change(id)?.gateway_id))
    }

    /// Returns the gateway's last-seen time, its online state, and the age of its last PULL_DATA in
    /// seconds.
    fn connectivity_of(&self, one: &Gateway) -> (Option<WallTime>, GatewayState, Option<f64>) {
        let Some(path) = self.view.node.gateway_path(one.gateway_id) else {
            return (None, GatewayState::NeverSeen, None);
        };
        let online = path.is_online(one.stats_interval_s);
        let state = if online { GatewayState::Online } else { GatewayState::Offline };
        let pull = path.pull_age_ms.map(|age| {
            let age = u32::try_from(age).unwrap_or(u32::MAX);
            f64::from(age) / 1_000.0
        });
        (Some(path.last_seen_at), state, pull)
    }

    pub(crate) fn get_gateway(&self, id: &str) -> Result<Action, ApiError> {
        let one = self.gateway(id)?;
        let (last_seen_at, state, pull_age) = self.connectivity_of(one);
        Ok(Action::Respond(Outcome::Gateway(Box::new(wire::GatewayDetails {
            gateway: wire::Gateway {
                gateway_id: one.gateway_id.to_string(),
                name: one.name.clone(),
                description: one.description.clone(),
                location: location_to_wire(one.location),
                tenant_id: one.tenant_id.to_string(),
                tags: one.tags.clone(),
                metadata: one.metadata.clone(),
                stats_interval: one.stats_interval_s,
                antenna_gain: f64::from(one.antenna_gain_ddbi) / 10.0,
                max_eirp: one.max_eirp_dbm,
                downlink_rf_chain: one.downlink_rf_chain,
            },
            created_at: Some(one.created_at),
            updated_at: Some(one.updated_at),
            last_seen_at,
            state,
            pull_age,
        }))))
    }

    pub(crate) fn list_gateways(&self, query: &ListQuery) -> Result<Action, ApiError> {
        let of = match query.tenant_id.as_str() {
            "" => None,
            tenant => Some(self.tenant(tenant)?.id),
        };
        let search = Search::new(&query.search);
        let visible = |one: &&Gateway| {
            of.is_none_or(|of| of == one.tenant_id)
                && self.rights(one.tenant_id).read
                && search.finds(&one.name, one.gateway_id.to_be_bytes())
                && has_tags(&one.tags, &query.tags)
        };
        let mut all: Vec<_> = self.view.state.gateways().filter(visible).collect();
        match query.order_by.as_str() {
            "GATEWAY_ID" | "DEV_EUI" => {}
            "LAST_SEEN_AT" => all.sort_by_cached_key(|one| self.connectivity_of(one).0),
            _ => all.sort_by(|a, b| a.name.cmp(&b.name)),
        }
        if query.order_by_desc {
            all.reverse();
        }
        let (total_count, items) = page(query.limit, query.offset, all.into_iter());
        let item = |one: &Gateway| {
            let (last_seen_at, state, _) = self.connectivity_of(one);
            wire::GatewayListItem {
                tenant_id: one.tenant_id.to_string(),
                gateway_id: one.gateway_id.to_string(),
                name: one.name.clone(),
                description: one.description.clone(),
                location: location_to_wire(one.location),
                properties: one.metadata.clone(),
                created_at: Some(one.created_at),
                updated_at: Some(one.updated_at),
                last_seen_at,
                state,
            }
        };
        let result = items.into_iter().map(item).collect();
        Ok(Action::Respond(Outcome::Gateways(List { total_count, result })))
    }

    pub(crate) fn list_unknown_gateways(&self) -> Result<Action, ApiError> {
        let state = self.view.state;
        let may = self.caller.is_admin || state.tenants().any(|one| self.rights(one.id).gateways);
        if !may {
            return Err(denied("a gateway administrator"));
        }
        let result = self.view.node.unknown_gateways();
        let total_count = u32::try_from(result.len()).unwrap_or(u32::MAX);
        Ok(Action::Respond(Outcome::UnknownGateways(List { total_count, result })))
    }
}

fn location_to_wire(location: Location) -> wire::Location {
    let Location { latitude, longitude, altitude } = location;
    wire::Location { latitude, longitude, altitude }
}

/// Applies the fields of an API request to an existing gateway record, and returns the updated
/// record.
///
/// * Errors: a field of the request is out of range.
fn gateway_of_wire(one: wire::Gateway, old: Gateway) -> Result<Gateway, ApiError> {
    check_text(&one.description, &[("tags", &one.tags), ("metadata", &one.metadata)])?;
    let wire::Location { latitude, longitude, altitude } = one.location;
    if !(-90.0..=90.0).contains(&latitude) {
        return Err(ApiError::invalid("location.latitude", "-90 to 90 degrees"));
    }
    if !(-180.0..=180.0).contains(&longitude) {
        return Err(ApiError::invalid("location.longitude", "-180 to 180 degrees"));
    }
    if !(-1_000.0..=20_000.0).contains(&altitude) {
        return Err(ApiError::invalid("location.altitude", "-1,000 to 20,000 metres"));
    }
    let gain = (one.antenna_gain * 10.0).round();
    if !(-300.0..=300.0).contains(&gain) {
        return Err(ApiError::invalid("antennaGain", "-30 to 30 dBi"));
    }
    if one.max_eirp.is_some_and(|eirp| !(0..=36).contains(&eirp)) {
        return Err(ApiError::invalid("maxEirp", "0 to 36 dBm"));
    }
    if one.downlink_rf_chain.is_some_and(|chain| chain > 3) {
        return Err(ApiError::invalid("downlinkRfChain", "0 to 3"));
    }
    if one.stats_interval > 86_400 {
        return Err(ApiError::invalid("statsInterval", "at most 86,400 seconds"));
    }
    #[expect(clippy::cast_possible_truncation, reason = "rounded and within -300..=300")]
    let antenna_gain_ddbi = gain as i16;
    Ok(Gateway {
        name: checked_name("name", &one.name)?,
        description: one.description,
        location: Location { latitude, longitude, altitude },
        tags: one.tags,
        metadata: one.metadata,
        stats_interval_s: if one.stats_interval == 0 {
            STATS_INTERVAL_S
        } else {
            one.stats_interval
        },
        antenna_gain_ddbi,
        max_eirp_dbm: one.max_eirp,
        downlink_rf_chain: one.downlink_rf_chain,
        ..old
    })
}
