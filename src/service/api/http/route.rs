//! Defines the entries of the route table. Each route maps an HTTP method and a path to an API
//! operation.

use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};

use super::params::Params;
use crate::ApiError;
use crate::endpoint::Access;
use crate::ops::{Operation, routes};

/// The query parameters of a list that has no filters of its own.
pub(crate) const PAGE: &[&str] = &["limit", "offset", "search"];

/// The HTTP methods that the API uses.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum HttpMethod {
    /// Reads a resource.
    Get,
    /// Creates a resource, or starts an action.
    Post,
    /// Changes a resource.
    Put,
    /// Removes a resource.
    Delete,
}

impl HttpMethod {
    /// Returns the lowercase method name that OpenAPI uses.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Get => "get",
            Self::Post => "post",
            Self::Put => "put",
            Self::Delete => "delete",
        }
    }

    /// Returns whether requests with this method have a body.
    pub const fn has_body(self) -> bool {
        matches!(self, Self::Post | Self::Put)
    }
}

/// The format of a route's response.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ResponseFormat {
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
    /// Pages of frames, one after the other, until the client disconnects.
    FrameStream,
    /// A login whose token goes into a cookie, and not into the body.
    SetCookie,
    /// A JSON body, with a header that deletes the login's cookie.
    ClearCookie,
    /// The settings of the web page.
    WebSettings,
    /// The OpenAPI description of all routes.
    OpenApi,
    /// A backup file.
    Backup,
    /// The progress of an import, one JSON object a line. The body of the request is a file.
    ImportProgress,
    /// All pages of an export, as one CSV file.
    DevicesCsv,
    /// All pages of an export, as one JSON object a line.
    DevicesJsonLines,
    /// A graph as a CSV file.
    GraphCsv,
    /// All pages of a search for frames, as one CSV file.
    FramesCsv,
    /// All pages of a search of the audit log, as one CSV file.
    AuditCsv,
    /// A redirect to an identity provider, with a cookie that the way back needs.
    ToProvider,
    /// An HTML page that ends a login at an identity provider.
    FromProvider,
    /// JSON of the LoRaWAN Backend Interfaces. A message without fields is an empty body.
    BackendInterfaces,
}

/// A function that generates the schema of a request or response body. The `SchemaGenerator`
/// argument collects the schemas of all types that the body uses.
pub type SchemaFn = fn(&mut SchemaGenerator) -> Schema;

type Build = fn(&Params) -> Result<Operation, ApiError>;

/// One entry of the route table.
pub struct Route {
    /// HTTP method of the route.
    pub verb: HttpMethod,
    /// The route's path, with path parameters in braces.
    pub path: &'static str,
    /// A one-sentence, human-readable description of the route.
    pub summary: &'static str,
    /// Names of the query parameters.
    pub query: &'static [&'static str],
    /// Schema of the request body, if the route accepts a body.
    pub request: Option<SchemaFn>,
    /// A request body with the fields that clients usually set, for the manual and for tests.
    pub(crate) example: Option<&'static str>,
    /// Whether the body holds a firmware image, and so can be larger than others.
    pub has_firmware: bool,
    /// Schema of the operation's response. Some formats convert the response into another body.
    pub response: SchemaFn,
    /// The format of the response.
    pub form: ResponseFormat,
    /// Whether clients can call the route without authentication.
    pub is_public: bool,
    /// Builds the API operation from a request's parameters.
    pub build: Build,
}

impl Route {
    /// Creates a route that takes no body and no query, and responds in JSON.
    pub(crate) fn new(
        verb: HttpMethod,
        path: &'static str,
        summary: &'static str,
        response: SchemaFn,
        access: Access,
        build: Build,
    ) -> Self {
        Self {
            verb,
            path,
            summary,
            query: &[],
            request: None,
            example: None,
            has_firmware: false,
            response,
            form: ResponseFormat::Json,
            is_public: access == Access::Public,
            build,
        }
    }

    /// Returns the example of this route's body. A route without one shares the example of another
    /// route with the same path, or else that of its parent path: `PUT /api/devices/{devEui}` has
    /// the example of `POST /api/devices`.
    pub fn body_example(&self) -> Option<&'static str> {
        let all = routes();
        let of = |path| all.iter().find_map(|other| other.example.filter(|_| other.path == path));
        self.example.or_else(|| of(self.path)).or_else(|| of(self.path.rsplit_once('/')?.0))
    }
}

impl core::fmt::Debug for Route {
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        write!(f, "Route({} {})", self.verb.name(), self.path)
    }
}

/// Returns the schema of a type.
pub fn schema<T: JsonSchema>(generator: &mut SchemaGenerator) -> Schema {
    generator.subschema_for::<T>()
}

/// Returns the schema of a JSON object that wraps a `T` in a single field. The field is named after
/// the type, as in `{"tenantUser": {..}}`.
pub(crate) fn wrapped<T: JsonSchema>(generator: &mut SchemaGenerator) -> Schema {
    wrapped_as::<T>(generator, &field_name(&T::schema_name()))
}

/// Like [`wrapped`], for a field with another name than its type.
pub(crate) fn wrapped_as<T: JsonSchema>(generator: &mut SchemaGenerator, name: &str) -> Schema {
    object_with(name, &schema::<T>(generator))
}

fn field_name(type_name: &str) -> String {
    let mut letters = type_name.chars();
    let first = letters.next().map(|letter| letter.to_ascii_lowercase());
    first.into_iter().chain(letters).collect()
}

fn object_with(name: &str, field: &Schema) -> Schema {
    json_schema!({"type": "object", "required": [name], "properties": {name: field}})
}
