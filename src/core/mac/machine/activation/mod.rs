//! Over-the-air activation: join-requests, rejoin-requests and device addresses.

mod join;
mod late_paths;
mod local_join;
pub(super) mod rejoin;
