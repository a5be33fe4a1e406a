//! What an operation of the API declares. All other code derives its treatment of an operation from
//! this declaration: the read barrier, the check of rights, the HTTP router, the OpenAPI
//! description and the manual.

pub(crate) use api_macros::endpoint;
use serde_json::Value;

use crate::ApiError;
use crate::context::RequestContext;
use crate::http::Route;
use crate::ops::{Operation, Outcome};

/// The result of a handler, or of one of its steps.
pub(crate) type ApiResult<T> = Result<T, ApiError>;

/// An operation of the API. The type that implements this trait holds the operation's arguments.
/// The attribute `#[endpoint]` on a handler writes the implementation.
///
/// The lists in `ops/mod.rs` provide the conversions into [`Operation`] and [`Outcome`], so an
/// operation that is missing from them does not compile.
pub trait Endpoint: Into<Operation> + Send + 'static {
    /// The type that the handler returns and that the routes document.
    type Response: Into<Outcome>;
    /// The name of its handler, which the audit log calls the action.
    const NAME: &str;
    /// Whether a route has another method than GET. Such a call leaves a record in the audit log,
    /// unless `audit_trail.rs` names it as harmless.
    const CHANGES: bool;
    /// What the operation needs from the cluster.
    const KIND: Kind;
    /// Who may call the operation. This is checked before the handler runs.
    const ACCESS: Access;

    /// Returns the HTTP routes of the operation.
    fn routes() -> Vec<Route>;

    /// Performs the operation. It runs in the caller's task, outside the node's loop.
    fn handle(
        cx: RequestContext,
        operation: Self,
    ) -> impl Future<Output = ApiResult<Self::Response>> + Send;

    /// Returns the kind of this call, for an operation whose kind depends on its arguments.
    fn kind(&self) -> Kind {
        Self::KIND
    }

    /// If this call is a long poll, returns the response to send when nothing happens in time.
    fn timeout_response(&self) -> Option<Value> {
        None
    }
}

/// What an operation needs from the cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// Reads the replicated state. A stale response might mislead a user, but does no damage.
    Read,
    /// A [`Self::Read`] of many objects. Its handler runs on a thread for long jobs, and must not
    /// wait for anything.
    List,
    /// A [`Self::List`] that also gets a copy of the paths to all registered gateways.
    ListWithPaths,
    /// Reads the replicated state, and a stale response could do damage.
    FreshRead,
    /// Changes something. No other kind may propose commands.
    Write,
    /// Concerns only this node, and therefore works without a quorum.
    Local,
    /// A [`Self::Local`] that also works while the node starts or stops. Without a quorum a node
    /// never finishes starting, so diagnosis, backup and recovery are of this kind.
    AlwaysLocal,
}

impl Kind {
    /// Returns whether the node must first apply everything that the cluster has committed.
    pub const fn needs_read_barrier(self) -> bool {
        match self {
            Self::Read | Self::List | Self::ListWithPaths | Self::FreshRead | Self::Write => true,
            Self::Local | Self::AlwaysLocal => false,
        }
    }

    /// Returns whether a node without a quorum may fall back to [`Operation::Locally`].
    pub const fn allows_stale(self) -> bool {
        match self {
            Self::Read | Self::List | Self::ListWithPaths => true,
            Self::FreshRead | Self::Write | Self::Local | Self::AlwaysLocal => false,
        }
    }

    /// Returns whether the operation runs on the thread for long jobs.
    pub const fn is_list(self) -> bool {
        match self {
            Self::List | Self::ListWithPaths => true,
            Self::Read | Self::FreshRead | Self::Write | Self::Local | Self::AlwaysLocal => false,
        }
    }
}

/// Who may call an operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Access {
    /// Anyone. Credentials are ignored, and the handler sees a caller without rights.
    Public,
    /// Any caller with valid credentials.
    Authenticated,
    /// The rights depend on the object that the call names, usually on the caller's role in the
    /// object's tenant. The credentials are checked before the handler, and the handler checks the
    /// rest. The lookups of its context find only what the caller can see.
    PerObject,
    /// A global administrator, even with a read-only key.
    AdminRead,
    /// The same callers as [`Self::AdminRead`]. The error message does not mention read-only keys.
    ClusterRead,
    /// A global administrator without a read-only key.
    Admin,
}
