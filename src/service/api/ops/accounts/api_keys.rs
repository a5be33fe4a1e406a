//! Operations on API keys.

use clock::{Duration, WallTime};
use store::access::AccessCommand;
use store::audit::Caller;
use store::model::{ApiKey, PasswordHash};
use store::{Command, Id};

use crate::ApiError;
use crate::auth::{API_KEY_PREFIX, digest};
use crate::context::{
    RequestContext, checked_name, contains, denied, missing, page_by_name, text_of_secret,
};
use crate::endpoint::{ApiResult, endpoint};
use crate::http::wrapped;
use crate::rate_limits::Limit;
use crate::wire::{self, ApiKeyCreated, Empty, List, ListQuery};

/// Each note of a key's use is an entry of the Raft log.
const NOTE_USE_EVERY: Duration = Duration::from_secs(300);

/// Create an API key.
#[endpoint(PerObject, Write, POST "/api/internal/api-keys" {
    summary: "Make an API key; its token is shown once.",
    body: wrapped::<wire::ApiKey>,
    example: r#"{"apiKey": {"name": "importer", "tenantId": "acme"}}"#,
    parse: |params| Ok(Self(params.needed("apiKey")?)),
})]
async fn create_api_key(cx: RequestContext, key: wire::ApiKey) -> ApiResult<ApiKeyCreated> {
    let tenant_id = match key.tenant_id.as_str() {
        _ if key.is_admin => None,
        text => Some(cx.tenant(text)?.id),
    };
    cx.need_api_key_right(key.is_admin, tenant_id)?;
    let grants =
        tenant_id.map(|id| cx.grants_of_wire(id, &key.grants, None)).transpose()?.flatten();
    if tenant_id.is_none() && key.grants.applications.as_ref().is_some_and(|all| !all.is_empty()) {
        return Err(ApiError::invalid("applications", "only the key of a tenant can be limited"));
    }
    let expires_at = cx.expiry_of_new_key(key.expires_at)?;
    let id = cx.new_id();
    let name = checked_name("name", &key.name)?;
    let secret = text_of_secret("", cx.random_bytes());
    let hex = id.to_string().replace('-', "");
    let token = format!("{API_KEY_PREFIX}{hex}_{secret}");
    let command = Command::CreateApiKey(ApiKey {
        id,
        name,
        is_admin: key.is_admin,
        tenant_id,
        is_read_only: key.is_read_only,
        secret: PasswordHash::Sha256(digest(secret.as_bytes())),
        created_at: cx.now.wall,
        maker: Some(cx.maker()),
        expires_at,
        grants,
        last_used_at: None,
    });
    let outcome = ApiKeyCreated { id: id.to_string(), token };
    cx.commit([command]).await?;
    Ok(outcome)
}

/// List a tenant's API keys, or list the API keys that have global administrator rights.
#[endpoint(PerObject, List, GET "/api/internal/api-keys" {
    summary: "List API keys.",
    query: &["limit", "offset", "isAdmin", "tenantId"],
    parse: |params| Ok(Self(params.list()?)),
})]
async fn list_api_keys(cx: RequestContext, query: ListQuery) -> ApiResult<List<wire::ApiKey>> {
    let tenant = match query.tenant_id.as_str() {
        _ if query.is_admin => None,
        text => Some(cx.tenant(text)?.id),
    };
    cx.need_api_key_right(query.is_admin, tenant)?;
    let all = cx.state.api_keys().filter(|key| {
        key.is_admin == query.is_admin
            && key.tenant_id == tenant
            && contains(&query.search, &[&key.name])
    });
    let (total_count, items) = page_by_name(&query, all, |one| &one.name);
    let result = items.into_iter().map(|key| cx.key_to_wire(key)).collect();
    Ok(List { total_count, result })
}

