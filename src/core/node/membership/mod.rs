//! The node as a member of its cluster: its boot and its drain, and what it knows of the others.

pub(crate) mod autoclean;
mod boot;
pub(crate) mod drain;
pub(crate) mod liveness;
pub(crate) mod partition;
pub(crate) mod proposals;
mod report;
pub(crate) mod rules;
