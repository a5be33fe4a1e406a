//! The node's API. The API checks the caller's permissions and responds to read requests. It
//! converts each write request into commands for the Raft log. The HTTP server and the CLI only
//! translate requests and responses.
//!
//! Every API call starts at [`Api::handle_call`]. The API performs no I/O itself. Instead, it emits
//! effects, which are instructions for the I/O layer to carry out. The I/O layer reports the result
//! of each operation by calling one of the `Api::handle_*` methods. For example, the I/O layer
//! reports back after it has proposed a Raft command, read the event log, or hashed or verified a
//! password. After calling any `handle_` method, drain all effects with [`Api::poll_effect`].
//!
//! Each operation is declared once, in [`ops`], with its routes, rights, kind and response type.
//!
//! Fields, paths and roles are the same as in ChirpStack's REST API. Fields that ChirpStack's API
//! lacks are identified as such in their comments.

mod action;
pub mod alerts;
mod auth;
mod call;
mod context;
mod dev_addr;
mod effect;
mod endpoint;
mod error;
mod f_opts;
mod feed;
pub mod frame_text;
pub mod frequency_plan;
mod gateway_setup;
pub mod gather;
mod group_lookup;
pub mod http;
mod list_query;
mod login;
mod login_throttle;
mod machine;
mod member_feed;
pub mod metrics;
mod newest_events;
pub mod ops;
mod password_check;
mod past;
mod rx_windows;
mod scan;
mod search;
#[cfg(test)]
mod tests;
mod view;
mod watch;
pub mod wire;

pub use call::{Credentials, EventFilter, FrameFilter, MemberFilter, WatchFilter};
pub use effect::{
    CallId, ClusterRequest, Effect, EliasRequest, IntegrationTest, MemberRequest, Query, Token,
};
pub use endpoint::{Access, Kind};
pub use error::{ApiError, Unavailable};
pub use f_opts::decrypt_f_opts;
pub use gateway_setup::{radio_plan, station_trust, uses_class_b};
pub use list_query::ListRequest;
pub use login::LOGIN_LIFETIME;
pub use machine::{Api, ApiSettings, ApiView};
pub use ops::{Operation, Outcome};
pub use past::HistoryStep;
pub use past::graph::{GraphQuery, TimeRange};
pub use scan::Scan;
pub use view::{GatewayPath, NodeView};
pub use watch::{Watch, WatchLevel, WatchLine};
