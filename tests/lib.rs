//! Helpers for the integration tests. The helpers start `tern` server processes on separate ports,
//! run `tern` commands, and wait for conditions with a timeout. This crate also provides simulated
//! gateways, LoRaWAN devices and IP networks.

pub mod audit;
pub mod balancer;
pub mod directory;
pub mod fleet;
pub mod foreign;
pub mod insider;
pub mod loopback;
pub mod namespaces;
pub mod process;
pub mod relay;
pub mod site;
pub mod subscriber;
pub mod talker;
pub mod traffic;
pub mod wall_clock;

pub use process::{Tern, eventually};
