//! Operations on tenants.

use clock::WallTime;
use store::model::Tenant;
use store::{Command, Id, Put, Update};

use crate::ApiError;
use crate::context::{RequestContext, check_text, checked_name, contains, created, missing, page};
use crate::endpoint::{Access, Endpoint, Handled, Kind};
use crate::http::{Binding, delete, get, post, put, wrapped};
use crate::wire::{self, Created, Empty, List, ListQuery};

/// Create a tenant.
#[derive(Clone, Debug)]
pub struct CreateTenant(pub wire::Tenant);

impl Endpoint for CreateTenant {
    type Response = Created;
    const KIND: Kind = Kind::Write;
    const ACCESS: Access = Access::Admin;

    fn routes() -> Vec<Binding<Self>> {
        vec![
            post("/api/tenants", "Make a tenant.", wrapped::<wire::Tenant>, |p| {
                Ok(Self(p.needed("tenant")?))
            })
            .example(r#"{"tenant": {"name": "acme", "canHaveGateways": true}}"#),
        ]
    }

    async fn handle(cx: RequestContext, Self(tenant): Self) -> Handled<Self> {
        let id = cx.new_id();
        let value = tenant_of_wire(id, tenant)?;
        let command = Command::PutTenant(Put { must_exist: Some(false), value });
        cx.commit([command]).await?;
        Ok(created(id))
    }
}

/// List the tenants that the caller can see.
#[derive(Clone, Debug)]
pub struct ListTenants(pub ListQuery);

impl Endpoint for ListTenants {
    type Response = List<wire::TenantListItem>;
    const KIND: Kind = Kind::List;
    const ACCESS: Access = Access::PerObject;

    fn routes() -> Vec<Binding<Self>> {
        vec![
            get("/api/tenants", "List tenants.", |p| Ok(Self(p.list()?)))
                .query(&["limit", "offset", "search", "userId"]),
        ]
    }

    async fn handle(cx: RequestContext, Self(query): Self) -> Handled<Self> {
        let of_user = match query.user_id.as_str() {
            "" => None,
            user => Some(cx.user(user)?.id),
        };
        let state = &cx.state;
        let all = state.tenants().filter(|one| {
            cx.rights(one.id).read
                && contains(&query.search, &[&one.name])
                && of_user.is_none_or(|user| state.tenant_user(one.id, user).is_some())
        });
        let (total_count, items) = page(query.limit, query.offset, all);
        let item = |one: &Tenant| wire::TenantListItem {
            id: one.id.to_string(),
            created_at: Some(one.created_at),
            updated_at: Some(one.updated_at),
            name: one.name.clone(),
            can_have_gateways: one.can_have_gateways,
            private_gateways_up: one.private_gateways_up,
            private_gateways_down: one.private_gateways_down,
            max_gateway_count: one.max_gateway_count,
            max_device_count: one.max_device_count,
        };
        let result = items.into_iter().map(item).collect();
        Ok(List { total_count, result })
    }
}

/// Show one tenant, by id or name.
#[derive(Clone, Debug)]
pub struct GetTenant(pub String);

impl Endpoint for GetTenant {
    type Response = wire::TenantDetails;
    const KIND: Kind = Kind::Read;
    const ACCESS: Access = Access::PerObject;

    fn routes() -> Vec<Binding<Self>> {
        vec![get("/api/tenants/{id}", "One tenant.", |p| Ok(Self(p.path("id"))))]
    }

    async fn handle(cx: RequestContext, Self(id): Self) -> Handled<Self> {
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
            },
            created_at: Some(one.created_at),
            updated_at: Some(one.updated_at),
        })
    }
}

/// Change a tenant. The request replaces all of the tenant's fields.
/// The second field is `ifUpdatedAt`.
#[derive(Clone, Debug)]
pub struct UpdateTenant(pub wire::Tenant, pub Option<WallTime>);

impl Endpoint for UpdateTenant {
    type Response = Empty;
    const KIND: Kind = Kind::Write;
    const ACCESS: Access = Access::Admin;

    fn routes() -> Vec<Binding<Self>> {
        vec![
            put("/api/tenants/{id}", "Change a tenant.", wrapped::<wire::Tenant>, |p| {
                let set = |one: &mut wire::Tenant, id| one.id = id;
                Ok(Self(p.with_path("tenant", "id", set)?, p.if_updated_at()?))
            })
            .query(&["ifUpdatedAt"]),
        ]
    }

    async fn handle(cx: RequestContext, Self(tenant, version): Self) -> Handled<Self> {
        let value = tenant_of_wire(cx.tenant(&tenant.id)?.id, tenant)?;
        let update = Update::Tenant(Put { must_exist: Some(true), value });
        cx.commit([cx.update_command(update, version)?]).await
    }
}

/// Delete a tenant and everything that it owns.
#[derive(Clone, Debug)]
pub struct DeleteTenant(pub String);

impl Endpoint for DeleteTenant {
    type Response = Empty;
    const KIND: Kind = Kind::Write;
    const ACCESS: Access = Access::Admin;

    fn routes() -> Vec<Binding<Self>> {
        vec![delete("/api/tenants/{id}", "Delete a tenant.", |p| Ok(Self(p.path("id"))))]
    }

    async fn handle(cx: RequestContext, Self(id): Self) -> Handled<Self> {
        if id.is_empty() {
            return Err(missing("tenant", &id));
        }
        let id = cx.tenant(&id)?.id;
        let applications = cx.state.applications_of(id).map(|one| one.id);
        let mut commands = cx.without_devices(applications);
        let state = &cx.state;
        commands
            .extend(state.session_batches(|account| state.tenant_of_account(account) == Some(id)));
        commands.push(Command::DeleteTenant(id));
        cx.commit(commands).await
    }
}

pub(crate) fn tenant_of_wire(id: Id, one: wire::Tenant) -> Result<Tenant, ApiError> {
    check_text(&one.description, &[("tags", &one.tags)])?;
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
        ..Tenant::default()
    })
}
