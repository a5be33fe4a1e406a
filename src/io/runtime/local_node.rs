//! The handle by which other crates call a node that runs in this process.

use std::sync::Arc;

use api::{Api, CallResult, Credentials, Operation, Process};
use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;
use host::service::{Addresses, Handle};

use crate::world::RealWorld;

/// A node that runs in this process. Clones refer to the same node.
#[derive(Clone)]
pub struct LocalNode {
    pub(crate) handle: Handle<RealWorld>,
    api: Api,
}

impl LocalNode {
    pub(crate) fn new(handle: Handle<RealWorld>, process: Option<Arc<dyn Process>>) -> Self {
        Self { api: Api::new(Arc::new(handle.clone())).with_process(process), handle }
    }

    /// Calls an API operation and waits for the response.
    ///
    /// * Errors: any API error that the node returns.
    pub fn call(
        &self,
        credentials: Credentials,
        operation: Operation,
    ) -> BoxFuture<'static, CallResult> {
        self.api.call(credentials, operation)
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
        self.handle.stop().boxed()
    }
}
