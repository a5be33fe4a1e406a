//! A lock that a task can hold during an await. Waiting tasks get the lock in order of arrival.

use std::collections::BTreeMap;
use std::future::{Future, poll_fn};
use std::ops::{Deref, DerefMut};
use std::pin::Pin;
use std::sync::Mutex;
use std::task::{Context, Poll, Waker};

use openraft_rt::OptionalSend;

use super::locked;
use crate::env::executor::poll_with_budget;

/// An asynchronous lock around a value.
#[derive(Debug)]
pub struct AsyncMutex<T>(Mutex<State<T>>);

#[derive(Debug)]
struct State<T> {
    /// The protected value. This field is `None` while the mutex is locked, because the guard owns
    /// the value during that time.
    value: Option<T>,
    waiting: BTreeMap<u64, Waker>,
    arrivals: u64,
}

impl<T> State<T> {
    fn offer(&self) {
        if self.value.is_some()
            && let Some(first) = self.waiting.values().next()
        {
            first.wake_by_ref();
        }
    }
}

/// Gives access to the value behind a lock. The task holds the lock until it drops this guard.
#[derive(Debug)]
pub struct Guard<'a, T> {
    lock: &'a AsyncMutex<T>,
    value: Option<T>,
}

impl<T> Deref for Guard<'_, T> {
    type Target = T;
    fn deref(&self) -> &T {
        self.value.as_ref().expect("a guard has its value until it is dropped")
    }
}

impl<T> DerefMut for Guard<'_, T> {
    fn deref_mut(&mut self) -> &mut T {
        self.value.as_mut().expect("a guard has its value until it is dropped")
    }
}

impl<T> Drop for Guard<'_, T> {
    fn drop(&mut self) {
        let mut state = locked(&self.lock.0);
        state.value = self.value.take();
        state.offer();
    }
}

/// A future that waits for the lock.
struct Locking<'a, T> {
    lock: &'a AsyncMutex<T>,
    place: Option<u64>,
}

impl<'a, T> Future for Locking<'a, T> {
    type Output = Guard<'a, T>;

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Guard<'a, T>> {
        let lock = self.lock;
        let mut state = locked(&lock.0);
        let place = *self.place.get_or_insert_with(|| {
            state.arrivals += 1;
            state.arrivals
        });
        let first = state.waiting.keys().next().is_none_or(|&first| first >= place);
        if first && let Some(value) = state.value.take() {
            state.waiting.remove(&place);
            self.place = None;
            return Poll::Ready(Guard { lock, value: Some(value) });
        }
        state.waiting.insert(place, cx.waker().clone());
        Poll::Pending
    }
}

impl<T> Drop for Locking<'_, T> {
    fn drop(&mut self) {
        if let Some(place) = self.place {
            let mut state = locked(&self.lock.0);
            state.waiting.remove(&place);
            state.offer();
        }
    }
}

impl<T: OptionalSend + 'static> openraft_rt::Mutex<T> for AsyncMutex<T> {
    type Guard<'a> = Guard<'a, T>;

    fn new(value: T) -> Self {
        let state = State { value: Some(value), waiting: BTreeMap::new(), arrivals: 0 };
        Self(Mutex::new(state))
    }

    fn lock(&self) -> impl Future<Output = Guard<'_, T>> + OptionalSend {
        let mut locking = Locking { lock: self, place: None };
        poll_fn(move |cx| poll_with_budget(cx, |cx| Pin::new(&mut locking).poll(cx)))
    }
}
