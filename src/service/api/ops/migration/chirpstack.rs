//! Operations on a migration from ChirpStack that this node runs. It connects to an address that
//! the caller chooses, so only a global administrator may begin one.

use schemars::JsonSchema;
use secrets::Secret;
use serde::Deserialize;

use crate::ApiError;
use crate::context::RequestContext;
use crate::endpoint::{ApiResult, endpoint};
use crate::http::schema;
use crate::wire::{MigrationOrder, MigrationStatus};

/// Begin a migration, with the user's password or an API key of the other server.
#[endpoint(Admin, Local, POST "/api/v1/migration" {
    summary: "Begin to copy from a ChirpStack 4; 409 while this node runs another migration.",
    body: schema::<MigrationRequest>,
    example: r#"{"order": {"source": "http://10.0.0.5:8080", "user": "admin", "dryRun": true},
        "secret": "the password"}"#,
    parse: |params| {
        let MigrationRequest { order, secret } = params.whole()?;
        Ok(Self(order, Secret::new(secret)))
    },
})]
async fn start_migration(
    cx: RequestContext,
    order: MigrationOrder,
    secret: Secret,
) -> ApiResult<MigrationStatus> {
    if secret.expose().is_empty() {
        return Err(ApiError::invalid("secret", "a password or an API key is needed"));
    }
    cx.process()?.migrate(order, secret).await
}

/// Show the running migration of this node, or else its last one.
#[endpoint(AdminRead, Local, GET "/api/v1/migration" {
    summary: "The running migration of this node, or else its last one.",
})]
async fn get_migration(cx: RequestContext) -> ApiResult<MigrationStatus> {
    Ok(cx.process.as_ref().map(|process| process.migration()).unwrap_or_default())
}

/// A request to begin a migration.
#[derive(Default, Deserialize, JsonSchema)]
#[serde(default)]
#[schemars(extend("required" = ["order", "secret"]))]
struct MigrationRequest {
    /// What to copy.
    order: MigrationOrder,
    /// The password of `order.user`, or else an API key of the other server. It is not stored.
    secret: String,
}
