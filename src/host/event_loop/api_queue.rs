//! Queues API calls for the node's main loop. The main loop gives LoRaWAN frames priority over API
//! calls. API calls that read many objects run one at a time on a separate task, so they do not
//! block the node's main loop. A long queue of API calls therefore does not delay frames.

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Weak};

use api::{CallId, Credentials, ListRequest, Operation};
use node::Input;

use crate::env::mailbox::{ItemInbox, Mailbox, mailbox};
use crate::env::runtime::{AsyncRuntime, OnceTx, detach};
use crate::event_loop::message::CallReply;
use crate::raft::machine::respond;

/// An API call that is queued for the node's main loop.
pub(crate) struct QueuedCall<R: AsyncRuntime> {
    pub(crate) call: CallId,
    pub(crate) input: Input,
    pub(crate) to: Caller<R>,
}

/// A handle for sending the response back to the caller of an API operation.
pub(crate) struct Caller<R: AsyncRuntime> {
    pub(crate) response: OnceTx<R, CallReply>,
    /// Lets the main loop detect that the API call has been cancelled. The caller holds the `Arc`
    /// behind this weak reference while it waits for the response. If the `Arc` has no strong
    /// references left, the caller has cancelled the API call.
    pub(crate) caller: Weak<()>,
}

impl<R: AsyncRuntime> Caller<R> {
    /// Returns whether the caller has stopped waiting for the response.
    pub(crate) fn has_left(&self) -> bool {
        self.caller.strong_count() == 0
    }
}

/// Sends API calls to a node's main loop. The loop ends when the sender is dropped, so what the
/// loop itself holds may refer to the sender only weakly.
pub(crate) struct ApiSender<R: AsyncRuntime> {
    queued: Mailbox<R, QueuedCall<R>>,
    next: AtomicU64,
}

/// Holds the receiving end of the API call queue, and a handle to the background task that runs
/// slow read queries.
pub(crate) struct ApiQueue<R: AsyncRuntime> {
    pub(crate) inbox: ItemInbox<R, QueuedCall<R>>,
    pub(crate) readers: Readers<R>,
}

impl<R: AsyncRuntime> ApiSender<R> {
    /// Creates the queue for API calls and returns both ends.
    pub(crate) fn open() -> (Arc<Self>, ApiQueue<R>) {
        let (queued, inbox) = mailbox();
        let queue = ApiQueue { inbox: ItemInbox::new(inbox), readers: Readers::spawn() };
        (Arc::new(Self { queued, next: AtomicU64::new(1) }), queue)
    }

    /// Adds an API call to the end of the queue.
    pub(crate) fn send(
        &self,
        credentials: Credentials,
        operation: Operation,
        to: Caller<R>,
    ) -> CallId {
        let call = CallId(self.next.fetch_add(1, Ordering::Relaxed));
        let input = Input::Call { call, credentials, operation };
        self.queued.push(QueuedCall { call, input, to });
        call
    }
}

type Work = Box<dyn FnOnce() + Send>;

/// The background task that runs slow read queries, one at a time.
pub(crate) struct Readers<R: AsyncRuntime> {
    work: Mailbox<R, Work>,
}

impl<R: AsyncRuntime> Readers<R> {
    /// Spawns the background task that runs slow read queries for the API. The task exits when the
    /// returned handle is dropped.
    pub(crate) fn spawn() -> Self {
        let (work, mut waiting) = mailbox::<R, Work>();
        detach::<R>(async move {
            while let Some(all) = waiting.take().await {
                for one in all {
                    // If the query fails, the API caller finds that the response channel has been
                    // closed.
                    let _ = R::spawn_blocking(one).await;
                }
            }
        });
        Self { work }
    }

    /// Queues an API call that reads many objects. The background task skips the API call if the
    /// caller has stopped waiting.
    pub(crate) fn queue_call(&self, request: Box<ListRequest>, to: Caller<R>) {
        self.read(move || {
            if !to.has_left() {
                respond::<R, _>(to.response, request.run());
            }
        });
    }

    /// Queues an expensive read-only query behind all earlier queries. The query runs outside the
    /// node's main loop.
    pub(crate) fn read(&self, work: impl FnOnce() + Send + 'static) {
        self.work.push(Box::new(work));
    }
}
