//! Operations that finish a cluster's upgrade and rotate its cookie.

use cluster::cookie::check_cookie;
use cluster::cookie_rotation::{Cookie, RotationRequest};
use schemars::JsonSchema;
use serde::Deserialize;

use crate::ApiError;
use crate::context::RequestContext;
use crate::endpoint::{ApiResult, endpoint};
use crate::http::schema;
use crate::wire::{self, Empty};

/// Show the progress of a cluster upgrade.
#[endpoint(ClusterRead, Local, GET "/api/v1/cluster/upgrade" {
    summary: "The feature level of the cluster and of each member.",
})]
async fn get_upgrade(cx: RequestContext) -> ApiResult<wire::UpgradeInfo> {
    cx.membership()?.upgrade(false).await
}

/// Raise the cluster's feature level to the highest level that all members support.
#[endpoint(Admin, Write, POST "/api/v1/cluster/upgrade/finish" {
    summary: "Switch on what the new version adds; the older version can then no longer run.",
    body: schema::<Empty>,
})]
async fn finish_upgrade(cx: RequestContext) -> ApiResult<wire::UpgradeInfo> {
    cx.membership()?.upgrade(true).await
}

/// Change the cluster cookie (the shared secret) on all members.
#[endpoint(Admin, Write, POST "/api/v1/cluster/cookie/rotate" {
    summary: "Change the cookie of all members while they run, or finish such a change.",
    body: schema::<RotateCookieBody>,
    example: r#"{"until": "accept", "force": false}"#,
    parse: |params| {
        let RotateCookieBody { cookie, until, force } = params.whole()?;
        let cookie = cookie.map(|text| Cookie::new(zeroize::Zeroizing::new(text).trim()));
        if let Some(Err(why)) = cookie.as_ref().map(|one| check_cookie(one.expose())) {
            return Err(ApiError::invalid("cookie", why.to_string()));
        }
        Ok(Self(RotationRequest { cookie, until: until.map(Into::into), force }))
    },
})]
async fn rotate_cookie(
    cx: RequestContext,
    order: RotationRequest,
) -> ApiResult<wire::CookieRotation> {
    cx.membership()?.rotate_cookie(order).await
}

/// A request to replace the cluster cookie (the nodes' shared secret) while the cluster is running.
#[derive(Default, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
#[schemars(rename = "RotateCookie")]
struct RotateCookieBody {
    /// The new cluster cookie. If this field is omitted, the server resumes any unfinished rotation
    /// of the cluster cookie. If this field is omitted and no rotation is in progress, the server
    /// generates a random cluster cookie.
    cookie: Option<String>,
    /// Stops the rotation of the cluster cookie after the given phase. The three phases are named
    /// `accept`, `use` and `drop`. The members first accept the new cluster cookie (`accept`), then
    /// start using it (`use`), and finally discard the old one (`drop`). By default, the server
    /// runs all three phases. A request with `"until": "use"` or `"until": "drop"` never generates
    /// a random secret, even if `cookie` is omitted. You can therefore retry such a request without
    /// accidentally changing the secret a second time.
    until: Option<wire::RotationPhase>,
    /// Whether to replace the cluster cookie even if some members are unreachable.
    force: bool,
}
