//! Implements the traits of the crate `backend`, through which the API calls a node.

mod history;
mod membership;
mod node;
mod outbound;
mod tasks;
