//! The API that a program uses to configure a node, boot it, and control it while it runs.

pub use crate::carried::export_uplinks;
pub use crate::handle::{Addresses, Handle, Membership, PeerSettings, Settings, StartError};
pub use crate::merge::MERGING;
pub use crate::message::local::{CallReply, StopReason};
pub use crate::start::{has_cluster, must_be_set_aside, note_removal, start};
