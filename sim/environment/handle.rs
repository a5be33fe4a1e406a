//! A type-erased handle to a running node. The handle is not generic, so a crate that uses it does
//! not have to instantiate and compile the node's generic code again.

use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;

use backend::Backend;
use host::history::HistoryHandle;
use host::service::{self, Handle, Settings, StartError, StopReason};

use crate::node_world::{NodeWorld, Store};

/// A boxed future that returns the result of a call to a node.
pub type BoxFuture<'a, T> = Pin<Box<dyn Future<Output = T> + Send + 'a>>;

/// A handle to a running simulated node, with the methods of [`Handle`]. All clones refer to the
/// same node.
#[derive(Clone)]
pub struct NodeHandle(Arc<dyn Node>);

impl NodeHandle {
    /// Starts a simulated node, as [`service::start`] does.
    pub fn start(
        world: NodeWorld,
        disk: Store,
        settings: Settings,
    ) -> BoxFuture<'static, Result<Self, StartError>> {
        Box::pin(async move {
            let handle = service::start(world, disk, settings).await?;
            Ok(Self(Arc::new(handle)))
        })
    }

    /// Returns the node as its API sees it.
    pub fn backend(&self) -> Arc<dyn Backend> {
        self.0.clone()
    }

    /// Waits until the node stops on its own. See [`Handle::ended`].
    pub fn ended(&self) -> BoxFuture<'_, StopReason> {
        self.0.ended()
    }

    /// Waits until the node stops unexpectedly. Returns the reason as a string (see
    /// [`Handle::failed`]).
    pub fn failed(&self) -> BoxFuture<'_, String> {
        self.0.failed()
    }

    /// Returns whether the node is the current Raft leader, as [`Handle::leads`] does.
    pub fn leads(&self) -> bool {
        self.0.leads()
    }

    /// Returns the node's history, as [`Handle::history`] does.
    pub fn history(&self) -> &HistoryHandle {
        self.0.history_handle()
    }

    /// Shuts the node down gracefully, like [`Handle::stop`].
    pub fn stop(&self) -> BoxFuture<'_, ()> {
        self.0.stop()
    }
}

trait Node: Backend {
    fn ended(&self) -> BoxFuture<'_, StopReason>;
    fn failed(&self) -> BoxFuture<'_, String>;
    fn leads(&self) -> bool;
    fn history_handle(&self) -> &HistoryHandle;
    fn stop(&self) -> BoxFuture<'_, ()>;
}

impl Node for Handle<NodeWorld> {
    fn ended(&self) -> BoxFuture<'_, StopReason> {
        Box::pin(self.ended())
    }

    fn failed(&self) -> BoxFuture<'_, String> {
        Box::pin(self.failed())
    }

    fn leads(&self) -> bool {
        self.leads()
    }

    fn history_handle(&self) -> &HistoryHandle {
        self.history()
    }

    fn stop(&self) -> BoxFuture<'_, ()> {
        Box::pin(self.stop())
    }
}
