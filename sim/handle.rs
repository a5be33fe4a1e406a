//! A running node together with its API.

use std::ops::Deref;

use api::{Api, CallResult, Credentials, Operation};
pub(crate) use environment::handle::BoxFuture;
use host::service::{Settings, StartError};

use crate::node_world::{NodeWorld, Store};

/// Clones refer to the same node. The crate `environment` does not know the API, so that a change
/// of a handler does not compile the node again.
#[derive(Clone)]
pub(crate) struct NodeHandle {
    node: environment::handle::NodeHandle,
    api: Api,
}

impl NodeHandle {
    pub(crate) async fn start(
        world: NodeWorld,
        disk: Store,
        settings: Settings,
    ) -> Result<Self, StartError> {
        let node = environment::handle::NodeHandle::start(world, disk, settings).await?;
        Ok(Self { api: Api::new(node.backend()), node })
    }

    pub(crate) fn call(
        &self,
        credentials: Credentials,
        operation: Operation,
    ) -> BoxFuture<'static, CallResult> {
        self.api.call(credentials, operation)
    }
}

impl Deref for NodeHandle {
    type Target = environment::handle::NodeHandle;

    fn deref(&self) -> &Self::Target {
        &self.node
    }
}
