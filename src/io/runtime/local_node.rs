//! The handle by which other crates call a node that runs in this process.

use std::sync::Arc;

use backend::Backend;
use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;
use host::service::{Addresses, Handle};

/// A node that runs in this process. Clones refer to the same node.
#[derive(Clone)]
pub struct LocalNode {
    pub(crate) handle: Handle,
}

impl LocalNode {
    /// Returns the node as the handlers of the API reach it.
    pub fn backend(&self) -> Arc<dyn Backend> {
        Arc::new(self.handle.clone())
    }

    /// Returns the addresses at which the node listens.
    pub fn addresses(&self) -> &Addresses {
        self.handle.addresses()
    }

    /// Waits until the node stops by itself, and returns the reason.
    pub fn failed(&self) -> BoxFuture<'_, String> {
        self.handle.failed().boxed()
    }

    /// Stops the node.
    pub fn stop(&self) -> BoxFuture<'_, ()> {
        self.handle.stop()
    }
}
