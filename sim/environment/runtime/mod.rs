//! Runs the tasks and timers of all simulated nodes on the deterministic executor madsim.
//!
//! madsim provides the executor and the virtual time. Each simulated node has its own random
//! generator and its own clock. The simulator's own tasks use the same [`Runtime`] as the nodes.

mod time;

use std::pin::Pin;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use futures_util::TryFutureExt as _;
use futures_util::future::BoxFuture;
use host::env::executor::{self, Executor, Join, JoinError};
pub use host::env::runtime::{OnceRx, OnceTx, Runtime, WatchRx, WatchTx, once, watched};
use madsim::plugin::node;
use madsim::runtime::Handle;
use madsim::task::NodeId;

pub use time::{Sleep, sleep_virtual, sleep_virtual_until};

use crate::clocks::Clocks;
use crate::net::Net;
use crate::rng::RuntimeRngs;

/// Locks a mutex, ignoring poisoning. The guard is meant to be held only briefly, typically within
/// a single statement. The call never has to wait for another thread, because the simulator is
/// single-threaded.
pub fn locked<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Creates a madsim runtime with the plugins that the nodes need.
pub fn new_runtime(seed: u64) -> madsim::runtime::Runtime {
    executor::install(&Madsim);
    let runtime = madsim::runtime::Runtime::with_seed_and_config(seed, madsim::Config::default());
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

/// All nodes share a single madsim executor, which tracks the node that each task belongs to.
struct Madsim;

impl Executor for Madsim {
    fn spawn(&self, task: BoxFuture<'static, ()>) -> Join {
        let task = madsim::task::spawn(task);
        Box::pin(
            task.map_err(|error| JoinError { is_panic: error.is_panic(), text: error.to_string() }),
        )
    }

    /// The simulator has no other threads. Virtual time stands still while `work` runs.
    fn spawn_blocking(&self, work: Box<dyn FnOnce() + Send>) -> Join {
        self.spawn(Box::pin(async move { work() }))
    }

    fn now(&self) -> Duration {
        Clocks::current().monotonic(node())
    }

    fn sleep_until(&self, deadline: Duration) -> BoxFuture<'static, ()> {
        Box::pin(Sleep::until_on(node(), deadline))
    }

    fn fill_random(&self, bytes: &mut [u8]) {
        RuntimeRngs::fill(bytes);
    }

    fn block_on(&self, _threads: usize, future: Pin<&mut dyn Future<Output = ()>>) {
        new_runtime(0).block_on(future);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn openrafts_own_suite_passes() {
        executor::install(&Madsim);
        openraft_rt::testing::Suite::<Runtime>::test_all();
    }

    #[test]
    fn election_timeouts_come_from_the_nodes_own_stream() {
        use openraft_rt::AsyncRuntime as _;
        use rand_chacha::rand_core::Rng as _;
        let draw = |seed: u64, nodes: usize| {
            new_runtime(seed).block_on(async move {
                let handle = Handle::current();
                let nodes: Vec<_> = (0..nodes).map(|_| handle.create_node().build()).collect();
                for other in &nodes[1..] {
                    other.spawn(async { Runtime::thread_rng().next_u64() });
                }
                let draw = nodes[0].spawn(async { Runtime::thread_rng().next_u64() });
                draw.await.unwrap()
            })
        };
        assert_eq!(draw(1, 1), draw(1, 3), "other nodes' draws shift nothing");
        assert_ne!(draw(1, 1), draw(2, 1));
    }
}
