//! Implements openraft's trait `AsyncRuntime` on the deterministic executor madsim. All simulated
//! nodes use this runtime.
//!
//! madsim provides the executor and the virtual time. The simulator has its own channels and locks,
//! which wake waiting tasks in a fixed order. A run therefore depends only on its seed. Tokio's
//! `watch` channel, for example, would not be deterministic, because the order in which it wakes
//! tasks depends on a process-wide counter. Each simulated node has its own random generator and
//! its own clock.

mod mpsc;
mod mutex;
mod oneshot;
mod time;
mod watch;

use std::future::Future;
use std::io;
use std::sync::{Mutex as StdMutex, MutexGuard, PoisonError};
use std::time::Duration;

use madsim::runtime::{Handle, Runtime};
use madsim::task::NodeId;
use openraft_rt::{AsyncRuntime, OptionalSend};

pub use mpsc::{Queue, QueueReceiver, QueueSender, WeakQueueSender};
pub use mutex::{Guard, Mutex};
pub use oneshot::{Closed, Once, OnceReceiver, OnceSender};
pub use time::{Elapsed, LocalInstant, Sleep, Timeout, sleep_virtual, sleep_virtual_until};
pub use watch::{Watch, WatchReceiver, WatchRef, WatchSender};

use crate::clocks::Clocks;
use crate::net::Net;
use crate::rng::{RuntimeRng, RuntimeRngs};

/// Locks a mutex, ignoring poisoning. The guard is meant to be held only briefly, typically within
/// a single statement. The call never has to wait for another thread, because the simulator is
/// single-threaded.
pub fn locked<T>(mutex: &StdMutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Creates a madsim runtime with the plugins that [`MadsimRuntime`] needs.
pub fn new_runtime(seed: u64) -> Runtime {
    let runtime = Runtime::with_seed_and_config(seed, madsim::Config::default());
    runtime.add_simulator::<RuntimeRngs>();
    runtime.add_simulator::<Clocks>();
    runtime.add_simulator::<Net>();
    runtime
}

/// Ends every task of a simulated node, even if the node is paused. Use this function instead of
/// madsim's own `kill`.
///
/// On a paused node, madsim's `kill` works in the wrong order: it drops the tasks first and
/// notifies the simulated network afterwards. Dropping a task drops its sockets. If the network
/// does not yet know that the node is dead, it closes those TCP connections gracefully. A real
/// power cut never closes connections gracefully.
pub fn kill(node: NodeId) {
    let handle = Handle::current();
    handle.resume(node);
    handle.kill(node);
}

/// The async runtime on which all simulated nodes run. All nodes share a single madsim executor,
/// which tracks the node that each task belongs to.
pub struct MadsimRuntime {
    runtime: Runtime,
}

impl std::fmt::Debug for MadsimRuntime {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("MadsimRuntime")
    }
}

impl AsyncRuntime for MadsimRuntime {
    type JoinError = madsim::task::JoinError;
    type JoinHandle<T: OptionalSend + 'static> = madsim::task::JoinHandle<T>;
    type Sleep = Sleep;
    type Instant = LocalInstant;
    type TimeoutError = Elapsed;
    type Timeout<R, F: Future<Output = R> + OptionalSend> = Timeout<F>;
    type ThreadLocalRng = RuntimeRng;
    type Mpsc = Queue;
    type Watch = Watch;
    type Oneshot = Once;
    type Mutex<T: OptionalSend + 'static> = Mutex<T>;

    fn spawn<T>(future: T) -> Self::JoinHandle<T::Output>
    where
        T: Future + OptionalSend + 'static,
        T::Output: OptionalSend + 'static,
    {
        madsim::task::spawn(future)
    }

    fn sleep(duration: Duration) -> Sleep {
        Sleep::until(LocalInstant::current() + duration)
    }

    fn sleep_until(deadline: LocalInstant) -> Sleep {
        Sleep::until(deadline)
    }

    fn timeout<R, F>(duration: Duration, future: F) -> Timeout<F>
    where
        F: Future<Output = R> + OptionalSend,
    {
        Timeout::new(Self::sleep(duration), future)
    }

    fn timeout_at<R, F>(deadline: LocalInstant, future: F) -> Timeout<F>
    where
        F: Future<Output = R> + OptionalSend,
    {
        Timeout::new(Self::sleep_until(deadline), future)
    }

    fn is_panic(error: &Self::JoinError) -> bool {
        error.is_panic()
    }

    fn thread_rng() -> RuntimeRng {
        RuntimeRng::current()
    }

    /// Creates a runtime with the fixed seed 0 for openraft's own test suite. Simulations do not
    /// use this constructor; they create their runtime with the [`new_runtime`] function, which
    /// takes a seed.
    fn new(_threads: usize) -> Self {
        Self { runtime: new_runtime(0) }
    }

    fn block_on<F: Future<Output = T>, T>(&mut self, future: F) -> T {
        self.runtime.block_on(future)
    }

    /// Runs `work` as a task of the same executor, because the simulator has no other threads.
    /// Virtual time stands still while `work` runs.
    fn spawn_blocking<F, T>(work: F) -> impl Future<Output = io::Result<T>> + Send
    where
        F: FnOnce() -> T + Send + 'static,
        T: Send + 'static,
    {
        let task = madsim::task::spawn(async move { work() });
        async move { task.await.map_err(io::Error::other) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn openrafts_own_suite_passes() {
        openraft_rt::testing::Suite::<MadsimRuntime>::test_all();
    }

    #[test]
    fn election_timeouts_come_from_the_nodes_own_stream() {
        use rand_chacha::rand_core::Rng as _;
        let draw = |seed: u64, nodes: usize| {
            new_runtime(seed).block_on(async move {
                let handle = Handle::current();
                let nodes: Vec<_> = (0..nodes).map(|_| handle.create_node().build()).collect();
                for other in &nodes[1..] {
                    other.spawn(async { MadsimRuntime::thread_rng().next_u64() });
                }
                let draw = nodes[0].spawn(async { MadsimRuntime::thread_rng().next_u64() });
                draw.await.unwrap()
            })
        };
        assert_eq!(draw(1, 1), draw(1, 3), "other nodes' draws shift nothing");
        assert_ne!(draw(1, 1), draw(2, 1));
    }
}
