//! Runs one node, in the server and in the simulator. The crate contains the replicated log, the
//! storage, the links to other nodes, and the loop that calls [`node::Node`].
//!
//! A program starts and controls a node through [`service`]. The folders, by job:
//!
//! * [`env`](mod@env): the traits for sockets, disk, clocks and random numbers. The crate `runtime`
//!   implements them with tokio, the simulator with madsim. This crate depends on neither.
//! * [`event_loop`]: the loop that passes inputs to the node and executes its effects.
//! * `calls`: the node as the API calls it, through the trait [`backend::Backend`].
//! * [`raft`]: the replicated log, which connects openraft to the storage and the event loop.
//! * [`peer`]: the encrypted links between nodes, and the messages that they carry.
//! * [`membership`]: starting a node, bootstrap, discovery, joining and leaving.
//! * [`recovery`]: backups, rolled-back data folders, a lost quorum, merging two clusters.
//! * [`health`]: readiness, and the warnings of `tern cluster status`.
//! * [`history`](mod@crate::history): the task that runs the eventual store on a file of its own.
//! * [`alerts`]: looks for problems, and sends the notifications.
//! * [`storage`]: the node's database, a single redb file.
//!
//! The folders use each other, but their modules form no import cycle: `cargo tidy` checks that.

pub mod alerts;
mod audit;
mod backend_post;
mod calls;
pub mod env;
pub mod event_loop;
pub mod health;
pub mod history;
pub mod integrations;
pub mod membership;
pub mod password;
pub mod peer;
pub mod raft;
pub mod recovery;
mod scripts;
pub mod service;
pub mod storage;
