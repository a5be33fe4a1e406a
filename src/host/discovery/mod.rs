//! Connects a node to the peer addresses that discovery finds.
//!
//! * `board`: state shared between the node and the discovery task that looks up peer addresses.
//! * `calls`: the outgoing connections to discovered addresses.

mod board;
pub(crate) mod calls;

pub(crate) use board::Problem;
pub use board::{Announcement, DiscoveryHandle};
