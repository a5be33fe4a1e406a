//! A bounded queue with many senders and one receiver. While the queue is full, the senders wait.
//! The queue serves waiting senders in order of arrival.

use std::collections::{BTreeMap, VecDeque};
use std::future::poll_fn;
use std::ops::RangeInclusive;
use std::sync::{Arc, Mutex};
use std::task::{Context, Poll, Waker};

use openraft_rt::{OptionalSend, SendError, TryRecvError};

use super::locked;
use crate::env::executor::poll_with_budget;

/// Implements openraft's trait `Mpsc`, a bounded queue.
#[derive(Debug)]
pub struct Queue;

#[derive(Debug)]
struct State<T> {
    items: VecDeque<T>,
    bound: usize,
    senders: usize,
    closed: bool,
    receiver: Option<Waker>,
    /// The senders that wait for space in the queue, in order of arrival.
    waiting: BTreeMap<u64, Waker>,
    arrivals: u64,
    /// The slots of senders that have been woken and have not used them yet.
    reserved: usize,
}

type Shared<T> = Arc<Mutex<State<T>>>;

impl<T> State<T> {
    fn has_room(&self) -> bool {
        self.items.len() + self.reserved < self.bound
    }

    /// Reserves a slot that has become free for the first waiting sender, and wakes it.
    fn pass_slot_on(&mut self) {
        if let Some((_, sender)) = self.waiting.pop_first() {
            self.reserved += 1;
            sender.wake();
        }
    }

    fn take(&mut self) -> Option<T> {
        let item = self.items.pop_front()?;
        self.pass_slot_on();
        Some(item)
    }

    fn poll_take(&mut self, cx: &Context<'_>) -> Poll<Option<T>> {
        if let Some(item) = self.take() {
            return Poll::Ready(Some(item));
        }
        if self.senders == 0 {
            return Poll::Ready(None);
        }
        self.receiver = Some(cx.waker().clone());
        Poll::Pending
    }
}

/// The sending end of a bounded queue.
#[derive(Debug)]
pub struct Tx<T>(Shared<T>);

impl<T> Clone for Tx<T> {
    fn clone(&self) -> Self {
        locked(&self.0).senders += 1;
        Self(Arc::clone(&self.0))
    }
}

impl<T> Drop for Tx<T> {
    fn drop(&mut self) {
        let mut state = locked(&self.0);
        state.senders -= 1;
        if state.senders == 0
            && let Some(receiver) = state.receiver.take()
        {
            receiver.wake();
        }
    }
}

/// A weak reference to the sending end of a queue. A weak sender does not keep the queue open. The
/// queue closes when its last [`Tx`] is dropped.
#[derive(Debug)]
pub struct WeakTx<T>(Shared<T>);

impl<T> Clone for WeakTx<T> {
    fn clone(&self) -> Self {
        Self(Arc::clone(&self.0))
    }
}

/// The receiving end of a bounded queue.
#[derive(Debug)]
pub struct Rx<T>(Shared<T>);

impl<T> Drop for Rx<T> {
    fn drop(&mut self) {
        let mut state = locked(&self.0);
        state.closed = true;
        let items = std::mem::take(&mut state.items);
        let waiting = std::mem::take(&mut state.waiting);
        // A queued item might own a `Tx` for this same queue, and dropping a sender locks
        // the queue. To avoid a deadlock, release the lock before dropping the items.
        drop(state);
        drop(items);
        waiting.into_values().for_each(Waker::wake);
    }
}

impl openraft_rt::Mpsc for Queue {
    type Sender<T: OptionalSend> = Tx<T>;
    type Receiver<T: OptionalSend> = Rx<T>;
    type WeakSender<T: OptionalSend> = WeakTx<T>;

    fn buffer_size_range() -> RangeInclusive<usize> {
        1..=usize::MAX
    }

    fn channel<T: OptionalSend>(buffer: usize) -> (Tx<T>, Rx<T>) {
        assert!(buffer > 0, "a queue without room cannot be sent to");
        let state = Arc::new(Mutex::new(State {
            items: VecDeque::new(),
            bound: buffer,
            senders: 1,
            closed: false,
            receiver: None,
            waiting: BTreeMap::new(),
            arrivals: 0,
            reserved: 0,
        }));
        (Tx(Arc::clone(&state)), Rx(state))
    }
}

/// One item on its way into a queue. If it is dropped, the next waiting sender gets its slot.
struct Sending<'a, T> {
    shared: &'a Shared<T>,
    item: Option<T>,
    /// Its key in [`State::waiting`]. When the key is gone from there, a slot is reserved for it.
    place: Option<u64>,
}

