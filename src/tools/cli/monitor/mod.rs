//! The commands that show what happens in the network, and what has happened.

pub(crate) mod alert;
pub(crate) mod audit;
pub(crate) mod events;
pub(crate) mod history;
pub(crate) mod problems;
pub(crate) mod traffic;
