//! Operations that finish a cluster's upgrade and rotate its cookie.

use cluster::cookie::check_cookie;
use cluster::cookie_rotation::{Cookie, RotationRequest};
use schemars::JsonSchema;
use serde::Deserialize;
use store::Feature;

use crate::ApiError;
use crate::context::{RequestContext, unfinished_upgrade};
use crate::endpoint::{Access, Endpoint, Handled, Kind};
use crate::http::{Binding, get, post, schema};
use crate::wire::{self, Empty};

/// Show the progress of a cluster upgrade.
#[derive(Clone, Debug)]
pub struct GetUpgrade;

impl Endpoint for GetUpgrade {
    type Response = wire::UpgradeInfo;
    const KIND: Kind = Kind::Local;
    const ACCESS: Access = Access::ClusterRead;

    fn routes() -> Vec<Binding<Self>> {
        vec![get(
            "/api/v1/cluster/upgrade",
            "The feature level of the cluster and of each member.",
            |_| Ok(Self),
        )]
    }

    async fn handle(cx: RequestContext, _: Self) -> Handled<Self> {
        cx.membership()?.upgrade(false).await
    }
}

/// Raise the cluster's feature level to the highest level that all members support.
#[derive(Clone, Debug)]
pub struct FinishUpgrade;

impl Endpoint for FinishUpgrade {
    type Response = wire::UpgradeInfo;
    const KIND: Kind = Kind::Write;
    const ACCESS: Access = Access::Admin;

    fn routes() -> Vec<Binding<Self>> {
        vec![post(
            "/api/v1/cluster/upgrade/finish",
            "Switch on what the new version adds; the older version can then no longer run.",
            schema::<Empty>,
            |_| Ok(Self),
        )]
    }

    async fn handle(cx: RequestContext, _: Self) -> Handled<Self> {
        cx.membership()?.upgrade(true).await
    }
}

/// Change the cluster cookie (the shared secret) on all members.
#[derive(Clone, Debug)]
pub struct RotateCookie(pub RotationRequest);

impl Endpoint for RotateCookie {
    type Response = wire::CookieRotation;
    const KIND: Kind = Kind::Write;
    const ACCESS: Access = Access::Admin;

    fn routes() -> Vec<Binding<Self>> {
        vec![
            post(
                "/api/v1/cluster/cookie/rotate",
                "Change the cookie of all members while they run, or finish such a change.",
                schema::<RotateCookieBody>,
                |p| {
                    let RotateCookieBody { cookie, until, force } = p.whole()?;
                    let cookie =
                        cookie.map(|text| Cookie::new(zeroize::Zeroizing::new(text).trim()));
                    if let Some(Err(why)) = cookie.as_ref().map(|one| check_cookie(one.expose())) {
                        return Err(ApiError::invalid("cookie", why.to_string()));
                    }
                    Ok(Self(RotationRequest { cookie, until: until.map(Into::into), force }))
                },
            )
            .example(r#"{"until": "accept", "force": false}"#),
        ]
    }

    async fn handle(cx: RequestContext, Self(order): Self) -> Handled<Self> {
        cx.membership()?.rotate_cookie(order).await
    }
}

impl RequestContext {
    /// Rejects a change that cluster members running an older version of Tern would be unable to
    /// decode.
    pub(crate) fn need_broker_level(&self) -> Result<(), ApiError> {
        if self.state.supports(Feature::ClusteredBroker) {
            return Ok(());
        }
        Err(unfinished_upgrade())
    }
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
