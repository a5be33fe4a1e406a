//! The complete server as one state machine, which does no I/O itself. It composes the crates
//! `gateway`, `mac`, `broker` and `api` around the replicated state.

mod effect;
mod frames;
mod input;
mod live_view;
mod machine;
mod membership;
mod metrics;
mod mqtt_admin;
mod peers;
mod records;
mod views;

pub use effect::{AppliedEvents, Effect};
pub use frames::no_quorum::{BUFFERED, buffered_name, buffered_uplink};
pub use input::{Input, Token};
pub use machine::{BootstrapConfig, Config, Node};
pub use membership::rules::{HealMode, MemberSettings};
