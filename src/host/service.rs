//! The interface of a node for the program that runs it: settings, start, and a handle to the
//! running node.

pub use crate::carried::carry_frames;
pub use crate::handle::{Addresses, Handle, Membership, PeerSettings, Settings, StartError};
pub use crate::message::local::{CallReply, Ended};
pub use crate::start::{has_cluster, must_be_set_aside, note_removal, start};
