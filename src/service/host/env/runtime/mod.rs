//! The tasks, timers and channels that a node's code and openraft use.
//!
//! [`Runtime`] passes tasks and timers on to the process's [executor](super::executor). The
//! channels are the same in the server and in the simulator. They wake tasks in a fixed order, so
//! that a simulated run depends only on its seed. Tokio's `watch` does not.
//!
//! Do not use `select!`, which can poll its futures in random order. `Runtime::select2` and its
//! like poll them in argument order.

mod mpsc;
mod mutex;
mod oneshot;
mod time;
mod watch;

use std::convert::Infallible;
use std::io;
use std::pin::pin;
use std::sync::{Arc, MutexGuard, PoisonError};
use std::time::Duration;

use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;
use openraft_rt::OptionalSend;
pub use openraft_rt::{
    AsyncRuntime, Instant, Mpsc, MpscReceiver, MpscSender, Mutex, Oneshot, OneshotSender, Select2,
    Select3, Select4, TryRecvError, Watch, WatchReceiver, WatchSender,
};

pub use self::mpsc::{Rx, Tx};
pub use self::mutex::AsyncMutex;
pub use self::oneshot::{OnceRx, OnceTx};
pub use self::time::{Elapsed, Moment, Timeout};
pub use self::watch::{WatchRx, WatchTx};
use crate::env::executor::{JoinError, executor};

/// Creates a bounded MPSC channel that buffers at most `bound` items.
pub fn queue<T: Send>(bound: usize) -> (Tx<T>, Rx<T>) {
    mpsc::Queue::channel(bound)
}

/// Creates a oneshot channel, which carries a single value.
pub fn once<T: Send>() -> (OnceTx<T>, OnceRx<T>) {
    oneshot::Once::channel()
}

/// Creates a watch channel, which retains only the most recently sent value.
pub fn watched<T: Send + Sync>(initial: T) -> (WatchTx<T>, WatchRx<T>) {
    watch::Watched::channel(initial)
}

/// Spawns a detached task. The task is responsible for exiting when its input channels are closed.
pub(crate) fn detach(task: impl Future<Output = ()> + Send + 'static) {
    drop(executor().spawn(Box::pin(task)));
}

fn locked<T>(mutex: &std::sync::Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Returns a function that stores the output of a task, and one that fetches it after the task.
fn output_slot<T>() -> (impl FnOnce(T), impl FnOnce(()) -> T) {
    let filled = Arc::new(std::sync::Mutex::new(None));
    let emptied = Arc::clone(&filled);
    (
        move |output| *locked(&filled) = Some(output),
        move |()| locked(&emptied).take().expect("a task that has completed has an output"),
    )
}

/// Implements openraft's `AsyncRuntime` with the executor of this process.
#[derive(Debug)]
pub struct Runtime {
    threads: usize,
}

impl AsyncRuntime for Runtime {
    type JoinError = JoinError;
    type JoinHandle<T: OptionalSend + 'static> = BoxFuture<'static, Result<T, JoinError>>;
    type Sleep = BoxFuture<'static, ()>;
    type Instant = Moment;
    type TimeoutError = Elapsed;
    type Timeout<T, F: Future<Output = T> + OptionalSend> = Timeout<F>;
    type ThreadLocalRng = ExecutorRng;
    type Mpsc = mpsc::Queue;
    type Watch = watch::Watched;
    type Oneshot = oneshot::Once;
    type Mutex<T: OptionalSend + 'static> = AsyncMutex<T>;

    fn spawn<F>(future: F) -> Self::JoinHandle<F::Output>
    where
        F: Future + OptionalSend + 'static,
        F::Output: OptionalSend + 'static,
    {
        let (store, fetch) = output_slot();
        let task = executor().spawn(Box::pin(future.map(store)));
        Box::pin(task.map(|ended| ended.map(fetch)))
    }

    fn spawn_blocking<F, T>(work: F) -> impl Future<Output = io::Result<T>> + Send
    where
        F: FnOnce() -> T + Send + 'static,
        T: Send + 'static,
    {
        let (store, fetch) = output_slot();
        let task = executor().spawn_blocking(Box::new(move || store(work())));
        task.map(|ended| ended.map(fetch).map_err(io::Error::other))
    }

    fn sleep(duration: Duration) -> Self::Sleep {
        Self::sleep_until(Moment::now() + duration)
    }

    fn sleep_until(deadline: Moment) -> Self::Sleep {
        executor().sleep_until(deadline.0)
    }

    fn timeout<T, F>(duration: Duration, future: F) -> Timeout<F>
    where
        F: Future<Output = T> + OptionalSend,
    {
        Timeout::new(Self::sleep(duration), future)
    }

    fn timeout_at<T, F>(deadline: Moment, future: F) -> Timeout<F>
    where
        F: Future<Output = T> + OptionalSend,
    {
        Timeout::new(Self::sleep_until(deadline), future)
    }

    fn is_panic(error: &JoinError) -> bool {
        error.is_panic
    }

    fn thread_rng() -> ExecutorRng {
        ExecutorRng
    }

    fn new(threads: usize) -> Self {
        Self { threads }
    }

    fn block_on<F: Future<Output = T>, T>(&mut self, future: F) -> T {
        let (store, fetch) = output_slot();
        executor().block_on(self.threads, pin!(future.map(store)));
        fetch(())
    }
}

/// The random numbers with which openraft chooses its election timeouts.
#[derive(Debug)]
pub struct ExecutorRng;

impl rand::TryRng for ExecutorRng {
    type Error = Infallible;

    fn try_next_u32(&mut self) -> Result<u32, Infallible> {
        let mut bytes = [0; 4];
        self.try_fill_bytes(&mut bytes).map(|()| u32::from_le_bytes(bytes))
    }

    fn try_next_u64(&mut self) -> Result<u64, Infallible> {
        let mut bytes = [0; 8];
        self.try_fill_bytes(&mut bytes).map(|()| u64::from_le_bytes(bytes))
    }

    fn try_fill_bytes(&mut self, bytes: &mut [u8]) -> Result<(), Infallible> {
        executor().fill_random(bytes);
        Ok(())
    }
}
