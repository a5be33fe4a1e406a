//! Runs a node on a real machine: sockets, files and clocks through tokio, discovery, backups, and
//! the settings that describe all of these.
//!
//! This is the only crate of the program that instantiates the generic code of `host`. A generic or
//! `async` function is compiled in the crate that uses it. A public function that reaches `host` is
//! therefore neither: it returns a boxed future.

mod alerts;
pub mod backup;
mod bootstrap_status;
pub mod config;
pub mod cookies;
pub mod data_folder;
pub mod discovery;
pub mod disk;
pub mod doctor;

mod last_seen;
pub mod listeners;
mod local_node;
mod machine_usage;
#[cfg(test)]
mod manual;
pub mod names;
mod node_config;
mod partition;
mod peer_certificates;
mod port_owner;
mod recent_log;
pub mod reset;
mod start;
pub mod start_error;
mod supervisor;
mod system_clock;
pub mod udp;
pub mod world;

pub use config::ServeSettings;
pub use host::service::MERGING;
pub use local_node::LocalNode;
pub use partition::{LinkFilter, Partition};
pub use peer_certificates::PeerCertificates;
pub use recent_log::RecentLog;
pub use start::{Prepared, Running, ServeError, prepare, start};
pub use supervisor::Supervisor;
pub use system_clock::SystemClock;
