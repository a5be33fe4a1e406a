//! The executor of this crate's tests.

use std::sync::LazyLock;

use futures_util::TryFutureExt as _;
use tokio::task::JoinHandle;
use tokio::time::Instant;

use super::*;

static ORIGIN: LazyLock<Instant> = LazyLock::new(Instant::now);

pub(super) struct Tokio;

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
        ORIGIN.elapsed()
    }

    fn sleep_until(&self, deadline: Duration) -> BoxFuture<'static, ()> {
        Box::pin(tokio::time::sleep(deadline.saturating_sub(self.now())))
    }

    fn fill_random(&self, bytes: &mut [u8]) {
        rand::fill(bytes);
    }

    fn block_on(&self, threads: usize, future: Pin<&mut dyn Future<Output = ()>>) {
        let mut builder = tokio::runtime::Builder::new_multi_thread();
        builder.worker_threads(threads).enable_all().build().unwrap().block_on(future);
    }
}
