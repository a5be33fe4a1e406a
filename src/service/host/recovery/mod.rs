//! What a node does after data or a majority was lost.
//!
//! * `data_folder`: detects a copied storage file, and key files of another node.
//! * `rollback_check`: keeps a member with a copied or rolled-back folder out of Raft.
//! * `stored_log`: replays the stored log without starting Raft.
//! * `stopped_node`: tells what a stopped node holds, and who else is in its cluster.
//! * `saved_uplinks`: carries buffered uplinks over to a new database.
//! * `after_removal`: gives the cluster what a removed node still buffers.
//! * [`backup`]: copies a running node's state for a backup.
//! * `lost_quorum`: `cluster recover`, after which one survivor continues alone.
//! * [`new_cluster`]: stores an old state as the first snapshot of a new cluster.
//! * [`parent_cluster`]: finds running nodes of the cluster from which the data came.
//! * `parent_check`: stops serving gateways while that cluster runs.
//! * `merge`: merges a node's data into the cluster that it joins.

pub(crate) mod after_removal;
pub mod backup;
pub(crate) mod data_folder;
pub(crate) mod lost_quorum;
pub(crate) mod merge;
pub mod new_cluster;
pub(crate) mod parent_check;
pub mod parent_cluster;
pub(crate) mod rollback_check;
pub(crate) mod saved_uplinks;
pub(crate) mod stopped_node;
pub(crate) mod stored_log;
