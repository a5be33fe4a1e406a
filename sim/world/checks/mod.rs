//! The checks that need more than the recorded facts. Most of them run at the end of a simulation.

mod airtime;
pub(super) mod api_calls;
pub(super) mod audit;
mod convergence;
mod devices;
mod ledger;
mod liveness;
mod replicas;
