//! Drives the machines of [`node::alerts`], outside the node's loop.
//!
//! * `search`: the task that looks for problems, and commits the alerts if this node leads.
//! * `send`: one task for each channel, so that a server that hangs holds up nothing else, and
//!   one for the mail of all tenants.

pub(crate) mod search;
pub(crate) mod send;

pub use node::alerts::{Notification, SEND_TIMEOUT, Sent, Settings};
