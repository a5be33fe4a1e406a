//! The requests that follow from the profile of a relay or of an end device.
//!
//! As in ChirpStack, a request whose settings are all 0 is not sent to a new session. The device
//! then keeps what its firmware has chosen.

use lorawan::{
    DownlinkMacCommand as Down, EndDeviceConf, ForwardLimit, ForwardLimits, RelayActivation,
    RelayConf, ResetLimitCounter, SecondChannel,
};

use super::{accepted, has_accepted, key_of};
use crate::{DeviceSession, MacProfile, RelayLimit, RelaySettings};

/// The defaults of LoRa Basics Modem, in frames an hour.
const UPLINKS_DEFAULT: u8 = 8;
const JOINS_AND_REPORTS_DEFAULT: u8 = 4;

fn if_lacking(
    session: &DeviceSession,
    settings: Option<&RelaySettings>,
    build: fn(&RelaySettings) -> Down,
) -> Option<Down> {
    let wanted = build(settings?);
    let is_untouched =
        accepted(session, key_of(&wanted)).is_none() && wanted == build(&RelaySettings::default());
    (!is_untouched && !has_accepted(session, &wanted)).then_some(wanted)
}

fn second_channel(settings: &RelaySettings) -> SecondChannel {
    SecondChannel {
        ack_offset: settings.second_channel_ack_offset,
        data_rate: settings.second_channel_dr,
        index: (settings.second_channel_hz != 0).into(),
        freq_hz: settings.second_channel_hz,
    }
}

pub(in crate::transition) fn relay_conf(
    session: &DeviceSession,
    profile: &MacProfile,
) -> Option<Down> {
    if_lacking(session, profile.relay().filter(|one| one.is_relay), |settings| {
        Down::RelayConfReq(RelayConf {
            enabled: settings.is_enabled,
            cad_periodicity: settings.cad_periodicity,
            default_channel_index: settings.default_channel_index,
            second_channel: second_channel(settings),
        })
    })
}

pub(in crate::transition) fn end_device_conf(
    session: &DeviceSession,
    profile: &MacProfile,
) -> Option<Down> {
    if_lacking(session, profile.relay().filter(|one| one.is_end_device), |settings| {
        Down::EndDeviceConfReq(EndDeviceConf {
            activation: match settings.activation_mode {
                0 => RelayActivation::Disabled,
                1 => RelayActivation::Enabled,
                2 => RelayActivation::Dynamic,
                _ => RelayActivation::EndDevice,
            },
            smart_enable_level: settings.smart_enable_level,
            backoff: settings.back_off,
            second_channel: second_channel(settings),
        })
    })
}

pub(in crate::transition) fn forward_limits(
    session: &DeviceSession,
    profile: &MacProfile,
) -> Option<Down> {
    if_lacking(session, profile.relay().filter(|one| one.is_relay), |settings| {
        // With a rate of 0, the relay would forward nothing.
        let limit = |RelayLimit { reload_rate, bucket_size }, default| ForwardLimit {
            reload_rate: if reload_rate == 0 { default } else { reload_rate },
            bucket_size,
        };
        Down::ConfigureFwdLimitReq(ForwardLimits {
            reset: ResetLimitCounter::Keep,
            join_req: limit(settings.join_req_limit, JOINS_AND_REPORTS_DEFAULT),
            notify: limit(settings.notify_limit, JOINS_AND_REPORTS_DEFAULT),
            global_uplink: limit(settings.global_uplink_limit, UPLINKS_DEFAULT),
            overall: limit(settings.overall_limit, UPLINKS_DEFAULT),
        })
    })
}
