//! Helpers for the integration tests. The helpers start `tern` server processes on separate ports,
//! run `tern` commands, and wait for conditions with a timeout. This crate also provides simulated
//! gateways, LoRaWAN devices and IP networks.

pub mod audit;
pub mod balancer;
pub mod discovery;
pub mod fleet;
pub mod hanging_disk;
pub mod loopback;
pub mod lora_rs;
pub mod lora_rs_class_c;
pub mod mqtt_client;
pub mod namespaces;
pub mod peer_client;
mod preload;
pub mod process;
pub mod proxy;
mod reservation;
pub mod site;
pub mod station;
pub mod subscriber;
pub mod targets;
pub mod traffic;
pub mod wall_clock;
pub mod webhook;

use std::path::Path;

pub use process::{Tern, eventually};

/// Returns the root of the repository.
pub fn root() -> &'static Path {
    let mut folders = Path::new(env!("CARGO_MANIFEST_DIR")).ancestors();
    folders.nth(2).expect("this crate lies in tests/support")
}