impl<T> Sending<'_, T> {
    fn poll(&mut self, cx: &Context<'_>) -> Poll<Result<(), SendError<T>>> {
        let mut state = locked(self.shared);
        if state.closed {
            return Poll::Ready(Err(SendError(self.finish())));
        }
        let has_slot = match self.place {
            Some(place) => !state.waiting.contains_key(&place),
            None => state.has_room(),
        };
        if !has_slot {
            let place = *self.place.get_or_insert_with(|| {
                state.arrivals += 1;
                state.arrivals
            });
            state.waiting.insert(place, cx.waker().clone());
            return Poll::Pending;
        }
        state.reserved -= usize::from(self.place.is_some());
        state.items.push_back(self.finish());
        let receiver = state.receiver.take();
        drop(state);
        if let Some(receiver) = receiver {
            receiver.wake();
        }
        Poll::Ready(Ok(()))
    }

    fn finish(&mut self) -> T {
        self.place = None;
        self.item.take().expect("a send is polled until it is ready, then no more")
    }
}

impl<T> Drop for Sending<'_, T> {
    fn drop(&mut self) {
        let Some(place) = self.place else { return };
        let mut state = locked(self.shared);
        if !state.closed && state.waiting.remove(&place).is_none() {
            state.reserved -= 1;
            state.pass_slot_on();
        }
    }
}

impl<T: OptionalSend> openraft_rt::MpscSender<Queue, T> for Tx<T> {
    async fn send(&self, item: T) -> Result<(), SendError<T>> {
        let mut sending = Sending { shared: &self.0, item: Some(item), place: None };
        poll_fn(|cx| poll_with_budget(cx, |cx| sending.poll(cx))).await
    }

    fn downgrade(&self) -> WeakTx<T> {
        WeakTx(Arc::clone(&self.0))
    }
}

impl<T: OptionalSend> openraft_rt::MpscWeakSender<Queue, T> for WeakTx<T> {
    fn upgrade(&self) -> Option<Tx<T>> {
        let mut state = locked(&self.0);
        if state.senders == 0 {
            return None;
        }
        state.senders += 1;
        Some(Tx(Arc::clone(&self.0)))
    }
}

impl<T: OptionalSend> openraft_rt::MpscReceiver<T> for Rx<T> {
    async fn recv(&mut self) -> Option<T> {
        poll_fn(|cx| poll_with_budget(cx, |cx| locked(&self.0).poll_take(cx))).await
    }

    fn try_recv(&mut self) -> Result<T, TryRecvError> {
        let mut state = locked(&self.0);
        match state.take() {
            Some(item) => Ok(item),
            None if state.senders == 0 => Err(TryRecvError::Disconnected),
            None => Err(TryRecvError::Empty),
        }
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt as _;
    use openraft_rt::{MpscReceiver as _, MpscSender as _};

    use crate::env::runtime::queue;

    #[test]
    fn waiting_senders_are_served_in_order_and_a_dropped_one_gives_its_place() {
        let (tx, mut rx) = queue::<u32>(1);
        let mut sends = [0, 1, 2, 3, 4].map(|number| Box::pin(tx.send(number)));
        let done = sends.each_mut().map(|send| send.now_or_never().is_some());
        assert_eq!(done, [true, false, false, false, false]);
        let [_, with_slot, without_slot, mut third, mut fourth] = sends;
        assert_eq!(rx.try_recv(), Ok(0));
        assert!(tx.send(5).now_or_never().is_none(), "the free slot is reserved");
        drop((without_slot, with_slot));
        assert!((&mut fourth).now_or_never().is_none());
        assert!((&mut third).now_or_never().is_some());
        assert_eq!(rx.try_recv(), Ok(3));
        assert!(fourth.now_or_never().is_some());
        assert_eq!(rx.try_recv(), Ok(4));
    }

    #[tokio::test(flavor = "multi_thread", worker_threads = 4)]
    async fn nothing_is_lost_between_threads() {
        let (tx, mut rx) = queue(2);
        for sender in 0..8 {
            let tx = tx.clone();
            tokio::spawn(async move {
                for number in 0..2_000 {
                    tx.send((sender, number)).await.unwrap();
                }
            });
        }
        drop(tx);
        let mut next = [0; 8];
        while let Some((sender, number)) = rx.recv().await {
            assert_eq!(number, next[sender]);
            next[sender] += 1;
        }
        assert_eq!(next, [2_000; 8]);
    }
}
