//! Operations on API keys.

use store::model::{ApiKey, PasswordHash};
use store::{Command, Id};

use crate::ApiError;
use crate::auth::{API_KEY_PREFIX, digest};
use crate::context::{
    RequestContext, checked_name, contains, denied, missing, page, text_of_secret,
};
use crate::endpoint::{Access, Endpoint, Handled, Kind};
use crate::http::{Binding, delete, get, post, wrapped};
use crate::wire::{self, ApiKeyCreated, Empty, List, ListQuery};

/// Create an API key.
#[derive(Clone, Debug)]
pub struct CreateApiKey(pub wire::ApiKey);

impl Endpoint for CreateApiKey {
    type Response = ApiKeyCreated;
    const KIND: Kind = Kind::Write;
    const ACCESS: Access = Access::PerObject;

    fn routes() -> Vec<Binding<Self>> {
        vec![
            post(
                "/api/internal/api-keys",
                "Make an API key; its token is shown once.",
                wrapped::<wire::ApiKey>,
                |p| Ok(Self(p.needed("apiKey")?)),
            )
            .example(r#"{"apiKey": {"name": "importer", "tenantId": "acme"}}"#),
        ]
    }

    async fn handle(cx: RequestContext, Self(key): Self) -> Handled<Self> {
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
}

/// List a tenant's API keys, or list the API keys that have global administrator rights.
#[derive(Clone, Debug)]
pub struct ListApiKeys(pub ListQuery);

impl Endpoint for ListApiKeys {
    type Response = List<wire::ApiKey>;
    const KIND: Kind = Kind::List;
    const ACCESS: Access = Access::PerObject;

    fn routes() -> Vec<Binding<Self>> {
        vec![
            get("/api/internal/api-keys", "List API keys.", |p| Ok(Self(p.list()?)))
                .query(&["limit", "offset", "isAdmin", "tenantId"]),
        ]
    }

    async fn handle(cx: RequestContext, Self(query): Self) -> Handled<Self> {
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
        let (total_count, items) = page(query.limit, query.offset, all);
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
}

/// Delete an API key.
#[derive(Clone, Debug)]
pub struct DeleteApiKey(pub String);

impl Endpoint for DeleteApiKey {
    type Response = Empty;
    const KIND: Kind = Kind::Write;
    const ACCESS: Access = Access::PerObject;

    fn routes() -> Vec<Binding<Self>> {
        vec![delete("/api/internal/api-keys/{id}", "Delete an API key.", |p| {
            Ok(Self(p.path("id")))
        })]
    }

    async fn handle(cx: RequestContext, Self(id): Self) -> Handled<Self> {
        let key = id.parse().ok().and_then(|id| cx.state.api_key(id));
        let key = key.ok_or_else(|| missing("API key", &id))?;
        cx.need_api_key_right(key.is_admin, key.tenant_id)?;
        cx.commit([Command::DeleteApiKey(key.id)]).await
    }
}

impl RequestContext {
    /// Returns an error unless the caller is allowed to create, list and delete API keys with the
    /// given scope (global or one tenant).
    fn need_api_key_right(&self, is_admin: bool, tenant: Option<Id>) -> Result<(), ApiError> {
        match tenant {
            None if is_admin => self.need_admin(),
            Some(tenant) if self.rights(tenant).admin => Ok(()),
            Some(_) | None => Err(denied("an administrator of the tenant")),
        }
    }
}
