//! The routes that finish an upgrade and rotate the cluster's cookie.

use cluster::cookie::judge_cookie;
use cluster::rotation::{Cookie, Order};
use node::api::wire::{CookieRotation, Empty, RotationPhase, UpgradeInfo};
use node::api::{ApiError, Operation as O};
use schemars::JsonSchema;
use serde::Deserialize;

use super::route::{Route, Verb, route};
use super::table::schema;

/// A request to change the cookie of the running cluster.
#[derive(Default, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
struct RotateCookie {
    /// The new cookie. Without it, an unfinished rotation goes on, or the server draws a cookie.
    cookie: Option<String>,
    /// The last phase to carry out; all phases if absent. With `use` and `drop` the server draws no
    /// cookie, so such a request can be repeated.
    until: Option<RotationPhase>,
    /// Whether to go on without the members that are away.
    force: bool,
}

pub(super) fn upgrade_routes() -> Vec<Route> {
    use Verb::{Get, Post};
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
                if let Some(Err(why)) = cookie.as_ref().map(|one| judge_cookie(one.expose())) {
                    return Err(ApiError::invalid("cookie", why.to_string()));
                }
                Ok(O::RotateCookie(Order { cookie, until: until.map(Into::into), force }))
            },
        ),
    ]
}
