//! A simulated end device and a simulated packet forwarder for the demo, the simulator and the
//! tests. The simulated device and forwarder do no I/O. They implement encryption and timing as the
//! LoRaWAN standard specifies. The server itself never uses this crate.
//!
//! * [`Device`] activates itself, sends uplinks and opens receive windows. For each frame in its
//!   receive windows, the device reports whether it has accepted the frame, or why not
//!   ([`Verdict`]). It has LoRaWAN 1.0.2 to 1.1, all three classes, multicast and firmware updates.
//! * [`Forwarder`] mimics Semtech's packet forwarder, including the limits of the downlink queue.
//!   The forwarder sends uplinks to the server as datagrams, and transmits the downlinks that it
//!   receives from the server.
//! * [`GatewayClient`] makes a Basics Station or an MQTT Forwarder of a [`Forwarder`].
//! * [`OnAir`] is a frame in the air between device and forwarder. The caller must pass each frame
//!   to the device or forwarder that receives it. Pass an uplink to the forwarder when the device
//!   has *finished* transmitting. Pass a downlink to the device as soon as the gateway *begins*
//!   transmitting.

mod activation;
mod air;
mod app_layer;
mod back_off;
mod beacon_timing;
mod channel_plan;
mod class;
mod class_b;
mod client;
mod config;
mod device;
mod effect;
mod exchange;
mod faults;
mod forwarder;
mod global_conf;
mod gps_clock;
mod jit_queue;
mod mac_commands;
mod multicast;
mod own_uplink;
mod reboot;
mod receive;
mod rejoin_schedule;
mod relay;
mod rng;
mod session;

#[cfg(test)]
mod tests;

pub use air::{OnAir, Signal, airtime};
pub use client::{ClientEffect, GatewayClient, Protocol};
pub use config::{
    Activation, AppLayerConfig, AppUplink, ClassBConfig, DeviceConfig, DeviceVersion,
    MulticastChannel, MulticastClass, MulticastGroup, PackageVersion, RejoinType, SendError,
};
pub use device::Device;
pub use effect::{AppDownlink, DeviceClass, DeviceEffect, DeviceStatus, Missed, Sent, Verdict};
pub use exchange::WINDOW_TOLERANCE;
pub use faults::Faults;
pub use forwarder::{
    BeaconConf, Forwarder, ForwarderConfig, ForwarderCounts, ForwarderEffect, GpsConfig, Socket,
};
pub use global_conf::{Concentrator, FskConf, GlobalConf, LoraStdConf, MultiSfConf, RadioConf};
pub use reboot::RisingCounters;
pub use relay::{RXR_DELAY, RelayRole};
