//! Answers `/router-info`. The answer keeps no state, so the next connection may reach any node.

use lorawan::GatewayEui;
use serde_json::{Value, json};

use super::request::parse_router;
use super::{Request, StationSettings, check_plan};
use crate::{Failure, Registry};

/// A failure, with the gateway if the station has named it.
pub(crate) type Refused = (Option<GatewayEui>, Failure);

/// Returns the answer. That of a refusal appears in the station's log.
pub(crate) fn answer(
    json: &[u8],
    request: &Request,
    settings: &StationSettings,
    registry: &dyn Registry,
) -> Result<(String, Option<Refused>), Failure> {
    let asked: Value = serde_json::from_slice(json).map_err(Failure::unreadable)?;
    let router = &asked["router"];
    let gateway = parse_router(router).ok_or_else(|| Failure::unreadable("`router` is no EUI"))?;
    let router = router.as_str().map_or_else(|| gateway.to_string(), str::to_owned);
    let checked = registry.admit(gateway, &request.proof()).and_then(|_| {
        registry.radio_plan(gateway).and_then(|plan| check_plan(&plan)).map_err(Failure::Plan)
    });
    if let Err(failure) = checked {
        let answer = json!({"router": router, "error": format!("{gateway}: {failure}")});
        return Ok((answer.to_string(), Some((Some(gateway), failure))));
    }
    let address = settings.address_for(request).map_or_else(|| request.address(), str::to_owned);
    let uri = format!("{address}/gateway/{gateway}");
    Ok((json!({"router": router, "muxs": "::0", "uri": uri}).to_string(), None))
}
