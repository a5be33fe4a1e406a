//! The handle by which other crates call a node that runs in this process.

use api::{ApiError, Credentials, Operation, Outcome};
use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;
use host::service::{Addresses, Handle};

use crate::world::RealWorld;

/// A node that runs in this process. Clones refer to the same node.
#[derive(Clone)]
pub struct LocalNode(pub(crate) Handle<RealWorld>);

impl LocalNode {
    /// Calls an API operation and waits for the response.
    ///
    /// * Errors: any API error that the node returns.
    pub fn call(
        &self,
        credentials: Credentials,
        operation: Operation,
    ) -> BoxFuture<'_, Result<Outcome, ApiError>> {
        self.0.call(credentials, operation).boxed()
    }

    /// Returns the addresses at which the node listens.
    pub fn addresses(&self) -> &Addresses {
        self.0.addresses()
    }

    /// Waits until the node stops by itself, and returns the reason.
    pub fn failed(&self) -> BoxFuture<'_, String> {
        self.0.failed().boxed()
    }

    /// Stops the node.
    pub fn stop(&self) -> BoxFuture<'_, ()> {
        self.0.stop().boxed()
    }
}
