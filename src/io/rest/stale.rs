//! Serves read-only requests even when the node has no quorum. Without a quorum, the node responds
//! from its local state, which might be stale. An HTTP header marks each response that might be
//! stale. A node that is cut off from its cluster is exactly the node that an operator needs to
//! inspect, so stale data is better than an error. A change waits for an election, and is
//! refused if that brings no leader.

use std::sync::atomic::Ordering;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use api::wire::NodeState;
use api::{ApiError, Credentials, Kind, Operation, Outcome, Unavailable, ops};
use clock::WallTime;

use super::handler::App;
use crate::node_handle::{CallResult, NodeHandle};

/// How long a read request waits for a quorum before falling back to the node's local state, which
/// might be stale. After a leader fails, the cluster needs about a second to elect a new leader.
///
/// A change waits as long. This must stay below the 5 s after which a proposal fails, so that only
/// a call that has proposed nothing is repeated.
const QUORUM_WAIT: Duration = Duration::from_secs(3);
/// Delay between retries.
const PAUSE: Duration = Duration::from_millis(200);

/// Calls the node. A read is retried until the node has a quorum or [`QUORUM_WAIT`] has elapsed.
///
/// * Returns the response, and a flag that is `true` if the response might be stale.
pub(super) async fn call(
    app: &App,
    credentials: Credentials,
    operation: Operation,
) -> (CallResult, bool) {
    let node = &app.node;
    if operation.kind() == Kind::Write {
        return (change(app, credentials, operation).await, false);
    }
    if !operation.kind().allows_stale() {
        return (node.call(credentials, operation).await, false);
    }
    let since = Instant::now();
    // A read barrier takes up to 2 s to fail. Only the first reads of an outage wait for it.
    let mut is_cut_off = app.reads_locally.load(Ordering::Relaxed) && is_long_cut_off(node).await;
    let mut error = ApiError::Unavailable(Unavailable::NoQuorum);
    while !is_cut_off {
        match node.call(credentials.clone(), operation.clone()).await {
            Err(again) if lacks_majority(&again) => error = again,
            response => {
                app.reads_locally.store(false, Ordering::Relaxed);
                return (response, false);
            }
        }
        is_cut_off = since.elapsed() >= QUORUM_WAIT || is_long_cut_off(node).await;
        if !is_cut_off {
            tokio::time::sleep(PAUSE).await;
        }
    }
    app.reads_locally.store(true, Ordering::Relaxed);
    match node.call(credentials, Operation::Locally(Box::new(operation))).await {
        Err(ApiError::Unavailable(_)) => (Err(error), false),
        response => (response, true),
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

/// Returns whether the node has no quorum, or has not caught up since it is back.
async fn works_alone(node: &NodeHandle) -> bool {
    let result = node.call(Credentials::Local, ops::GetHealth.into()).await;
    matches!(result, Ok(Outcome::Health(health)) if health.state == NodeState::NoQuorum)
}

const fn lacks_majority(error: &ApiError) -> bool {
    matches!(error, ApiError::Unavailable(Unavailable::NoQuorum | Unavailable::Starting))
}

const fn is_refused(result: &CallResult) -> bool {
    matches!(result, Err(ApiError::Unavailable(Unavailable::NoQuorum | Unavailable::NoQuorumOfTwo)))
}

/// Makes a change. Its read barrier fails at once during an election, such as after a drain.
async fn change(app: &App, credentials: Credentials, operation: Operation) -> CallResult {
    let (node, since) = (&app.node, Instant::now());
    loop {
        let (credentials, operation) = (credentials.clone(), operation.clone());
        let result = match operation.changed_queue() {
            Some(_) => change_queue(app, credentials, operation).await,
            None => node.call(credentials, operation).await,
        };
        if !is_refused(&result) || since.elapsed() >= QUORUM_WAIT || is_long_cut_off(node).await {
            return result;
        }
        tokio::time::sleep(PAUSE).await;
    }
}

/// Changes a device's queue, and without a quorum its local queue, if its profile allows that.
async fn change_queue(app: &App, credentials: Credentials, operation: Operation) -> CallResult {
    let (node, local) = (&app.node, Operation::Locally(Box::new(operation.clone())));
    // In a long partition, the downlink need not wait for the read barrier to fail.
    if app.reads_locally.load(Ordering::Relaxed) && works_alone(node).await {
        let result = node.call(credentials.clone(), local).await;
        return if is_refused(&result) { node.call(credentials, operation).await } else { result };
    }
    let usual = node.call(credentials.clone(), operation).await;
    if !is_refused(&usual) {
        return usual;
    }
    app.reads_locally.store(true, Ordering::Relaxed);
    match node.call(credentials, local).await {
        Err(ApiError::Unavailable(_)) => usual,
        result => result,
    }
}
