//! Runs one node on any async runtime. The crate contains the replicated log, the storage, the
//! links to other nodes, and the loop that calls [`node::Node`].
//!
//! * [`world`] and [`net`]: small traits for the sockets, files, clocks and random numbers that a
//!   node needs. The crate `server` implements these traits with tokio and real files. The
//!   simulator implements [`world`] and [`net`] with madsim, and its simulated disks can fail. This
//!   crate itself depends on neither tokio nor madsim.
//! * [`runtime`]: type aliases for the channel types that openraft's `AsyncRuntime` provides.
//! * [`storage`] and [`disk`]: the node's database, a single redb file. The database holds the Raft
//!   log, the snapshot and the event log. The database also holds small local records that are not
//!   replicated. The code calls these records *cursors*. Every stored record has a checksum, and
//!   many batches of writes share one fsync.
//! * `message`: defines the message types that are sent within a node and between nodes.
//! * [`peer`]: the encrypted links between nodes.
//! * [`raft`]: the replicated log. This module connects openraft to the storage and to the state
//!   machine, which runs in the node's main loop.
//! * [`service`]: configures and starts a node, and provides the handle for calling the running
//!   node.
//! * [`discovery`]: supplies the node with peer addresses found through DNS, multicast, etcd or
//!   Kubernetes.
//! * [`gauges`]: metrics for the Raft log, the disk and the node's main loop.
//! * [`autopsy`]: reads a node's storage directly, for tests.
mod absence;
mod advice;
pub mod autopsy;
mod carried;
mod clocks;
mod cookie_key;
mod desk;
pub mod discovery;
pub mod disk;
mod doubt;
mod folder;
pub mod forming;
pub mod frozen;
pub mod gauges;
mod handle;
mod identity;
pub mod kin;
mod load;
mod lookout;
mod mailbox;
mod membership;
mod merge;
mod message;
pub mod net;
mod node_loop;
pub mod password;
pub mod peer;
mod people;
mod proposer;
mod quorum;
pub mod raft;
mod reach;
pub mod readiness;
mod recall;
mod recovery;
mod regions;
pub mod renewal;
mod room;
mod rotation;
mod rows;
pub mod runtime;
mod seldom;
pub mod service;
mod sockets;
mod start;
mod steward;
pub mod storage;
mod stream_inputs;
mod streams;
mod succession;
mod turns;
mod upgrade;
mod vacancy;
mod vigil;
mod whereabouts;
pub mod world;
