//! Over-the-air activation: join-requests, rejoin-requests and device addresses.

pub(super) mod join;
mod late_paths;
mod local_join;
pub(super) mod outside_join;
pub(super) mod rejoin;
