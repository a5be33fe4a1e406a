//! Helpers of the integration tests. The helpers run a `tern` process on its own ports and its
//! command line, wait with a time limit, and simulate gateways, devices and networks.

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
