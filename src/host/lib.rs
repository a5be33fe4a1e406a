//! Runs one node on any async runtime. The crate contains the replicated log, the storage, the
//! links to other nodes, and the loop that calls [`node::Node`].
//!
//! * [`world`] and [`net`]: small traits for the sockets, files, clocks and random numbers that a
//!   node needs. The crate `server` implements these traits with tokio and real files, the
//!   simulator with madsim and faulty disks. This crate itself depends on neither tokio nor madsim.
//! * [`runtime`]: short names for the channels of openraft's runtime trait.
//! * [`storage`] and [`disk`]: one redb file with the log, the snapshot, the event rows and the
//!   cursors. Every stored record has a checksum, and many batches of writes share one fsync.
//! * `message`: the messages between the parts of a node, and between nodes.
//! * [`peer`]: the encrypted links between nodes.
//! * [`raft`]: the replicated log, which connects openraft to the storage and to the state machine
//!   in the node's loop.
//! * [`service`]: the settings of a node, its start, and the handle through which other code calls
//!   it.
//! * [`discovery`]: where a node gets the addresses that DNS, multicast, etcd or Kubernetes give.
//! * [`gauges`]: metrics of the log, the disk and the node's loop.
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
mod streams;
mod succession;
mod turns;
mod upgrade;
mod vigil;
mod whereabouts;
pub mod world;
