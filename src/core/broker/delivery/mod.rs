//! What subscribers receive: messages, events and retained messages.

pub(crate) mod backlog;
pub(crate) mod deliver;
pub(crate) mod events;
pub(crate) mod retained;
pub(crate) mod retained_delivery;
mod unstored;
