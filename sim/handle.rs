//! A running node together with its API.

use std::ops::Deref;
use std::sync::Arc;

use api::{Api, CallResult, Credentials, Operation};
use host::service::{self, Handle, Settings, StartError};
pub(crate) use openraft_rt::BoxFuture;

use crate::node_world::{NodeWorld, Store};

/// Clones refer to the same node.
#[derive(Clone)]
pub(crate) struct NodeHandle {
    node: Handle,
    api: Api,
}

impl NodeHandle {
    pub(crate) async fn start(
        world: NodeWorld,
        disk: Store,
        settings: Settings,
    ) -> Result<Self, StartError> {
        let node = service::start(Arc::new(world), Arc::new(disk), settings).await?;
        Ok(Self { api: Api::new(Arc::new(node.clone())), node })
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
    type Target = Handle;

    fn deref(&self) -> &Self::Target {
        &self.node
    }
}
