//! Operations on gateways.

use clock::WallTime;
use lorawan::GatewayEui;
use store::model::{Gateway, GatewayPlan, Location};
use store::{Command, Put, SiteName, Update};

use crate::ApiError;
use crate::context::{RequestContext, check_text, checked_name, denied, page, parse_eui};
use crate::endpoint::{ApiResult, endpoint};
use crate::http::wrapped;
use crate::search::{Search, has_tags};
use crate::wire::{self, Empty, GatewayState, List, ListQuery};

/// Default interval between a gateway's status reports, in seconds.
const STATS_INTERVAL_S: u32 = 30;

/// Register a gateway.
#[endpoint(PerObject, Write, POST "/api/gateways" {
    summary: "Register a gateway.",
    body: wrapped::<wire::Gateway>,
    example: r#"{"gateway": {"gatewayId": "0016c001ff10a235", "name": "roof",
                "tenantId": "acme", "location": {"latitude": 52.5, "longitude": 13.4,
                "altitude": 40}}}"#,
    parse: |params| Ok(Self(params.needed("gateway")?)),
})]
async fn create_gateway(cx: RequestContext, gateway: wire::Gateway) -> ApiResult<Empty> {
    let tenant = cx.tenant(&gateway.tenant_id)?;
    if !cx.rights(tenant.id).gateways {
        return Err(denied("a gateway administrator"));
    }
    let old = new_gateway(&gateway.gateway_id, tenant.id)?;
    if let Some(other) = cx.state.gateway(old.gateway_id) {
        let text = format!("gateway {} is registered already", other.gateway_id);
        return Err(ApiError::AlreadyExists(text));
    }
    let value = cx.gateway_with_plan(gateway, old)?;
    cx.commit([Command::PutGateway(Box::new(Put { must_exist: Some(false), value }))]).await
}

pub(crate) fn new_gateway(gateway_id: &str, tenant_id: store::Id) -> ApiResult<Gateway> {
    Ok(Gateway {
        gateway_id: parse_eui::<GatewayEui>("gatewayId", gateway_id)?,
        tenant_id,
        name: String::new(),
        description: String::new(),
        location: Location::default(),
        tags: wire::Tags::new(),
        metadata: wire::Tags::new(),
        stats_interval_s: STATS_INTERVAL_S,
        antenna_gain_ddbi: 0,
        max_eirp_dbm: None,
        downlink_rf_chain: None,
        channel_plan: None,
        enforce_duty_cycle: None,
        credentials: None,
        is_location_locked: None,
        site: None,
        created_at: WallTime::UNIX_EPOCH,
        updated_at: WallTime::UNIX_EPOCH,
    })
}

