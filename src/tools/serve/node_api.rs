//! Joins the API to whichever node runs in this process, and answers calls while none does.

use std::convert::Infallible;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use api::wire::MembershipResponse;
use api::{Api, ApiError, CallResult, Credentials, Operation, Outcome, Process, Unavailable, ops};
use reports::metrics::catalog::READY;
use rest::NodeHandle;
use runtime::backup::take::Contents;
use runtime::{LocalNode, Supervisor};
use settings::ServeSettings;

use crate::last_seen::LastSeen;

/// During shutdown, the server queries the node for each gateway's last-seen time. This is the
/// timeout for that query.
const NOTE_MAX: Duration = Duration::from_secs(1);

/// The API of this process.
pub(crate) struct NodeApi {
    supervisor: Supervisor,
    process: Arc<dyn Process>,
    node_name: String,
    current: Mutex<Option<Api>>,
    seen: LastSeen,
}

impl NodeApi {
    pub(crate) fn new(
        settings: &ServeSettings,
        supervisor: Supervisor,
        process: Arc<dyn Process>,
    ) -> Self {
        let (node_name, seen) = (settings.cluster.name.clone(), LastSeen::read(&settings.data));
        Self { supervisor, process, node_name, current: Mutex::default(), seen }
    }

    /// Returns the handle through which the HTTP server calls this API.
    pub(crate) fn handle(self: &Arc<Self>) -> NodeHandle {
        let (node_api, supervisor) = (Arc::clone(self), self.supervisor.clone());
        let call = move |credentials, operation| Arc::clone(&node_api).call(credentials, operation);
        NodeHandle::new(call).with_backups(move |passphrase, without: ops::Omissions| {
            let contents = Contents { events: !without.events, history: !without.history };
            supervisor.back_up(passphrase, contents)
        })
    }

    /// Directs further calls to `node`.
    pub(crate) fn set_node(&self, node: Option<&LocalNode>) {
        let process = Arc::clone(&self.process);
        let api = node.map(|node| Api::new(node.backend()).with_process(Some(process)));
        *self.current.lock().unwrap_or_else(PoisonError::into_inner) = api;
    }

    fn current(&self) -> Option<Api> {
        self.current.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    async fn call(self: Arc<Self>, credentials: Credentials, operation: Operation) -> CallResult {
        let Some(api) = self.current() else { return self.without_node(&credentials, &operation) };
        api.call(credentials, operation).await.map(|outcome| self.seen.complete(outcome))
    }

    /// Tokens cannot be verified without a node, so only a caller at the Unix socket can read the
    /// state of discovery or ask for a recovery.
    fn without_node(&self, credentials: &Credentials, operation: &Operation) -> CallResult {
        let supervisor = &self.supervisor;
        match (operation, credentials) {
            (Operation::GetHealth(_), _) => Ok(Outcome::Health(supervisor.health_without_node())),
            (Operation::GetMetrics(_), _) => Ok(Outcome::Metrics(vec![READY.single(0.0)])),
            (Operation::GetDiscovery(_), Credentials::Local) => {
                Ok(Outcome::Discovery(Box::new(supervisor.discovery())))
            }
            _ if !supervisor.is_held_back() => {
                Err(ApiError::Unavailable(Unavailable::Bootstrapping))
            }
            (Operation::RecoverCluster(recovery), Credentials::Local) => {
                supervisor.recover(recovery.end_sessions);
                let message = "This node goes on alone, unless a node with more data answers.";
                Ok(Outcome::Membership(MembershipResponse {
                    state: "underway".to_owned(),
                    message: message.to_owned(),
                    node: self.node_name.clone(),
                    warning: String::new(),
                }))
            }
            _ => Err(ApiError::Unavailable(Unavailable::Copied)),
        }
    }

    /// Saves from time to time when the current node has last heard each gateway.
    pub(crate) async fn save_last_seen(&self) -> Infallible {
        match self.current() {
            Some(api) => self.seen.save_periodically(&api).await,
            None => std::future::pending().await,
        }
    }

    /// Prepares the node for a graceful shutdown.
    pub(crate) async fn drain(&self) {
        self.supervisor.drain().await;
        if let Some(api) = self.current() {
            // A node without a quorum might never respond.
            let _ = tokio::time::timeout(NOTE_MAX, self.seen.note(&api)).await;
        }
    }
}
