//! Tells whether a crash could still lose an uplink, for a sender that waits to be sure.

use bytes::Bytes;
use lorawan::Frame;

use super::uplink_buffer::FrameId;
use crate::Digest;
use crate::machine::Mac;
use crate::machine::flow::{Body, Stage};

/// How far a data uplink has come that this node has taken.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Durability {
    /// It is on no disk yet.
    InMemory,
    /// It is on a disk, or the cluster has no use for it.
    Settled,
    /// The cluster has not answered, and this node's buffer has no room. Another node may have.
    Dropped,
}

impl Mac {
    /// Returns the durability of a frame that [`Self::handle_uplink`] has just taken.
    #[must_use]
    pub fn durability(&mut self, frame: &Bytes) -> Durability {
        let Some(flow) = self.flows.of_frame(frame) else { return self.durability_of_late(frame) };
        let Body::Data(body) = &flow.body else { return Durability::Settled };
        let is_undecided = matches!(
            flow.stage,
            Stage::Forwarded { .. } | Stage::Collecting | Stage::Committing { .. }
        );
        match self.buffer.get(&FrameId::of(&body.accept)) {
            Some(entry) if entry.on_disk => Durability::Settled,
            Some(_) => Durability::InMemory,
            None if body.is_given_up => Durability::Dropped,
            None if is_undecided && !body.repeat => Durability::InMemory,
            None => Durability::Settled,
        }
    }

    /// A late frame goes to the buffer at once, and has no flow that knows its session.
    fn durability_of_late(&self, frame: &Bytes) -> Durability {
        let Ok(Frame::Data(frame)) = Frame::parse(frame) else { return Durability::Settled };
        let content = Digest::of(frame.mtype(), frame.f_port, frame.frm_payload).content();
        let is_unwritten = self.buffer.unwritten().any(|id| id.digest.content() == content);
        if is_unwritten { Durability::InMemory } else { Durability::Settled }
    }
}
