//! The subscriptions and queues of persistent sessions in a snapshot. Each subscription and each
//! queue entry is a record of its own. In one record, a large session would exceed the size of a
//! chunk that a node can send and read.

use core::ops::Bound;
use std::sync::Arc;

use minicbor::{Decode, Encode};

use super::{Chunk, record, section};
use crate::broker::client_session::{ClientSession, SessionRecord};
use crate::legacy::OldRule;
use crate::{MqttSubscription, QueueEntry, State};

#[derive(Encode, Decode)]
pub(super) enum Part {
    /// Names the session to which the following parts belong.
    #[n(0)]
    Of(#[n(0)] String),
    #[n(1)]
    Subscription(#[n(0)] MqttSubscription),
    #[n(2)]
    Queued(#[n(0)] u64, #[n(1)] QueueEntry),
}

/// The last part that was written.
#[derive(Clone, Debug)]
pub(super) struct Position {
    client_id: String,
    filter: Bound<String>,
    sequence: Bound<u64>,
}

const fn has_parts(state: &State) -> bool {
    !state.is_under(OldRule::FixedMqttLimits)
}

/// The record of a session, without what is written as parts.
pub(super) fn head(state: &State, session: &ClientSession) -> SessionRecord {
    if !has_parts(state) {
        return session.into();
    }
    let (subscriptions, queue) = Default::default();
    (&ClientSession { subscriptions, queue, ..session.clone() }).into()
}

/// Writes the parts behind `after` until the chunk is full. Returns `None` when all are written.
pub(super) fn fill(
    state: &State,
    mut after: Option<Position>,
    chunk: &mut Chunk,
) -> Option<Position> {
    if !has_parts(state) {
        return None;
    }
    let mut fills = |part: Part| {
        record(section::SESSION_PART, &part, &mut chunk.bytes);
        chunk.is_full()
    };
    let first = after.as_ref().map(|at| at.client_id.clone()).unwrap_or_default();
    for (client_id, session) in state.client_sessions.range(first..) {
        let is_begun = after.is_some();
        let mut at = after.take().unwrap_or_else(|| Position {
            client_id: client_id.clone(),
            filter: Bound::Unbounded,
            sequence: Bound::Unbounded,
        });
        if !is_begun && fills(Part::Of(client_id.clone())) {
            return Some(at);
        }
        for (filter, one) in session.subscriptions.range((at.filter.clone(), Bound::Unbounded)) {
            at.filter = Bound::Excluded(filter.clone());
            if fills(Part::Subscription(one.clone())) {
                return Some(at);
            }
        }
        for (sequence, queued) in session.queue.range((at.sequence, Bound::Unbounded)) {
            at.sequence = Bound::Excluded(*sequence);
            if fills(Part::Queued(*sequence, queued.clone())) {
                return Some(at);
            }
        }
    }
    None
}

impl Part {
    /// Adds the part to the session named `current`. Returns `None` if there is no such session.
    pub(super) fn restore(self, state: &mut State, current: &mut String) -> Option<()> {
        if let Self::Of(client_id) = &self {
            current.clone_from(client_id);
        }
        let session = Arc::make_mut(state.client_sessions.get_mut(current.as_str())?);
        match self {
            Self::Of(_) => {}
            Self::Subscription(one) => drop(session.subscriptions.insert(one.filter.clone(), one)),
            Self::Queued(sequence, queued) => drop(session.queue.insert(sequence, queued)),
        }
        Some(())
    }
}
