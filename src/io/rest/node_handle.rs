//! Defines the handle that the web layer uses to call a node's API. The handle wraps an async
//! callback, so the web layer does not depend on the code that runs the node.

use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;

use api::ops::Omissions;
use api::{ApiError, Credentials, Operation, Outcome};
use secrets::Secret;

/// The chunks of a backup file, in order. After an error, the partial file is unusable.
type Chunks = tokio::sync::mpsc::Receiver<std::io::Result<bytes::Bytes>>;

/// The result of an API call to a node.
pub type CallResult = Result<Outcome, ApiError>;

type Call = dyn Fn(Credentials, Operation) -> Pin<Box<dyn Future<Output = CallResult> + Send>>
    + Send
    + Sync;

type BackUp =
    dyn Fn(Secret, Omissions) -> Pin<Box<dyn Future<Output = Option<Chunks>> + Send>> + Send + Sync;

/// A handle for calling a node's API. Cloning the handle gives another handle to the same node. If
/// the caller drops the future of a call, the node might still execute the operation.
#[derive(Clone)]
pub struct NodeHandle {
    call: Arc<Call>,
    back_up: Option<Arc<BackUp>>,
}

impl std::fmt::Debug for NodeHandle {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("NodeHandle")
    }
}

impl NodeHandle {
    /// Creates a handle that passes each call to the function `call`.
    pub fn new<F, Fut>(call: F) -> Self
    where
        F: Fn(Credentials, Operation) -> Fut + Send + Sync + 'static,
        Fut: Future<Output = CallResult> + Send + 'static,
    {
        Self {
            call: Arc::new(move |credentials, operation| Box::pin(call(credentials, operation))),
            back_up: None,
        }
    }

    /// Returns a handle that can also create backups.
    ///
    /// * `back_up`: a callback that starts a backup. The callback's first argument is the backup's
    ///   passphrase. The callback's second argument says what the backup omits. The callback
    ///   returns `None` if no node is running.
    #[must_use]
    pub fn with_backups<F, Fut>(self, back_up: F) -> Self
    where
        F: Fn(Secret, Omissions) -> Fut + Send + Sync + 'static,
        Fut: Future<Output = Option<Chunks>> + Send + 'static,
    {
        let back_up: Arc<BackUp> =
            Arc::new(move |passphrase, bare| Box::pin(back_up(passphrase, bare)));
        Self { back_up: Some(back_up), ..self }
    }

    /// Starts a backup: see [`Self::with_backups`]. The caller must first check that the user has
    /// permission to create a backup.
    pub async fn back_up(&self, passphrase: Secret, without: Omissions) -> Option<Chunks> {
        self.back_up.as_ref()?(passphrase, without).await
    }

    /// Calls an API operation and waits for the response.
    ///
    /// * Errors: any API error that the node returns.
    pub async fn call(&self, credentials: Credentials, operation: Operation) -> CallResult {
        (self.call)(credentials, operation).await
    }
}
