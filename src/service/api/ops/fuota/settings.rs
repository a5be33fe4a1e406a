//! Converts the settings of a firmware deployment between the API and the store. Whether they fit
//! the profile, the region and each other is checked by `store::fuota`.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use store::State;
use store::fuota::{Deployment, PAYLOAD_BYTES_MAX, Settings, StatusRequest};

use crate::ApiError;
use crate::context::{check_text, checked_name, small};
use crate::ops::multicast::groups::{GROUP_TYPE, SCHEDULING_TYPE};
use crate::wire;

/// Returns the settings `old` after a change. Application and profile stay.
pub(super) fn settings_of_wire(
    one: wire::FuotaDeployment,
    old: &Settings,
) -> Result<Settings, ApiError> {
    check_text("", &[("onCompleteSetDeviceTags", &one.on_complete_set_device_tags)])?;
    let chosen = |field, value, max, is_calculated: bool| {
        (value != 0 && !is_calculated).then(|| small(field, value, max)).transpose()
    };
    let scheduling = &one.multicast_class_c_scheduling_type;
    let periodicity = one.multicast_class_b_ping_slot_periodicity;
    let redundancy = one.fragmentation_redundancy_percentage;
    Ok(Settings {
        application_id: old.application_id,
        device_profile_id: old.device_profile_id,
        name: checked_name("name", &one.name)?,
        is_class_b: GROUP_TYPE.parse("multicastGroupType", &one.multicast_group_type)?,
        is_gps_scheduled: SCHEDULING_TYPE.parse("multicastClassCSchedulingType", scheduling)?,
        dr: small("multicastDr", one.multicast_dr, 15)?,
        ping_slot_periodicity: small("multicastClassBPingSlotPeriodicity", periodicity, 7)?,
        frequency_hz: one.multicast_frequency,
        session_timeout: chosen(
            "multicastTimeout",
            one.multicast_timeout,
            15,
            one.calculate_multicast_timeout,
        )?,
        unicast_max_retry_count: small("unicastMaxRetryCount", one.unicast_max_retry_count, 255)?,
        fragment_size: chosen(
            "fragmentationFragmentSize",
            one.fragmentation_fragment_size,
            255,
            one.calculate_fragmentation_fragment_size,
        )?,
        redundancy_percent: small("fragmentationRedundancyPercentage", redundancy, 100)?,
        session_index: small("fragmentationSessionIndex", one.fragmentation_session_index, 3)?,
        matrix: small("fragmentationMatrix", one.fragmentation_matrix, 0)?,
        block_ack_delay: small("fragmentationBlockAckDelay", one.fragmentation_block_ack_delay, 7)?,
        descriptor: parse_descriptor(&one.fragmentation_descriptor)?,
        status_request: parse_status_request(&one.request_fragmentation_session_status)?,
        payload: match one.payload.as_str() {
            "" => old.payload.clone(),
            text => parse_image(text)?,
        },
        on_complete_set_device_tags: one.on_complete_set_device_tags,
    })
}

fn parse_image(text: &str) -> Result<Bytes, ApiError> {
    let image = STANDARD.decode(text).ok().or_else(|| user_text::base64(text));
    let image = image.ok_or_else(|| ApiError::invalid("payload", "this is not base64"))?;
    if image.len() > PAYLOAD_BYTES_MAX {
        let why = format!("{} bytes, an image has at most {PAYLOAD_BYTES_MAX}", image.len());
        return Err(ApiError::invalid("payload", why));
    }
    Ok(image.into())
}

fn parse_descriptor(text: &str) -> Result<[u8; 4], ApiError> {
    if text.is_empty() {
        return Ok([0; 4]);
    }
    let bytes = user_text::base64(text).and_then(|bytes| bytes.try_into().ok());
    bytes.ok_or_else(|| ApiError::invalid("fragmentationDescriptor", "four bytes in base64"))
}

fn parse_status_request(text: &str) -> Result<StatusRequest, ApiError> {
    match text {
        "NO_REQUEST" => Ok(StatusRequest::NoRequest),
        "" | "AFTER_FRAGMENT_ENQUEUE" => Ok(StatusRequest::AfterFragmentEnqueue),
        "AFTER_SESSION_TIMEOUT" => Ok(StatusRequest::AfterSessionTimeout),
        _ => Err(ApiError::invalid(
            "requestFragmentationSessionStatus",
            "AFTER_FRAGMENT_ENQUEUE, AFTER_SESSION_TIMEOUT or NO_REQUEST",
        )),
    }
}

pub(super) fn deployment_to_wire(
    state: &State,
    deployment: &Deployment,
    with_payload: bool,
) -> wire::FuotaDeployment {
    let (one, estimate) = (&deployment.settings, state.fuota_estimate(deployment.id).ok());
    let timeout = one.session_timeout.or(estimate.map(|it| it.session_timeout));
    let fragment_size = one.fragment_size.or(estimate.map(|it| it.fragment_size));
    let status_request = match one.status_request {
        StatusRequest::NoRequest => "NO_REQUEST",
        StatusRequest::AfterFragmentEnqueue => "AFTER_FRAGMENT_ENQUEUE",
        StatusRequest::AfterSessionTimeout => "AFTER_SESSION_TIMEOUT",
    };
    wire::FuotaDeployment {
        id: deployment.id.to_string(),
        application_id: one.application_id.to_string(),
        device_profile_id: one.device_profile_id.to_string(),
        name: one.name.clone(),
        multicast_group_type: GROUP_TYPE.name(one.is_class_b),
        multicast_class_c_scheduling_type: SCHEDULING_TYPE.name(one.is_gps_scheduled),
        multicast_dr: one.dr.into(),
        multicast_class_b_ping_slot_periodicity: one.ping_slot_periodicity.into(),
        multicast_frequency: one.frequency_hz,
        multicast_timeout: timeout.unwrap_or(0).into(),
        calculate_multicast_timeout: one.session_timeout.is_none(),
        unicast_max_retry_count: one.unicast_max_retry_count.into(),
        fragmentation_fragment_size: fragment_size.unwrap_or(0).into(),
        calculate_fragmentation_fragment_size: one.fragment_size.is_none(),
        fragmentation_redundancy_percentage: one.redundancy_percent.into(),
        fragmentation_session_index: one.session_index.into(),
        fragmentation_matrix: one.matrix.into(),
        fragmentation_block_ack_delay: one.block_ack_delay.into(),
        fragmentation_descriptor: STANDARD.encode(one.descriptor),
        request_fragmentation_session_status: status_request.to_owned(),
        payload: if with_payload { STANDARD.encode(&one.payload) } else { String::new() },
        on_complete_set_device_tags: one.on_complete_set_device_tags.clone(),
    }
}
