//! Runs the work of a call as a task of the node.

use backend::{ApiError, Pending};
use futures_channel::oneshot;

use crate::env::runtime::detach;
use crate::event_loop::handle::Handle;

impl Handle {
    /// Starts a task that goes on when the caller leaves, and ends when the node stops. The loop
    /// starts it, because in the simulator a task belongs to the machine that starts it.
    pub(super) fn spawn(&self, task: impl Future<Output = ()> + Send + 'static) {
        let task = Box::pin(self.peers.clone().while_open(task));
        self.callers.jobs.push(Box::new(move |_, _| detach(task)));
    }

    /// Like [`Self::spawn`], and waits for the result.
    pub(super) fn run<T: Send + 'static>(
        &self,
        task: impl Future<Output = Result<T, ApiError>> + Send + 'static,
    ) -> Pending<'static, T> {
        let (sender, result) = oneshot::channel();
        self.spawn(async move { drop(sender.send(task.await)) });
        Box::pin(async move { result.await.unwrap_or(Err(ApiError::UnknownOutcome)) })
    }
}
