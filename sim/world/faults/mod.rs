//! Injects the faults that a scenario plans, and heals them.

mod inject;
pub(super) mod membership;
pub(super) mod network;
