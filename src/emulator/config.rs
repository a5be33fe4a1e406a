//! Defines the configuration of a simulated device, and the requests that make the device send an
//! uplink.

use bytes::Bytes;
use clock::Instant;
use lorawan::{DevAddr, DevEui, JoinEui, Key, Region, SessionKeys};

/// The LoRaWAN version of a simulated device. LoRaWAN 1.1 is not supported yet.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum DeviceVersion {
    /// LoRaWAN 1.0.2: the DevNonce is random, and MAX_FCNT_GAP applies.
    V1_0_2,
    /// LoRaWAN 1.0.3 adds DeviceTimeReq.
    V1_0_3,
    /// LoRaWAN 1.0.4: DevNonce and JoinNonce must increase, and MAX_FCNT_GAP does not apply. In a
    /// LinkADRReq, 0xF keeps the current setting.
    V1_0_4,
}

/// How a device is activated.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Activation {
    /// Over-the-air activation (OTAA).
    Otaa {
        /// AppKey of LoRaWAN 1.0.x.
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
    /// device.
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
    /// The device has used all its DevNonces.
    #[error("the DevNonce has run out")]
    DevNonceExhausted,
    /// No uplink channel is enabled.
    #[error("no channel to send on")]
    NoChannel,
}