/// List the gateways of a tenant, or all gateways that the caller can see.
#[endpoint(PerObject, ListWithPaths, GET "/api/gateways" {
    summary: "List gateways.",
    query: &[
        "limit",
        "offset",
        "search",
        "tenantId",
        "multicastGroupId",
        "orderBy",
        "orderByDesc",
        "tags[name]",
    ],
    parse: |params| Ok(Self(params.list()?)),
})]
async fn list_gateways(
    cx: RequestContext,
    query: ListQuery,
) -> ApiResult<List<wire::GatewayListItem>> {
    let of = match query.tenant_id.as_str() {
        "" => None,
        tenant => Some(cx.tenant(tenant)?.id),
    };
    let group = cx.wanted_group(&query)?;
    let search = Search::new(&query.search);
    let visible = |one: &&Gateway| {
        of.is_none_or(|of| of == one.tenant_id)
            && cx.rights(one.tenant_id).read
            && group.is_none_or(|group| group.gateways.contains(&one.gateway_id))
            && search.finds(&one.name, one.gateway_id.to_be_bytes())
            && has_tags(&one.tags, &query.tags)
    };
    let mut all: Vec<_> = cx.state.gateways().filter(visible).collect();
    match query.order_by.as_str() {
        "GATEWAY_ID" | "DEV_EUI" => {}
        "LAST_SEEN_AT" => all.sort_by_cached_key(|one| cx.connectivity_of(one).0),
        _ => all.sort_by_key(|one| user_text::Natural(&one.name)),
    }
    if query.order_by_desc {
        all.reverse();
    }
    let (total_count, items) = page(query.limit, query.offset, all.into_iter());
    let item = |one: &Gateway| {
        let (last_seen_at, state, _) = cx.connectivity_of(one);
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
    Ok(List { total_count, result })
}

/// Show one gateway, by id or name.
#[endpoint(PerObject, Read, GET "/api/gateways/{gatewayId}" {
    summary: "One gateway.",
    parse: |params| Ok(Self(params.path("gatewayId"))),
})]
async fn get_gateway(cx: RequestContext, id: String) -> ApiResult<wire::GatewayDetails> {
    let one = cx.gateway(&id)?;
    let id = one.gateway_id;
    let live = cx
        .backend
        .with_node(move |node, now| (node.gateway_path(now, id), node.airtime_used(now, id)));
    let (path, airtime) = live.await?;
    let (last_seen_at, state, pull_age) = connectivity(one, path);
    Ok(wire::GatewayDetails {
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
            channel_plan: Some(
                one.channel_plan.as_ref().map_or_else(String::new, |of| of.plan.name.clone()),
            ),
            enforce_duty_cycle: Some(one.enforce_duty_cycle.unwrap_or(true)),
            is_location_locked: Some(one.is_location_locked.is_some()),
            site: Some(one.site.map(|site| site.to_string()).unwrap_or_default()),
            keeps_radio: false,
        },
        created_at: Some(one.created_at),
        updated_at: Some(one.updated_at),
        last_seen_at,
        state,
        pull_age,
        credential: super::credentials::credential_of(one),
        sub_bands: airtime.into_iter().map(Into::into).collect(),
    })
}

/// Change the registration of a gateway.
/// `version` is `ifUpdatedAt`.
#[endpoint(PerObject, Write, PUT "/api/gateways/{gatewayId}" {
    summary: "Change a gateway. Gain, EIRP and RF chain stay if all three are left out.",
    body: wrapped::<wire::Gateway>,
    query: &["ifUpdatedAt"],
    parse: |params| {
        let set = |gateway: &mut wire::Gateway, id| gateway.gateway_id = id;
        let mut gateway = params.with_path("gateway", "gatewayId", set)?;
        let radio = ["antennaGain", "maxEirp", "downlinkRfChain"];
        gateway.keeps_radio = !radio.iter().any(|field| params.has_field("gateway", field));
        Ok(Self(gateway, params.if_updated_at()?))
    },
})]
async fn update_gateway(
    cx: RequestContext,
    gateway: wire::Gateway,
    version: Option<WallTime>,
) -> ApiResult<Empty> {
    let old = cx.gateway_to_change(&gateway.gateway_id)?.clone();
    let value = cx.gateway_with_plan(gateway, old)?;
    let update = Update::Gateway(Box::new(Put { must_exist: Some(true), value }));
    cx.commit([cx.update_command(update, version)?]).await
}

/// Delete a gateway.
#[endpoint(PerObject, Write, DELETE "/api/gateways/{gatewayId}" {
    summary: "Delete a gateway.",
    parse: |params| Ok(Self(params.path("gatewayId"))),
})]
async fn delete_gateway(cx: RequestContext, id: String) -> ApiResult<Empty> {
    cx.commit([Command::DeleteGateway(cx.gateway_to_change(&id)?.gateway_id)]).await
}

