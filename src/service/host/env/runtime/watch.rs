//! A channel for a value that many tasks can watch. When the value changes, the waiting tasks are
//! woken in the order in which their receivers were created.

use std::collections::BTreeMap;
use std::future::poll_fn;
use std::ops::Deref;
use std::sync::{Arc, Mutex, PoisonError, RwLock, RwLockReadGuard};
use std::task::{Context, Poll, Waker};

use openraft_rt::watch::{RecvError, SendError};
use openraft_rt::{OptionalSend, OptionalSync};

use super::locked;
use crate::env::executor::poll_with_budget;

/// Implements openraft's trait `Watch`, a channel for a value that many tasks observe.
#[derive(Debug)]
pub struct Watched;

#[derive(Debug)]
struct Shared<T> {
    value: RwLock<T>,
    watchers: Mutex<Watchers>,
}

#[derive(Debug, Default)]
struct Watchers {
    /// The number of times that the value has changed.
    version: u64,
    senders: usize,
    receivers: usize,
    created: u64,
    waiting: BTreeMap<u64, Waker>,
}

impl<T> Shared<T> {
    fn read(&self) -> WatchRef<'_, T> {
        WatchRef(self.value.read().unwrap_or_else(PoisonError::into_inner))
    }

    fn changed(&self) {
        locked(&self.watchers).version += 1;
        self.wake();
    }

    fn wake(&self) {
        let mut watchers = locked(&self.watchers);
        // Emptied in place, so that the next wait allocates nothing.
        while let Some((_, waker)) = watchers.waiting.pop_first() {
            waker.wake();
        }
    }

    fn receiver(self: &Arc<Self>, seen: Option<u64>) -> WatchRx<T> {
        let mut watchers = locked(&self.watchers);
        watchers.receivers += 1;
        watchers.created += 1;
        let seen = seen.unwrap_or(watchers.version);
        WatchRx { shared: Arc::clone(self), id: watchers.created, seen }
    }
}

/// The sending end of a watch channel.
#[derive(Debug)]
pub struct WatchTx<T>(Arc<Shared<T>>);

impl<T> Clone for WatchTx<T> {
    fn clone(&self) -> Self {
        locked(&self.0.watchers).senders += 1;
        Self(Arc::clone(&self.0))
    }
}

impl<T> Drop for WatchTx<T> {
    fn drop(&mut self) {
        let left = {
            let mut watchers = locked(&self.0.watchers);
            watchers.senders -= 1;
            watchers.senders
        };
        if left == 0 {
            self.0.wake();
        }
    }
}

/// A receiving end of a watch channel. Each receiver tracks which version of the value it saw last.
#[derive(Debug)]
pub struct WatchRx<T> {
    shared: Arc<Shared<T>>,
    id: u64,
    seen: u64,
}

impl<T> WatchRx<T> {
    fn poll_changed(&mut self, cx: &Context<'_>) -> Poll<Result<(), RecvError>> {
        let mut watchers = locked(&self.shared.watchers);
        if watchers.version != self.seen {
            self.seen = watchers.version;
            Poll::Ready(Ok(()))
        } else if watchers.senders == 0 {
            Poll::Ready(Err(RecvError(())))
        } else {
            watchers.waiting.insert(self.id, cx.waker().clone());
            Poll::Pending
        }
    }
}

impl<T> Clone for WatchRx<T> {
    fn clone(&self) -> Self {
        self.shared.receiver(Some(self.seen))
    }
}

impl<T> Drop for WatchRx<T> {
    fn drop(&mut self) {
        let mut watchers = locked(&self.shared.watchers);
        watchers.receivers -= 1;
        watchers.waiting.remove(&self.id);
    }
}

/// Gives read access to the value of a watch channel. No sender can change the value until this
/// guard is dropped.
#[derive(Debug)]
pub struct WatchRef<'a, T>(RwLockReadGuard<'a, T>);

impl<T> Deref for WatchRef<'_, T> {
    type Target = T;
    fn deref(&self) -> &T {
        &self.0
    }
}

impl openraft_rt::Watch for Watched {
    type Sender<T: OptionalSend + OptionalSync> = WatchTx<T>;
    type Receiver<T: OptionalSend + OptionalSync> = WatchRx<T>;
    type Ref<'a, T: OptionalSend + 'a> = WatchRef<'a, T>;

    fn channel<T: OptionalSend + OptionalSync>(initial: T) -> (WatchTx<T>, WatchRx<T>) {
        let watchers = Watchers { senders: 1, ..Watchers::default() };
        let shared =
            Arc::new(Shared { value: RwLock::new(initial), watchers: Mutex::new(watchers) });
        let receiver = shared.receiver(None);
        (WatchTx(shared), receiver)
    }
}

impl<T: OptionalSend + OptionalSync> openraft_rt::WatchSender<Watched, T> for WatchTx<T> {
    fn send(&self, value: T) -> Result<(), SendError<T>> {
        if locked(&self.0.watchers).receivers == 0 {
            return Err(SendError(value));
        }
        self.send_if_modified(|locked| {
            *locked = value;
            true
        });
        Ok(())
    }

    fn send_if_modified<F: FnOnce(&mut T) -> bool>(&self, modify: F) -> bool {
        let modified = {
            let mut value = self.0.value.write().unwrap_or_else(PoisonError::into_inner);
            modify(&mut value)
        };
        if modified {
            self.0.changed();
        }
        modified
    }

    fn borrow_watched(&self) -> WatchRef<'_, T> {
        self.0.read()
    }

    fn subscribe(&self) -> WatchRx<T> {
        self.0.receiver(None)
    }
}

impl<T: OptionalSend + OptionalSync> openraft_rt::WatchReceiver<Watched, T> for WatchRx<T> {
    async fn changed(&mut self) -> Result<(), RecvError> {
        poll_fn(|cx| poll_with_budget(cx, |cx| self.poll_changed(cx))).await
    }

    fn borrow_watched(&self) -> WatchRef<'_, T> {
        self.shared.read()
    }

    fn borrow_and_update(&mut self) -> WatchRef<'_, T> {
        // The version is read before the value, so a change by another thread is never missed.
        self.seen = locked(&self.shared.watchers).version;
        self.shared.read()
    }
}
