//! Operations on the rights of users in a tenant.

use store::model::{TenantUser, User};
use store::{Command, Id};

use crate::ApiError;
use crate::context::{RequestContext, contains, missing, page};
use crate::endpoint::{ApiResult, endpoint};
use crate::http::{PAGE, Params, wrapped};
use crate::ops::monitoring::recipients::is_address;
use crate::wire::{self, Empty, List, ListQuery};

/// Give a user rights in a tenant.
#[endpoint(PerObject, Write, POST "/api/tenants/{id}/users" {
    summary: "Give a user rights in a tenant. A tenant's administrator invites an unknown one.",
    body: wrapped::<wire::TenantUser>,
    example: r#"{"tenantUser": {"email": "anna", "isDeviceAdmin": true}}"#,
    parse: |params| Ok(Self(tenant_user(params)?)),
})]
async fn add_tenant_user(cx: RequestContext, row: wire::TenantUser) -> ApiResult<Empty> {
    let (tenant_id, named) = (cx.tenant_to_administer(&row.tenant_id)?, name_in(&row));
    if cx.user_of(tenant_id, named).is_ok() {
        return Err(ApiError::AlreadyExists(format!("`{named}` is a user of this tenant already")));
    }
    let rights = cx.rights_of_wire(tenant_id, &row, None)?;
    let is_discreet = !cx.caller.is_admin;
    // Anybody can have chosen a name that nobody has verified.
    let user =
        cx.user(named).map(|user| Some(user).filter(|it| !is_discreet || !it.is_name_unverified()));
    match user {
        Ok(Some(user)) => {
            cx.commit([Command::SetTenantUser {
                tenant_id,
                user_id: user.id,
                rights: Some(rights),
            }])
            .await
        }
        Err(error) if !is_discreet => Err(error),
        // A tenant's administrator gets the same answer whether the name exists or not.
        Ok(None) | Err(_) => {
            let by_mail = cx.need_mail().is_ok() && is_address(named);
            cx.invite(tenant_id, named, rights, by_mail).await.map(|_| Empty {})
        }
    }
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
        grants: cx.grants_to_wire(row.grants.as_ref()),
        is_from_provider: row.is_from_provider(),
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
    let (user, row) = cx.user_of(tenant.id, &user)?;
    Ok(wire::TenantUserDetails {
        tenant_user: wire::TenantUser {
            tenant_id: tenant.id.to_string(),
            user_id: user.id.to_string(),
            is_admin: row.is_admin,
            is_device_admin: row.is_device_admin,
            is_gateway_admin: row.is_gateway_admin,
            email: user.email.clone(),
            grants: cx.grants_to_wire(row.grants.as_ref()),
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
    let tenant_id = cx.tenant_to_administer(&row.tenant_id)?;
    let (user, old) = cx.user_of(tenant_id, name_in(&row))?;
    let rights = Some(cx.rights_of_wire(tenant_id, &row, Some(old))?);
    cx.commit([Command::SetTenantUser { tenant_id, user_id: user.id, rights }]).await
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
    summary: "Take a user out of a tenant; the answer names the API keys that the user has made.",
    parse: |params| Ok(Self { tenant: params.path("id"), user: params.path("userId") }),
})]
async fn delete_tenant_user(
    cx: RequestContext,
    call: DeleteTenantUser,
) -> ApiResult<wire::KeysOfUser> {
    let DeleteTenantUser { tenant, user } = call;
    let tenant_id = cx.tenant_to_administer(&tenant)?;
    let user_id = cx.user_of(tenant_id, &user)?.0.id;
    cx.commit([Command::SetTenantUser { tenant_id, user_id, rights: None }]).await?;
    Ok(cx.keys_of(user_id, Some(tenant_id)))
}

impl RequestContext {
    /// Finds a user of a tenant. A user of another tenant is answered like an unknown one.
    fn user_of(&self, tenant: Id, text: &str) -> ApiResult<(&User, &TenantUser)> {
        let user = self.user(text).ok();
        let found = user.and_then(|user| Some((user, self.state.tenant_user(tenant, user.id)?)));
        found.ok_or_else(|| missing("user of the tenant", text))
    }

    fn rights_of_wire(
        &self,
        tenant: Id,
        row: &wire::TenantUser,
        old: Option<&TenantUser>,
    ) -> ApiResult<TenantUser> {
        let new = TenantUser {
            is_admin: row.is_admin,
            is_device_admin: row.is_device_admin,
            is_gateway_admin: row.is_gateway_admin,
            grants: self.grants_of_wire(
                tenant,
                &row.grants,
                old.and_then(|old| old.grants.as_ref()),
            )?,
            ..TenantUser::default()
        };
        // A role that is changed by hand stops following the groups, or a login would undo it.
        let by_provider = old.filter(|old| old.has_rights_of(&new)).and_then(|old| old.by_provider);
        Ok(TenantUser { by_provider, ..new })
    }
}

fn name_in(row: &wire::TenantUser) -> &str {
    if row.user_id.is_empty() { &row.email } else { &row.user_id }
}

fn tenant_user(params: &Params) -> ApiResult<wire::TenantUser> {
    params.with_path("tenantUser", "id", |one: &mut wire::TenantUser, id| one.tenant_id = id)
}
