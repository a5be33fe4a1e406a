//! The node as a member of its cluster: its own proposals, and what it knows of the others.

pub(crate) mod autoclean;
pub(crate) mod liveness;
pub(crate) mod partition;
pub(crate) mod rules;
pub(crate) mod start;
