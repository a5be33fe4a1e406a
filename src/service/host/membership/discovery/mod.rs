//! Connects a node to the peer addresses that discovery finds.
//!
//! * `handle`: state shared between the node and the discovery task that looks up peer addresses.
//! * `candidates`: the outgoing connections to discovered addresses.

pub(crate) mod candidates;
mod handle;

pub(crate) use handle::Problem;
pub use handle::{Announcement, DiscoveryHandle};
