//! Defines the configuration of a simulated device, and the requests that make the device send an
//! uplink.

use core::ops::RangeInclusive;

use bytes::Bytes;
use clock::{Duration, Instant};
use lorawan::{DevAddr, DevEui, JoinEui, Key, Region, SessionKeys};

/// How long class B lasts without a beacon, unless configured: the 2 hours of LoRaWAN 1.0.4.
pub(crate) const BEACONLESS: Duration = Duration::from_secs(2 * 3_600);

/// The LoRaWAN version of a simulated device.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum DeviceVersion {
    /// LoRaWAN 1.0.2: the DevNonce is random, and MAX_FCNT_GAP applies.
    V1_0_2,
    /// LoRaWAN 1.0.3 adds DeviceTimeReq.
    V1_0_3,
    /// LoRaWAN 1.0.4: DevNonce and JoinNonce must increase, and MAX_FCNT_GAP does not apply. In a
    /// LinkADRReq, 0xF keeps the current setting.
    V1_0_4,
    /// LoRaWAN 1.1. Use it with [`Activation::Otaa1_1`], or with ABP and 1.1 session keys.
    V1_1,
}

/// How a device is activated.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Activation {
    /// Over-the-air activation (OTAA).
    Otaa {
        /// AppKey of LoRaWAN 1.0.x.
        app_key: Key,
    },
    /// OTAA of LoRaWAN 1.1. A join-accept without OptNeg gives a 1.0 session from NwkKey alone.
    Otaa1_1 {
        /// NwkKey.
        nwk_key: Key,
        /// AppKey of LoRaWAN 1.1.
        app_key: Key,
    },
    /// Activation by personalisation (ABP): the device has its session from the start.
    Abp {
        /// DevAddr of the device.
        dev_addr: DevAddr,
        /// Session keys of the device.
        keys: SessionKeys,
    },
}

impl Activation {
    /// The key that signs join-requests.
    pub(crate) const fn nwk_key(&self) -> Option<&Key> {
        match self {
            Self::Otaa { app_key: key } | Self::Otaa1_1 { nwk_key: key, .. } => Some(key),
            Self::Abp { .. } => None,
        }
    }

    pub(crate) const fn app_key_1_1(&self) -> Option<&Key> {
        match self {
            Self::Otaa1_1 { app_key, .. } => Some(app_key),
            Self::Otaa { .. } | Self::Abp { .. } => None,
        }
    }
}

/// The type of a rejoin-request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RejoinType {
    /// Asks for a new session with new radio settings.
    Type0,
    /// Like type 0, but valid even if the network has lost the session.
    Type1,
    /// Asks for a new session that keeps the radio settings.
    Type2,
}

/// The settings of a class B device.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ClassBConfig {
    /// 0 to 7: a ping slot opens about every 2^periodicity seconds.
    pub periodicity: u8,
    /// How long after its last beacon the device returns to class A; at least 128 s.
    pub beaconless: Duration,
}

impl ClassBConfig {
    /// Returns the settings of a device that stays in class B for 2 hours without a beacon.
    pub const fn new(periodicity: u8) -> Self {
        Self { periodicity, beaconless: BEACONLESS }
    }
}

/// A multicast group that a device knows without a set-up over the air. The device hears the group
/// while it is in the group's class.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MulticastGroup {
    /// McAddr.
    pub mc_addr: DevAddr,
    /// McNwkSKey.
    pub mc_nwk_s_key: Key,
    /// McAppSKey.
    pub mc_app_s_key: Key,
    /// The frame counters that the device accepts.
    pub fcnt: RangeInclusive<u32>,
    /// Where the device listens. In class C, this takes the place of the parameters of RX2.
    pub channel: MulticastChannel,
}

/// Where and when a multicast group is sent.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct MulticastChannel {
    /// In class B, 0 stands for the region's ping slot frequencies.
    pub frequency_hz: u32,
    /// Data rate index.
    pub data_rate: u8,
    /// When the members listen.
    pub class: MulticastClass,
}

/// When the members of a multicast group listen.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MulticastClass {
    /// In the ping slots of McAddr.
    B {
        /// As [`ClassBConfig::periodicity`].
        periodicity: u8,
    },
    /// Whenever they can.
    C,
}

/// The version of the application layer packages.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PackageVersion {
    /// 1.0.0.
    V1,
    /// 2.0.0.
    V2,
}

/// The settings of the packages TS005 (FPort 200), TS004 (201) and TS003 (202).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AppLayerConfig {
    /// The version of all three packages.
    pub version: PackageVersion,
    /// GenAppKey. A device that has joined with LoRaWAN 1.1 uses its AppKey instead.
    pub gen_app_key: Key,
    /// The largest image that the device has room for, in bytes.
    pub image_len_max: usize,
    /// An answer is due after once to twice this time, unless BlockAckDelay applies.
    pub answer_delay: Duration,
    /// Whether FragSessionStatusAns is LoRaMac-node's, which differs from TS004: NbFragReceived is
    /// the number of the last fragment, and MissingFrag counts lost fragments even once rebuilt.
    pub reports_lost_fragments: bool,
}

impl AppLayerConfig {
    /// Returns the settings of a device with room for 1 MiB, which answers after 2 to 4 s.
    pub const fn new(version: PackageVersion, gen_app_key: Key) -> Self {
        Self {
            version,
            gen_app_key,
            image_len_max: 1 << 20,
            answer_delay: Duration::from_secs(2),
            reports_lost_fragments: false,
        }
    }
}

