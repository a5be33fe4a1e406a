//! Tells whether a crash could still lose an uplink, for a sender that waits to be sure.

use std::collections::BTreeMap;

use bytes::Bytes;
use clock::{Duration, Instant};
use lorawan::Frame;

use super::uplink_buffer::FrameId;
use crate::Digest;
use crate::machine::Mac;
use crate::machine::flow::{Body, Stage};

/// How long a dropped frame is remembered. Its sender asks much sooner.
const DROPPED_KEPT: Duration = Duration::from_secs(1);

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

/// The frames for which the buffer has just had no room, by [`Digest::content`].
#[derive(Debug, Default)]
pub(crate) struct DroppedFrames {
    at: BTreeMap<u64, Instant>,
    expired_at: Option<Instant>,
}

impl DroppedFrames {
    pub(super) fn note(&mut self, now: Instant, id: &FrameId) {
        if self.expired_at.is_none_or(|at| now.since(at) >= DROPPED_KEPT) {
            self.at.retain(|_, at| now.since(*at) < DROPPED_KEPT);
            self.expired_at = Some(now);
        }
        self.at.insert(id.digest.content(), now);
    }

    pub(super) fn forget(&mut self, id: &FrameId) {
        self.at.remove(&id.digest.content());
    }

    fn contains(&self, now: Instant, digest: Digest) -> bool {
        self.at.get(&digest.content()).is_some_and(|at| now.since(*at) < DROPPED_KEPT)
    }
}

impl Mac {
    /// Returns the durability of a frame that [`Self::handle_uplink`] has just taken.
    #[must_use]
    pub fn durability(&mut self, now: Instant, frame: &Bytes) -> Durability {
        let Some(flow) = self.flows.of_frame(frame) else {
            return self.durability_of_late(now, frame);
        };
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
            None if self.dropped.contains(now, body.accept.digest) => Durability::Dropped,
            None => Durability::Settled,
        }
    }

    /// A late frame goes to the buffer at once, and has no flow that knows its session.
    fn durability_of_late(&self, now: Instant, frame: &Bytes) -> Durability {
        let Ok(Frame::Data(frame)) = Frame::parse(frame) else { return Durability::Settled };
        let digest = Digest::of(frame.mtype(), frame.f_port, frame.frm_payload);
        if self.buffer.unwritten().any(|id| id.digest.content() == digest.content()) {
            Durability::InMemory
        } else if self.dropped.contains(now, digest) {
            Durability::Dropped
        } else {
            Durability::Settled
        }
    }
}
