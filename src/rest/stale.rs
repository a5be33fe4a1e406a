//! Serves read-only requests even when the node has no quorum. Without a quorum, the node responds
//! from its local state, which might be stale. An HTTP header marks each response that might be
//! stale. A node that is cut off from its cluster is exactly the node that an operator needs to
//! inspect, so stale data is better than an error.

use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use api::{ApiError, Credentials, Operation, Outcome, Unavailable, ops};
use clock::WallTime;

use super::handler::ApiRequest;
use crate::node_handle::{CallResult, NodeHandle};

/// How long a read request waits for a quorum before falling back to the node's local state, which
/// might be stale. After a leader fails, the cluster needs about a second to elect a new leader.
const QUORUM_WAIT: Duration = Duration::from_secs(3);
/// Delay between retries.
const PAUSE: Duration = Duration::from_millis(200);

/// A read-only request that the node can serve from its local state.
pub(super) struct ReadRequest {
    credentials: Credentials,
    operation: Operation,
    since: Instant,
}

impl ReadRequest {
    /// Copies a read-only request so that it can be retried. Returns `None` for any other request.
    pub(super) fn of(request: &ApiRequest) -> Option<Self> {
        request.operation.kind().allows_stale().then(|| Self {
            credentials: request.credentials.clone(),
            operation: request.operation.clone(),
            since: Instant::now(),
        })
    }

    /// Retries the request until the node has a quorum or [`QUORUM_WAIT`] has elapsed.
    ///
    /// * `error`: the error that the first attempt returned.
    /// * Returns the response, and a flag that is `true` if the response might be stale.
    pub(super) async fn respond(self, node: &NodeHandle, error: ApiError) -> (CallResult, bool) {
        let Self { credentials, operation, since } = self;
        let mut error = error;
        let timeout = if is_long_cut_off(node).await { Duration::ZERO } else { QUORUM_WAIT };
        while lacks_majority(&error) {
            if since.elapsed() >= timeout {
                let local = Operation::Locally(Box::new(operation));
                return match node.call(credentials, local).await {
                    Err(ApiError::Unavailable(_)) => (Err(error), false),
                    response => (response, true),
                };
            }
            tokio::time::sleep(PAUSE).await;
            match node.call(credentials.clone(), operation.clone()).await {
                Err(again) => error = again,
                response => return (response, false),
            }
        }
        (Err(error), false)
    }
}

/// Returns whether the node has been without a quorum for longer than [`QUORUM_WAIT`]. That timeout
/// is long enough for a normal leader election. After the timeout, the node serves read requests
/// from its local state without waiting for a quorum.
async fn is_long_cut_off(node: &NodeHandle) -> bool {
    let result = node.call(Credentials::Local, ops::GetCluster.into()).await;
    let Ok(Outcome::Cluster(info)) = result else { return false };
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    let now = WallTime::from_unix_micros(i64::try_from(now.as_micros()).unwrap_or(i64::MAX));
    info.no_quorum_since.is_some_and(|since| now.since(since).as_secs() >= QUORUM_WAIT.as_secs())
}

const fn lacks_majority(error: &ApiError) -> bool {
    matches!(error, ApiError::Unavailable(Unavailable::NoQuorum | Unavailable::Starting))
}