/// Delete an API key.
#[endpoint(PerObject, Write, DELETE "/api/internal/api-keys/{id}" {
    summary: "Delete an API key.",
    parse: |params| Ok(Self(params.path("id"))),
})]
async fn delete_api_key(cx: RequestContext, id: String) -> ApiResult<Empty> {
    let key = id.parse().ok().and_then(|id| cx.state.api_key(id));
    let is_visible =
        |key: &&ApiKey| key.tenant_id.map_or(cx.caller.is_admin, |id| cx.rights(id).read);
    let key = key.filter(is_visible).ok_or_else(|| missing("API key", &id))?;
    cx.need_api_key_right(key.is_admin, key.tenant_id)?;
    cx.commit([Command::DeleteApiKey(key.id)]).await
}

/// List the API keys that a user has made, by the user's id or login name.
#[endpoint(Admin, Read, GET "/api/v1/users/{id}/api-keys" {
    summary: "The API keys that a user has made.",
    parse: |params| Ok(Self(params.path("id"))),
})]
async fn list_keys_of_user(cx: RequestContext, user: String) -> ApiResult<wire::KeysOfUser> {
    Ok(cx.keys_of(cx.user(&user)?.id, None))
}

impl RequestContext {
    fn key_to_wire(&self, key: &ApiKey) -> wire::ApiKey {
        wire::ApiKey {
            id: key.id.to_string(),
            name: key.name.clone(),
            is_admin: key.is_admin,
            tenant_id: key.tenant_id.map_or_else(String::new, |id| id.to_string()),
            is_read_only: key.is_read_only,
            grants: self.grants_to_wire(key.grants.as_ref()),
            expires_at: key.expires_at,
            created_by: key.maker.as_ref().map(|maker| maker.name.clone()).unwrap_or_default(),
            created_at: Some(key.created_at),
            last_used_at: key.last_used_at,
        }
    }

    /// Returns the keys that a user has made, in one tenant or anywhere.
    pub(super) fn keys_of(&self, user: Id, tenant: Option<Id>) -> wire::KeysOfUser {
        let all = self.state.api_keys().filter(|key| tenant.is_none() || key.tenant_id == tenant);
        let own = all.filter(|key| key.maker.as_ref().is_some_and(|it| it.user == Some(user)));
        wire::KeysOfUser { api_keys: own.map(|key| self.key_to_wire(key)).collect() }
    }

    /// A key cannot make one that outlasts it.
    fn expiry_of_new_key(&self, wanted: Option<WallTime>) -> ApiResult<Option<WallTime>> {
        if wanted.is_some_and(|end| end <= self.now.wall) {
            return Err(ApiError::invalid("expiresAt", "a time in the future is needed"));
        }
        let own = self.caller.key.and_then(|id| self.state.api_key(id)?.expires_at);
        Ok(wanted.into_iter().chain(own).min())
    }

    /// Lets the cluster know that the caller's key is in use. The call does not wait for that.
    pub(crate) fn note_key_use(&self) {
        let Some(key) = self.caller.key.and_then(|id| self.state.api_key(id)) else { return };
        let is_due = key.last_used_at.is_none_or(|at| self.now.wall.since(at) >= NOTE_USE_EVERY);
        let is_first = || {
            let mut limits = self.memory.rate_limits();
            limits.take(Limit::KeyUses, &key.id.to_string(), 1, self.now.instant).is_ok()
        };
        if is_due && !self.is_stale && is_first() {
            let commands = vec![AccessCommand::NoteKeyUse(key.id).into()];
            self.backend.run_in_loop(Box::new(|node, now| {
                drop(node.propose_all(now, commands, Caller::default()));
            }));
        }
    }

    /// Returns an error unless the caller is allowed to create, list and delete API keys with the
    /// given scope (global or one tenant).
    fn need_api_key_right(&self, is_admin: bool, tenant: Option<Id>) -> ApiResult<()> {
        match tenant {
            None if is_admin => self.need_admin(),
            Some(tenant) if self.rights(tenant).admin => Ok(()),
            Some(_) | None => Err(denied("an administrator of the tenant")),
        }
    }
}
