//! Operations on tenants.

use clock::WallTime;
use mac::DevAddrPrefix;
use store::model::Tenant;
use store::{Command, Id, Put, Update};

use super::quotas::quotas_to_wire;
use crate::ApiError;
use crate::context::{
    RequestContext, check_text, checked_name, contains, created, missing, page_by_name,
};
use crate::endpoint::{ApiResult, endpoint};
use crate::http::wrapped;
use crate::network_lists::read_prefixes;
use crate::network_lists::texts;
use crate::wire::{self, Created, Empty, List, ListQuery};

/// Create a tenant.
#[endpoint(Admin, Write, POST "/api/tenants" {
    summary: "Make a tenant.",
    body: wrapped::<wire::Tenant>,
    example: r#"{"tenant": {"name": "acme", "canHaveGateways": true}}"#,
    parse: |params| Ok(Self(params.needed("tenant")?)),
})]
async fn create_tenant(cx: RequestContext, tenant: wire::Tenant) -> ApiResult<Created> {
    let id = cx.new_id();
    let value = tenant_of_wire(&cx, id, tenant)?;
    let command = Command::PutTenant(Put { must_exist: Some(false), value });
    cx.commit([command]).await?;
    Ok(created(id))
}

/// List the tenants that the caller can see.
#[endpoint(PerObject, List, GET "/api/tenants" {
    summary: "List tenants.",
    query: &["limit", "offset", "search", "userId"],
    parse: |params| Ok(Self(params.list()?)),
})]
async fn list_tenants(
    cx: RequestContext,
    query: ListQuery,
) -> ApiResult<List<wire::TenantListItem>> {
    let of_user = match query.user_id.as_str() {
        "" => None,
        user => Some(cx.user_to_see(user)?.id),
    };
    let state = &cx.state;
    let all = state.tenants().filter(|one| {
        cx.rights(one.id).read
            && contains(&query.search, &[&one.name])
            && of_user.is_none_or(|user| state.tenant_user(one.id, user).is_some())
    });
    let (total_count, items) = page_by_name(&query, all, |one| &one.name);
    Ok(List { total_count, result: items.into_iter().map(list_item).collect() })
}

/// List the tenants that have a DevAddr prefix within the given one, or around it.
#[endpoint(AdminRead, Read, GET "/api/tenants/by-devaddr-prefix-overlap" {
    summary: "List the tenants whose DevAddr prefixes overlap a prefix.",
    query: &["devAddrPrefix"],
    parse: |params| Ok(Self(params.text("devAddrPrefix"))),
})]
async fn list_tenants_by_prefix(
    cx: RequestContext,
    prefix: String,
) -> ApiResult<List<wire::TenantListItem>> {
    let wanted: DevAddrPrefix = match prefix.as_str() {
        "" => DevAddrPrefix::new(lorawan::DevAddr::default(), 0),
        text => text.parse().map_err(|why| ApiError::invalid("devAddrPrefix", format!("{why}")))?,
    };
    let overlaps = |one: &&Tenant| one.prefixes().iter().any(|own| own.overlaps(&wanted));
    let result: Vec<_> = cx.state.tenants().filter(overlaps).map(list_item).collect();
    Ok(List { total_count: u32::try_from(result.len()).unwrap_or(u32::MAX), result })
}

fn list_item(one: &Tenant) -> wire::TenantListItem {
    wire::TenantListItem {
        id: one.id.to_string(),
        created_at: Some(one.created_at),
        updated_at: Some(one.updated_at),
        name: one.name.clone(),
        can_have_gateways: one.can_have_gateways,
        private_gateways_up: one.private_gateways_up,
        private_gateways_down: one.private_gateways_down,
        max_gateway_count: one.max_gateway_count,
        max_device_count: one.max_device_count,
    }
}

/// Show one tenant, by id or name.
#[endpoint(PerObject, Read, GET "/api/tenants/{id}" {
    summary: "One tenant.",
    parse: |params| Ok(Self(params.path("id"))),
})]
async fn get_tenant(cx: RequestContext, id: String) -> ApiResult<wire::TenantDetails> {
    let one = cx.tenant(&id)?;
    Ok(wire::TenantDetails {
        tenant: wire::Tenant {
            id: one.id.to_string(),
            name: one.name.clone(),
            description: one.description.clone(),
            can_have_gateways: one.can_have_gateways,
            max_gateway_count: one.max_gateway_count,
            max_device_count: one.max_device_count,
            private_gateways_up: one.private_gateways_up,
            private_gateways_down: one.private_gateways_down,
            tags: one.tags.clone(),
            dev_addr_prefixes: Some(texts(one.prefixes())),
            quotas: Some(quotas_to_wire(one.quotas.unwrap_or_default())),
        },
        created_at: Some(one.created_at),
        updated_at: Some(one.updated_at),
    })
}

/// Change a tenant. The request replaces all of the tenant's fields.
/// `version` is `ifUpdatedAt`.
#[endpoint(Admin, Write, PUT "/api/tenants/{id}" {
    summary: "Change a tenant.",
    body: wrapped::<wire::Tenant>,
    query: &["ifUpdatedAt"],
    parse: |params| {
        let set = |tenant: &mut wire::Tenant, id| tenant.id = id;
        Ok(Self(params.with_path("tenant", "id", set)?, params.if_updated_at()?))
    },
})]
async fn update_tenant(
    cx: RequestContext,
    tenant: wire::Tenant,
    version: Option<WallTime>,
) -> ApiResult<Empty> {
    let value = tenant_of_wire(&cx, cx.tenant(&tenant.id)?.id, tenant)?;
    let update = Update::Tenant(Put { must_exist: Some(true), value });
    cx.commit([cx.update_command(update, version)?]).await
}

/// Delete a tenant and everything that it owns.
#[endpoint(Admin, Write, DELETE "/api/tenants/{id}" {
    summary: "Delete a tenant.",
    parse: |params| Ok(Self(params.path("id"))),
})]
async fn delete_tenant(cx: RequestContext, id: String) -> ApiResult<Empty> {
    if id.is_empty() {
        return Err(missing("tenant", &id));
    }
    let id = cx.tenant(&id)?.id;
    let applications = cx.state.applications_of(id).map(|one| one.id);
    let mut commands = cx.without_devices(applications);
    let state = &cx.state;
    commands.extend(state.session_batches(|account| state.tenant_of_account(account) == Some(id)));
    commands.push(Command::DeleteTenant(id));
    cx.commit(commands).await
}

pub(crate) fn tenant_of_wire(cx: &RequestContext, id: Id, one: wire::Tenant) -> ApiResult<Tenant> {
    check_text(&one.description, &[("tags", &one.tags)])?;
    let dev_addr_prefixes = match &one.dev_addr_prefixes {
        Some(texts) => read_prefixes(texts)?,
        None => cx.state.tenant(id).and_then(|old| old.dev_addr_prefixes.clone()),
    };
    Ok(Tenant {
        id,
        name: checked_name("name", &one.name)?,
        description: one.description,
        can_have_gateways: one.can_have_gateways,
        max_gateway_count: one.max_gateway_count,
        max_device_count: one.max_device_count,
        private_gateways_up: one.private_gateways_up,
        private_gateways_down: one.private_gateways_down,
        tags: one.tags,
        dev_addr_prefixes,
        quotas: cx.quotas_of_wire(id, one.quotas),
        ..Tenant::default()
    })
}
