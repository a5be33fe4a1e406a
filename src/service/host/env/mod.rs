//! What a node needs from its environment. The server and the simulator each implement it.
//!
//! * [`world`]: the one trait that provides runtime, network, disk, clocks and random numbers.
//! * [`net`]: the traits for UDP sockets, TCP listeners and TCP connections.
//! * [`disk`]: the trait through which tasks write batches and read the storage.
//! * [`runtime`]: aliases for the channels, tasks and timers of openraft's `AsyncRuntime`.
//! * `mailbox`: an unbounded queue between tasks.

pub mod disk;
pub(crate) mod mailbox;
pub mod net;
pub mod runtime;
pub mod world;
