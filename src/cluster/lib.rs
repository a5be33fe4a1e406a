//! Cluster membership logic: decides which nodes are members, which members are alive, and which
//! members must be removed. This crate reads no clock, draws no random numbers and opens no socket.
//! The caller supplies the current time and the seeds for random number generation. This crate
//! returns outgoing network messages and membership decisions as values, and the caller acts on
//! them.
//!
//! * [`identity`]: keys, names and addresses of nodes.
//! * [`autoclean`]: decides when a member has been unreachable for too long.
//! * [`book`]: remembers the addresses of the members.
//! * [`cookie`]: checks the secret that all nodes of a cluster share.
//! * [`discovery`]: processes the peer addresses that automatic discovery finds.
//! * [`rotation`]: changes the cluster's shared secret while the members keep running.
//! * [`upgrade`]: decides whether a cluster upgrade can be finalised.
//! * [`founding`]: ensures that new nodes that start together form exactly one cluster.
//! * [`join`]: implements the rules for the `cluster join` command.
//! * [`detector`]: detects which members are alive.
//! * [`clocks`]: determines which members have a correct wall clock.
//! * [`partition`]: determines which members can communicate with each other.
//! * [`steward`]: decides which Raft configuration change the leader makes next, such as adding a
//!   learner or promoting it to voter.
//! * [`fitness`]: ranks the voters by their suitability as leader.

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

/// The Raft id of a node. The initial members are numbered consecutively from 1, and the replicated
/// state machine assigns the Raft ids of later members. A Raft id is never reused.
pub type RaftId = u64;
