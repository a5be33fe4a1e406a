//! What a node needs from its environment. The server and the simulator each implement it.
//!
//! * [`world`]: the one trait that provides network, files, clocks and random numbers.
//! * [`net`]: the traits for UDP sockets, TCP listeners and TCP connections.
//! * [`disk`]: the trait through which tasks write batches and read the storage.
//! * [`executor`]: the trait for tasks and timers, which a process installs once.
//! * [`runtime`]: tasks, timers and channels, as a node's code and openraft use them.
//! * `mailbox`: an unbounded queue between tasks.

pub mod disk;
pub mod executor;
pub(crate) mod mailbox;
pub mod net;
pub mod runtime;
pub mod world;