/// The settings of one simulated device.
#[derive(Clone, Debug)]
pub struct DeviceConfig {
    /// DevEUI.
    pub dev_eui: DevEui,
    /// The JoinEUI in the device's join-requests.
    pub join_eui: JoinEui,
    /// How the device is activated.
    pub activation: Activation,
    /// The LoRaWAN version of the device.
    pub version: DeviceVersion,
    /// The region where the device is used.
    pub region: &'static Region,
    /// The uplink channels that are initially enabled in a region with a fixed channel plan. `None`
    /// enables all channels. For example, sub-band 2 of US915 has the channels 8 to 15 and 65.
    pub channels: Option<Vec<u8>>,
    /// Index of the device's initial data rate, which also applies to join-requests.
    pub data_rate: u8,
    /// Whether the device sets the ADR bit, so that the network controls its data rate.
    pub adr: bool,
    /// Whether the device listens with the parameters of RX2 whenever it can.
    pub class_c: bool,
    /// If set, the device enters class B as soon as it has found the beacon.
    pub class_b: Option<ClassBConfig>,
    /// At most four groups. The place in the list is the McGroupID.
    pub multicast: Vec<MulticastGroup>,
    /// If set, the device takes firmware updates.
    pub app_layer: Option<AppLayerConfig>,
    /// A fault: the device uses its LoRaWAN 1.1 session without ever sending RekeyInd.
    pub omits_rekey_ind: bool,
    /// The CIDs that its firmware lacks. It reads nothing behind such a command.
    pub unknown_cids: Vec<u8>,
    /// `None` for a device that knows nothing of relays.
    pub relay: Option<crate::RelayRole>,
    /// Whether it treats confirmed uplinks as LoRaMac-node 4.4 does: it lowers the data rate with
    /// every second retransmission, and enables all channels after the last.
    pub slows_retransmissions: bool,
    /// The frame counter of the device's first data frame. Most devices start counting at 0, but
    /// one widely used LoRaWAN stack starts at 1.
    pub first_fcnt: u32,
    /// How many times in total the device transmits a confirmed uplink if no acknowledgement
    /// arrives.
    pub confirmed_tries: u8,
    /// The battery level that the device reports: 0 for external power, 1 (empty) to 254 (full),
    /// 255 if unknown.
    pub battery: u8,
    /// The random seed that the device uses to choose channels, nonces and delays.
    pub seed: [u8; 32],
}

impl DeviceConfig {
    /// Returns the configuration of a typical real device: LoRaWAN 1.0.3, with OTAA and ADR.
    pub fn otaa(
        region: &'static Region,
        dev_eui: DevEui,
        join_eui: JoinEui,
        app_key: Key,
        seed: [u8; 32],
    ) -> Self {
        Self {
            dev_eui,
            join_eui,
            activation: Activation::Otaa { app_key },
            version: DeviceVersion::V1_0_3,
            region,
            channels: None,
            data_rate: 0,
            adr: true,
            class_c: false,
            class_b: None,
            multicast: Vec::new(),
            app_layer: None,
            omits_rekey_ind: false,
            unknown_cids: Vec::new(),
            relay: None,
            slows_retransmissions: false,
            first_fcnt: 0,
            confirmed_tries: 8,
            battery: 255,
            seed,
        }
    }
}

/// An uplink that an application asks a simulated device to send.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct AppUplink {
    /// FPort, 1 to 255. If `f_port` is `None`, the uplink contains no payload, but can contain MAC
    /// commands.
    pub f_port: Option<u8>,
    /// The unencrypted payload.
    pub payload: Bytes,
    /// Whether the uplink asks for an acknowledgement.
    pub confirmed: bool,
    /// Whether to add a LinkCheckReq.
    pub link_check: bool,
    /// Whether to add a DeviceTimeReq.
    pub device_time: bool,
}

impl AppUplink {
    /// An unconfirmed uplink with a payload on a port.
    pub fn unconfirmed(f_port: u8, payload: impl Into<Bytes>) -> Self {
        Self { f_port: Some(f_port), payload: payload.into(), ..Self::default() }
    }

    /// A confirmed uplink with a payload on a port.
    pub fn confirmed(f_port: u8, payload: impl Into<Bytes>) -> Self {
        Self { confirmed: true, ..Self::unconfirmed(f_port, payload) }
    }
}

/// The error returned when a device cannot currently send an uplink or a join-request.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SendError {
    /// The device is still busy with its previous uplink or join-request.
    #[error("an exchange is under way")]
    Busy,
    /// The device cannot send because it has no session, or it cannot join because it is an ABP
    /// device, or it cannot rejoin because it has not joined with LoRaWAN 1.1.
    #[error("the device has no session, or cannot join")]
    Activation,
    /// The uplink's FPort is invalid. An application cannot use FPort 0, which is reserved for MAC
    /// commands. An uplink with a payload must also have an FPort.
    #[error("no such port for this payload")]
    Port,
    /// The payload and the MAC commands together are longer than the data rate allows.
    #[error("{len} bytes, at most {max} now")]
    TooLong {
        /// Length of the payload in bytes.
        len: usize,
        /// Maximum length of the payload in this frame, in bytes.
        max: usize,
    },
    /// The network has limited the device's duty cycle, and the device must wait.
    #[error("the network's duty cycle forbids sending until {until}")]
    DutyCycle {
        /// The earliest time at which the device is allowed to transmit again.
        until: Instant,
    },
    /// The device has run out of uplink frame counter values.
    #[error("the frame counter has run out")]
    FCntExhausted,
    /// The device has used all its DevNonces, or all values of an RJcount.
    #[error("the DevNonce has run out")]
    DevNonceExhausted,
    /// No uplink channel is enabled.
    #[error("no channel to send on")]
    NoChannel,
}
