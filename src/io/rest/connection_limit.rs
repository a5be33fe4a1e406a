//! Limits the number of TCP connections, and chooses which connection to close when the limit is
//! reached.
//!
//! Load balancers and operators must always be able to connect to a node. When the connection limit
//! is reached, the server therefore makes room for a new client by closing the longest-idle
//! connection. A connection is idle when it has no request in progress. If every connection is
//! busy, the server still accepts a few extra connections beyond the limit. These extra connections
//! can only be used for health checks.

use std::collections::BTreeMap;
use std::pin::Pin;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll};
use std::time::Instant;

use axum::body::{Body, Bytes, HttpBody};
use hyper::body::{Frame, SizeHint};
use tokio::sync::{OwnedSemaphorePermit, oneshot};

/// Number of extra connections that the server accepts beyond its connection limit, for health
/// checks only.
const FOR_HEALTH: usize = 16;

/// Tracks the web layer's open TCP connections and enforces the connection limit.
#[derive(Debug)]
pub(super) struct ConnectionSlots {
    limit: usize,
    taken: Mutex<OpenConnections>,
}

#[derive(Debug, Default)]
struct OpenConnections {
    next: u64,
    all: BTreeMap<u64, ConnectionState>,
}

/// The state of one TCP connection.
#[derive(Debug)]
struct ConnectionState {
    /// The time at which the connection became idle, or `None` while a request is in progress.
    idle_since: Option<Instant>,
    /// Dropping this sender closes the connection.
    /// Number of requests in progress. HTTP/2 has several.
    requests: usize,
    _end: oneshot::Sender<()>,
}

/// A connection slot, which counts against the connection limit. Dropping this value frees the
/// slot.
#[derive(Debug)]
pub(super) struct Slot {
    slots: Arc<ConnectionSlots>,
    number: u64,
    /// True if this connection exceeds the server's connection limit. Such a connection can only be
    /// used for health checks.
    pub(super) is_for_health: bool,
}

/// The decision on whether to accept a new TCP connection.
pub(super) enum Admission {
    /// The new connection is accepted. The server must close this connection when the
    /// [`oneshot::Receiver`] completes.
    Accepted(Slot, oneshot::Receiver<()>),
    /// The server is at its connection limit, so it closes an idle connection and accepts the new
    /// one. The new connection can later be evicted too. The server must close the new connection
    /// when the [`oneshot::Receiver`] completes.
    Replacing(Slot, oneshot::Receiver<()>),
    /// The new connection is rejected, because the connection limit is reached and all open
    /// connections are busy.
    Refused,
}

impl ConnectionSlots {
    pub(super) fn new(limit: usize) -> Arc<Self> {
        Arc::new(Self { limit, taken: Mutex::default() })
    }

    fn taken(&self) -> MutexGuard<'_, OpenConnections> {
        self.taken.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Accepts or rejects a new connection. If the connection limit is reached, this method closes
    /// an idle connection to make room.
    pub(super) fn take(self: &Arc<Self>) -> Admission {
        let mut taken = self.taken();
        let mut ended = None;
        while taken.all.len() >= self.limit {
            let idle =
                taken.all.iter().filter_map(|(number, one)| Some((one.idle_since?, *number)));
            let Some((_, number)) = idle.min() else { break };
            ended = taken.all.remove(&number);
        }
        let count = taken.all.len();
        if count >= self.limit + FOR_HEALTH {
            return Admission::Refused;
        }
        let (end, until) = oneshot::channel();
        let number = taken.next;
        taken.next += 1;
        taken.all.insert(
            number,
            ConnectionState { idle_since: Some(Instant::now()), requests: 0, _end: end },
        );
        let slots = Arc::clone(self);
        let slot = Slot { slots, number, is_for_health: count >= self.limit };
        match ended {
            Some(_) => Admission::Replacing(slot, until),
            None => Admission::Accepted(slot, until),
        }
    }

    fn note(&self, number: u64, begins: bool) {
        if let Some(guest) = self.taken().all.get_mut(&number) {
            guest.requests = if begins { guest.requests + 1 } else { guest.requests - 1 };
            guest.idle_since = (guest.requests == 0).then(Instant::now);
        }
    }
}

impl Slot {
    /// Marks the connection as having a request in progress until the returned guard is dropped.
    /// Keep the returned guard alive by storing it in the response body. The connection then stays
    /// marked as busy until the whole response has been sent.
    pub(super) fn work(&self) -> BusyGuard {
        self.slots.note(self.number, true);
        BusyGuard { slots: Arc::clone(&self.slots), number: self.number }
    }
}

impl Drop for Slot {
    fn drop(&mut self) {
        self.slots.taken().all.remove(&self.number);
    }
}

/// A guard that is held while a connection serves a request. Dropping the guard marks the
/// connection as idle.
pub(super) struct BusyGuard {
    slots: Arc<ConnectionSlots>,
    number: u64,
}

impl Drop for BusyGuard {
    fn drop(&mut self) {
        self.slots.note(self.number, false);
    }
}

/// The body of an HTTP response. The connection stays marked as busy until the whole body has been
/// sent.
pub(super) struct BusyBody {
    body: Body,
    _work: Option<BusyGuard>,
    _permit: Option<OwnedSemaphorePermit>,
}

impl BusyBody {
    pub(super) fn new(
        body: Body,
        work: Option<BusyGuard>,
        permit: Option<OwnedSemaphorePermit>,
    ) -> Self {
        Self { body, _work: work, _permit: permit }
    }
}

impl HttpBody for BusyBody {
    type Data = Bytes;
    type Error = axum::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, axum::Error>>> {
        Pin::new(&mut self.body).poll_frame(context)
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_connection_that_was_idle_longest_goes_and_none_that_is_at_work() {
        let slots = ConnectionSlots::new(2);
        let take = || match slots.take() {
            Admission::Accepted(slot, until) | Admission::Replacing(slot, until) => {
                Some((slot, until))
            }
            Admission::Refused => None,
        };
        let (first, mut first_ends) = take().unwrap();
        let (_second, mut second_ends) = take().unwrap();
        let work = first.work();
        let (third, _third_ends) = take().unwrap();
        assert!(second_ends.try_recv() == Err(oneshot::error::TryRecvError::Closed));
        assert!(first_ends.try_recv() == Err(oneshot::error::TryRecvError::Empty));
        assert!(!third.is_for_health);
        let _third_works = third.work();
        let others: Vec<_> = std::iter::from_fn(|| {
            let (slot, until) = take()?;
            let work = slot.work();
            Some((slot, until, work))
        })
        .collect();
        assert_eq!(others.len(), FOR_HEALTH, "all at work");
        assert!(others.iter().all(|(slot, ..)| slot.is_for_health));
        drop(work);
        assert!(take().is_some(), "the first is idle now");
        assert!(first_ends.try_recv() == Err(oneshot::error::TryRecvError::Closed));
        drop(others);
        assert!(!take().unwrap().0.is_for_health);
    }
}
