//! Watches the nodes from outside: Raft logs, event logs, log lines, downlinks and resources.

pub(super) mod applied;
mod audit;
pub(super) mod decoder;
#[cfg(test)]
mod decoder_tests;
pub(super) mod event_log;
mod item_outcomes;
mod local_downlinks;
pub(super) mod log_lines;
pub(super) mod onlooker;
pub(super) mod raft_log;
pub(super) mod recovered;
pub(super) mod resources;
