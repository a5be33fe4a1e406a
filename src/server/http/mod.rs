//! The web layer translates HTTP requests into operations of the node's API, and serializes the
//! results as JSON. The application logic is in the node, not in the web layer.
//!
//! The paths and field names match version 4.20 of ChirpStack's REST API. Source: the
//! `google.api.http` annotations in `api/proto/api` of the chirpstack/chirpstack repository.
//! Endpoints that are specific to Tern are under `/api/v1`. [`HttpSettings`] defines the web
//! layer's limits. The web layer counts rejected requests, grouped by reason.

mod answer;
mod backup;
mod count;
mod json;
mod listen;
mod openapi;
mod params;
mod places;
mod route;
mod serve;
mod servers;
mod socket;
mod stale;
mod stream;
mod table;
mod table_cluster;
mod table_mqtt;
mod table_own;
mod table_upgrade;

pub(crate) use json::camel_object;
pub use listen::{HttpError, HttpServer, HttpSettings};
pub(crate) use stale::HEADER as STALE;

#[cfg(test)]
mod described;
#[cfg(test)]
mod doors;
#[cfg(test)]
mod manual;
#[cfg(test)]
mod tests;
