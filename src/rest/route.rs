//! Defines the entries of the route table. Each route maps an HTTP method and a path to an API
//! operation.

use api::{ApiError, Operation};
use schemars::{Schema, SchemaGenerator};

use super::params::Params;

/// The HTTP methods that the API uses.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum HttpMethod {
    Get,
    Post,
    Put,
    Delete,
}

impl HttpMethod {
    /// Returns the lowercase method name that OpenAPI uses.
    pub(super) const fn name(self) -> &'static str {
        match self {
            Self::Get => "get",
            Self::Post => "post",
            Self::Put => "put",
            Self::Delete => "delete",
        }
    }

    /// Returns whether requests with this method have a body.
    pub(super) const fn has_body(self) -> bool {
        matches!(self, Self::Post | Self::Put)
    }
}

/// The format of a route's response.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ResponseFormat {
    /// A JSON body.
    Json,
    /// A JSON body that reports the node's health, with status 200 or 503.
    Health,
    /// The list of cluster members, in the format used by the lorawan-server project.
    Servers,
    /// Metrics in the Prometheus text format.
    Metrics,
    /// A list of events as JSON. If the client requests a WebSocket upgrade, the events are
    /// streamed instead.
    Events,
    /// A stream of events that continues until the client disconnects.
    EventStream,
    /// A real-time stream of the node's activity, as shown by `tern watch`. The stream continues
    /// until the client disconnects.
    WatchStream,
    /// The OpenAPI description of all routes.
    OpenApi,
    /// A backup file.
    Backup,
}

/// A function that generates the schema of a request or response body. The `SchemaGenerator`
/// argument collects the schemas of all types that the body uses.
pub(super) type SchemaFn = fn(&mut SchemaGenerator) -> Schema;

/// One entry of the route table.
#[derive(Debug)]
pub(super) struct Route {
    /// HTTP method of the route.
    pub(super) verb: HttpMethod,
    /// The route's path, with path parameters in braces.
    pub(super) path: &'static str,
    /// A one-sentence, human-readable description of the route.
    pub(super) summary: &'static str,
    /// Names of the query parameters.
    pub(super) query: &'static [&'static str],
    /// Schema of the request body, if the route accepts a body.
    pub(super) request: Option<SchemaFn>,
    /// Schema of the response body.
    pub(super) response: SchemaFn,
    /// The format of the response.
    pub(super) form: ResponseFormat,
    /// Whether clients can call the route without authentication.
    pub(super) is_public: bool,
    /// Builds the API operation from a request's parameters.
    pub(super) build: fn(&Params) -> Result<Operation, ApiError>,
}

/// Creates a route that has a JSON response and no query parameters.
pub(super) const fn route(
    verb: HttpMethod,
    path: &'static str,
    summary: &'static str,
    request: Option<SchemaFn>,
    response: SchemaFn,
    build: fn(&Params) -> Result<Operation, ApiError>,
) -> Route {
    Route {
        verb,
        path,
        summary,
        query: &[],
        request,
        response,
        form: ResponseFormat::Json,
        is_public: false,
        build,
    }
}

impl Route {
    /// Sets the names of the route's query parameters.
    pub(super) const fn query(mut self, names: &'static [&'static str]) -> Self {
        self.query = names;
        self
    }

    /// Sets the route's response format.
    pub(super) const fn form(mut self, form: ResponseFormat) -> Self {
        self.form = form;
        self
    }

    /// Allows clients to call the route without authentication.
    pub(super) const fn public(mut self) -> Self {
        self.is_public = true;
        self
    }
}
