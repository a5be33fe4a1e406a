//! The result of a call of the history's task, and the channel that carries it. The channel needs
//! no runtime, so that the task and its callers are compiled only once.

use std::future::{Future, poll_fn};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Poll, Waker};

use eventual_store::{ReadError, WriteError};

/// Why a call of the history has failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum HistoryError {
    /// This node keeps no history, or the cluster does not have the feature yet.
    #[error("this node keeps no history")]
    Off,
    /// The node joins or stops, or its file is being made anew.
    #[error("the history is not open on this node: try again later, or ask another node")]
    Closed,
    /// Too many calls wait for the task.
    #[error("too many calls wait for the history: try again later")]
    Busy,
    /// The store has refused a read.
    #[error(transparent)]
    Read(#[from] ReadError),
    /// The store has refused a write, or has not confirmed it.
    #[error(transparent)]
    Write(#[from] WriteError),
}

struct Slot<T> {
    result: Option<Result<T, HistoryError>>,
    waker: Option<Waker>,
}

/// Takes the result of one call. If it is dropped, the caller gets [`HistoryError::Closed`].
pub(crate) struct Reply<T>(Option<Arc<Mutex<Slot<T>>>>);

/// Returns both ends of a channel for one result.
pub(crate) fn reply<T>() -> (Reply<T>, impl Future<Output = Result<T, HistoryError>>) {
    let slot = Arc::new(Mutex::new(Slot { result: None, waker: None }));
    let sender = Reply(Some(Arc::clone(&slot)));
    let receiver = poll_fn(move |context| {
        let mut slot = lock(&slot);
        slot.waker = Some(context.waker().clone());
        slot.result.take().map_or(Poll::Pending, Poll::Ready)
    });
    (sender, receiver)
}

impl<T> Reply<T> {
    pub(crate) fn send(mut self, result: Result<T, impl Into<HistoryError>>) {
        self.fill(result.map_err(Into::into));
    }

    pub(crate) fn ok(mut self, value: T) {
        self.fill(Ok(value));
    }

    fn fill(&mut self, result: Result<T, HistoryError>) {
        let Some(slot) = self.0.take() else { return };
        let waker = {
            let mut slot = lock(&slot);
            slot.result = Some(result);
            slot.waker.take()
        };
        waker.into_iter().for_each(Waker::wake);
    }
}

impl<T> Drop for Reply<T> {
    fn drop(&mut self) {
        self.fill(Err(HistoryError::Closed));
    }
}

pub(crate) fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
