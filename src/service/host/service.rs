//! The API that a program uses to configure a node, boot it, and control it while it runs.

pub use crate::event_loop::handle::{
    Addresses, Handle, Membership, PeerSettings, Settings, StartError, StationListeners,
};
pub use crate::event_loop::message::StopReason;
pub use crate::membership::schema::starts_in_memory;
pub use crate::membership::start::{has_cluster, must_be_set_aside, note_removal, start};
pub use crate::recovery::merge::MERGING;
pub use crate::recovery::saved_uplinks::export_uplinks;
pub use crate::recovery::stopped_node::{StoppedNode, joins_at_start};
