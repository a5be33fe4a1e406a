//! What happens in the network: events, frames, graphs, alerts and notes.

mod alert_lists;
pub(super) mod alerts;
pub(super) mod audit;
pub(super) mod duty_cycle_metrics;
pub(super) mod events;
pub(super) mod frames;
pub(super) mod history;
pub(super) mod link_metrics;
pub(super) mod notes;
pub(super) mod problems;
pub(super) mod recipients;
pub(super) mod summary;
