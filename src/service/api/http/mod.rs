//! Describes how HTTP requests map to operations, as plain values. The crate `rest` serves these
//! routes and generates the OpenAPI description from them.
//!
//! The paths and field names match version 4.20 of ChirpStack's REST API. Source: the
//! `google.api.http` annotations in `api/proto/api` of the chirpstack/chirpstack repository.
//! Routes that are specific to Tern are under `/api/v1`, except for the health checks, the metrics
//! and the OpenAPI description.

mod camel;
mod params;
mod route;

pub use camel::camel_object;
pub use params::{Params, camel_name};
pub use route::{HttpMethod, ResponseFormat, Route, SchemaFn, schema};
pub(crate) use route::{PAGE, wrapped, wrapped_as};
