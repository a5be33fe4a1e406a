//! Decides about the membership of a cluster: which nodes are members, which are alive, and which
//! have to leave. This crate reads no clock, draws no random numbers and opens no socket. The
//! caller passes in the time and random seeds. Messages and decisions are return values.
//!
//! * [`identity`]: keys, names and addresses of nodes.
//! * [`autoclean`]: decides when a member has been away for too long.
//! * [`book`]: remembers the addresses of the members.
//! * [`cookie`]: checks the secret that all nodes of a cluster share.
//! * [`discovery`]: decides what a node makes of the addresses that it is told.
//! * [`rotation`]: changes that secret while the members run.
//! * [`upgrade`]: decides whether an upgrade can be finished.
//! * [`founding`]: lets empty nodes that start together become one cluster.
//! * [`join`]: decides which of two nodes joins the cluster of the other.
//! * [`detector`]: finds out which members are alive.
//! * [`clocks`]: finds out which members have the right time.
//! * [`partition`]: finds out which members can talk with each other.
//! * [`steward`]: finds the Raft leader's next step in a change of voters and learners.
//! * [`fitness`]: ranks the voters by how well each voter can lead.

pub mod autoclean;
pub mod book;
pub mod clocks;
pub mod cookie;
pub mod detector;
pub mod discovery;
pub mod fitness;
pub mod founding;
pub mod identity;
pub mod join;
pub mod partition;
pub mod rotation;
pub mod steward;
pub mod upgrade;

/// The Raft id of a node. The first members have the Raft ids 1..k, and the log assigns all later
/// ones. A Raft id is never used again.
pub type RaftId = u64;
