//! Asks a device to rejoin.
//!
//! Source: LoRaWAN 1.1 §5.13 (ForceRejoinReq).

use store::Command;

use crate::ApiError;
use crate::context::{RequestContext, small};
use crate::endpoint::{ApiResult, endpoint};
use crate::http::schema;
use crate::wire::{self, Empty};

/// Ask a LoRaWAN 1.1 device for a rejoin-request, with its next downlinks.
#[derive(Clone, Debug)]
pub struct ForceRejoin {
    /// DevEUI or name of the device.
    pub device: String,
    /// What the device is asked for.
    pub request: wire::RejoinRequest,
}

#[endpoint(PerObject, Write, POST "/api/v1/devices/{devEui}/rejoin" {
    summary: "Ask a LoRaWAN 1.1 device to rejoin, which renews its session keys.",
    body: schema::<wire::RejoinRequest>,
    example: r#"{"rejoinType": 2, "maxRetries": 3}"#,
    parse: |params| Ok(Self { device: params.path("devEui"), request: params.whole()? }),
})]
async fn force_rejoin(cx: RequestContext, call: ForceRejoin) -> ApiResult<Empty> {
    let ForceRejoin { device, request } = call;
    let device = cx.device_to_change(&device)?;
    let (dev_eui, rejoin_type) = (device.dev_eui, request.rejoin_type);
    if ![0, 2].contains(&rejoin_type) {
        return Err(ApiError::invalid("rejoinType", format!("0 or 2, not {rejoin_type}")));
    }
    let session = device.sessions.current().filter(|one| one.mac_version.is_1_1());
    let session = session.ok_or_else(|| {
        ApiError::Conflict(format!("device {dev_eui} has no session of LoRaWAN 1.1"))
    })?;
    let app_key = device.keys.as_ref().and_then(|keys| keys.app_key.as_ref());
    let app_key = app_key.and_then(|key| cx.vault.open(&secrets::aad_root(dev_eui), key));
    if app_key.is_some_and(|key| key.iter().all(|byte| *byte == 0)) {
        return Err(ApiError::Conflict(format!("a rejoin needs the AppKey of device {dev_eui}")));
    }
    let dr = request.dr.unwrap_or(session.dr);
    let region = cx.region_named(&cx.profile_of(device)?.mac.region, "profile")?;
    if !region.data_rate(dr).is_some_and(|rate| rate.up) {
        let why = format!("DR{dr} is no data rate for uplinks in {}", region.name);
        return Err(ApiError::invalid("dr", why));
    }
    let period = small("period", request.period.into(), 7)?;
    let max_retries = small("maxRetries", request.max_retries.into(), 7)?;
    let force = mac::ForceRejoin { rejoin_type, dr, period, max_retries };
    cx.commit([Command::ForceRejoin(dev_eui, force)]).await
}
