//! How a node becomes a member of a cluster, and how the membership changes. The crate `cluster`
//! has the rules, and these modules do the I/O.
//!
//! * `start`: boots a node.
//! * `identity`: the stored cluster id and raft id, and an unfinished membership change.
//! * [`bootstrap`]: makes a node with empty storage create or join a cluster.
//! * [`discovery`]: the addresses that DNS, multicast, etcd or Kubernetes have found.
//! * `discovery_probe`: probes those addresses while the node runs, and detects a second cluster.
//! * `rejoin`: lets a node that has lost its data folder return to its cluster.
//! * `commands`: `cluster join`, `leave`, `remove` and `status`.
//! * `reconciler`: moves Raft's configuration towards the replicated member list.
//! * `schema`: a member whose storage is in memory, and the change between disk and memory.
//! * `cookie_rotation`: replaces the cluster cookie while the members run.
//! * `upgrade`: raises the cluster's feature level.

pub mod bootstrap;
pub(crate) mod commands;
pub(crate) mod cookie_rotation;
pub mod discovery;
pub(crate) mod discovery_probe;
pub(crate) mod identity;
pub(crate) mod reconciler;
pub(crate) mod rejoin;
pub(crate) mod schema;
pub(crate) mod start;
pub(crate) mod upgrade;
