//! What a node reports to operators and load balancers about itself and its cluster.
//!
//! * [`readiness`]: whether the node is ready, and why not.
//! * `advice`: warnings about the quorum and the number of members.
//! * `alerts`: what is wrong with each member, and how many voters can still fail.
//! * `clock_skew`: members whose wall clock is wrong.
//! * `disk_space`: members whose disk is full.
//! * `history_metrics`, `history_report`: the state of this node's part of the history.
//! * `member_report`: what this node tells other members about itself.
//! * `preview`: what follows from draining or removing a member.
//! * `regions`: members with another `region` setting.

pub(crate) mod advice;
pub(crate) mod alerts;
pub(crate) mod clock_skew;
pub(crate) mod disk_space;
pub(crate) mod history_metrics;
mod history_report;
mod member_report;
pub(crate) mod preview;
pub mod readiness;
pub(crate) mod regions;
