//! The way of every call: read barrier, a snapshot of the node, authentication, quota, the
//! handler, and the audit log.

use std::pin::pin;
use std::sync::Arc;

use backend::{Backend, BoxFuture};
use futures_util::FutureExt as _;
use futures_util::future::{Either, select};
use node::Snapshot;
use planted_bugs::Bug;
use reports::NodeState;
use store::Id;
use store::audit::Record;
use store::model::TenantUser;

use crate::audit_trail::{Action, Note, Trail};
use crate::auth::{Principal, identify};
use crate::call::Credentials;
use crate::context::RequestContext;
use crate::endpoint::{Access, Kind};
use crate::memory::Memory;
use crate::ops::{Operation, Outcome};
use crate::rate_limits::Limit;
use crate::{ApiError, Process, Unavailable};

/// The response to any call.
pub type CallResult = Result<Outcome, ApiError>;

/// A caller with its roles in tenants; `None` if its token does not count.
type Roles = Option<(Principal, Vec<(Id, TenantUser)>)>;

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

    /// A call that waits begins anew when its caller's rights change, so it gives nothing that the
    /// caller may no longer see.
    async fn perform(&self, credentials: &Credentials, operation: Operation) -> CallResult {
        let is_waiting = operation.timeout_response().is_some();
        if !is_waiting || !matches!(credentials.bare(), Credentials::Bearer(_)) {
            return self.perform_once(credentials, operation).await;
        }
        loop {
            let before = self.roles_of(credentials).await?;
            let call = pin!(self.perform_once(credentials, operation.clone()));
            let changed = pin!(self.await_other_roles(credentials, &before));
            if let Either::Left((result, _)) = select(call, changed).await
                && self.roles_of(credentials).await? == before
            {
                return result;
            }
        }
    }

    async fn roles_of(&self, credentials: &Credentials) -> Result<Roles, ApiError> {
        let look = |node: &mut node::Node, now| (node.state().clone(), node.vault().clone(), now);
        let (state, vault, now) = self.backend.with_node(look).await?;
        let caller = identify(credentials, &state, &vault, &self.memory, now).ok();
        Ok(caller.map(|caller| caller.with_roles(&state)))
    }

    async fn await_other_roles(&self, credentials: &Credentials, before: &Roles) {
        while self.backend.ask_node(|node, _| node.await_rights_change()).await == Ok(true) {
            if self.roles_of(credentials).await.is_ok_and(|roles| roles != *before) {
                return;
            }
        }
        // Too many callers wait. The roles are still compared when the call ends.
        core::future::pending().await
    }

    async fn perform_once(&self, credentials: &Credentials, operation: Operation) -> CallResult {
        let snapshot = self.backend.with_node(node::Node::begin_call).await?;
        let trail = Arc::new(Trail::new(credentials, &snapshot.state));
        let action = Action::of(&operation);
        // A call that waits must not keep a copy of the state. It is refused before it waits.
        let state = operation.timeout_response().is_none().then(|| snapshot.state.clone());
        let now = snapshot.now.instant;
        let result = self.run(credentials, operation, snapshot, &trail).await;
        let note = state.and_then(|state| trail.note(&state, action, result.as_ref().err()));
        if let Some(Note { record, may_be_merged }) = note {
            let Record { origin, action, object, detail, .. } = &record;
            let key = format!("{} {} {action} {} {detail}", origin.id, origin.address, object.id);
            let is_new =
                || self.memory.rate_limits().take(Limit::EqualRecords, &key, 1, now).is_ok();
            if !may_be_merged || is_new() {
                self.backend.with_node(|node, now| node.note(now, record)).await.ok();
            }
        }
        result
    }

    async fn run(
        &self,
        credentials: &Credentials,
        operation: Operation,
        snapshot: Snapshot,
        trail: &Arc<Trail>,
    ) -> CallResult {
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
        let (backend, memory) = (Arc::clone(&self.backend), Arc::clone(&self.memory));
        let mut cx =
            RequestContext::new(backend, memory, snapshot, Arc::clone(trail), credentials, kind);
        (cx.process, cx.is_stale) = (self.process.clone(), accepts_stale);
        if operation.access() != Access::Public {
            cx.caller = cx.authenticate(credentials).await?;
            trail.identified(&cx.caller, &cx.state);
            cx.need_second_factor(&operation)?;
            cx.require(operation.access())?;
            cx.take_call_quota(&operation)?;
            cx.note_key_use();
        }
        if accepts_stale && let Some(name) = operation.changed_queue() {
            let device = cx.device(name).ok().filter(|_| is_cut_off);
            if !device.is_some_and(|(one, _)| cx.state.has_local_downlinks(one.dev_eui)) {
                return Err(ApiError::Unavailable(Unavailable::NoQuorum));
            }
        }
        if let action @ Action { leaves_cluster: true, .. } = Action::of(&operation) {
            let record = trail.record(&cx.state, action, store::audit::Outcome::Begun);
            self.backend.with_node(|node, now| node.note(now, record)).await?;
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

impl RequestContext {
    async fn authenticate(&self, credentials: &Credentials) -> Result<Principal, ApiError> {
        let Credentials::Password { name, password } = credentials.bare() else {
            return identify(credentials, &self.state, &self.vault, &self.memory, self.now);
        };
        // Until the node knows its users, a right password would count as a failed login.
        if self.state.cluster().is_none() {
            return Err(ApiError::Unavailable(Unavailable::Starting));
        }
        let user = self.user_with_password(name, password.clone()).await?;
        if user.second_factor().is_some() {
            let why = "this user has a second factor, which Basic cannot carry: use an API key";
            return Err(ApiError::Unauthenticated(why.to_owned()));
        }
        Ok(Principal { is_admin: user.is_admin, user: Some(user.id), ..Principal::default() })
    }
}

fn run_handler(cx: RequestContext, operation: Operation) -> BoxFuture<'static, CallResult> {
    let cx = Box::new(cx);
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
