//! What the cluster knows about itself: its members, what they keep, and its alerts.

pub mod alert_recipients;
pub mod alerts;
pub(super) mod backup_schedule;
mod dev_addr_prefixes;
pub(super) mod foreign_sources;
pub(super) mod history_layout;
pub(super) mod inventory;
mod join_lanes;
pub mod join_servers;
pub(super) mod member;
pub(super) mod merge;
pub mod relay_gateways;
pub mod relays;
pub mod roaming;
pub(super) mod schema;
pub(super) mod site;
