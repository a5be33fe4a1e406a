//! Operations on the relay gateways of the Gateway Mesh.

use lorawan::RelayId;
use store::relay_gateways::{
    RelayGateway, RelayGatewayCommand, RelayGatewaySettings, STATS_INTERVAL_S_DEFAULT,
};
use store::{Command, Id};

use crate::ApiError;
use crate::context::{
    RequestContext, check_text, checked_name, contains, denied, missing, page, parse_eui,
};
use crate::endpoint::{ApiResult, endpoint};
use crate::http::wrapped;
use crate::wire::{self, Empty, GatewayState, List, ListQuery};

/// List the relay gateways of a tenant, or all that the caller can see.
#[endpoint(PerObject, List, GET "/api/gateways/relay-gateways" {
    summary: "List the relay gateways of the Gateway Mesh.",
    query: &["limit", "offset", "search", "tenantId"],
    parse: |params| Ok(Self(params.list()?)),
})]
async fn list_relay_gateways(
    cx: RequestContext,
    query: ListQuery,
) -> ApiResult<List<wire::RelayGatewayListItem>> {
    let of = match query.tenant_id.as_str() {
        "" => None,
        tenant => Some(cx.tenant(tenant)?.id),
    };
    let visible = |one: &&RelayGateway| {
        of.is_none_or(|of| of == one.tenant_id)
            && cx.rights(one.tenant_id).read
            && contains(&query.search, &[&one.settings.name, &one.relay_id.to_string()])
    };
    let mut all: Vec<_> = cx.state.relay_gateways().filter(visible).collect();
    all.sort_by_key(|one| user_text::Natural(&one.settings.name));
    let (total_count, shown) = page(query.limit, query.offset, all.into_iter());
    let item = |one: &RelayGateway| {
        let last = one.heartbeat.as_ref();
        wire::RelayGatewayListItem {
            tenant_id: one.tenant_id.to_string(),
            relay_id: one.relay_id.to_string(),
            name: one.settings.name.clone(),
            description: one.settings.description.clone(),
            created_at: Some(one.created_at),
            updated_at: Some(one.updated_at),
            last_seen_at: last.map(|last| last.at),
            state: match one.is_online(cx.now.wall) {
                None => GatewayState::NeverSeen,
                Some(true) => GatewayState::Online,
                Some(false) => GatewayState::Offline,
            },
            stats_interval: one.settings.stats_interval_s,
            border_gateway_id: last.map(|last| last.border.to_string()).unwrap_or_default(),
            relay_path: last.iter().flat_map(|last| &last.path).map(RelayId::to_string).collect(),
        }
    };
    Ok(List { total_count, result: shown.into_iter().map(item).collect() })
}

/// Show one relay gateway of a tenant, by id or name.
#[endpoint(PerObject, Read, GET "/api/gateways/relay-gateways/{tenantId}/{relayId}" {
    summary: "One relay gateway.",
    parse: |params| Ok(Self(params.path("tenantId"), params.path("relayId"))),
})]
async fn get_relay_gateway(
    cx: RequestContext,
    tenant: String,
    id: String,
) -> ApiResult<wire::RelayGatewayDetails> {
    let one = cx.relay_gateway(cx.tenant(&tenant)?.id, &id)?;
    let RelayGatewaySettings { name, description, stats_interval_s } = one.settings.clone();
    Ok(wire::RelayGatewayDetails {
        relay_gateway: wire::RelayGateway {
            tenant_id: one.tenant_id.to_string(),
            relay_id: one.relay_id.to_string(),
            name,
            description,
            stats_interval: stats_interval_s,
        },
        created_at: Some(one.created_at),
        updated_at: Some(one.updated_at),
        last_seen_at: one.heartbeat.as_ref().map(|last| last.at),
    })
}

/// Change a relay gateway, or add one before its first heartbeat.
#[endpoint(PerObject, Write, PUT "/api/gateways/relay-gateways/{tenantId}/{relayId}" {
    summary: "Change a relay gateway, or add one before its first heartbeat.",
    body: wrapped::<wire::RelayGateway>,
    example: r#"{"relayGateway": {"name": "barn", "statsInterval": 900}}"#,
    parse: |params| {
        let (tenant_id, relay_id) = (params.path("tenantId"), params.path("relayId"));
        Ok(Self(wire::RelayGateway { tenant_id, relay_id, ..params.needed("relayGateway")? }))
    },
})]
async fn update_relay_gateway(cx: RequestContext, given: wire::RelayGateway) -> ApiResult<Empty> {
    let tenant = cx.tenant_to_change_gateways(&given.tenant_id)?;
    let relay_id = parse_eui("relayId", &given.relay_id)?;
    check_text(&given.description, &[])?;
    let settings = RelayGatewaySettings {
        name: checked_name("name", &given.name)?,
        description: given.description,
        stats_interval_s: match given.stats_interval {
            0 => STATS_INTERVAL_S_DEFAULT,
            seconds @ ..=86_400 => seconds,
            _ => return Err(ApiError::invalid("statsInterval", "at most 86,400 seconds")),
        },
    };
    let put = RelayGatewayCommand::Put(tenant, relay_id, settings);
    cx.commit([Command::RelayGateway(Box::new(put))]).await
}

/// Delete a relay gateway. Its next heartbeat adds it again.
#[endpoint(PerObject, Write, DELETE "/api/gateways/relay-gateways/{tenantId}/{relayId}" {
    summary: "Delete a relay gateway. Its next heartbeat adds it again.",
    parse: |params| Ok(Self(params.path("tenantId"), params.path("relayId"))),
})]
async fn delete_relay_gateway(cx: RequestContext, tenant: String, id: String) -> ApiResult<Empty> {
    let tenant = cx.tenant_to_change_gateways(&tenant)?;
    let delete = RelayGatewayCommand::Delete(tenant, cx.relay_gateway(tenant, &id)?.relay_id);
    cx.commit([Command::RelayGateway(Box::new(delete))]).await
}

impl RequestContext {
    fn relay_gateway(&self, tenant: Id, id_or_name: &str) -> ApiResult<&RelayGateway> {
        let by_id = id_or_name.parse().ok().and_then(|id| self.state.relay_gateway(tenant, id));
        let is_named =
            |one: &&RelayGateway| one.tenant_id == tenant && one.settings.name == id_or_name;
        let mut named = self.state.relay_gateways().filter(is_named);
        match (by_id, named.next(), named.next()) {
            (Some(one), ..) | (None, Some(one), None) => Ok(one),
            (None, None, _) => Err(missing("relay gateway", id_or_name)),
            (None, Some(_), Some(_)) => Err(ApiError::invalid(
                "relayId",
                "several relay gateways have this name: give the id",
            )),
        }
    }

    fn tenant_to_change_gateways(&self, tenant: &str) -> ApiResult<Id> {
        let id = self.tenant(tenant)?.id;
        if self.rights(id).gateways { Ok(id) } else { Err(denied("a gateway administrator")) }
    }
}
