//! What the API's handlers need of a running node: the trait [`Backend`].
//!
//! The crate `host` implements the trait and `api` calls it, so neither depends on the other. Its
//! futures are boxed, which keeps the host's generic code out of the handlers.

mod bare;
mod error;
mod history;
mod membership;
mod outbound;

use std::pin::Pin;

use clock::{Duration, Now};
use futures_channel::oneshot::{self, Receiver};
use node::Node;
use reports::{Health, Metric};
use secrets::Secret;
use store::audit::Caller;
use store::{Command, EventRecord, Reply};

pub use self::bare::{BareBackend, poll_once};
pub use self::error::{ApiError, Unavailable};
pub use self::history::History;
pub use self::membership::{JoinRequest, Membership, SetCopy};
pub use self::outbound::Outbound;

/// A boxed future.
pub type BoxFuture<'a, T> = Pin<Box<dyn Future<Output = T> + Send + 'a>>;
/// A result that takes time.
pub type Pending<'a, T> = BoxFuture<'a, Result<T, ApiError>>;
/// Work for the node's loop.
pub type NodeJob = Box<dyn FnOnce(&mut Node, Now) + Send>;
/// Takes a result on the thread that has computed it.
pub type Done<T> = Box<dyn FnOnce(T) + Send>;

/// A running node, as the API sees it. Work that a node cannot do any more is dropped.
pub trait Backend: Send + Sync {
    /// Waits on the node's clock.
    fn sleep(&self, duration: Duration) -> BoxFuture<'_, ()>;

    /// Waits until the node has applied everything that the cluster has committed so far.
    fn read_barrier(&self) -> Pending<'_, ()>;

    /// Returns whether exactly two members vote, so that a quorum needs both.
    fn has_two_voters(&self) -> bool {
        false
    }

    /// Runs a job in the node's loop, where frames go first. The job must be short.
    fn run_in_loop(&self, job: NodeJob);

    /// Runs a long job outside the loop. Such jobs run one at a time.
    fn run_aside(&self, job: Box<dyn FnOnce() + Send>);

    /// Reads up to `limit` events from the disk, from the sequence number `from` on.
    fn read_events(&self, from: u64, limit: usize) -> Pending<'_, Vec<EventRecord>>;

    /// Runs the script of a payload codec.
    fn run_script(&self, job: codec::Job) -> Pending<'_, codec::Report>;

    /// Hashes a password, which is slow on purpose. The hash is a PHC string.
    fn hash_password(&self, password: Secret, salt: [u8; 16], done: Done<String>);

    /// Finds out whether a password fits a hash.
    fn verify_password(&self, password: Secret, phc: String, done: Done<bool>);

    /// Returns whether the node is ready, and why not.
    fn health(&self) -> Pending<'_, Health>;

    /// Returns all metrics of the node.
    fn metrics(&self) -> Pending<'_, Vec<Metric>>;

    /// Returns the node's part of the history.
    fn history(&self) -> Result<&dyn History, ApiError>;

    /// Returns the operations on the cluster and its members.
    fn membership(&self) -> Result<&dyn Membership, ApiError>;

    /// Returns the ways to the targets of alerts and integrations.
    fn outbound(&self) -> Result<&dyn Outbound, ApiError>;
}

const STOPPING: ApiError = ApiError::Unavailable(Unavailable::Stopping);

impl dyn Backend + '_ {
    /// Calls `job` in the node's loop, unless the caller has left by then.
    pub async fn with_node<T: Send + 'static>(
        &self,
        job: impl FnOnce(&mut Node, Now) -> T + Send + 'static,
    ) -> Result<T, ApiError> {
        let (sender, result) = oneshot::channel();
        self.run_in_loop(Box::new(move |node, now| {
            if !sender.is_canceled() {
                sender.send(job(node, now)).ok();
            }
        }));
        result.await.map_err(|_| STOPPING)
    }

    /// Begins something in the node's loop that ends later, and waits for its result.
    pub async fn ask_node<T: Send + 'static>(
        &self,
        begin: impl FnOnce(&mut Node, Now) -> Receiver<T> + Send + 'static,
    ) -> Result<T, ApiError> {
        self.with_node(begin).await?.await.map_err(|_| STOPPING)
    }

    /// Computes a result outside the loop, unless the caller has left when its turn comes.
    pub async fn compute<T: Send + 'static>(
        &self,
        job: impl FnOnce() -> T + Send + 'static,
    ) -> Result<T, ApiError> {
        let (sender, result) = oneshot::channel();
        self.run_aside(Box::new(move || {
            if !sender.is_canceled() {
                sender.send(job()).ok();
            }
        }));
        result.await.map_err(|_| STOPPING)
    }

    /// Has the cluster commit these commands in order, and returns the reply to the last one.
    pub async fn propose(&self, commands: Vec<Command>, caller: Caller) -> Result<Reply, ApiError> {
        let written = self.with_node(|node, now| node.propose_all(now, commands, caller)).await?;
        Ok(written.await.map_err(|_| ApiError::UnknownOutcome)??)
    }
}
