//! Simulates the machines of a cluster, with their network, disks and clocks. This crate can also
//! start a node on a simulated machine.
//!
//! * The module [`runtime`] provides the `AsyncRuntime` that openraft needs. It uses madsim's
//!   executor and the simulator's own channels.
//! * The modules [`net`], [`disk`] and [`clocks`] simulate the hardware of the nodes.
//! * The module [`rng`] gives each simulated node, disk and link its own random generator, derived
//!   from the seed of the run.
//! * The module [`node_world`] implements the `World` trait, which gives a node access to the
//!   simulated hardware.
//! * The module [`handle`] starts a simulated node.
//!
//! The node code has a generic type parameter for its I/O layer (the `World` trait). The compiler
//! generates generic code anew in every crate that uses it with a concrete type. To save compile
//! time, the simulator instantiates the generic node code only in this crate.

#[cfg(not(madsim))]
compile_error!("this crate needs `--cfg madsim`: unset RUSTFLAGS, or add the flag to it");

#[cfg(madsim)]
pub mod clocks;
#[cfg(madsim)]
pub mod disk;
#[cfg(madsim)]
pub mod net;
#[cfg(madsim)]
pub mod node_world;
#[cfg(madsim)]
pub mod rng;
#[cfg(all(madsim, test))]
mod speed_tests;
// Exclude this module from test builds: the crate's tests never start a node, and the module takes
// several minutes to compile.
#[cfg(all(madsim, not(test)))]
pub mod handle;
#[cfg(madsim)]
pub mod runtime;
