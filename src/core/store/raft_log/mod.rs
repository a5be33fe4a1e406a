//! What goes through the Raft log: entries, their commands and encoding, and the replies.

pub(super) mod codec;
pub(super) mod command;
pub(super) mod entry;
pub(super) mod properties;
pub(super) mod proposal_error;
mod replies;
pub(super) mod reply;
pub(super) mod update;
mod work;
