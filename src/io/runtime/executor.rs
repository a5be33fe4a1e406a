//! Runs the tasks and timers of a node on tokio.

use std::pin::Pin;
use std::sync::LazyLock;
use std::task::{Context, Poll, ready};
use std::time::{Duration, Instant};

use futures_util::TryFutureExt as _;
use futures_util::future::BoxFuture;
use host::env::executor::{Executor, Join, JoinError};
use tokio::task::{JoinHandle, coop};

/// What the clock shows when it is first read. Not zero, because openraft subtracts from it.
const FIRST_READING: Duration = Duration::from_hours(24);

static FIRST_READ_AT: LazyLock<Instant> = LazyLock::new(Instant::now);

/// Makes tokio the executor of this process. Each task then uses the tokio runtime that runs it.
pub(crate) fn install() {
    host::env::executor::install(&Tokio);
}

struct Tokio;

fn join(task: JoinHandle<()>) -> Join {
    Box::pin(
        task.map_err(|error| JoinError { is_panic: error.is_panic(), text: error.to_string() }),
    )
}

impl Executor for Tokio {
    fn spawn(&self, task: BoxFuture<'static, ()>) -> Join {
        join(tokio::spawn(task))
    }

    fn spawn_blocking(&self, work: Box<dyn FnOnce() + Send>) -> Join {
        join(tokio::task::spawn_blocking(work))
    }

    fn now(&self) -> Duration {
        FIRST_READING + FIRST_READ_AT.elapsed()
    }

    fn sleep_until(&self, deadline: Duration) -> BoxFuture<'static, ()> {
        let sleep = tokio::time::sleep(deadline.saturating_sub(self.now()));
        // A timeout must also end a future that uses up the task's budget in each poll.
        Box::pin(coop::unconstrained(sleep))
    }

    fn fill_random(&self, bytes: &mut [u8]) {
        getrandom::fill(bytes).expect("without the system's randomness nothing is safe");
    }

    fn poll_with_budget(
        &self,
        context: &mut Context<'_>,
        operation: &mut dyn FnMut(&mut Context<'_>) -> Poll<()>,
    ) -> Poll<()> {
        let budget = ready!(coop::poll_proceed(context));
        operation(context).map(|()| budget.made_progress())
    }

    fn block_on(&self, threads: usize, future: Pin<&mut dyn Future<Output = ()>>) {
        let mut builder = tokio::runtime::Builder::new_multi_thread();
        let runtime = builder.worker_threads(threads).enable_all().build();
        runtime.expect("the system can start threads").block_on(future);
    }
}

#[cfg(test)]
mod tests {
    use host::env::runtime::{
        AsyncRuntime as _, MpscReceiver as _, MpscSender as _, Runtime, queue,
    };

    use super::*;

    #[test]
    fn openrafts_own_suite_passes() {
        install();
        openraft_rt::testing::Suite::<Runtime>::test_all();
    }

    #[tokio::test]
    async fn a_task_whose_channel_is_always_ready_yields_and_times_out() {
        install();
        let (sender, mut receiver) = queue(1);
        let busy = async {
            while sender.send(()).await.is_ok() {
                receiver.recv().await;
            }
        };
        assert!(Runtime::timeout(Duration::from_millis(5), busy).await.is_err());
    }
}
