//! Operations on users.

use clock::WallTime;
use store::audit::Subject;
use store::model::{PasswordHash, TenantUser, User};
use store::{Command, Put, Update};

use crate::ApiError;
use crate::auth::digest;
use crate::context::{
    RequestContext, checked_name, contains, denied, page_by_name, text_of_password,
};
use crate::endpoint::{ApiResult, endpoint};
use crate::http::{PAGE, schema, wrapped};
use crate::wire::{self, Empty, List, ListQuery};

/// Create a user.
#[endpoint(Admin, Write, POST "/api/users" {
    summary: "Make a user.",
    body: schema::<wire::NewUser>,
    example: r#"{"user": {"email": "anna", "isActive": true}, "password": "correct horse",
                "tenants": [{"tenantId": "acme", "isDeviceAdmin": true}]}"#,
    parse: |params| Ok(Self(params.whole()?)),
})]
async fn create_user(cx: RequestContext, new: wire::NewUser) -> ApiResult<wire::UserCreated> {
    let id = cx.new_id();
    let user = User {
        id,
        email: checked_name("email", &new.user.email)?,
        note: new.user.note,
        is_admin: new.user.is_admin,
        is_active: new.user.is_active,
        password: no_password(),
        generation: 0,
        auth: None,
        created_at: cx.now.wall,
        updated_at: cx.now.wall,
    };
    let mut rows = Vec::new();
    for row in &new.tenants {
        let tenant_id = cx.tenant(&row.tenant_id)?.id;
        let rights = Some(TenantUser {
            is_admin: row.is_admin,
            is_device_admin: row.is_device_admin,
            is_gateway_admin: row.is_gateway_admin,
            grants: cx.grants_of_wire(tenant_id, &row.grants, None)?,
            ..TenantUser::default()
        });
        rows.push(Command::SetTenantUser { tenant_id, user_id: id, rights });
    }
    let mut made = wire::UserCreated { id: id.to_string(), password: String::new() };
    let password = if new.password.is_empty() {
        made.password = text_of_password(cx.random_bytes());
        PasswordHash::Sha256(digest(made.password.as_bytes()))
    } else {
        cx.hash_password(cx.chosen_password(new.password, &user.email)?).await?
    };
    let value = User { password, ..user };
    let mut commands = vec![Command::PutUser(Put { must_exist: Some(false), value })];
    commands.extend(rows);
    cx.commit(commands).await?;
    Ok(made)
}

/// List all users.
#[endpoint(AdminRead, List, GET "/api/users" {
    summary: "List users.",
    query: PAGE,
    parse: |params| Ok(Self(params.list()?)),
})]
async fn list_users(cx: RequestContext, query: ListQuery) -> ApiResult<List<wire::UserListItem>> {
    let all = cx.state.users().filter(|one| contains(&query.search, &[&one.email]));
    let (total_count, items) = page_by_name(&query, all, |one| &one.email);
    let item = |one: &User| wire::UserListItem {
        id: one.id.to_string(),
        created_at: Some(one.created_at),
        updated_at: Some(one.updated_at),
        email: one.email.clone(),
        is_admin: one.is_admin,
        is_active: one.is_active,
        has_second_factor: one.second_factor().is_some(),
        is_from_provider: one.identity().is_some(),
    };
    let result = items.into_iter().map(item).collect();
    Ok(List { total_count, result })
}

/// Show one user, by id or login name.
#[endpoint(PerObject, Read, GET "/api/users/{id}" {
    summary: "One user.",
    parse: |params| Ok(Self(params.path("id"))),
})]
async fn get_user(cx: RequestContext, id: String) -> ApiResult<wire::UserDetails> {
    let user = cx.user_to_see(&id)?;
    Ok(wire::UserDetails {
        user: user_to_wire(user),
        created_at: Some(user.created_at),
        updated_at: Some(user.updated_at),
        has_second_factor: user.second_factor().is_some(),
        is_from_provider: user.identity().is_some(),
    })
}

/// Replace all of a user's fields except the password.
/// `version` is `ifUpdatedAt`.
#[endpoint(Admin, Write, PUT "/api/users/{id}" {
    summary: "Change a user.",
    body: wrapped::<wire::User>,
    query: &["ifUpdatedAt"],
    example: r#"{"user": {"email": "anna", "isActive": true}}"#,
    parse: |params| {
        let set = |user: &mut wire::User, id| user.id = id;
        Ok(Self(params.with_path("user", "id", set)?, params.if_updated_at()?))
    },
})]
async fn update_user(
    cx: RequestContext,
    user: wire::User,
    version: Option<WallTime>,
) -> ApiResult<Empty> {
    let named = if user.id.is_empty() { &user.email } else { &user.id };
    let old = cx.user(named)?;
    if cx.caller.user == Some(old.id) && !(user.is_active && user.is_admin) {
        let why = "you cannot remove your own rights: another administrator can";
        return Err(ApiError::invalid("isAdmin", why));
    }
    if old.identity().is_some() && user.is_admin && !old.is_admin {
        let why = "the next login at the identity provider would undo this: add a rule for this \
                   user with tern login-settings add-rule";
        return Err(ApiError::invalid("isAdmin", why));
    }
    let value = User {
        email: checked_name("email", &user.email)?,
        note: user.note.clone(),
        is_admin: user.is_admin,
        is_active: user.is_active,
        ..old.clone()
    };
    let update = Update::User(Put { must_exist: Some(true), value });
    cx.commit([cx.update_command(update, version)?]).await
}

/// Delete a user.
#[endpoint(Admin, Write, DELETE "/api/users/{id}" {
    summary: "Delete a user; the answer names the API keys that the user has made.",
    parse: |params| Ok(Self(params.path("id"))),
})]
async fn delete_user(cx: RequestContext, id: String) -> ApiResult<wire::KeysOfUser> {
    let user = cx.user(&id)?;
    if cx.caller.user == Some(user.id) {
        let why = "you cannot delete yourself: another administrator can";
        return Err(ApiError::invalid("id", why));
    }
    cx.commit([Command::DeleteUser(user.id)]).await?;
    Ok(cx.keys_of(user.id, None))
}

impl RequestContext {
    /// Finds the caller's own user, or any for a global administrator. Others get the same answer
    /// whether the user exists or not.
    pub(super) fn user_to_see(&self, text: &str) -> ApiResult<&User> {
        self.own_or_any_user(text, self.caller.is_admin)
    }

    /// The same for a change of how the user logs in.
    pub(super) fn user_to_change(&self, text: &str) -> ApiResult<&User> {
        self.own_or_any_user(text, self.caller.is_writing_admin())
    }

    fn own_or_any_user(&self, text: &str, may_any: bool) -> ApiResult<&User> {
        match self.user(text) {
            Ok(user) if may_any || self.caller.user == Some(user.id) => {
                self.trail.concerns(Subject::User(user.id));
                Ok(user)
            }
            Err(error) if may_any => Err(error),
            Ok(_) | Err(_) => Err(denied("a global administrator, or that user")),
        }
    }
}

/// Returns a placeholder to use until the real password hash has been computed.
fn no_password() -> PasswordHash {
    PasswordHash::Sha256([0; 32])
}

pub(super) fn user_to_wire(user: &User) -> wire::User {
    wire::User {
        id: user.id.to_string(),
        is_admin: user.is_admin,
        is_active: user.is_active,
        email: user.email.clone(),
        note: user.note.clone(),
    }
}