/// List the gateways that send messages to this node but are not registered.
// Over HTTP, `ListUnknownGatewaysOfCluster` gives this list for all nodes.
#[endpoint(PerObject, Read)]
async fn list_unknown_gateways(cx: RequestContext) -> ApiResult<List<wire::UnknownGateway>> {
    let state = &cx.state;
    let may = cx.caller.is_admin || state.tenants().any(|one| cx.rights(one.id).gateways);
    if !may {
        return Err(denied("a gateway administrator"));
    }
    let mut result = cx.backend.with_node(|node, now| node.unknown_gateways(now)).await?;
    cx.hide_addresses(&mut result);
    let total_count = u32::try_from(result.len()).unwrap_or(u32::MAX);
    Ok(List { total_count, result })
}

impl RequestContext {
    pub(crate) fn gateway_with_plan(&self, one: wire::Gateway, old: Gateway) -> ApiResult<Gateway> {
        let channel_plan = match one.channel_plan.as_deref().map(str::trim) {
            None => old.channel_plan.clone(),
            Some("") => None,
            Some(name) => {
                let (plan, name) = self.channel_plan(name)?;
                Some(GatewayPlan { plan: name, region: plan.region })
            }
        };
        let enforce_duty_cycle = one.enforce_duty_cycle.or(old.enforce_duty_cycle).filter(|is| !is);
        let place = (one.location.latitude, one.location.longitude);
        let is_new_place = place != (old.location.latitude, old.location.longitude);
        // ChirpStack's API writes "no location" as 0, 0.
        let implied = if is_new_place { Some(place != (0.0, 0.0)) } else { old.is_location_locked };
        let is_location_locked = one.is_location_locked.or(implied).filter(|is| *is);
        let site = one.site.as_deref().map(str::trim).map_or(Ok(old.site), SiteName::optional);
        let site = site.map_err(|why| ApiError::invalid("site", why.to_string()))?;
        gateway_of_wire(
            one,
            Gateway { channel_plan, enforce_duty_cycle, is_location_locked, site, ..old },
        )
    }

    pub(super) fn gateway_to_change(&self, id: &str) -> ApiResult<&Gateway> {
        let one = self.gateway(id)?;
        let may = self.rights(one.tenant_id).gateways;
        if may { Ok(one) } else { Err(denied("a gateway administrator")) }
    }

    /// Returns [`connectivity`] for a list.
    pub(crate) fn connectivity_of(
        &self,
        one: &Gateway,
    ) -> (Option<WallTime>, GatewayState, Option<f64>) {
        connectivity(one, self.gateway_paths.get(&one.gateway_id).copied())
    }
}

/// Returns when a gateway was last seen, its state, and the age of its last PULL_DATA in seconds.
fn connectivity(
    one: &Gateway,
    path: Option<node::GatewayPath>,
) -> (Option<WallTime>, GatewayState, Option<f64>) {
    let Some(path) = path.filter(|path| path.is_of(one)) else {
        return (None, GatewayState::NeverSeen, None);
    };
    let online = path.is_present(one.stats_interval_s);
    let state = if online { GatewayState::Online } else { GatewayState::Offline };
    let pull = path.pull_age_ms.map(|age| {
        let age = u32::try_from(age).unwrap_or(u32::MAX);
        f64::from(age) / 1_000.0
    });
    (Some(path.last_seen_at), state, pull)
}

fn location_to_wire(location: Location) -> wire::Location {
    let Location { latitude, longitude, altitude } = location;
    wire::Location { latitude, longitude, altitude }
}

/// Applies the fields of an API request to an existing gateway record, and returns the updated
/// record.
///
/// * Errors: a field of the request is out of range.
fn gateway_of_wire(one: wire::Gateway, old: Gateway) -> ApiResult<Gateway> {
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
    let (antenna_gain_ddbi, max_eirp_dbm, downlink_rf_chain) = match one.keeps_radio {
        true => (old.antenna_gain_ddbi, old.max_eirp_dbm, old.downlink_rf_chain),
        false => (antenna_gain_ddbi, one.max_eirp, one.downlink_rf_chain),
    };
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
        max_eirp_dbm,
        downlink_rf_chain,
        ..old
    })
}
