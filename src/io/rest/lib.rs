//! The web layer translates HTTP requests into operations of the node's API, and serializes the
//! results as JSON. The application logic is in the node, not in the web layer.
//!
//! The routes come from the declarations in [`api::ops`]. [`HttpSettings`] defines the web layer's
//! limits. The web layer counts rejected requests, grouped by reason.

mod audit_file;
mod backup;
mod basic_auth;
mod connection_limit;
mod cookie;
mod export_file;
mod grpc;
mod handler;
mod history_file;
mod import_job;
mod json;
mod listener;
mod metrics;
mod node_handle;
mod openapi;
mod page;
mod response;
mod servers;
mod sign_on;
mod stale;
mod stream;
mod upload;
mod websocket;

pub use listener::{HttpError, HttpServer, HttpSettings};
pub use node_handle::{CallResult, NodeHandle};
pub use page::{Page, PageFile};

#[cfg(test)]
mod input_tests;
#[cfg(test)]
mod manual;
#[cfg(test)]
mod openapi_tests;
#[cfg(test)]
mod tests;
