//! The complete server as one state machine, which does no I/O itself.

pub mod api;
pub mod broker;
pub mod command_down;
mod cut_off;
mod drain;
mod drops;
mod effect;
pub mod event_json;
mod gauges;
pub mod hashes;
mod input;
mod lacking;
mod liveness;
mod machine;
pub mod metrics;
mod neighbours;
mod own;
mod partition;
mod peers;
mod provisional;
mod radio;
pub mod reading;
pub mod rules;
mod show;
mod start;
pub mod strict_json;
mod tending;
pub mod tolerant_json;
pub mod vault;
mod views;
pub mod watch;

pub use cut_off::{BUFFERED, buffered_name, buffered_uplink};
pub use effect::{AppliedEvents, ClusterRequest, Effect, Secret};
pub use input::{CallId, Input, Origin, ProposalError, StreamId, Token};
pub use machine::{BootstrapConfig, Config, Node};
