//! Operations on the rights of users in a tenant.

use store::model::{TenantUser, User};
use store::{Command, Id};

use crate::ApiError;
use crate::context::{RequestContext, contains, denied, missing, page};
use crate::endpoint::{ApiResult, endpoint};
use crate::http::{PAGE, Params, wrapped};
use crate::wire::{self, Empty, List, ListQuery};

/// Give a user rights in a tenant.
#[endpoint(PerObject, Write, POST "/api/tenants/{id}/users" {
    summary: "Give a user rights in a tenant.",
    body: wrapped::<wire::TenantUser>,
    example: r#"{"tenantUser": {"email": "anna", "isDeviceAdmin": true}}"#,
    parse: |params| Ok(Self(tenant_user(params)?)),
})]
async fn add_tenant_user(cx: RequestContext, row: wire::TenantUser) -> ApiResult<Empty> {
    cx.set_tenant_user(&row, false).await
}

/// List the users of a tenant.
#[endpoint(PerObject, List, GET "/api/tenants/{id}/users" {
    summary: "List the users of a tenant.",
    query: PAGE,
    parse: |params| {
        let mut query = params.list()?;
        query.tenant_id = params.path("id");
        Ok(Self(query))
    },
})]
async fn list_tenant_users(
    cx: RequestContext,
    query: ListQuery,
) -> ApiResult<List<wire::TenantUserListItem>> {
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

/// Show the rights of a user in a tenant.
#[derive(Clone, Debug)]
pub struct GetTenantUser {
    /// Id or name of the tenant.
    pub tenant: String,
    /// Id or login name of the user.
    pub user: String,
}

#[endpoint(PerObject, Read, GET "/api/tenants/{id}/users/{userId}" {
    summary: "A user's rights in a tenant.",
    parse: |params| Ok(Self { tenant: params.path("id"), user: params.path("userId") }),
})]
async fn get_tenant_user(
    cx: RequestContext,
    call: GetTenantUser,
) -> ApiResult<wire::TenantUserDetails> {
    let GetTenantUser { tenant, user } = call;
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

/// Change the rights of a user in a tenant.
#[endpoint(PerObject, Write, PUT "/api/tenants/{id}/users/{userId}" {
    summary: "Change a user's rights in a tenant.",
    body: wrapped::<wire::TenantUser>,
    parse: |params| {
        let user_id = params.path("userId");
        Ok(Self(wire::TenantUser { user_id, ..tenant_user(params)? }))
    },
})]
async fn update_tenant_user(cx: RequestContext, row: wire::TenantUser) -> ApiResult<Empty> {
    cx.set_tenant_user(&row, true).await
}

/// Remove a user from a tenant.
#[derive(Clone, Debug)]
pub struct DeleteTenantUser {
    /// Id or name of the tenant.
    pub tenant: String,
    /// Id or login name of the user.
    pub user: String,
}

#[endpoint(PerObject, Write, DELETE "/api/tenants/{id}/users/{userId}" {
    summary: "Take a user out of a tenant.",
    parse: |params| Ok(Self { tenant: params.path("id"), user: params.path("userId") }),
})]
async fn delete_tenant_user(cx: RequestContext, call: DeleteTenantUser) -> ApiResult<Empty> {
    let DeleteTenantUser { tenant, user } = call;
    let tenant_id = cx.tenant_to_administer(&tenant)?;
    let user_id = cx.user(&user)?.id;
    cx.commit([Command::SetTenantUser { tenant_id, user_id, rights: None }]).await
}

impl RequestContext {
    fn tenant_to_administer(&self, text: &str) -> ApiResult<Id> {
        let id = self.tenant(text)?.id;
        if self.rights(id).admin { Ok(id) } else { Err(denied("an administrator of the tenant")) }
    }

    async fn set_tenant_user(&self, row: &wire::TenantUser, must_exist: bool) -> ApiResult<Empty> {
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

fn tenant_user(params: &Params) -> ApiResult<wire::TenantUser> {
    params.with_path("tenantUser", "id", |one: &mut wire::TenantUser, id| one.tenant_id = id)
}
