//! The HTTP endpoints for finalizing a cluster's software upgrade and for rotating the cluster
//! cookie (the shared secret).

use api::wire::{CookieRotation, Empty, RotationPhase, UpgradeInfo};
use api::{ApiError, Operation as O};
use cluster::cookie::check_cookie;
use cluster::cookie_rotation::{Cookie, RotationRequest};
use schemars::JsonSchema;
use serde::Deserialize;

use super::chirpstack::schema;
use crate::route::{HttpMethod, Route, route};

/// A request to replace the cluster cookie (the nodes' shared secret) while the cluster is running.
#[derive(Default, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
struct RotateCookie {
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
    until: Option<RotationPhase>,
    /// Whether to replace the cluster cookie even if some members are unreachable.
    force: bool,
}

pub(crate) fn upgrade_routes() -> Vec<Route> {
    use HttpMethod::{Get, Post};
    vec![
        route(
            Get,
            "/api/v1/cluster/upgrade",
            "The feature level of the cluster and of each member.",
            None,
            schema::<UpgradeInfo>,
            |_| Ok(O::GetUpgrade),
        ),
        route(
            Post,
            "/api/v1/cluster/upgrade/finish",
            "Switch on what the new version adds; the older version can then no longer run.",
            Some(schema::<Empty>),
            schema::<UpgradeInfo>,
            |_| Ok(O::FinishUpgrade),
        ),
        route(
            Post,
            "/api/v1/cluster/cookie/rotate",
            "Change the cookie of all members while they run, or finish such a change.",
            Some(schema::<RotateCookie>),
            schema::<CookieRotation>,
            |p| {
                let RotateCookie { cookie, until, force } = p.whole()?;
                let cookie = cookie.map(|text| Cookie::new(zeroize::Zeroizing::new(text).trim()));
                if let Some(Err(why)) = cookie.as_ref().map(|one| check_cookie(one.expose())) {
                    return Err(ApiError::invalid("cookie", why.to_string()));
                }
                Ok(O::RotateCookie(RotationRequest { cookie, until: until.map(Into::into), force }))
            },
        ),
    ]
}
