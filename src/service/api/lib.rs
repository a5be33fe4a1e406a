//! The API of a node: its operations with their routes, rights and JSON types. The HTTP server and
//! the command line only translate requests and responses.
//!
//! Every call begins at [`Api::call`]. Each operation is declared once, in [`ops`]. Its handler is
//! an async function that works on a snapshot of the replicated state, and reaches the node through
//! the trait [`backend::Backend`]. The crate needs no runtime, so the simulator calls the same
//! handlers.
//!
//! Fields, paths and roles are the same as in ChirpStack's REST API. Fields that ChirpStack's API
//! lacks are identified as such in their comments.

mod audit_trail;
mod auth;
mod call;
mod common_passwords;
mod context;
mod dispatch;
mod endpoint;
mod event_pages;
pub mod frequency_plan;
mod gateway_setup;
mod grants;
mod group_lookup;
mod history_queries;
pub mod http;
mod login;
mod login_throttle;
mod memory;
mod network_lists;
pub mod ops;
mod passwords;
mod process;
mod rate_limits;
mod recent_traffic;
mod rx_windows;
mod search;
mod second_factor;
mod secret_variables;
#[cfg(test)]
mod tests;
pub mod wire;

pub use backend::{ApiError, Pending, Unavailable};
pub use call::{Credentials, EventFilter, FrameFilter, MemberFilter, WatchFilter};
pub use dispatch::{Api, CallResult};
pub use endpoint::{Access, Endpoint, Kind};
pub use history_queries::graph::{GraphQuery, TimeRange};
pub use login::LOGIN_LIFETIME;
pub use ops::{Operation, Outcome};
pub use process::{CodeGrant, IdentityProvider, Process};
pub use store::audit::Channel;
