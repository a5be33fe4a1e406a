//! The way of every call: read barrier, a snapshot of the node, authentication, and the handler.

use std::sync::Arc;

use backend::{Backend, BoxFuture};
use futures_util::FutureExt as _;
use planted_bugs::Bug;
use reports::NodeState;

use crate::auth::{Principal, identify};
use crate::call::Credentials;
use crate::context::RequestContext;
use crate::endpoint::{Access, Kind};
use crate::memory::Memory;
use crate::ops::{Operation, Outcome};
use crate::{ApiError, Process, Unavailable};

/// The response to any call.
pub type CallResult = Result<Outcome, ApiError>;

/// The API of one node. Clones refer to the same one.
#[derive(Clone)]
pub struct Api {
    backend: Arc<dyn Backend>,
    memory: Arc<Memory>,
    process: Option<Arc<dyn Process>>,
}

impl core::fmt::Debug for Api {
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        f.write_str("Api")
    }
}

impl Api {
    /// Creates the API of a node that has just started.
    pub fn new(backend: Arc<dyn Backend>) -> Self {
        Self { backend, memory: Arc::default(), process: None }
    }

    /// Adds the operations that need the program around the node.
    #[must_use]
    pub fn with_process(self, process: Option<Arc<dyn Process>>) -> Self {
        Self { process, ..self }
    }

    /// Performs an operation. Dropping the future ends the call, but a change that was proposed by
    /// then is still made.
    pub fn call(
        &self,
        credentials: Credentials,
        operation: Operation,
    ) -> BoxFuture<'static, CallResult> {
        let api = self.clone();
        Box::pin(async move {
            let kind = operation.kind();
            // After the barrier a caller sees every earlier change, whichever node has made it.
            if kind.needs_read_barrier() {
                api.backend.read_barrier().await.map_err(|error| api.with_ways_out(kind, error))?;
            }
            match api.perform(&credentials, operation).await {
                Ok(outcome) => Ok(outcome),
                Err(error) => Err(api.note_failure(api.with_ways_out(kind, error)).await),
            }
        })
    }

    async fn perform(&self, credentials: &Credentials, operation: Operation) -> CallResult {
        let snapshot = self.backend.with_node(node::Node::begin_call).await?;
        // Without a quorum a node never finishes its start. It serves those who accept stale data.
        let (operation, accepts_stale) = if let Operation::Locally(operation) = operation {
            (*operation, snapshot.state.cluster().is_some())
        } else {
            (operation, false)
        };
        let kind = operation.kind();
        let is_cut_off = snapshot.node_state == NodeState::NoQuorum;
        let is_starting = snapshot.node_state == NodeState::Starting;
        if is_starting && kind != Kind::AlwaysLocal && !accepts_stale {
            return Err(ApiError::Unavailable(Unavailable::Starting));
        }
        let has_password = matches!(credentials, Credentials::Password { .. });
        // Until the node knows its users, a right password would count as a failed login.
        if has_password && snapshot.state.cluster().is_none() {
            return Err(ApiError::Unavailable(Unavailable::Starting));
        }
        let caller = if has_password || operation.access() == Access::Public {
            Principal::default()
        } else {
            identify(credentials, &snapshot.state, &snapshot.vault, &self.memory, snapshot.now)?
        };
        let (backend, memory) = (Arc::clone(&self.backend), Arc::clone(&self.memory));
        let mut cx = RequestContext::new(backend, memory, snapshot, caller, credentials, kind);
        cx.process.clone_from(&self.process);
        if let Credentials::Password { name, password, .. } = credentials {
            let user = cx.user_with_password(name, password.clone()).await?;
            let (is_admin, user) = (user.is_admin, Some(user.id));
            cx.caller = Principal { is_admin, user, ..Principal::default() };
        }
        cx.require(operation.access())?;
        if accepts_stale && let Some(name) = operation.changed_queue() {
            let device = cx.device(name).ok().filter(|_| is_cut_off);
            if !device.is_some_and(|(one, _)| cx.state.has_local_downlinks(one.dev_eui)) {
                return Err(ApiError::Unavailable(Unavailable::NoQuorum));
            }
        }
        if kind == Kind::ListWithPaths {
            cx.gateway_paths = self.backend.with_node(|node, now| node.gateway_paths(now)).await?;
        }
        let handler = run_handler(cx, operation);
        if !kind.is_list() {
            return handler.await;
        }
        let list = || handler.now_or_never().expect("the handler of a list waits for nothing");
        self.backend.compute(list).await?
    }

    /// Tells the caller of a refused change what can be done in a cluster of two.
    fn with_ways_out(&self, kind: Kind, error: ApiError) -> ApiError {
        let lacks_quorum = error == ApiError::Unavailable(Unavailable::NoQuorum);
        if kind == Kind::Write && lacks_quorum && self.backend.has_two_voters() {
            return ApiError::Unavailable(Unavailable::NoQuorumOfTwo);
        }
        error
    }

    /// Counts a failed call, and returns its error in the words that help most.
    async fn note_failure(&self, error: ApiError) -> ApiError {
        self.backend.run_in_loop(Box::new(|node, _| node.count_failed_call()));
        if error == ApiError::Unavailable(Unavailable::Starting)
            && self.backend.health().await.is_ok_and(|health| health.state == NodeState::DiskFull)
        {
            return ApiError::Unavailable(Unavailable::DiskFull);
        }
        error
    }
}

fn run_handler(cx: RequestContext, operation: Operation) -> BoxFuture<'static, CallResult> {
    if !planted_bugs::planted(Bug::StaleRead) || operation.kind() == Kind::Write {
        return operation.handle(cx);
    }
    let description = format!("{operation:?}");
    let mut handler = operation.handle(cx);
    Box::pin(async move {
        match backend::poll_once(&mut handler) {
            Some(result) => Ok(planted_bugs::last_response(description, result?)),
            None => handler.await,
        }
    })
}
