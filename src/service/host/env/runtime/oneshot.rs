//! A channel that carries a single value from one task to another.

use std::future::Future;
use std::pin::Pin;
use std::sync::{Arc, Mutex};
use std::task::{Context, Poll, Waker};

use openraft_rt::OptionalSend;

use super::locked;
use crate::env::executor::poll_with_budget;

/// Implements openraft's trait `Oneshot`, a channel for one value.
#[derive(Debug)]
pub struct Once;

#[derive(Debug)]
struct State<T> {
    value: Option<T>,
    sender_gone: bool,
    receiver_gone: bool,
    waiting: Option<Waker>,
}

/// The error that a receiver returns if the sender was dropped without sending a value.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the sender is gone")]
pub struct Closed;

/// The sending end of a channel for one value.
#[derive(Debug)]
pub struct OnceTx<T>(Arc<Mutex<State<T>>>);

/// The receiving end of a channel for one value.
#[derive(Debug)]
pub struct OnceRx<T>(Arc<Mutex<State<T>>>);

impl openraft_rt::Oneshot for Once {
    type Sender<T: OptionalSend> = OnceTx<T>;
    type Receiver<T: OptionalSend> = OnceRx<T>;
    type ReceiverError = Closed;

    fn channel<T: OptionalSend>() -> (OnceTx<T>, OnceRx<T>) {
        let state = State { value: None, sender_gone: false, receiver_gone: false, waiting: None };
        let state = Arc::new(Mutex::new(state));
        (OnceTx(Arc::clone(&state)), OnceRx(state))
    }
}

impl<T: OptionalSend> openraft_rt::OneshotSender<T> for OnceTx<T> {
    fn send(self, value: T) -> Result<(), T> {
        let mut state = locked(&self.0);
        if state.receiver_gone {
            return Err(value);
        }
        state.value = Some(value);
        Ok(())
        // There is no need to wake the receiving task here, because `OnceTx`'s destructor does
        // that when `self` is dropped.
    }
}

impl<T> Drop for OnceTx<T> {
    fn drop(&mut self) {
        let mut state = locked(&self.0);
        state.sender_gone = true;
        let waiting = state.waiting.take();
        drop(state);
        if let Some(waiting) = waiting {
            waiting.wake();
        }
    }
}

impl<T> Future for OnceRx<T> {
    type Output = Result<T, Closed>;

    fn poll(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Self::Output> {
        poll_with_budget(cx, |cx| self.poll_value(cx))
    }
}

impl<T> OnceRx<T> {
    fn poll_value(&self, cx: &Context<'_>) -> Poll<Result<T, Closed>> {
        let mut state = locked(&self.0);
        if let Some(value) = state.value.take() {
            return Poll::Ready(Ok(value));
        }
        if state.sender_gone {
            return Poll::Ready(Err(Closed));
        }
        state.waiting = Some(cx.waker().clone());
        Poll::Pending
    }
}

impl<T> Drop for OnceRx<T> {
    fn drop(&mut self) {
        let value = {
            let mut state = locked(&self.0);
            state.receiver_gone = true;
            state.value.take()
        };
        // Drop the unreceived message only after releasing the channel's mutex. The message might
        // contain this channel's sender, and the sender's destructor locks the mutex. Locking the
        // mutex while it is already held would deadlock.
        drop(value);
    }
}
