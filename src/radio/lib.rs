//! A simulated end device and a simulated packet forwarder for the demo, the simulator and the
//! tests. The simulated device and forwarder do no I/O. They implement encryption and timing as the
//! LoRaWAN standard specifies. The server itself never uses this crate.
//!
//! * [`Device`] activates itself, sends uplinks and opens receive windows. For each frame in its
//!   receive windows, the device reports whether it has accepted the frame, or why not
//!   ([`Verdict`]).
//! * [`Forwarder`] mimics Semtech's packet forwarder, including the limits of the downlink queue.
//!   The forwarder sends uplinks to the server as datagrams, and transmits the downlinks that it
//!   receives from the server.
//! * [`OnAir`] is a frame in the air between device and forwarder. The caller must pass each frame
//!   to the device or forwarder that receives it. Pass an uplink to the forwarder when the device
//!   has *finished* transmitting. Pass a downlink to the device as soon as the gateway *begins*
//!   transmitting.

mod air;
mod chance;
mod config;
mod device;
mod exchange;
mod faults;
mod forwarder;
mod jit;
mod obey;
mod plan;
mod receive;
mod session;
mod stock;
mod verdict;

#[cfg(test)]
mod chain_tests;
#[cfg(test)]
mod device_tests;
#[cfg(test)]
mod forwarder_tests;
#[cfg(test)]
mod testnet;

pub use air::{OnAir, Signal, airtime};
pub use config::{Activation, AppUplink, DeviceConfig, DeviceVersion, SendError};
pub use device::Device;
pub use exchange::WINDOW_TOLERANCE;
pub use faults::Faults;
pub use forwarder::{Forwarder, ForwarderConfig, ForwarderCounts, ForwarderEffect, Socket};
pub use stock::{Concentrator, FskConf, GlobalConf, LoraStdConf, MultiSfConf, RadioConf};
pub use verdict::{AppDownlink, DeviceEffect, Missed, Sent, Verdict};
