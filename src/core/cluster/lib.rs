//! Cluster membership logic: decides which nodes are members, which members are alive, and which
//! members must be removed. This crate reads no clock, draws no random numbers and opens no socket.
//! The caller supplies the current time and the seeds for random number generation. This crate
//! returns outgoing network messages and membership decisions as values, and the caller acts on
//! them.
//!
//! * [`identity`]: keys, names and addresses of nodes.
//! * [`autoclean`]: decides when a member has been unreachable for too long.
//! * [`address_book`]: remembers the addresses of the members.
//! * [`cookie`]: checks the secret that all nodes of a cluster share.
//! * [`discovery`]: processes the peer addresses that automatic discovery finds.
//! * [`cookie_rotation`]: changes the cluster's shared secret while the members keep running.
//! * [`upgrade`]: decides whether a cluster upgrade can be finalised.
//! * [`bootstrap`]: ensures that new nodes that start together form exactly one cluster.
//! * [`join`]: implements the rules for the `cluster join` command.
//! * [`failure_detector`]: detects which members are alive.
//! * [`clock_skew`]: determines which members have a correct wall clock.
//! * [`partition`]: determines which members can communicate with each other.
//! * [`reconciler`]: decides which Raft configuration change the leader makes next, such as adding
//!   a learner or promoting it to voter.
//! * [`schema`]: decides whether a voter may give up its vote.
//! * [`leader_ranking`]: ranks the voters by their suitability as leader.
//! * [`survey`]: waits for the answers of several members.

pub mod address_book;
pub mod autoclean;
pub mod bootstrap;
pub mod clock_skew;
pub mod cookie;
pub mod cookie_rotation;
pub mod discovery;
pub mod failure_detector;
pub mod identity;
pub mod join;
pub mod leader_ranking;
pub mod partition;
pub mod reconciler;
pub mod schema;
pub mod survey;
pub mod upgrade;

/// The Raft id of a node. The initial members are numbered consecutively from 1, and the replicated
/// state machine assigns the Raft ids of later members. A Raft id is never reused.
pub type RaftId = u64;
