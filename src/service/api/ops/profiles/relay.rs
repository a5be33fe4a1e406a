//! Converts the settings of a profile whose devices are relays, or use them.

use lorawan::Region;
use mac::{RelayLimit, RelaySettings};

use crate::ApiError;
use crate::context::small;
use crate::endpoint::ApiResult;
use crate::wire::names::{ACK_OFFSETS, CAD_PERIODICITIES, EnumValues, RELAY_MODES, listed};
use crate::{rx_windows, wire};

/// An empty name selects the first value, as in protobuf.
fn number_of(field: &str, names: &EnumValues, name: &str) -> ApiResult<u8> {
    let found = (0..).zip(names).find(|(_, (known, _))| *known == name || name.is_empty());
    let unknown = || ApiError::invalid(field, format!("one of {}", listed(names).join(", ")));
    found.map(|(number, _)| number).ok_or_else(unknown)
}

fn name_of(names: &EnumValues, number: u8) -> String {
    names.get(usize::from(number)).map(|(name, _)| (*name).to_owned()).unwrap_or_default()
}

fn limit(of: &str, (reload_rate, bucket_size): (u32, u32), rate_max: u8) -> ApiResult<RelayLimit> {
    Ok(RelayLimit {
        reload_rate: small(&format!("relay{of}LimitReloadRate"), reload_rate, rate_max)?,
        bucket_size: small(&format!("relay{of}LimitBucketSize"), bucket_size, 3)?,
    })
}

pub(super) fn relay_of_wire(
    one: &wire::DeviceProfile,
    region: &Region,
) -> ApiResult<Option<RelaySettings>> {
    if !one.is_relay && !one.is_relay_ed {
        return Ok(None);
    }
    let second_channel_hz = one.relay_second_channel_freq;
    if second_channel_hz != 0
        && !(second_channel_hz.is_multiple_of(100) && region.is_in_band(second_channel_hz))
    {
        let why = format!("0, or a frequency in hertz: {}", rx_windows::band(region));
        return Err(ApiError::invalid("relaySecondChannelFreq", why));
    }
    Ok(Some(RelaySettings {
        is_relay: one.is_relay,
        is_end_device: one.is_relay_ed,
        is_relay_only: one.relay_ed_relay_only,
        is_enabled: one.relay_enabled,
        cad_periodicity: number_of(
            "relayCadPeriodicity",
            CAD_PERIODICITIES,
            &one.relay_cad_periodicity,
        )?,
        default_channel_index: small(
            "relayDefaultChannelIndex",
            one.relay_default_channel_index,
            1,
        )?,
        second_channel_hz,
        second_channel_dr: small("relaySecondChannelDr", one.relay_second_channel_dr, 15)?,
        second_channel_ack_offset: number_of(
            "relaySecondChannelAckOffset",
            ACK_OFFSETS,
            &one.relay_second_channel_ack_offset,
        )?,
        activation_mode: number_of(
            "relayEdActivationMode",
            RELAY_MODES,
            &one.relay_ed_activation_mode,
        )?,
        smart_enable_level: small("relayEdSmartEnableLevel", one.relay_ed_smart_enable_level, 3)?,
        back_off: small("relayEdBackOff", one.relay_ed_back_off, 63)?,
        uplink_limit: limit(
            "EdUplink",
            (one.relay_ed_uplink_limit_reload_rate, one.relay_ed_uplink_limit_bucket_size),
            63,
        )?,
        join_req_limit: limit(
            "JoinReq",
            (one.relay_join_req_limit_reload_rate, one.relay_join_req_limit_bucket_size),
            127,
        )?,
        notify_limit: limit(
            "Notify",
            (one.relay_notify_limit_reload_rate, one.relay_notify_limit_bucket_size),
            127,
        )?,
        global_uplink_limit: limit(
            "GlobalUplink",
            (one.relay_global_uplink_limit_reload_rate, one.relay_global_uplink_limit_bucket_size),
            127,
        )?,
        overall_limit: limit(
            "Overall",
            (one.relay_overall_limit_reload_rate, one.relay_overall_limit_bucket_size),
            127,
        )?,
    }))
}

/// Returns a profile that has only these settings.
pub(super) fn relay_to_wire(one: &RelaySettings) -> wire::DeviceProfile {
    wire::DeviceProfile {
        is_relay: one.is_relay,
        is_relay_ed: one.is_end_device,
        relay_ed_relay_only: one.is_relay_only,
        relay_enabled: one.is_enabled,
        relay_cad_periodicity: name_of(CAD_PERIODICITIES, one.cad_periodicity),
        relay_default_channel_index: one.default_channel_index.into(),
        relay_second_channel_freq: one.second_channel_hz,
        relay_second_channel_dr: one.second_channel_dr.into(),
        relay_second_channel_ack_offset: name_of(ACK_OFFSETS, one.second_channel_ack_offset),
        relay_ed_activation_mode: name_of(RELAY_MODES, one.activation_mode),
        relay_ed_smart_enable_level: one.smart_enable_level.into(),
        relay_ed_back_off: one.back_off.into(),
        relay_ed_uplink_limit_reload_rate: one.uplink_limit.reload_rate.into(),
        relay_ed_uplink_limit_bucket_size: one.uplink_limit.bucket_size.into(),
        relay_join_req_limit_reload_rate: one.join_req_limit.reload_rate.into(),
        relay_join_req_limit_bucket_size: one.join_req_limit.bucket_size.into(),
        relay_notify_limit_reload_rate: one.notify_limit.reload_rate.into(),
        relay_notify_limit_bucket_size: one.notify_limit.bucket_size.into(),
        relay_global_uplink_limit_reload_rate: one.global_uplink_limit.reload_rate.into(),
        relay_global_uplink_limit_bucket_size: one.global_uplink_limit.bucket_size.into(),
        relay_overall_limit_reload_rate: one.overall_limit.reload_rate.into(),
        relay_overall_limit_bucket_size: one.overall_limit.bucket_size.into(),
        ..wire::DeviceProfile::default()
    }
}
