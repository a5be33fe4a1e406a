//! The options of `tern profile` for relays and their end devices.

use api::wire::DeviceProfile;
use clap::{Args, ValueEnum};
use client::CliError;

use crate::args::options::set;

#[derive(Clone, Copy, Debug, PartialEq, ValueEnum)]
enum Mode {
    /// Never, unless its firmware says so.
    Off,
    /// For every uplink.
    Always,
    /// After some uplinks without an answer.
    Dynamic,
    /// As the device sees fit.
    Device,
}

#[derive(Clone, Debug, Default, PartialEq, Args)]
pub(super) struct RelayArgs {
    /// Whether the devices are relays. This also switches their forwarding on.
    #[arg(long, value_name = "BOOL")]
    relay: Option<bool>,
    /// Whether the relays forward frames.
    #[arg(long, value_name = "BOOL")]
    relay_enabled: Option<bool>,
    /// The uplinks that a relay forwards in an hour, up to 126; 127 sets no limit [default: 8].
    #[arg(long, value_name = "N")]
    relay_uplinks_per_hour: Option<u32>,
    /// All frames that a relay sends for others in an hour, likewise [default: 8].
    #[arg(long, value_name = "N")]
    relay_frames_per_hour: Option<u32>,
    /// Whether the devices can send through a relay.
    #[arg(long, value_name = "BOOL")]
    relay_end_device: Option<bool>,
    /// When they do so.
    #[arg(long, value_name = "MODE")]
    relay_mode: Option<Mode>,
    /// Whether their frames are ignored if a gateway has heard them without a relay.
    #[arg(long, value_name = "BOOL")]
    relay_only: Option<bool>,
}

impl RelayArgs {
    pub(super) fn add_to(self, profile: &mut DeviceProfile) -> Result<(), CliError> {
        set(&mut profile.is_relay, self.relay);
        set(&mut profile.relay_enabled, self.relay_enabled.or(self.relay));
        set(&mut profile.relay_global_uplink_limit_reload_rate, self.relay_uplinks_per_hour);
        set(&mut profile.relay_overall_limit_reload_rate, self.relay_frames_per_hour);
        set(&mut profile.is_relay_ed, self.relay_end_device);
        set(&mut profile.relay_ed_relay_only, self.relay_only);
        let name = self.relay_mode.map(|mode| match mode {
            Mode::Off => "DISABLE_RELAY_MODE",
            Mode::Always => "ENABLE_RELAY_MODE",
            Mode::Dynamic => "DYNAMIC",
            Mode::Device => "END_DEVICE_CONTROLLED",
        });
        set(&mut profile.relay_ed_activation_mode, name.map(str::to_owned));
        let is_switched = self.relay.or(self.relay_end_device).is_some();
        if !profile.is_relay && !profile.is_relay_ed && !is_switched && self != Self::default() {
            return Err(CliError::Usage(
                "this needs --relay true, or --relay-end-device true".into(),
            ));
        }
        Ok(())
    }
}
