//! The complete server as one state machine, which does no I/O itself. It composes the crates
//! `gateway`, `mac` and `broker` around the replicated state.

pub mod alerts;
mod audit_notes;
mod calls;
mod config;
mod context;
mod effect;
mod feeds;
#[cfg(test)]
mod fixtures;
mod frames;
mod fuota;
mod gateway_path;
mod history;
mod input;
pub mod integrations;
mod live_view;
mod machine;
mod membership;
mod metrics;
mod network_settings;
mod outbox;
mod peers;
mod rate;
mod records;
mod roaming;
mod status;
mod timers;
mod views;

pub use self::history::{HistoryConfig, HistoryInput};
pub use calls::{BrokerAnswer, Snapshot, Stopping, WRITES_MAX, WriteError, WriteResult};
pub use config::{BootstrapConfig, Config};
pub use effect::{AppliedEvents, Effect};
pub use feeds::{AwaitedEvent, EventLogRange, EventSelection, LineSelection};
pub use frames::inbox::{INBOX, PageId};
pub use frames::local_records::{
    BUFFERED, buffered_join, buffered_name, buffered_queue, buffered_uplinks,
};
pub use gateway_path::GatewayPath;
pub use input::{DamageOutcome, Input, Load, Token};
pub use machine::Node;
pub use membership::rules::{HealMode, MemberSettings};
pub use network_settings::{NetworkSettings, radio_plan, station_trust, uses_class_b};
pub use records::{Answers, QUESTIONS_MAX, decrypt_f_opts, describe_frame};
pub use roaming::RoamingResponse;
