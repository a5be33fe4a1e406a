//! The events of devices: their records, the event log, and what they mean to the history.

pub(super) mod event;
pub(super) mod event_log;
pub mod held_events;
pub(super) mod history_registry;
pub(super) mod missing_events;
pub(crate) mod retention;
pub(crate) mod session_waits;
pub(crate) mod spared;
