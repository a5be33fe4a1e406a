//! Operations on API keys.

use store::model::{ApiKey, PasswordHash};
use store::{Command, Id};

use crate::auth::{API_KEY_PREFIX, digest};
use crate::context::{
    RequestContext, checked_name, contains, denied, missing, page_by_name, text_of_secret,
};
use crate::endpoint::{ApiResult, endpoint};
use crate::http::wrapped;
use crate::wire::{self, ApiKeyCreated, Empty, List, ListQuery};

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
    let item = |key: &ApiKey| wire::ApiKey {
        id: key.id.to_string(),
        name: key.name.clone(),
        is_admin: key.is_admin,
        tenant_id: key.tenant_id.map_or_else(String::new, |id| id.to_string()),
        is_read_only: key.is_read_only,
    };
    let result = items.into_iter().map(item).collect();
    Ok(List { total_count, result })
}

/// Delete an API key.
#[endpoint(PerObject, Write, DELETE "/api/internal/api-keys/{id}" {
    summary: "Delete an API key.",
    parse: |params| Ok(Self(params.path("id"))),
})]
async fn delete_api_key(cx: RequestContext, id: String) -> ApiResult<Empty> {
    let key = id.parse().ok().and_then(|id| cx.state.api_key(id));
    let key = key.ok_or_else(|| missing("API key", &id))?;
    cx.need_api_key_right(key.is_admin, key.tenant_id)?;
    cx.commit([Command::DeleteApiKey(key.id)]).await
}

impl RequestContext {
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
