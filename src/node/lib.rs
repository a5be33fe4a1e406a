//! The complete server as one state machine, which does no I/O itself. It composes the crates
//! `gateway`, `mac`, `broker` and `api` around the replicated state.

pub mod alerts;
mod config;
mod effect;
mod frames;
mod fuota;
mod history;
mod input;
pub mod integrations;
mod live_view;
mod machine;
mod membership;
mod metrics;
mod mqtt_admin;
mod peers;
mod records;
mod serving;
mod views;

pub use self::history::{HistoryConfig, HistoryInput};
pub use config::{BootstrapConfig, Config};
pub use effect::{AppliedEvents, Effect};
pub use frames::no_quorum::{BUFFERED, buffered_name, buffered_uplink};
pub use input::{Input, Token};
pub use machine::Node;
pub use membership::rules::{HealMode, MemberSettings};
