//! The queue of the API's jobs for the node's loop, and the task that runs its long jobs.
//!
//! The loop takes frames before these jobs, so a long queue of calls does not delay them.

use std::sync::Arc;

use backend::NodeJob;

use crate::env::mailbox::{ItemInbox, Mailbox, mailbox};
use crate::env::runtime::{AsyncRuntime as _, Runtime, detach};

type LongJob = Box<dyn FnOnce() + Send>;

/// The loop's end of the queue.
pub(crate) struct ApiQueue {
    pub(crate) inbox: ItemInbox<NodeJob>,
    pub(crate) long_jobs: Mailbox<LongJob>,
}

/// The callers' end of the queue. The loop ends when it is dropped.
pub(crate) struct ApiSender {
    pub(crate) jobs: Mailbox<NodeJob>,
    pub(crate) long_jobs: Mailbox<LongJob>,
}

/// Creates the queue, and starts the task for long jobs. That task ends with both ends.
pub(crate) fn open() -> (Arc<ApiSender>, ApiQueue) {
    let (jobs, inbox) = mailbox();
    let (long_jobs, mut waiting) = mailbox::<LongJob>();
    detach(async move {
        while let Some(all) = waiting.take().await {
            for job in all {
                // The caller of a job that panics finds its channel closed.
                let _ = Runtime::spawn_blocking(job).await;
            }
        }
    });
    let queue = ApiQueue { inbox: ItemInbox::new(inbox), long_jobs: long_jobs.clone() };
    (Arc::new(ApiSender { jobs, long_jobs }), queue)
}
