//! Runs a node on a real machine: sockets, files and clocks through tokio, discovery, alerts and
//! backups. It does not import the API, so a change in a handler does not recompile it.

mod alerts;
pub mod backup;
mod bootstrap_status;
pub mod cookies;
pub mod data_folder;
mod discovery;
pub mod disk;
mod executor;
pub mod listeners;
mod local_node;
mod machine_usage;
mod node_config;
mod partition;
mod peer_certificates;
pub mod placement;
pub mod port_owner;
mod recent_log;
pub mod reset;
mod shared;
mod start;
pub mod start_error;
mod supervisor;
mod system_clock;
pub mod udp;
pub mod world;

pub use host::service::MERGING;
pub use local_node::LocalNode;
pub use partition::{LinkFilter, Partition};
pub use peer_certificates::CertificatePolicy;
pub use recent_log::RecentLog;
pub use start::{Prepared, Running, ServeError, cookie_key, start};
pub use supervisor::{Observer, Supervisor};
pub use system_clock::SystemClock;
