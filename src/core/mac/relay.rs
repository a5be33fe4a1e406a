//! Relays (TS011): what a profile says about them, and what a session remembers.
//!
//! A relay is a device with a session of its own, which forwards the frames of end devices that no
//! gateway hears. `machine/relay/` unwraps and wraps those frames, and `transition/relay/` keeps
//! the relay's settings and lists up to date.

use std::collections::BTreeMap;

use clock::WallTime;
use lorawan::{DevAddr, DevEui, JoinEui, RelayRx};
use minicbor::{Decode, Encode};

use crate::{DeviceSession, MacProfile, Reception, SessionEpoch};

/// A relay has 16 filter rules, and the first is for all other devices.
pub const RELAY_DEVICES_MAX: u8 = 15;

/// A token bucket of a relay.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct RelayLimit {
    /// Frames an hour. 0 leaves the choice to the server, and the highest value means no limit.
    #[n(0)]
    pub reload_rate: u8,
    /// The bucket holds 1, 2, 4 or 12 times the rate, for the values 0..=3.
    #[n(1)]
    pub bucket_size: u8,
}

/// The settings of a profile whose devices are relays, or use them.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct RelaySettings {
    /// Whether the devices are relays.
    #[n(0)]
    pub is_relay: bool,
    /// Whether the devices can send through a relay.
    #[n(1)]
    pub is_end_device: bool,
    /// Whether an end device's frames are ignored if a gateway has heard them itself.
    #[n(2)]
    pub is_relay_only: bool,
    /// See [`lorawan::RelayConf`].
    #[n(3)]
    pub is_enabled: bool,
    /// See [`lorawan::RelayConf`].
    #[n(4)]
    pub cad_periodicity: u8,
    /// See [`lorawan::RelayConf`].
    #[n(5)]
    pub default_channel_index: u8,
    /// The second wake-on-radio channel in hertz; 0 for none.
    #[n(6)]
    pub second_channel_hz: u32,
    /// See [`lorawan::SecondChannel`].
    #[n(7)]
    pub second_channel_dr: u8,
    /// See [`lorawan::SecondChannel`].
    #[n(8)]
    pub second_channel_ack_offset: u8,
    /// The number of a [`lorawan::RelayActivation`].
    #[n(9)]
    pub activation_mode: u8,
    /// See [`lorawan::EndDeviceConf`].
    #[n(10)]
    pub smart_enable_level: u8,
    /// See [`lorawan::EndDeviceConf`].
    #[n(11)]
    pub back_off: u8,
    /// How many uplinks of one such end device a relay forwards.
    #[n(12)]
    pub uplink_limit: RelayLimit,
    /// How many join-requests a relay forwards.
    #[n(13)]
    pub join_req_limit: RelayLimit,
    /// How many unknown devices a relay reports.
    #[n(14)]
    pub notify_limit: RelayLimit,
    /// How many uplinks of all its devices a relay forwards.
    #[n(15)]
    pub global_uplink_limit: RelayLimit,
    /// The limit on these three together.
    #[n(16)]
    pub overall_limit: RelayLimit,
}

/// The session of an end device that a relay is to trust.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct TrustedSession {
    /// Numbers the session.
    #[n(0)]
    pub epoch: SessionEpoch,
    /// Its address.
    #[n(1)]
    pub dev_addr: DevAddr,
}

/// What a relay's lists are to say about an end device.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct ListedDevice {
    /// The end device.
    #[n(0)]
    pub dev_eui: DevEui,
    /// `None` if it is registered without one, and has never joined.
    #[n(1)]
    pub join_eui: Option<JoinEui>,
    /// Its sessions, the newest first.
    #[n(2)]
    pub sessions: Vec<TrustedSession>,
    /// An older one of them, if the relay has reported that the device still uses it.
    #[n(3)]
    pub reported: Option<TrustedSession>,
    /// See [`RelaySettings::uplink_limit`].
    #[n(4)]
    pub limit: RelayLimit,
    /// Whether it sends join-requests.
    #[n(5)]
    pub supports_otaa: bool,
}

/// A relay's report of a wake-on-radio frame from an address that is not in its trusted list.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct UnknownEndDevice {
    /// The address.
    #[n(0)]
    pub dev_addr: DevAddr,
    /// Signal-to-noise ratio in dB.
    #[n(1)]
    pub snr_db: i8,
    /// Signal strength in dBm.
    #[n(2)]
    pub rssi_dbm: i16,
    /// When the report came.
    #[n(3)]
    pub at: WallTime,
}

/// What the session of a relay, or of an end device, remembers of TS011.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct RelayState {
    /// The relay's devices as of its last uplink, by their index in both lists.
    #[n(0)]
    pub devices: BTreeMap<u8, ListedDevice>,
    /// The last request that the device has accepted, by identifier and index.
    #[n(1)]
    pub accepted: BTreeMap<(u8, u8), minicbor::bytes::ByteVec>,
    /// The latest reports of addresses that none of `devices` has, the oldest first.
    #[n(2)]
    pub unknown: Vec<UnknownEndDevice>,
}

impl MacProfile {
    /// `None` if the devices neither are relays nor use them.
    #[must_use]
    pub fn relay(&self) -> Option<&RelaySettings> {
        self.radio.as_ref()?.relay.as_ref()
    }

    /// Returns whether the devices are relays.
    #[must_use]
    pub fn is_relay(&self) -> bool {
        self.relay().is_some_and(|relay| relay.is_relay)
    }

    pub(crate) fn is_relay_only(&self) -> bool {
        self.relay().is_some_and(|relay| relay.is_end_device && relay.is_relay_only)
    }
}

impl DeviceSession {
    /// `None` until something concerns relays.
    #[must_use]
    pub fn relay(&self) -> Option<&RelayState> {
        self.link.as_ref()?.relay.as_deref()
    }
}

impl Reception {
    /// The relay in whose uplink the gateway has heard the frame.
    #[must_use]
    pub fn relay(&self) -> Option<&RelayRx> {
        self.extras.as_ref()?.relay.as_ref()
    }

    /// Returns the SNR of the device's own transmission, in tenths of a decibel.
    pub(crate) fn device_snr_ddb(&self) -> Option<i16> {
        self.relay().map(|relay| i16::from(relay.snr_db) * 10).or_else(|| self.known_snr_ddb())
    }
}

pub(crate) fn relay_of(rx: &lorawan::Uplink) -> Option<&RelayRx> {
    rx.extras.as_ref()?.relay.as_ref()
}
