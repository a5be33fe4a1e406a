//! Operations on the rights of users in a tenant.

use store::model::{TenantUser, User};
use store::{Command, Id};

use crate::ApiError;
use crate::context::{RequestContext, contains, denied, missing, page};
use crate::endpoint::{Access, Endpoint, Handled, Kind};
use crate::http::{Binding, PAGE, Params, delete, get, post, put, wrapped};
use crate::wire::{self, Empty, List, ListQuery};

/// Give a user rights in a tenant.
#[derive(Clone, Debug)]
pub struct AddTenantUser(pub wire::TenantUser);

impl Endpoint for AddTenantUser {
    type Response = Empty;
    const KIND: Kind = Kind::Write;
    const ACCESS: Access = Access::PerObject;

    fn routes() -> Vec<Binding<Self>> {
        vec![
            post(
                "/api/tenants/{id}/users",
                "Give a user rights in a tenant.",
                wrapped::<wire::TenantUser>,
                |p| Ok(Self(tenant_user(p)?)),
            )
            .example(r#"{"tenantUser": {"email": "anna", "isDeviceAdmin": true}}"#),
        ]
    }

    async fn handle(cx: RequestContext, Self(row): Self) -> Handled<Self> {
        cx.set_tenant_user(&row, false).await
    }
}

/// List the users of a tenant.
#[derive(Clone, Debug)]
pub struct ListTenantUsers(pub ListQuery);

impl Endpoint for ListTenantUsers {
    type Response = List<wire::TenantUserListItem>;
    const KIND: Kind = Kind::List;
    const ACCESS: Access = Access::PerObject;

    fn routes() -> Vec<Binding<Self>> {
        vec![
            get("/api/tenants/{id}/users", "List the users of a tenant.", |p| {
                let mut query = p.list()?;
                query.tenant_id = p.path("id");
                Ok(Self(query))
            })
            .query(PAGE),
        ]
    }

    async fn handle(cx: RequestContext, Self(query): Self) -> Handled<Self> {
        let tenant = cx.tenant(&query.tenant_id)?;
        let state = &cx.state;
        let all = state.users_of(tenant.id).filter_map(|(id, row)| Some((state.user(id)?, row)));
        let all = all.filter(|(user, _)| contains(&query.search, &[&user.email]));
        let (total_count, items) = page(query.limit, query.offset, all);
        let item = |(user, row): (&User, &TenantUser)| wire::TenantUserListItem {
            tenant_id: tenant.id.to_string(),
            user_id: user.id.to_string(),
            created_at: Some(row.created_at),
            updated_at: Some(row.updated_at),
            email: user.email.clone(),
            is_admin: row.is_admin,
            is_device_admin: row.is_device_admin,
            is_gateway_admin: row.is_gateway_admin,
        };
        let result = items.into_iter().map(item).collect();
        Ok(List { total_count, result })
    }
}

/// Show the rights of a user in a tenant.
#[derive(Clone, Debug)]
pub struct GetTenantUser {
    /// Id or name of the tenant.
    pub tenant: String,
    /// Id or login name of the user.
    pub user: String,
}

impl Endpoint for GetTenantUser {
    type Response = wire::TenantUserDetails;
    const KIND: Kind = Kind::Read;
    const ACCESS: Access = Access::PerObject;

    fn routes() -> Vec<Binding<Self>> {
        vec![get("/api/tenants/{id}/users/{userId}", "A user's rights in a tenant.", |p| {
            Ok(Self { tenant: p.path("id"), user: p.path("userId") })
        })]
    }

    async fn handle(cx: RequestContext, Self { tenant, user }: Self) -> Handled<Self> {
        let tenant = cx.tenant(&tenant)?;
        let user = cx.user(&user)?;
        let row = cx.state.tenant_user(tenant.id, user.id);
        let row = row.ok_or_else(|| missing("user of the tenant", &user.email))?;
        Ok(wire::TenantUserDetails {
            tenant_user: wire::TenantUser {
                tenant_id: tenant.id.to_string(),
                user_id: user.id.to_string(),
                is_admin: row.is_admin,
                is_device_admin: row.is_device_admin,
                is_gateway_admin: row.is_gateway_admin,
                email: user.email.clone(),
            },
            created_at: Some(row.created_at),
            updated_at: Some(row.updated_at),
        })
    }
}

/// Change the rights of a user in a tenant.
#[derive(Clone, Debug)]
pub struct UpdateTenantUser(pub wire::TenantUser);

impl Endpoint for UpdateTenantUser {
    type Response = Empty;
    const KIND: Kind = Kind::Write;
    const ACCESS: Access = Access::PerObject;

    fn routes() -> Vec<Binding<Self>> {
        vec![put(
            "/api/tenants/{id}/users/{userId}",
            "Change a user's rights in a tenant.",
            wrapped::<wire::TenantUser>,
            |p| {
                let user_id = p.path("userId");
                Ok(Self(wire::TenantUser { user_id, ..tenant_user(p)? }))
            },
        )]
    }

    async fn handle(cx: RequestContext, Self(row): Self) -> Handled<Self> {
        cx.set_tenant_user(&row, true).await
    }
}

/// Remove a user from a tenant.
#[derive(Clone, Debug)]
pub struct DeleteTenantUser {
    /// Id or name of the tenant.
    pub tenant: String,
    /// Id or login name of the user.
    pub user: String,
}

impl Endpoint for DeleteTenantUser {
    type Response = Empty;
    const KIND: Kind = Kind::Write;
    const ACCESS: Access = Access::PerObject;

    fn routes() -> Vec<Binding<Self>> {
        vec![delete("/api/tenants/{id}/users/{userId}", "Take a user out of a tenant.", |p| {
            Ok(Self { tenant: p.path("id"), user: p.path("userId") })
        })]
    }

    async fn handle(cx: RequestContext, Self { tenant, user }: Self) -> Handled<Self> {
        let tenant_id = cx.tenant_to_administer(&tenant)?;
        let user_id = cx.user(&user)?.id;
        cx.commit([Command::SetTenantUser { tenant_id, user_id, rights: None }]).await
    }
}

impl RequestContext {
    fn tenant_to_administer(&self, text: &str) -> Result<Id, ApiError> {
        let id = self.tenant(text)?.id;
        if self.rights(id).admin { Ok(id) } else { Err(denied("an administrator of the tenant")) }
    }

    async fn set_tenant_user(
        &self,
        row: &wire::TenantUser,
        must_exist: bool,
    ) -> Result<Empty, ApiError> {
        let tenant_id = self.tenant_to_administer(&row.tenant_id)?;
        let named = if row.user_id.is_empty() { &row.email } else { &row.user_id };
        let user_id = self.user(named)?.id;
        let exists = self.state.tenant_user(tenant_id, user_id).is_some();
        if must_exist && !exists {
            return Err(ApiError::NotFound(format!("`{named}` is no user of this tenant")));
        }
        if !must_exist && exists {
            let text = format!("`{named}` is a user of this tenant already");
            return Err(ApiError::AlreadyExists(text));
        }
        let rights = TenantUser {
            is_admin: row.is_admin,
            is_device_admin: row.is_device_admin,
            is_gateway_admin: row.is_gateway_admin,
            ..TenantUser::default()
        };
        self.commit([Command::SetTenantUser { tenant_id, user_id, rights: Some(rights) }]).await
    }
}

fn tenant_user(params: &Params) -> Result<wire::TenantUser, ApiError> {
    params.with_path("tenantUser", "id", |one: &mut wire::TenantUser, id| one.tenant_id = id)
}
