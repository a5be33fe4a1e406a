//! What a node reports to operators and load balancers about itself and its cluster.
//!
//! * [`readiness`]: whether the node is ready, and why not.
//! * `advice`: warnings about the quorum and the number of members.
//! * `clock_skew`: members whose wall clock is wrong.
//! * `disk_space`: members whose disk is full.
//! * `regions`: members with another `region` setting.

pub(crate) mod advice;
pub(crate) mod clock_skew;
pub(crate) mod disk_space;
pub mod readiness;
pub(crate) mod regions;
