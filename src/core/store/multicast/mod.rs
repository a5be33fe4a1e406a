//! Multicast groups, with their members and queues.
//!
//! An item gets its frame counter when it is queued, so its bytes are the same whichever node sends
//! it, and however often. The gateways send the first item in turn, and the log orders the turns.

mod counters;
mod cover;
mod groups;
mod model;
mod queue;

pub use cover::{Cover, Coverage, Unreached};
pub use mac::multicast::KeyFingerprint;
pub use model::{
    ItemEnd, MulticastCommand, MulticastGroup, MulticastItem, NextStep, QueueState, Step,
};
