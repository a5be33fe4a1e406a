//! An unbounded queue, so senders never block. A node's main loop and its tasks communicate through
//! these queues in both directions.
//!
//! Each module that uses a queue is responsible for limiting the number of queued items. The
//! receiver removes all queued items in one step, so it can write, propose or apply them as a
//! batch.

use std::collections::VecDeque;
use std::sync::{Arc, Mutex, PoisonError};

use crate::env::runtime::{WatchReceiver, WatchRx, WatchSender, WatchTx, watched};

/// The sending end of the queue. Clones of a `Mailbox` all share one receiver.
pub(crate) struct Mailbox<T: Send> {
    /// The queued items, or `None` if the `Inbox` has been dropped.
    waiting: Arc<Mutex<Option<Vec<T>>>>,
    signal: WatchTx<u64>,
}

impl<T: Send> Clone for Mailbox<T> {
    fn clone(&self) -> Self {
        Self { waiting: Arc::clone(&self.waiting), signal: self.signal.clone() }
    }
}

/// The receiving end of the queue.
pub(crate) struct Inbox<T: Send> {
    waiting: Arc<Mutex<Option<Vec<T>>>>,
    signal: WatchRx<u64>,
}

/// Creates a queue and returns both ends.
pub(crate) fn mailbox<T: Send>() -> (Mailbox<T>, Inbox<T>) {
    let waiting = Arc::new(Mutex::new(Some(Vec::new())));
    let (signal, receiver) = watched::<u64>(0);
    (Mailbox { waiting: Arc::clone(&waiting), signal }, Inbox { waiting, signal: receiver })
}

impl<T: Send> Mailbox<T> {
    /// Adds an item to the end of the queue. If the receiver no longer exists, the item is dropped.
    pub(crate) fn push(&self, item: T) {
        let first = {
            let mut waiting = self.waiting.lock().unwrap_or_else(PoisonError::into_inner);
            let Some(waiting) = &mut *waiting else { return };
            waiting.push(item);
            waiting.len() == 1
        };
        if first {
            self.signal.send_if_modified(|count| {
                *count += 1;
                true
            });
        }
    }
}

impl<T: Send> Inbox<T> {
    /// Waits until the queue contains items, then removes and returns all of them. Returns `None`
    /// if every sender was dropped and no item is left. This function is cancel-safe.
    pub(crate) async fn take(&mut self) -> Option<Vec<T>> {
        loop {
            if let Some(items) = self.try_take() {
                return Some(items);
            }
            if self.signal.changed().await.is_err() {
                return self.try_take();
            }
        }
    }

    /// Removes and returns all queued items. Returns `None` if the queue is empty.
    pub(crate) fn try_take(&mut self) -> Option<Vec<T>> {
        let mut waiting = self.waiting.lock().unwrap_or_else(PoisonError::into_inner);
        waiting.as_mut().map(std::mem::take).filter(|items| !items.is_empty())
    }
}

/// Drops all queued items when the receiver is dropped. Any caller that is waiting for the response
/// to a queued request then gets an error.
impl<T: Send> Drop for Inbox<T> {
    fn drop(&mut self) {
        let left = self.waiting.lock().unwrap_or_else(PoisonError::into_inner).take();
        drop(left);
    }
}

/// An inbox that returns one item at a time, so that its owner can do other work between two items.
pub(crate) struct ItemInbox<T: Send> {
    inbox: Inbox<T>,
    taken: VecDeque<T>,
}

impl<T: Send> ItemInbox<T> {
    pub(crate) const fn new(inbox: Inbox<T>) -> Self {
        Self { inbox, taken: VecDeque::new() }
    }

    /// Waits until an item is available. Returns false if every sender was dropped and no item is
    /// left. This function is cancel-safe.
    pub(crate) async fn ready(&mut self) -> bool {
        if self.taken.is_empty() {
            self.taken.extend(self.inbox.take().await.into_iter().flatten());
        }
        !self.taken.is_empty()
    }

    /// Returns whether the receiver has buffered items that it has not returned yet.
    pub(crate) fn is_waiting(&self) -> bool {
        !self.taken.is_empty()
    }

    /// Returns the first of the chosen items. The others keep their order.
    pub(crate) fn next_of(&mut self, is_chosen: impl Fn(&T) -> bool) -> Option<T> {
        if !self.taken.iter().any(&is_chosen) {
            self.taken.extend(self.inbox.try_take().into_iter().flatten());
        }
        self.taken.remove(self.taken.iter().position(is_chosen)?)
    }

    /// Returns the next item, if there is one.
    pub(crate) fn next(&mut self) -> Option<T> {
        if self.taken.is_empty() {
            self.taken.extend(self.inbox.try_take().into_iter().flatten());
        }
        self.taken.pop_front()
    }
}

#[cfg(test)]
mod tests {

    use super::*;

    #[test]
    fn chosen_items_overtake_the_others() {
        let (sender, inbox) = mailbox::<u8>();
        let mut inbox = ItemInbox::new(inbox);
        (1..=3).for_each(|item| sender.push(item));
        assert_eq!(inbox.next(), Some(1));
        (4..=5).for_each(|item| sender.push(item));
        let even = [(); 3].map(|()| inbox.next_of(|item| item.is_multiple_of(2)));
        assert_eq!(even, [Some(2), Some(4), None]);
        assert_eq!([inbox.next(), inbox.next(), inbox.next()], [Some(3), Some(5), None]);
    }

    #[test]
    fn what_waits_for_a_receiver_that_goes_is_dropped() {
        let (sender, inbox) = mailbox::<Arc<()>>();
        let item = Arc::new(());
        sender.push(Arc::clone(&item));
        assert_eq!(Arc::strong_count(&item), 2);
        drop(inbox);
        sender.push(Arc::clone(&item));
        assert_eq!(Arc::strong_count(&item), 1);
    }
}
