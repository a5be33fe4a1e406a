//! The web layer, which converts HTTP requests into operations of the node's API, and their results
//! into JSON. The node makes all decisions.
//!
//! Paths and fields are those of ChirpStack's REST API 4.20. Source: the `google.api.http`
//! annotations in `api/proto/api` of repository chirpstack/chirpstack. Requests that only this
//! server supports are under `/api/v1`. The limits of the web layer are in [`HttpSettings`]. The
//! web layer counts every refused request by its reason.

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
