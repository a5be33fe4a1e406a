//! The executor that runs a node's tasks and timers: tokio in the server, madsim in the simulator.
//!
//! It is not part of the [`World`](super::world::World), because openraft spawns tasks and reads
//! the clock through functions without a receiver. A process therefore installs it once.

#[cfg(test)]
mod for_tests;

use std::any::Any;
use std::pin::Pin;
use std::sync::OnceLock;
use std::task::{Context, Poll};
use std::time::Duration;

use futures_util::future::BoxFuture;

/// The reason why a task has not run to its end.
#[derive(Debug, thiserror::Error)]
#[error("{text}")]
pub struct JoinError {
    /// Whether the task has panicked. Otherwise it was cancelled.
    pub is_panic: bool,
    /// The executor's own message.
    pub text: String,
}

/// Resolves when a task has ended. Dropping it leaves the task running.
pub type Join = BoxFuture<'static, Result<(), JoinError>>;

/// Runs tasks and timers. In the simulator, each call refers to the node of the calling task.
pub trait Executor: Any + Sync {
    /// Starts a task.
    fn spawn(&self, task: BoxFuture<'static, ()>) -> Join;

    /// Starts work that would hold up other tasks.
    fn spawn_blocking(&self, work: Box<dyn FnOnce() + Send>) -> Join;

    /// Reads a monotonic clock.
    fn now(&self) -> Duration;

    /// Resolves when [`Executor::now`] reaches `deadline`.
    fn sleep_until(&self, deadline: Duration) -> BoxFuture<'static, ()>;

    /// Fills `bytes` with random values.
    fn fill_random(&self, bytes: &mut [u8]);

    /// Polls an operation on a channel, unless the calling task should first yield to others. A
    /// task that always finds its channel ready would otherwise keep its thread for ever.
    fn poll_with_budget(
        &self,
        context: &mut Context<'_>,
        operation: &mut dyn FnMut(&mut Context<'_>) -> Poll<()>,
    ) -> Poll<()> {
        operation(context)
    }

    /// Runs a future to its end on a new instance of the executor. openraft's test suite needs it.
    fn block_on(&self, threads: usize, future: Pin<&mut dyn Future<Output = ()>>);
}

static EXECUTOR: OnceLock<&'static dyn Executor> = OnceLock::new();

/// Sets the executor of this process. Setting the same one again does nothing.
pub fn install(executor: &'static dyn Executor) {
    let installed: &dyn Any = *EXECUTOR.get_or_init(|| executor);
    let wanted: &dyn Any = executor;
    assert!(installed.type_id() == wanted.type_id(), "a process has only one executor");
}

pub(super) fn executor() -> &'static dyn Executor {
    #[cfg(test)]
    install(&for_tests::Tokio);
    *EXECUTOR.get().expect("an executor is installed before a node starts")
}

/// Calls [`Executor::poll_with_budget`] for an operation that has an output.
pub(super) fn poll_with_budget<T>(
    context: &mut Context<'_>,
    mut operation: impl FnMut(&mut Context<'_>) -> Poll<T>,
) -> Poll<T> {
    let mut output = Poll::Pending;
    let _ = executor().poll_with_budget(context, &mut |context| {
        output = operation(context);
        if output.is_ready() { Poll::Ready(()) } else { Poll::Pending }
    });
    output
}
